#include "core/kafka/protocol/regex.h"

#include <gtest/gtest.h>

namespace mortar::kafka::regex_test {

bool matches(std::string_view pattern, std::string_view text) {
    const Result<Regex> regex = Regex::compile(pattern);
    EXPECT_TRUE(regex.ok()) << pattern;
    return regex.ok() && regex->matches_whole(text);
}

TEST(KafkaRegex, has_both_spellings_of_a_named_group) {
    for (const char* pattern : {R"((?<env>prod|dev)\.orders)", R"((?P<env>prod|dev)\.orders)",
                                R"([]p[:alpha:]]+\Q.\E(?<a>(?<b>orders)))"}) {
        EXPECT_TRUE(matches(pattern, "dev.orders")) << pattern;
        EXPECT_FALSE(matches(pattern, "dev.order")) << pattern;
    }
    for (const char* pattern : {"(?<=a)b", "(?<!a)b", "(?<a", "(?<>a)", "a\\"})
        EXPECT_TRUE(Regex::compile(pattern).is(ErrorCode::INVALID_ARGUMENT)) << pattern;
}

TEST(KafkaRegex, finds_no_named_group_in_a_class_or_a_quotation) {
    for (const char* pattern : {"[(?<a>]", "[](?<a>]", R"([\](?<a>])", "[[:digit:](?<a>]"}) {
        EXPECT_TRUE(matches(pattern, "a")) << pattern;
        EXPECT_FALSE(matches(pattern, "P")) << pattern;
    }
    EXPECT_TRUE(matches(R"(\Q(?<a>\E)", "(?<a>"));
    EXPECT_TRUE(matches(R"(\Q(?<a>)", "(?<a>"));
    EXPECT_TRUE(matches(R"(\(?<a>)", "<a>"));
}

TEST(KafkaRegex, takes_a_character_beyond_ascii_as_one) {
    for (const char* pattern :
         {"ordersé?", R"(orders\é*)", R"(orders\x{20AC}?)", "[a-я]+", R"(\pL{6}\pL{0,20})"})
        EXPECT_TRUE(matches(pattern, "orders")) << pattern;
    EXPECT_TRUE(matches("caf.", "café"));
}

}  // namespace mortar::kafka::regex_test
