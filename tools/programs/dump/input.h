// Reads files and lists directories.
#pragma once

#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/result.h"

namespace mortar::dump {

Result<ByteVector> read_whole(const std::string& path);
// Sorted. Empty if the directory does not exist.
Result<std::vector<std::string>> list_names(const std::string& directory);
// Also true if that cannot be found out, so that the read reports the reason.
bool may_exist(const std::string& path);
// The end of the last sector that holds a byte other than zero. A write that a kill has interrupted stops at such a place.
std::size_t written_end(ByteSpan bytes);

}  // namespace mortar::dump
