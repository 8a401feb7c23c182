#include "sim/workload/raw_connection.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "sim/base/broker_node.h"

namespace mortar::sim {

Result<void> RawConnection::flush(Fiber& fiber) {
    if (unsent_.empty()) return {};
    const ByteVector bytes = std::exchange(unsent_, {});
    const ByteSpan parts[] = {bytes};
    return conn_->write(fiber, parts, deadline_after(clock_, seconds(3)));
}

Result<RawConnection::Frame> RawConnection::receive(Fiber& fiber, MonoTime deadline) {
    constexpr std::size_t READ_BYTES_MIN = 16384;
    while (true) {
        const ByteSpan unread = ByteSpan(received_).subspan(begin_, end_ - begin_);
        if (unread.size() >= wire::FRAME_HEAD_BYTES) {
            const std::size_t size = wire::LENGTH_BYTES + load_be<std::uint32_t>(unread.data());
            if (unread.size() >= size) {
                begin_ += size;
                return Frame{static_cast<wire::Op>(unread[wire::LENGTH_BYTES]),
                             unread.first(size).subspan(wire::FRAME_HEAD_BYTES)};
            }
        }
        if (begin_ > 0) std::ranges::copy(unread, received_.begin());
        end_ -= std::exchange(begin_, 0);
        received_.resize(std::max(received_.size(), end_ + READ_BYTES_MIN));
        const std::size_t count =
            MORTAR_TRY(conn_->read(fiber, MutableByteSpan(received_).subspan(end_), deadline));
        if (count == 0) return make_error(ErrorCode::CONNECTION_CLOSED);
        end_ += count;
    }
}

wire::Connect oldest_connect_for(TopicId topic_id) {
    wire::Connect connect{.token = as_byte_span(CLIENT_TOKEN)};
    if (is_long(topic_id)) {
        connect.protocol_version = wire::WIRE_VERSION_MAX;
        connect.client_flags = wire::CONNECT_FLAG_LONG_IDS;
    }
    return connect;
}

}  // namespace mortar::sim
