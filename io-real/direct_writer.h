// DirectWriter writes whole blocks past the page cache (O_DIRECT). Allocating and clearing cache pages otherwise takes a third of
// a busy node's CPU time, for data that is rarely read again.
// The data is copied to a huge page first, so that the device gets one contiguous range and not a list of 4 KiB pages.
// Threads: any number may call it at once.
// Durable: nothing; a sync must follow.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "core/base/bytes.h"

namespace mortar {

class DirectWriter {
  public:
    static constexpr std::size_t ALIGNMENT_BYTES = 4096;
    static constexpr std::size_t BUFFER_BYTES = 2u << 20;
    // Further writes at the same time use the page cache.
    static constexpr std::size_t BUFFERS_MAX = 6;
    static constexpr int USE_PAGE_CACHE = -1;

    // Writes the parts, and zeros up to the end of their last block. No other thread may read or write `fd` meanwhile.
    // Returns 0, an errno, or USE_PAGE_CACHE if the caller must write all parts in the usual way.
    int write(int fd, std::uint64_t file_offset, std::span<const ByteSpan> parts);
    void disable() { is_enabled_ = false; }

  private:
    struct Unmap {
        void operator()(std::byte* buffer) const;
    };
    using Buffer = std::unique_ptr<std::byte, Unmap>;

    Buffer take_buffer();

    std::atomic<bool> is_enabled_ = true;
    std::mutex mutex_;  // guards all below
    std::vector<Buffer> idle_;
    std::size_t buffer_count_ = 0;
};

}  // namespace mortar
