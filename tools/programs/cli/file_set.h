// Writes a set of small files so that a failure or Ctrl-C leaves nothing half written.
// Errors:  INVALID_ARGUMENT, which names the path and the cause.
// Durable: everything is synced on success. SIGKILL or a power loss can leave a temporary NAME.tmp-XXXXXX behind.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace mortar::cli {

struct FileToWrite {
    std::filesystem::path path;  // relative to the directory, at most one subdirectory deep
    std::string contents;
    mode_t mode = 0;  // exact, whatever the umask
};

// `directory` must not exist, and appears complete or not at all. It and its subdirectories get mode 0700.
Result<void> create_file_set(const std::filesystem::path& directory,
                             const std::vector<FileToWrite>& files);

// Replaces each file atomically, and none before all new contents are written.
Result<void> replace_file_set(const std::filesystem::path& directory,
                              const std::vector<FileToWrite>& files);

}  // namespace mortar::cli
