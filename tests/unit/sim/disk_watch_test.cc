#include "sim/observe/disk_watch.h"

#include <gtest/gtest.h>

#include "core/replica/fiber_names.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim::disk_watch_test {
namespace {

class DiskWatchHears : public SimFixture {
  protected:
    static constexpr const char* PATH = "1.seg";

    DiskWatchHears() {
        DiskWatchEvents events;
        events.on_rewritten = [this](const std::string& path) { rewritten.push_back(path); };
        events.on_truncated = [this](const std::string& path) { truncated.push_back(path); };
        watch.emplace(node, options, report, violations, std::move(events));
        watch->start(false);
    }
    void cut_as(const char* fiber_name) {
        bool is_cut = false;
        node.scheduler().spawn(fiber_name, [&](Fiber& fiber) {
            const auto file = node.disk().open(fiber, PATH, OpenMode::CREATE);
            is_cut = file.ok() && (*file)->truncate(fiber, 0).ok();
        });
        world.run_for(seconds(1));
        ASSERT_TRUE(is_cut);
    }

    SimNode& node = world.add_node("broker");
    RunOptions options;
    RunReport report;
    Violations violations{[this] { return world.now(); }};
    std::vector<std::string> rewritten;
    std::vector<std::string> truncated;
    std::optional<DiskWatch> watch;
};

// The rare event "two brokers cut their logs for the same leader" hangs on it.
TEST_F(DiskWatchHears, a_follower_cut_its_log_to_be_equal_to_its_leaders) {
    cut_as("log.1/0.writer");
    EXPECT_EQ(rewritten.size(), 1u);
    EXPECT_TRUE(truncated.empty());
    cut_as(RECONCILING_FIBER);
    EXPECT_EQ(rewritten.size(), 2u);
    EXPECT_EQ(truncated, std::vector<std::string>{PATH});
}

}  // namespace
}  // namespace mortar::sim::disk_watch_test
