// Random envelopes come back as they were; random bytes behind a true magic are decoded or refused, and never crash.
#include <gtest/gtest.h>
// After gtest, for it builds on its macros.
#include <rapidcheck/gtest.h>

#include <string>
#include <vector>

#include "core/wire/envelope.h"

namespace mortar::wire::envelope_property_test {
namespace {

template <class Id>
Id any_id() {
    return Id(*rc::gen::arbitrary<typename Id::rep>());
}

Hop any_hop() {
    Hop hop;
    hop.topic_id = TopicId(*rc::gen::arbitrary<std::uint16_t>());
    hop.partition = any_id<PartitionIndex>();
    hop.sequence = Sequence(*rc::gen::nonZero<std::uint64_t>());
    hop.group_id = any_id<GroupId>();
    hop.failures = *rc::gen::arbitrary<std::uint32_t>();
    hop.first_failure_unix_ms = *rc::gen::arbitrary<std::uint64_t>();
    hop.last_failure_unix_ms = *rc::gen::arbitrary<std::uint64_t>();
    hop.reason = *rc::gen::element(DeathReason::FAILED, DeathReason::REJECTED);
    return hop;
}

RC_GTEST_PROP(EnvelopeProperty, comes_back, (const std::string& original)) {
    std::vector<Hop> hops(*rc::gen::inRange<std::size_t>(1, ENVELOPE_HOPS_MAX + 1));
    for (Hop& hop : hops)
        hop = any_hop();
    const ByteVector value = encode_envelope(hops, as_byte_span(original));
    RC_ASSERT(value.size() == envelope_head_bytes(hops.size()) + original.size());
    const Result<Envelope> envelope = decode_envelope(value);
    RC_ASSERT(envelope.ok());
    RC_ASSERT(envelope->hops == hops);
    RC_ASSERT(as_string_view(envelope->original) == original);
}

RC_GTEST_PROP(EnvelopeProperty, what_is_decoded_encodes_to_its_bytes,
              (const std::vector<std::uint8_t>& tail)) {
    std::vector<std::uint8_t> bytes = {'M', 'M', 'D',
                                       'L', 1,   *rc::gen::inRange<std::uint8_t>(0, 4)};
    bytes.insert(bytes.end(), tail.begin(), tail.end());
    bytes.resize(bytes.size() + *rc::gen::inRange<std::size_t>(0, 150));
    const ByteSpan value = std::as_bytes(std::span(bytes));
    const Result<Envelope> envelope = decode_envelope(value);
    if (!envelope.ok()) {
        RC_ASSERT(envelope.is(ErrorCode::MALFORMED_PAYLOAD));
        return;
    }
    const ByteVector again = encode_envelope(envelope->hops, envelope->original);
    RC_ASSERT(as_string_view(again) == as_string_view(value));
}

}  // namespace
}  // namespace mortar::wire::envelope_property_test
