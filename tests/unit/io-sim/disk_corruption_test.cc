// What corruption at rest does to the simulated disk besides the bytes of a file.
#include "core/log/whole_file.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim::disk_corruption_test {
namespace {

class DiskCorruption : public SimFixture {};

TEST_F(DiskCorruption, does_not_free_the_space_of_a_removed_file_again) {
    constexpr std::size_t FILE_BYTES = 10'000;
    SimNode& node = world.add_node("n");
    SimDisk& disk = node.disk();
    run_on(node, [&](Fiber& fiber) {
        for (const char* path : {"kept", "removed"})
            ASSERT_TRUE(write_new_file(fiber, disk, path, ByteVector(FILE_BYTES)).ok());
        ASSERT_TRUE(disk.sync_folder(fiber, "").ok());
        ASSERT_TRUE(disk.remove(fiber, "removed").ok());
    });
    ASSERT_TRUE(disk.durable_read("removed").has_value());
    ASSERT_EQ(disk.used_bytes(), FILE_BYTES);
    disk.shorten("removed", 0);
    EXPECT_EQ(disk.used_bytes(), FILE_BYTES);
    disk.shorten("kept", 0);
    EXPECT_EQ(disk.used_bytes(), 0u);
}

}  // namespace
}  // namespace mortar::sim::disk_corruption_test
