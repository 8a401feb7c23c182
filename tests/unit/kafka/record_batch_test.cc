#include <gtest/gtest.h>

#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/protocol/unpacked_batch.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::kafka::record_batch_test {

using namespace mortar::testing;

ByteVector headers_of(const std::vector<Header>& headers) {
    ByteVector bytes;
    encode_headers(bytes, headers);
    return bytes;
}

Result<BatchRequest> unpack(ByteSpan sent, UnpackedBatch& unpacked) {
    CodecPool pool;
    const BatchView view = MORTAR_TRY(open_produced_batch(sent));
    MORTAR_TRY(unpacked.unpack(pool, view));
    return unpacked.translate(-1);
}

struct StoredMessage {
    explicit StoredMessage(const Message& message)
        : bytes(batch_of({message})), request(unpack(bytes, unpacked)) {
        if (request.ok()) record = record_of(request->messages.front(), extensions);
    }
    std::string fetched() const {
        ByteVector buffer;
        return text_of(message_of(record, buffer));
    }

    ByteVector bytes;
    UnpackedBatch unpacked;
    Result<BatchRequest> request;
    ByteVector extensions;
    Record record;
};

TEST(KafkaRecord, keeps_null_apart_from_empty_and_any_timestamp) {
    EXPECT_EQ(StoredMessage({-1, std::nullopt, ByteSpan()}).fetched(), "-1 null ''");
    EXPECT_EQ(StoredMessage({INT64_MAX, ByteSpan(), std::nullopt}).fetched(),
              "9223372036854775807 '' null");
}

TEST(KafkaRecord, gives_native_consumers_the_headers_that_they_can_represent) {
    const ByteVector headers =
        headers_of({{"a", as_byte_span("1")}, {"", as_byte_span("2")}, {"a", std::nullopt}});
    const StoredMessage message({5, std::nullopt, as_byte_span("v"), headers});
    EXPECT_EQ(message.fetched(), "5 null 'v' a='1' ='2' a=null");
    EXPECT_EQ(to_hex(properties_of(message.record).headers), "016100013101610000");
}

TEST(KafkaRecord, shortens_a_long_key_only_for_native_consumers) {
    const std::string key(KEY_BYTES_MAX, 'k');
    const StoredMessage message({5, as_byte_span(key)});
    EXPECT_EQ(message.fetched(), "5 '" + key + "' null");
    EXPECT_EQ(as_string_view(message.record.key),
              key.substr(0, 223) + std::string(as_string_view(sha256(as_byte_span(key)))));
    EXPECT_TRUE(StoredMessage({5, as_byte_span(key + "k")}).request.is(ErrorCode::LIMIT_REACHED));
}

TEST(KafkaBatch, is_refused_if_it_is_truncated_or_corrupt) {
    const ByteVector whole = batch_of({{1, as_byte_span("k"), as_byte_span("v")}, {2}});
    const ByteSpan checked = ByteSpan(whole).subspan(BATCH_ATTRIBUTES_AT);
    UnpackedBatch parsed;
    ASSERT_TRUE(unpack(frame_batch(checked), parsed).ok());
    for (std::size_t size = 0; size < checked.size(); ++size) {
        EXPECT_FALSE(unpack(frame_batch(checked.first(size)), parsed).ok()) << size;
        ByteVector flipped = whole;
        flipped[BATCH_ATTRIBUTES_AT + size] ^= std::byte{1};
        EXPECT_TRUE(unpack(flipped, parsed).is(ErrorCode::CHECKSUM_MISMATCH)) << size;
    }
}

TEST(KafkaTopicName, maps_one_to_one) {
    for (const auto& [name, native] :
         {std::pair("a.b", "a.b"), {"a.dlq", "a~dlq"}, {".a..b.", "~a~~b~"}, {"a.DLT", "a.DLT"}}) {
        EXPECT_EQ(native_topic_name(name), native);
        EXPECT_EQ(kafka_topic_name(native), name);
    }
    for (const char* hidden : {"a.dlq", "a~b", "$kafka.offsets", "~"})
        EXPECT_EQ(kafka_topic_name(hidden), std::nullopt) << hidden;
}

}  // namespace mortar::kafka::record_batch_test
