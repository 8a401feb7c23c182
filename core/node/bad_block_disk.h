// BadBlockDisk turns a block that stays unreadable into corruption, which the node knows how to repair. It reads the blocks around it,
// and fills that one with bytes that pass for no record, header or padding.
// A repair may discard what the block held, and a read error may pass. So its owner says when a block may be given up.
// Errors:   those of Disk.
// Suspends: a read that fails, for up to READ_RETRY_COUNT pauses.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/env/env.h"
#include "core/node/forwarding_disk.h"

namespace mortar {

inline constexpr int READ_RETRY_COUNT = 3;
inline constexpr Duration READ_RETRY_PAUSE = milliseconds(100);
inline constexpr std::byte BAD_BLOCK_FILLER{0xFF};

class BadBlockDisk final : public ForwardingDisk {
  public:
    using MayGiveUp = std::function<bool(const std::string& path)>;
    BadBlockDisk(Env& env, Disk& disk, MayGiveUp may_give_up);

    // Within the last few seconds. A read that succeeded when it was retried does not count.
    bool has_failed_read() const { return env_.clock.now() < failed_until_; }

    Result<std::unique_ptr<File>> open(Fiber& fiber, const std::string& path,
                                       OpenMode mode) override;

  private:
    class RetryingFile;

    Env& env_;
    MayGiveUp may_give_up_;
    MonoTime failed_until_{};
    MonoTime quiet_until_{};  // the log
};

}  // namespace mortar
