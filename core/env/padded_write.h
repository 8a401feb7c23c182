// What a disk does after it has filled the last block of a write with zeros (File::allow_direct_writes). If the file now ends with
// that block, it adds these further zeros before the sync. A file that ends at a block boundary may have been cut off by corruption,
// whereas this length shows which write was the last to extend it (core/log/unfinished_write.h).
#pragma once

#include <cstdint>

namespace mortar {

// Fewer than an END mark has, so that the next write extends the file whether it is padded or not.
inline constexpr std::uint64_t PADDED_FILE_EXTRA_BYTES = 7;

}  // namespace mortar
