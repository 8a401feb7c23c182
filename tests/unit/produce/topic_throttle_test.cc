#include "core/produce/topic_throttle.h"

#include <gtest/gtest.h>

#include "io-sim/node.h"
#include "io-sim/stack_pool.h"

namespace mortar::topic_throttle_test {
namespace {

constexpr TopicId BEHIND(1);
constexpr TopicId OTHER(3);

class ThrottledTopics : public ::testing::Test {
  protected:
    ThrottledTopics() {
        throttle.hold({BEHIND}, node.clock().now() + seconds(3), 100);
        throttle.on_appended(BEHIND, 150);
    }
    ~ThrottledTopics() override { node.kill(); }

    void start_waiting(TopicId topic_id, Duration patience = seconds(60)) {
        node.scheduler().spawn("test", [this, topic_id, patience](Fiber& fiber) {
            has_passed = throttle.wait(fiber, topic_id, node.clock().now() + patience).ok();
        });
    }
    bool passes_within(Duration time) {
        world.run_for(time);
        return has_passed;
    }

    sim::HeapStackPool stacks;
    sim::SimWorld world{1, stacks};
    sim::SimNode& node = world.add_node("n");
    TopicThrottle throttle{node.clock()};
    bool has_passed = false;
};

TEST_F(ThrottledTopics, wait_until_their_debt_is_repaid) {
    start_waiting(BEHIND);
    throttle.grant(50);
    EXPECT_FALSE(passes_within(seconds(1)));
    throttle.on_appended(OTHER, 1000);
    throttle.grant(1);
    EXPECT_TRUE(passes_within(milliseconds(1)));
    EXPECT_EQ(throttle.delayed_count(), 1U);
}

TEST_F(ThrottledTopics, hold_up_no_other_topic) {
    start_waiting(OTHER);
    EXPECT_TRUE(passes_within(milliseconds(1)));
    EXPECT_EQ(throttle.delayed_count(), 0U);
}

TEST_F(ThrottledTopics, go_on_at_their_deadline) {
    start_waiting(BEHIND, seconds(1));
    EXPECT_FALSE(passes_within(milliseconds(900)));
    EXPECT_TRUE(passes_within(milliseconds(200)));
}

TEST_F(ThrottledTopics, go_on_when_the_hold_is_not_renewed) {
    start_waiting(BEHIND);
    EXPECT_FALSE(passes_within(seconds(2)));
    throttle.hold({BEHIND}, node.clock().now() + seconds(3), 100);
    EXPECT_FALSE(passes_within(seconds(2)));
    EXPECT_TRUE(passes_within(seconds(2)));
}

}  // namespace
}  // namespace mortar::topic_throttle_test
