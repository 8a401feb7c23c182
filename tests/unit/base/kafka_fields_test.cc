#include "core/base/kafka_fields.h"

#include <gtest/gtest.h>

namespace mortar::kafka_fields_test {
using namespace std::string_view_literals;

TEST(KafkaFields, decode_only_whole) {
    const ByteVector key(300);
    ByteVector bytes = KafkaFields{-1, true, false, key, as_byte_span("\2\2a\1"sv)}.encode();
    EXPECT_EQ(KafkaFields::decode(bytes).value_or(KafkaFields()).encode(), bytes);
    for (std::size_t size = 0; size < bytes.size(); ++size)
        EXPECT_FALSE(KafkaFields::decode(ByteSpan(bytes).first(size)));
    bytes.emplace_back();
    EXPECT_FALSE(KafkaFields::decode(bytes));
}

TEST(KafkaFields, refuse_headers_that_a_kafka_consumer_could_not_parse) {
    const auto conflict = [](std::string_view headers) {
        return KafkaFields{.headers = as_byte_span(headers)}.find_conflict(0, 0);
    };
    EXPECT_EQ(conflict("\2\2a\1"), nullptr);
    for (const std::string_view headers :
         {"\1"sv, "\4\2a\1"sv, "\2\1\1"sv, "\2\2a\3"sv, "\2\2a\1x"sv, "\2\2a\4x"sv,
          "\x82\x80\x80\x80\x80\0\2a\1"sv})
        EXPECT_STREQ(conflict(headers), "the headers are malformed");
}

TEST(KafkaFields, must_agree_with_their_message) {
    const ByteVector key(300);
    EXPECT_NE(KafkaFields{.has_null_value = true}.find_conflict(0, 1), nullptr);
    EXPECT_NE(KafkaFields{.has_empty_key = true}.find_conflict(1, 0), nullptr);
    EXPECT_NE(KafkaFields{.long_key = key}.find_conflict(3, 0), nullptr);
    EXPECT_EQ(KafkaFields{.long_key = key}.find_conflict(255, 0), nullptr);
    EXPECT_NE(KafkaFields().find_conflict(0, KafkaFields::RECORD_BYTES_MAX + 1), nullptr);
}

}  // namespace mortar::kafka_fields_test
