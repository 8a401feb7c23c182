#include "sim/observe/peer_tap.h"

#include <algorithm>

#include "core/base/id_codec.h"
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

// As fill, until the frame has the heads of all sections.
bool fill_append_head(ByteVector& frame, ByteSpan& bytes, AppendHead& head) {
    constexpr std::size_t LONG_KEY_EXTRA_BYTES = 6;
    if (!fill(frame, peer::APPEND_FIXED_BYTES, bytes)) return false;
    ByteReader fixed(ByteSpan(frame).subspan(peer::PEER_HEAD_BYTES));
    head.leader_epoch = LeaderEpoch(fixed.u64());
    head.metadata_commit_seq = Sequence(fixed.u64());
    head.sections.clear();
    std::size_t start = peer::APPEND_FIXED_BYTES;
    for (std::size_t left = fixed.u32(); left > 0; --left) {
        if (!fill(frame, start + left * peer::APPEND_SECTION_BYTES, bytes)) return false;
        const bool has_long_key = load_be<std::uint32_t>(&frame[start]) == UINT16_MAX;
        const std::size_t size_bytes =
            peer::APPEND_SECTION_BYTES + (has_long_key ? LONG_KEY_EXTRA_BYTES : 0);
        if (!fill(frame, start + size_bytes, bytes)) return false;
        ByteReader reader(ByteSpan(frame).subspan(start));
        AppendHead::Section& section = head.sections.emplace_back();
        section.log = read_log_key(reader);
        section.previous = Sequence(reader.u64());
        (void)reader.u64();  // its epoch
        section.commit_seq = Sequence(reader.u64());
        section.has_records = reader.u32() > 0;
        start += size_bytes;
    }
    return true;
}

bool is_awaited_by_readers(peer::Op op) {
    return op == peer::Op::HEARTBEAT_OK || op == peer::Op::READ_INDEX ||
           op == peer::Op::READ_INDEX_REPLY;
}

}  // namespace

void PeerTap::on_bytes(PeerFrameSent way, ByteSpan bytes) {
    Stream& stream = streams_[way.conn * 2 + (way.from < way.to ? 0 : 1)];
    stream.to = way.to;
    stream.sent_bytes += bytes.size();
    while (true) {
        const std::size_t skipped_bytes = std::min(stream.to_skip_bytes, bytes.size());
        stream.to_skip_bytes -= skipped_bytes;
        bytes = bytes.subspan(skipped_bytes);
        if (bytes.empty() || !fill(stream.frame, peer::PEER_HEAD_BYTES, bytes)) return;
        const std::size_t frame_bytes =
            peer::PEER_LENGTH_BYTES + load_be<std::uint32_t>(stream.frame.data());
        MORTAR_ASSERT(frame_bytes >= peer::PEER_HEAD_BYTES);
        way.op = static_cast<peer::Op>(stream.frame[peer::PEER_LENGTH_BYTES]);
        if (way.op == peer::Op::APPEND && on_append_) {
            if (!fill_append_head(stream.frame, bytes, append_)) return;
            stream.to_skip_bytes = frame_bytes - stream.frame.size();
            way.payload = {};
            on_append_(way, append_);
        } else if (way.op == peer::Op::APPEND || way.op == peer::Op::PING) {
            stream.to_skip_bytes = frame_bytes - peer::PEER_HEAD_BYTES;
        } else {
            if (!fill(stream.frame, frame_bytes, bytes)) return;
            way.payload = ByteSpan(stream.frame).subspan(peer::PEER_HEAD_BYTES);
            if (on_read_ && is_awaited_by_readers(way.op))
                stream.unread.push_back({stream.sent_bytes - bytes.size(), way,
                                         ByteVector(way.payload.begin(), way.payload.end())});
            on_frame_(way);
        }
        stream.frame.clear();
    }
}

void PeerTap::on_read(ConnId conn, std::size_t reader, std::size_t size_bytes, MonoTime now) {
    for (const std::uint64_t key : {conn * 2, conn * 2 + 1}) {
        const auto found = streams_.find(key);
        if (found == streams_.end() || found->second.to != reader) continue;
        Stream& stream = found->second;
        stream.read_bytes += size_bytes;
        auto next = stream.unread.begin();
        for (; next != stream.unread.end() && next->end <= stream.read_bytes; ++next) {
            next->frame.now = now;
            next->frame.payload = next->payload;
            on_read_(next->frame);
        }
        stream.unread.erase(stream.unread.begin(), next);
        return;
    }
}

}  // namespace mortar::sim
