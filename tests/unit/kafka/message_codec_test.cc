#include <gtest/gtest.h>

#include "core/kafka/protocol/requests.h"
#include "tests/unit/kafka/random_message.h"

namespace mortar::kafka::message_codec_test {

using testing::recoded;

void check_samples(const Api& api, const MessageType& type, std::int16_t version) {
    SCOPED_TRACE(std::string(api.name) + " " + std::to_string(version));
    for (std::uint64_t seed = 0; seed < 4; ++seed) {
        const ByteVector bytes =
            testing::encoded(api, type, version, testing::RandomMessage(type, version, seed).get());
        ASSERT_TRUE(recoded(api, type, version, bytes) == bytes);
        for (std::size_t size = 0; size < bytes.size(); ++size)
            ASSERT_FALSE(recoded(api, type, version, ByteSpan(bytes).first(size))) << size;
    }
}

TEST(KafkaMessages, every_version_decodes_what_it_encodes_and_nothing_shorter) {
    for (const Api& api : all_apis()) {
        for (std::int16_t version = api.version_min; version <= api.version_max; ++version) {
            check_samples(api, api.request, version);
            check_samples(api, api.response, version);
        }
    }
}

std::string refusal_of_group_names(std::size_t announced_count, std::size_t count) {
    ByteVector frame;
    Writer out(frame);
    out.i16(static_cast<std::int16_t>(ApiKey::DESCRIBE_GROUPS));
    out.i16(0);
    out.i32(1);
    out.string("test");
    out.count(announced_count);
    for (std::size_t i = 0; i < count; ++i)
        out.string("");
    const Result<Request> request = decode_request(frame);
    return request.ok() ? "" : request.error().detail;
}

TEST(KafkaMessages, a_refusal_names_the_field_or_the_limit) {
    EXPECT_EQ(refusal_of_group_names(100'000, 100'000), "");
    EXPECT_EQ(refusal_of_group_names(100'000, 1), "API key 15 version 0 is malformed at Groups");
    EXPECT_EQ(refusal_of_group_names(100'001, 100'001),
              "API key 15 version 0 has more than 100000 elements");
}

}  // namespace mortar::kafka::message_codec_test
