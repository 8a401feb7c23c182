// The requests here were accepted by Kafka 4.4.0, and the responses are those that it sent.
#include "tools/programs/bench/versus/kafka_codec.h"

#include <gtest/gtest.h>

#include "core/base/hash.h"

namespace mortar::bench::versus::kafka::kafka_codec_test {
namespace {

constexpr Stamp STAMP{.run_id = 0xf31dcce892137135, .intended_ns = 0xc89d9107f2};
// A batch of two records with that stamp as their value, from its magic byte on.
constexpr const char* BATCH =
    "02235e48ea000000000001000001a2bf35018a000001a2bf35018affffffffffffffffffffffffffff00000002"
    "2c0000000120f31dcce892137135000000c89d9107f200"
    "2c0000020120f31dcce892137135000000c89d9107f200";

ByteVector bytes_of(const std::string& hex) {
    ByteVector bytes(hex.size() / 2);
    EXPECT_TRUE(from_hex(hex, bytes));
    return bytes;
}

ByteVector fetch_response(const std::string& records) {
    ByteVector response = bytes_of(
        "000000000000000000002a7f55fa00000001000174000000010000000000000000000000000002"
        "00000000000000020000000000000000ffffffff");
    ByteWriter(response).u32(static_cast<std::uint32_t>(records.size() / 2));
    ByteWriter(response).bytes(bytes_of(records));
    return response;
}

std::string stored_batch() {
    return std::string("00000000000000000000005f00000000") + BATCH;
}

TEST(KafkaCodec, creates_a_topic_and_accepts_one_that_exists) {
    ByteVector out;
    encode_create_topic(out, "t", 1, 3);
    EXPECT_EQ(to_hex(out),
              "000000290013000200000000000562656e63680000000100017400000001000300000000000000000000"
              "753000");
    EXPECT_TRUE(decode_create_topic(bytes_of("0000000000000000000000010001740000ffff")).ok());
    EXPECT_TRUE(decode_create_topic(bytes_of("00000000000000000000000100017400240019546f70696320277"
                                             "42720616c7265616479206578697374732e"))
                    .ok());
}

TEST(KafkaCodec, reads_brokers_and_leaders_and_rejects_every_truncation) {
    const ByteVector response = bytes_of(
        "0000000000000000000000030000000000093132372e302e302e3100003158ffff0000000100093132372e302e"
        "302e3100005953ffff0000000200093132372e302e302e3100007523ffff001662573979644746796258457459"
        "323974634746795a51000000000000000100000001740000000001000000000000000000010000000300000001"
        "000000020000000000000003000000010000000200000000");
    const Result<Metadata> metadata = decode_metadata(response);
    ASSERT_TRUE(metadata.ok());
    ASSERT_EQ(metadata->partitions.size(), 1u);
    EXPECT_EQ(metadata->addresses.at(metadata->partitions[0].leader_id), "127.0.0.1:22867");
    EXPECT_EQ(metadata->partitions[0].in_sync_count, 3u);
    for (std::size_t size = 0; size < response.size(); ++size)
        EXPECT_TRUE(
            decode_metadata(ByteSpan(response).first(size)).is(ErrorCode::MALFORMED_PAYLOAD))
            << size;
}

TEST(KafkaCodec, produces_a_batch_with_acks_all_and_its_checksum) {
    ByteVector out;
    const std::vector<Message> messages(2, {0, STAMP});
    encode_produce(out, "t", messages, ByteVector(STAMP_BYTES), 0x1a2bf35018a);
    EXPECT_EQ(
        to_hex(out),
        std::string("000000950000000700000000000562656e6368ffffffff000075300000000100017400000001"
                    "000000000000006b00000000000000000000005fffffffff") +
            BATCH);
}

TEST(KafkaCodec, reports_the_error_of_a_partition) {
    ByteVector response = bytes_of(
        "0000000000000001000174000000010000000000000000000000000000ffffffffffffffff0000000000000000"
        "00000000");
    EXPECT_TRUE(decode_produce(response).ok());
    response[20] = std::byte{19};  // NOT_ENOUGH_REPLICAS
    const Result<void> refused = decode_produce(response);
    ASSERT_FALSE(refused.ok());
    EXPECT_EQ(refused.error().detail, "Produce got Kafka's error 19");
}

TEST(KafkaCodec, fetches_whole_batches_and_leaves_one_that_is_cut_off) {
    ByteVector out;
    encode_fetch(out, "t", {}, {{0, 0}});
    EXPECT_EQ(to_hex(out),
              "0000004f0001000700000000000562656e6368ffffffff000001f4000000010320000000000000000000"
              "00000000"
              "000100017400000001000000000000000000000000ffffffffffffffff0010000000000000");
    const ByteVector response = fetch_response(stored_batch() + stored_batch().substr(0, 100));
    const Result<Fetched> fetched = decode_fetch(response);
    ASSERT_TRUE(fetched.ok());
    EXPECT_EQ(fetched->session_id, 0x2a7f55fau);
    EXPECT_TRUE((fetched->advanced == Offsets{{0, 2}}));
    ASSERT_EQ(fetched->values.size(), 2u);
    EXPECT_EQ(to_hex(fetched->values[1]), "f31dcce892137135000000c89d9107f2");
}

TEST(KafkaCodec, rejects_a_batch_with_a_wrong_checksum) {
    ByteVector response = fetch_response(stored_batch());
    response[response.size() - 2] ^= std::byte{1};
    EXPECT_TRUE(decode_fetch(response).is(ErrorCode::MALFORMED_PAYLOAD));
}

}  // namespace
}  // namespace mortar::bench::versus::kafka::kafka_codec_test
