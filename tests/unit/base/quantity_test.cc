#include "core/base/quantity.h"

#include <gtest/gtest.h>

namespace mortar::quantity_test {
namespace {

bool refuses(const Result<std::uint64_t>& result, std::string_view cause) {
    return !result.ok() && result.error().detail.find(cause) != std::string::npos;
}

TEST(Quantity, reads_whole_numbers_as_decimal) {
    for (const char* text : {"10", "010", " +10 ", "1_0", "0xA"})
        EXPECT_EQ(*parse_whole_number(text), 10u) << text;
    EXPECT_EQ(*parse_whole_number("08"), 8u);
    EXPECT_EQ(*parse_whole_number("18446744073709551615"), UINT64_MAX);
    EXPECT_TRUE(refuses(parse_whole_number("18446744073709551616"), "too large"));
    EXPECT_TRUE(refuses(parse_whole_number("1,000"), "comma"));
    for (const char* text : {"", "-1", "1.5", "1 0", "5s", "0x", "_1"})
        EXPECT_TRUE(refuses(parse_whole_number(text), "not a whole number")) << text;
}

TEST(Quantity, reads_durations) {
    for (const char* text : {"90s", "90 S", "1.5m", "1m30s", "1 min 30 sec", "90000ms", "090s"})
        EXPECT_EQ(*parse_duration_ms(text), 90'000u) << text;
    EXPECT_EQ(*parse_duration_ms("0.5", 1000), 500u);
    for (const char* text : {"", "5", "s", "-5s", "5x", "1s1m", "1m30", "1..5s"})
        EXPECT_TRUE(refuses(parse_duration_ms(text), "not a duration")) << text;
    EXPECT_TRUE(refuses(parse_duration_ms("1m30", 1000), "not a duration"));
    EXPECT_TRUE(refuses(parse_duration_ms("6M"), "minutes or months"));
    EXPECT_TRUE(refuses(parse_duration_ms("0.5ms"), "whole number of milliseconds"));
    EXPECT_TRUE(refuses(parse_duration_ms(std::string(60, '9') + "w"), "too large"));
}

TEST(Quantity, reads_sizes) {
    for (const char* text : {"64MiB", "64 mib", "64Mi", "64M", "0.0625GiB", "67108864B"})
        EXPECT_EQ(*parse_size_bytes(text), 64u << 20) << text;
    EXPECT_EQ(*parse_size_bytes("1.5GB"), 1'500'000'000u);
    EXPECT_EQ(*parse_size_bytes("512", 1), 512u);
    for (const char* text : {"", "512", "MiB", "-1B", "1GiB1B", "5s"})
        EXPECT_TRUE(refuses(parse_size_bytes(text), "not a size")) << text;
    EXPECT_TRUE(refuses(parse_size_bytes("1,5GB"), "comma"));
    EXPECT_TRUE(refuses(parse_size_bytes(std::string(60, '9') + "TiB"), "too large"));
}

TEST(Quantity, writes_limits_that_read_back) {
    for (const char* text : {"none", "7d", "90s", "1500ms"})
        EXPECT_EQ(age_limit_text(*parse_age_limit_ms(text)), text);
    for (const char* text : {"none", "10GiB", "10GB", "1025B"})
        EXPECT_EQ(size_limit_text(*parse_size_limit(text)), text);
    EXPECT_TRUE(refuses(parse_age_limit_ms("0s"), "write none"));
    EXPECT_TRUE(refuses(parse_size_limit("10"), ", or none"));
    EXPECT_EQ(exact_duration_text(0), "0ms");
    EXPECT_EQ(rounded_size_text(3u << 29), "1.5GiB");
    EXPECT_EQ(rounded_size_text(1023), "1023B");
}

}  // namespace
}  // namespace mortar::quantity_test
