#include "core/kafka/produce_stream.h"

#include "core/fiber/deadline.h"
#include "core/kafka/messages/records.h"
#include "core/session/limits.h"

namespace mortar::kafka {
namespace {

Error malformed_produce() {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "a Produce request is malformed");
}

Error bad_request_length(std::size_t bytes) {
    return make_error(ErrorCode::BAD_LENGTH,
                      "request length " + std::to_string(bytes) +
                          ": a Produce request has at most 100 MiB, and any other 16 MiB");
}

}  // namespace

Result<void> wait_for_element_memory(Fiber& fiber, const Clock& clock, Quota::Claim& claim) {
    constexpr Duration WAIT_MAX = seconds(30);
    Result<void> granted = claim.wait(fiber, deadline_after(clock, WAIT_MAX));
    if (!granted.is(ErrorCode::TIMED_OUT)) return granted;
    return make_error(ErrorCode::BACKPRESSURE,
                      "no memory for a request with so many elements: raise memory_max_bytes");
}

ProduceStream::ProduceStream(RequestReader& reader, const Clock& clock,
                             std::shared_ptr<Quota> element_memory)
    : reader_(reader), clock_(clock), element_memory_(std::move(element_memory)) {}

Result<Request> ProduceStream::read_head(Fiber& fiber) {
    const std::size_t length = ByteReader(MORTAR_TRY(take(fiber, wire::LENGTH_BYTES))).u32();
    if (length == 0 || length > PRODUCE_BYTES_MAX) return bad_request_length(length);
    left_bytes_ = length;
    MORTAR_TRY(copy_to_head(fiber, 2));
    if (ApiKey{Reader(head_).i16()} != ApiKey::PRODUCE) return bad_request_length(length);
    MORTAR_TRY(copy_to_head(fiber, 2 + 4));  // version, correlation id
    MORTAR_TRY(copy_string_to_head(fiber));  // client id
    MORTAR_TRY(copy_string_to_head(fiber));  // transactional id
    MORTAR_TRY(copy_to_head(fiber, 2 + 4));  // acks, timeout
    Writer(head_).count(0);
    Request request = MORTAR_TRY(decode_request(head_));
    MORTAR_ASSERT(request.api->encoding(request.version) ==
                  Encoding::FIXED);  // as in all versions that are served
    request.as<ProduceRequest>().stream = this;
    return request;
}

Result<std::size_t> ProduceStream::read_count(Fiber& fiber) {
    const std::size_t count = ByteReader(MORTAR_TRY(take(fiber, 4))).u32();
    if (count > INT32_MAX) return malformed_produce();
    element_count_ += count;
    if (element_count_ <= REQUEST_ELEMENT_COUNT_MAX) return count;
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "a Produce request has more than " +
                                                        std::to_string(REQUEST_ELEMENT_COUNT_MAX) +
                                                        " elements");
}

Result<std::string> ProduceStream::read_topic_name(Fiber& fiber) {
    const std::size_t size = ByteReader(MORTAR_TRY(take(fiber, 2))).u16();
    if (size > INT16_MAX) return malformed_produce();
    MORTAR_TRY(charge(fiber, ELEMENT_MEMORY_BYTES + size));
    const ByteSpan name = MORTAR_TRY(take(fiber, size));
    return std::string(as_string_view(name));
}

// With its length, a batch has the form of a frame, and is read within the same memory budget.
Result<ProduceStream::Batch> ProduceStream::read_batch(Fiber& fiber) {
    Batch batch;
    batch.partition = Reader(MORTAR_TRY(take(fiber, 4))).i32();
    MORTAR_TRY(charge(fiber, ELEMENT_MEMORY_BYTES));
    const std::int32_t length = Reader(MORTAR_TRY(peek(fiber, wire::LENGTH_BYTES))).i32();
    const auto size = static_cast<std::size_t>(std::max(length, 0));
    batch.is_too_large = size > wire::MAX_FRAME_LEN;
    if (size == 0 || batch.is_too_large) {
        MORTAR_TRY(skip(fiber, wire::LENGTH_BYTES + size));
        return batch;
    }
    MORTAR_TRY(advance(wire::LENGTH_BYTES + size));
    batch.records = MORTAR_TRY(reader_.read(fiber, limits())).bytes();
    return batch;
}

Result<void> ProduceStream::finish(Fiber& fiber) {
    return skip(fiber, left_bytes_);
}

Result<void> ProduceStream::copy_to_head(Fiber& fiber, std::size_t bytes) {
    const ByteSpan field = MORTAR_TRY(take(fiber, bytes));
    ByteWriter(head_).bytes(field);
    return {};
}

Result<void> ProduceStream::copy_string_to_head(Fiber& fiber) {
    const int length = Reader(MORTAR_TRY(peek(fiber, 2))).i16();
    return copy_to_head(fiber, 2 + static_cast<std::size_t>(std::max(length, 0)));
}

Result<ByteSpan> ProduceStream::peek(Fiber& fiber, std::size_t bytes) {
    if (bytes > left_bytes_) return malformed_produce();
    reader_.release();
    return reader_.frames().peek(fiber, bytes, limits());
}

Result<ByteSpan> ProduceStream::take(Fiber& fiber, std::size_t bytes) {
    const ByteSpan field = MORTAR_TRY(peek(fiber, bytes));
    MORTAR_TRY(advance(bytes));
    reader_.frames().consume(bytes);
    return field;
}

Result<void> ProduceStream::skip(Fiber& fiber, std::size_t bytes) {
    if (bytes > left_bytes_) return malformed_produce();
    while (bytes > 0) {
        bytes -= MORTAR_TRY(take(fiber, std::min(bytes, wire::FrameReader::CAPACITY_BYTES_STEADY)))
                     .size();
        fiber.scheduler().yield_if_due(fiber);
    }
    return {};
}

Result<void> ProduceStream::advance(std::size_t bytes) {
    if (bytes > left_bytes_) return malformed_produce();
    left_bytes_ -= bytes;
    return {};
}

// For the response, which grows with the elements.
Result<void> ProduceStream::charge(Fiber& fiber, std::size_t bytes) {
    constexpr std::size_t STEP_BYTES = OWN_ELEMENT_COUNT * ELEMENT_MEMORY_BYTES;
    charged_bytes_ += bytes;
    if (charged_bytes_ <= (claims_.size() + 1) * STEP_BYTES) return {};
    return wait_for_element_memory(fiber, clock_,
                                   claims_.emplace_back(element_memory_, STEP_BYTES));
}

wire::ReadLimits ProduceStream::limits() const {
    return {wire::MAX_FRAME_LEN, clock_.recent() + IDLE_TIMEOUT, SLOW_LINK_RENEW_BYTES};
}

}  // namespace mortar::kafka
