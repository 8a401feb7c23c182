// Compares the page cache's view of a file with what the device holds.
#pragma once

#include <cstdint>

namespace mortar {

// Whether the two agree from the 4 KiB block of file_offset to the end of the file. False also after an error, and on a file system
// that cannot bypass its cache. No other thread may read or write `fd` meanwhile. It blocks.
bool device_matches_cache(int fd, std::uint64_t file_offset);

}  // namespace mortar
