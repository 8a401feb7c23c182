#include <gtest/gtest.h>
#include <lz4frame.h>
#include <snappy-c.h>
#include <zstd.h>

#include "core/kafka/topic_names.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::kafka::record_batch_test {

using namespace mortar::testing;

ByteVector headers_of(const std::vector<Header>& headers) {
    ByteVector bytes;
    encode_headers(bytes, headers);
    return bytes;
}

struct StoredMessage {
    explicit StoredMessage(const Message& message)
        : bytes(batch_of({message})), status(parse_batch(bytes, parsed)) {
        if (status.ok()) status = stored.build({}, parsed);
        if (status.ok()) record = record_of(stored.request().messages.front(), extensions);
    }
    std::string fetched() const {
        ByteVector buffer;
        return text_of(message_of(record, buffer));
    }

    ByteVector bytes;
    ParsedBatch parsed;
    Status status;
    StoredBatch stored;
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
    EXPECT_EQ(StoredMessage({5, as_byte_span(key + "k")}).status.code, Code::MESSAGE_TOO_LARGE);
}

TEST(KafkaBatch, is_refused_if_it_is_truncated_or_corrupt) {
    const ByteVector whole = batch_of({{1, as_byte_span("k"), as_byte_span("v")}, {2}});
    const ByteSpan checked = ByteSpan(whole).subspan(BATCH_ATTRIBUTES_AT);
    ParsedBatch parsed;
    ASSERT_TRUE(parse_batch(frame_batch(checked), parsed).ok());
    for (std::size_t size = 0; size < checked.size(); ++size) {
        EXPECT_FALSE(parse_batch(frame_batch(checked.first(size)), parsed).ok()) << size;
        ByteVector flipped = whole;
        flipped[BATCH_ATTRIBUTES_AT + size] ^= std::byte{1};
        EXPECT_EQ(parse_batch(flipped, parsed).code, Code::CORRUPT_MESSAGE) << size;
    }
}

std::string compress(Compression codec, const std::string& plain) {
    std::string packed(2 * plain.size(), '\0');
    std::size_t size = packed.size();
    if (codec == Compression::SNAPPY)
        snappy_compress(plain.data(), plain.size(), packed.data(), &size);
    if (codec == Compression::LZ4)
        size = LZ4F_compressFrame(packed.data(), size, plain.data(), plain.size(), nullptr);
    if (codec == Compression::ZSTD)
        size = ZSTD_compress(packed.data(), size, plain.data(), plain.size(), 1);
    return packed.substr(0, size);
}

TEST(KafkaCompression, stops_at_the_bound_and_refuses_a_truncated_stream) {
    const std::string plain(300'000, 'x');
    for (const Compression codec : {Compression::SNAPPY, Compression::LZ4, Compression::ZSTD}) {
        const std::string packed = compress(codec, plain);
        const ByteSpan input = as_byte_span(packed);
        ByteVector output;
        EXPECT_EQ(decompress(codec, input, 1000, output).code, Code::MESSAGE_TOO_LARGE);
        EXPECT_LE(output.size(), 1001U);
        EXPECT_FALSE(decompress(codec, input.first(input.size() - 1), plain.size(), output).ok());
        ASSERT_TRUE(decompress(codec, input, plain.size(), output).ok());
        EXPECT_EQ(as_string_view(output), plain);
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
