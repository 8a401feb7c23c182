// peer_tap: reads what brokers say to each other as it enters the send path, and tells the checkers.
// Shape:  frames are put together per connection and direction. PING is passed over, and so are the records of an APPEND: they are
//         most of the bytes, and what becomes of them shows on the disks.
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
    using OnAppend = std::function<void(const PeerFrameSent&, const AppendHead&)>;
    // on_read: as Checker::on_peer_frame_read.
    explicit PeerTap(OnFrame on_frame, OnAppend on_append = nullptr, OnFrame on_read = nullptr)
        : on_frame_(std::move(on_frame)),
          on_append_(std::move(on_append)),
          on_read_(std::move(on_read)) {}

    // way: all but op and payload.
    void on_bytes(PeerFrameSent way, ByteSpan bytes);
    void on_read(ConnId conn, std::size_t reader, std::size_t size_bytes, MonoTime now);

  private:
    struct Unread {
        std::uint64_t end = 0;  // among the bytes of its stream
        PeerFrameSent frame;
        ByteVector payload;
    };
    struct Stream {
        ByteVector frame;
        std::size_t to_skip_bytes = 0;
        std::size_t to = STRANGER;
        std::uint64_t sent_bytes = 0;
        std::uint64_t read_bytes = 0;
        std::vector<Unread> unread;
    };

    OnFrame on_frame_;
    OnAppend on_append_;
    OnFrame on_read_;
    std::unordered_map<std::uint64_t, Stream> streams_;  // by connection and direction
    AppendHead append_;                                  // kept for its memory
};

}  // namespace mortar::sim
