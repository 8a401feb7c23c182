// DirectPolicy decides which writes to one file bypass the page cache.
// A quiet file stays cached: that costs little, and a restart then finds thousands of them in memory. So does a file that is
// being read, because its reader will want the next bytes too.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "core/base/bytes.h"

namespace mortar {

class DirectPolicy {
  public:
    // From its first write of this size on, a file is busy.
    static constexpr std::uint64_t BUSY_WRITE_BYTES = 32u << 10;
    static constexpr std::uint64_t CACHED_BYTES_AFTER_READ = 16u << 20;

    void allow() { is_allowed_ = true; }
    void on_read() { cached_bytes_left_ = CACHED_BYTES_AFTER_READ; }
    // True if this write should be direct.
    bool on_write(std::span<const ByteSpan> parts) {
        std::uint64_t bytes = 0;
        for (const ByteSpan part : parts)
            bytes += part.size();
        is_busy_ = is_busy_ || bytes >= BUSY_WRITE_BYTES;
        const bool is_being_read = cached_bytes_left_ > 0;
        cached_bytes_left_ -= std::min(cached_bytes_left_, bytes);
        return is_allowed_ && is_busy_ && !is_being_read;
    }

  private:
    bool is_allowed_ = false;
    bool is_busy_ = false;
    std::uint64_t cached_bytes_left_ = 0;
};

}  // namespace mortar
