#include "sim/image/seen_record.h"

#include <gtest/gtest.h>

#include "core/batch/native_batch.h"
#include "core/log/record.h"
#include "sim/image/kafka_codecs.h"

namespace mortar::sim::seen_record_test {
namespace {

ByteVector stored(RecordKind kind, std::uint64_t span, ByteSpan value = {}) {
    ByteVector bytes;
    encode_record(bytes, {Sequence(10),
                          ProducerId(3),
                          ProducerSeq(7),
                          1,
                          LeaderEpoch(2),
                          kind,
                          {},
                          value,
                          {},
                          span});
    return bytes;
}

TEST(SeenRecord, a_native_batch_has_messages_only_if_they_fill_its_span) {
    const ByteSpan value = as_byte_span("value");
    NativeBatchWriter writer;
    writer.add({as_byte_span("key"), {}});
    writer.add({{}, value});
    const auto messages_of = [&writer](std::uint64_t span) {
        return parse_seen_record(stored(RecordKind::NATIVE_BATCH, span, writer.value()))
            .value()
            .expanded;
    };
    const SeenRecord second = messages_of(2).at(1);
    EXPECT_EQ(second.sequence, 11u);
    EXPECT_EQ(second.producer_seq, 8u);
    EXPECT_EQ(second.digest, payload_digest(nullptr, 0, value.data(), value.size()));
    EXPECT_TRUE(messages_of(1).front().is_gap);
    EXPECT_TRUE(messages_of(3).front().is_gap);
}

TEST(SeenRecord, a_gap_of_any_length_is_one_entry) {
    constexpr std::uint64_t SPAN = std::uint64_t{1} << 40;
    const ByteVector bytes = stored(RecordKind::GAP, SPAN);
    const ParsedRecord gap = parse_seen_record(bytes).value();
    EXPECT_EQ(gap.messages().size(), 1u);
    EXPECT_EQ(gap.last(), 9 + SPAN);
    EXPECT_EQ(find_spanning_records(bytes).at(0).end, bytes.size());
    EXPECT_TRUE(find_spanning_records(stored(RecordKind::CLIENT, 1)).empty());
}

TEST(SimulatedCodecs, write_what_the_libraries_read) {
    using enum kafka_wire::Codec;
    ByteVector plain;
    for (std::size_t length = 1; length < 600; ++length)
        plain.insert(plain.end(), length, static_cast<std::byte>(length));
    for (std::size_t i = 0; i < 70'000; ++i)
        plain.push_back(static_cast<std::byte>(i));
    plain.resize(8u << 20);
    for (const kafka_wire::Codec codec : {GZIP, SNAPPY, LZ4, ZSTD}) {
        SCOPED_TRACE(static_cast<int>(codec));
        ByteVector compressed = compress(codec, plain);
        EXPECT_LT(compressed.size(), plain.size() / 10);
        EXPECT_TRUE(decompress(codec, compressed) == plain);
        compressed.pop_back();
        EXPECT_FALSE(decompress(codec, compressed).has_value());
    }
}

}  // namespace
}  // namespace mortar::sim::seen_record_test
