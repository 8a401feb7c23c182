#include "sim/observe/peer_tap.h"

#include <algorithm>

#include "core/peer/peer_codec.h"

namespace mortar::sim {
namespace {

// Moves bytes into the frame until it has that size. False when there are too few.
bool fill(ByteVector& frame, std::size_t size_bytes, ByteSpan& bytes) {
    if (frame.size() >= size_bytes) return true;
    const ByteSpan taken = bytes.first(std::min(bytes.size(), size_bytes - frame.size()));
    frame.insert(frame.end(), taken.begin(), taken.end());
    bytes = bytes.subspan(taken.size());
    return frame.size() == size_bytes;
}

}  // namespace

void PeerTap::on_bytes(PeerFrameSent way, ByteSpan bytes) {
    Stream& stream = streams_[way.conn * 2 + (way.from < way.to ? 0 : 1)];
    while (true) {
        const std::size_t skipped_bytes = std::min(stream.to_skip_bytes, bytes.size());
        stream.to_skip_bytes -= skipped_bytes;
        bytes = bytes.subspan(skipped_bytes);
        if (bytes.empty() || !fill(stream.frame, peer::PEER_HEAD_BYTES, bytes)) return;
        const std::size_t frame_bytes =
            peer::PEER_LENGTH_BYTES + load_be<std::uint32_t>(stream.frame.data());
        MORTAR_ASSERT(frame_bytes >= peer::PEER_HEAD_BYTES);
        way.op = static_cast<peer::Op>(stream.frame[peer::PEER_LENGTH_BYTES]);
        if (way.op == peer::Op::APPEND || way.op == peer::Op::PING) {
            stream.to_skip_bytes = frame_bytes - peer::PEER_HEAD_BYTES;
        } else {
            if (!fill(stream.frame, frame_bytes, bytes)) return;
            way.payload = ByteSpan(stream.frame).subspan(peer::PEER_HEAD_BYTES);
            on_frame_(way);
        }
        stream.frame.clear();
    }
}

}  // namespace mortar::sim
