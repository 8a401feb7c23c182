// peer_tap: reads what brokers say to each other as it enters the send path, and tells the checkers.
// Shape:  frames are put together per connection and direction. APPEND and PING are passed over: they are most of the bytes, and
//         what becomes of them shows on the disks.
// Owns:   the beginning of each frame that is not whole yet.
// Source: design 4 (peer protocol), 6 (checkers).
#pragma once

#include <functional>
#include <unordered_map>

#include "sim/base/checker.h"

namespace mortar::sim {

class PeerTap {
  public:
    using OnFrame = std::function<void(const PeerFrameSent&)>;
    explicit PeerTap(OnFrame on_frame) : on_frame_(std::move(on_frame)) {}

    // way: all but op and payload.
    void on_bytes(PeerFrameSent way, ByteSpan bytes);

  private:
    struct Stream {
        ByteVector frame;
        std::size_t to_skip_bytes = 0;
    };

    OnFrame on_frame_;
    std::unordered_map<std::uint64_t, Stream> streams_;  // by connection and direction
};

}  // namespace mortar::sim
