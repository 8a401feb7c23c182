// disk_error: a failed system call on a file or directory as one of the errors of env/disk.h.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "io-real/descriptor.h"

namespace mortar {

// what: "cannot write 4096 bytes at 81920 in".
Error disk_error(int error_number, std::string_view what, const std::string& path);

// How often disk_error was given an error of the device or file system, in this process. Both may be called on any thread.
std::uint64_t device_error_count();

Result<Descriptor> open_path(const std::string& path, int flags);

}  // namespace mortar
