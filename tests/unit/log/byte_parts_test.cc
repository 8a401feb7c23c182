#include "core/log/byte_parts.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>

#include "core/log/record_bytes.h"

namespace mortar::byte_parts_test {
namespace {

TEST(ByteParts, consecutive_bytes_of_one_owner_become_one_part) {
    const std::array<std::byte, 12> memory{};
    const ByteSpan all(memory);
    const auto owner = std::make_shared<int>();
    std::vector<ByteSpan> parts;
    std::vector<std::shared_ptr<int>> owners;
    append_part(parts, owners, all.subspan(0, 4), owner);
    append_part(parts, owners, all.subspan(4, 4), owner);
    append_part(parts, owners, all.subspan(9, 3), owner);
    ASSERT_EQ(parts.size(), 2U);
    EXPECT_EQ(parts[0].size(), 8U);
    EXPECT_EQ(parts[1].size(), 3U);
    EXPECT_EQ(owners.size(), 1U);
}

TEST(ByteParts, records_in_neighbouring_allocations_stay_separate) {
    const std::array<std::byte, 8> memory{};
    const ByteSpan all(memory);
    RecordBytes records;
    records.add(Sequence(1), all.first(4), std::make_shared<int>());
    records.add(Sequence(2), all.last(4), std::make_shared<int>());
    EXPECT_EQ(records.parts.size(), 2U);
    EXPECT_EQ(records.owners.size(), 2U);
    EXPECT_EQ(records.size_bytes, 8U);
}

}  // namespace
}  // namespace mortar::byte_parts_test
