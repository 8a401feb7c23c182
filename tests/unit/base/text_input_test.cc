#include "core/base/text_input.h"

#include <gtest/gtest.h>

#include "core/base/token_file.h"

namespace mortar::text_input_test {
namespace {
using namespace std::string_view_literals;

template <class Text>
std::string outcome(const Result<Text>& result) {
    return result.ok() ? std::string(*result) : "error: " + result.error().detail;
}

TEST(TextInput, drops_only_the_utf8_bom) {
    EXPECT_EQ(outcome(decode_text("\xEF\xBB\xBFone\r\n")), "one\r\n");
    for (const std::string_view bytes :
         {""sv, "a"sv, "grüß"sv, "caf\xE9"sv, "one\0two\0"sv, "\1\0\2\0"sv, "\0\0\0\0"sv})
        EXPECT_EQ(outcome(decode_text(bytes)), bytes);
}

TEST(TextInput, names_wide_encodings_with_or_without_a_mark) {
    for (const auto bytes : {"\xFF\xFEx\0"sv, "\xFE\xFF\0x"sv, "x\0y\0\n\0"sv, "\0x\0y\0\n"sv})
        EXPECT_EQ(outcome(decode_text(bytes)), "error: the text is UTF-16; save it as UTF-8");
    for (const auto bytes : {"\xFF\xFE\0\0"sv, "\0\0\xFE\xFF"sv, "x\0\0\0\n\0\0\0"sv})
        EXPECT_EQ(outcome(decode_text(bytes)), "error: the text is UTF-32; save it as UTF-8");
}

TEST(TextInput, asks_for_more_of_a_stream_only_inside_a_mark) {
    for (const auto start : {""sv, "\xEF"sv, "\xEF\xBB"sv, "\xFF\xFE"sv, "\0\0"sv})
        EXPECT_TRUE(may_be_incomplete_mark(start));
    for (const auto start : {"\n"sv, "a"sv, "\xEF\xBB\xBF"sv})
        EXPECT_FALSE(may_be_incomplete_mark(start));
}

TEST(TextInput, numbers_trimmed_lines_for_every_line_end) {
    const auto lines = nonblank_lines("\xEF\xBB\xBF one \r\n \t\r\ntwo\xC2\xA0\rx y\n\n");
    std::string seen;
    for (const TextLine& line : *lines)
        seen += std::to_string(line.number) + "=" + std::string(line.text) + ";";
    EXPECT_EQ(seen, "1=one;3=two;4=x y;");
    EXPECT_EQ(without_carriage_return("a \r"), "a ");
}

TEST(TokenFile, gives_the_token_however_it_was_saved) {
    const std::string digest = "digest " + std::string(64, 'a') + "\n";
    for (const std::string& bytes : std::vector<std::string>{
             "secret", "secret \n", "\xEF\xBB\xBFsecret\r\n", "\n\tsecret\n\n", "# ci\nsecret\n",
             "token  secret\n", "token  secret\n" + digest, "token secret\r\n" + digest})
        EXPECT_EQ(outcome(parse_token_file(bytes)), "secret") << bytes;
    EXPECT_EQ(outcome(parse_token_file("token of mine\n")), "token of mine");
    EXPECT_EQ(outcome(parse_token_file("#1\n")), "#1");
    EXPECT_EQ(verbatim_token("secret \r\n"), "secret ");
}

TEST(TokenFile, names_what_is_wrong) {
    const std::pair<std::string, std::string_view> cases[] = {
        {"", "the file is empty"},
        {" \r\n", "the file is empty"},
        {"one\ntwo\n", "line 2 has more text"},
        {"digest " + std::string(64, 'a'), "holds a digest"},
        {"\xFF\xFEx", "UTF-16"},
        {std::string(4097, 'x'), "longer than 4096 bytes"}};
    for (const auto& [bytes, cause] : cases)
        EXPECT_NE(parse_token_file(bytes).error().detail.find(cause), std::string::npos) << cause;
}

}  // namespace
}  // namespace mortar::text_input_test
