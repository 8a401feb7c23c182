#include "sim/base/personality.h"

#include <gtest/gtest.h>

namespace mortar::sim::personality_test {
namespace {

TEST(Personality, of_an_even_run_is_the_pinned_one_without_hiccups_and_pieces) {
    std::map<std::string, std::uint64_t> pins = {
        {"disk", 4}, {"latency_us_max", 50'000}, {"bytes_per_ms", 700}, {"even", 0}};
    Rng rng(1);
    const Params uneven_run(1, pins);
    const DiskSpeed uneven_disk = disk_speed(uneven_run, rng);
    const NetSpeed uneven_net = net_speed(uneven_run);
    EXPECT_GT(uneven_disk.hiccup_factor, 1);
    EXPECT_GT(uneven_net.delay_max, Duration{});
    EXPECT_NE(uneven_net.split_one_in, 0u);
    EXPECT_NE(uneven_net.short_read_one_in, 0u);

    pins["even"] = 1;
    const Params even_run(1, pins);
    const DiskSpeed disk = disk_speed(even_run, rng);
    EXPECT_EQ(disk.hiccup_factor, 1);
    EXPECT_EQ(disk.sync, DiskSpeed::spinning().sync);
    EXPECT_EQ(disk.read, DiskSpeed::spinning().read);
    const NetSpeed net = net_speed(even_run);
    EXPECT_EQ(net.latency_max, milliseconds(50));
    EXPECT_EQ(net.bytes_per_ms, 700);
    EXPECT_EQ(net.delay_max, Duration{});
    EXPECT_EQ(net.split_one_in, 0u);
    EXPECT_EQ(net.short_read_one_in, 0u);
}

}  // namespace
}  // namespace mortar::sim::personality_test
