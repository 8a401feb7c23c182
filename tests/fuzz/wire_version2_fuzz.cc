// The first byte selects a decoder of wire version 2, or that of a record's extensions. What decodes must encode to a prefix of its
// input, apart from the flags of a query, and decode again to the same.
#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/batch/extensions.h"
#include "core/wire/import_ops.h"
#include "tests/unit/wire/any_version2.h"

using namespace mortar;

namespace {

void check_extensions(ByteSpan input) {
    Record record;
    record.extensions = input;
    const wire::Properties properties = properties_of(record);
    const ByteVector encoded = encode_extensions(properties);
    record.extensions = encoded;
    const wire::Properties again = properties_of(record);
    MORTAR_ASSERT(again.timestamp_unix_ms == properties.timestamp_unix_ms);
    MORTAR_ASSERT(std::ranges::equal(again.headers, properties.headers));
}

std::byte defined_flags(testing::Reencoder reencode) {
    const testing::Reencoder read = testing::reencode_with_long_ids<wire::decode_read>;
    const testing::Reencoder describe = testing::reencode_request<wire::decode_describe>;
    const testing::Reencoder locate = testing::reencode_with_long_ids<wire::decode_locate>;
    if (reencode == read) return std::byte{0b111101};
    return reencode == describe || reencode == locate ? std::byte{0b101} : std::byte{0b1};
}

void check_round_trip(testing::Reencoder reencode, ByteSpan input) {
    const Result<ByteVector> encoded = reencode(input);
    if (!encoded.ok()) {
        MORTAR_ASSERT(encoded.is(ErrorCode::MALFORMED_PAYLOAD) ||
                      encoded.is(ErrorCode::INVALID_HEADERS) ||
                      encoded.is(ErrorCode::UNSUPPORTED_VERSION));
        return;
    }
    MORTAR_ASSERT(encoded->size() <= input.size());
    // Only the two bytes of a query's flags may differ: undefined bits are ignored, and encoded as 0.
    const std::byte defined = defined_flags(reencode);
    std::size_t flags_at = encoded->size();
    for (std::size_t i = 0; i < encoded->size(); ++i) {
        if ((*encoded)[i] == input[i]) continue;
        flags_at = std::min(flags_at, i);
        MORTAR_ASSERT(i < flags_at + sizeof(std::uint16_t));
        MORTAR_ASSERT(((*encoded)[i] & ~(input[i] & defined)) == std::byte{0});
    }
    const Result<ByteVector> again = reencode(*encoded);
    MORTAR_ASSERT(again.ok() && *again == *encoded);
}

Result<ByteVector> reencode_import(ByteSpan payload) {
    ByteVector frame;
    wire::encode(frame, MORTAR_TRY(wire::decode_import_request(payload)));
    return ByteVector(frame.begin() + wire::FRAME_HEAD_BYTES, frame.end());
}

}  // namespace

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size == 0) return 0;
    const ByteSpan input = std::as_bytes(std::span(data + 1, size - 1));
    const std::size_t selected = data[0] % (testing::VERSION_2_REENCODERS.size() + 2);
    if (selected == testing::VERSION_2_REENCODERS.size()) {
        check_extensions(input);
    } else if (selected > testing::VERSION_2_REENCODERS.size()) {
        check_round_trip(reencode_import, input);
    } else {
        check_round_trip(testing::VERSION_2_REENCODERS[selected], input);
    }
    return 0;
}
