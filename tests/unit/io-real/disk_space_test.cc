#include "io-real/disk_space.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <vector>

#include "core/produce/admission.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::disk_space_test {
namespace {
namespace fs = std::filesystem;

TEST(DiskSpace, of_two_file_systems_is_low_when_either_is) {
    std::vector<DiskSpace> spaces;
    for (const std::uint64_t total : {1ull << 29, 1ull << 32, 1ull << 36, 1ull << 44}) {
        const std::uint64_t share = total / 100 * FREE_SPACE_PERCENT_MIN;
        for (const std::uint64_t free : {std::uint64_t{0}, FREE_SPACE_BYTES_MIN - 1,
                                         FREE_SPACE_BYTES_MIN, share - 4096, share + 4096, total})
            spaces.push_back({free, total});
    }
    for (const DiskSpace& one : spaces) {
        for (const DiskSpace& other : spaces) {
            const DiskSpace chosen = closer_to_full(one, other);
            EXPECT_EQ(is_space_low(chosen), is_space_low(one) || is_space_low(other));
            EXPECT_EQ(chosen.free_bytes < METADATA_SPACE_RESERVE_BYTES,
                      std::min(one.free_bytes, other.free_bytes) < METADATA_SPACE_RESERVE_BYTES);
        }
    }
}

TEST(DiskSpace, a_fixed_reserve_replaces_the_share_of_the_disk) {
    DiskSpace space{4ull << 30, 100ull << 30};
    EXPECT_TRUE(is_space_low(space));
    space.fixed_reserve_bytes = space.free_bytes;
    EXPECT_FALSE(is_space_low(space));
    --space.free_bytes;
    EXPECT_TRUE(is_space_low(space));
}

// /proc is another file system on every machine, and has no free space.
TEST(DiskSpace, follows_a_link_from_topics_to_another_file_system) {
    testing::RealWorld world;
    const fs::path topics = fs::path(world.folder.path) / "topics";
    world.run_fiber([&](Fiber& fiber) {
        Disk& disk = world.env().disk;
        EXPECT_GT(disk.space(fiber).value().free_bytes, 0u);
        fs::create_directory_symlink("/proc", topics);
        EXPECT_EQ(disk.space(fiber).value().free_bytes, 0u);
        fs::remove(topics);
        fs::create_directory_symlink("unmounted", topics);
        EXPECT_TRUE(disk.space(fiber).is(ErrorCode::NOT_FOUND));
    });
}

}  // namespace
}  // namespace mortar::disk_space_test
