#include "core/session/read_throttle.h"

#include <gtest/gtest.h>

#include "core/wire/codec.h"
#include "io-sim/node.h"
#include "io-sim/stack_pool.h"

namespace mortar::read_throttle_test {
namespace {

class ReadThrottleTest : public ::testing::Test {
  protected:
    ~ReadThrottleTest() override { node.kill(); }

    void start_read() {
        node.scheduler().spawn("test.read", [this](Fiber& fiber) {
            wire::Read read;
            read.wait_ms = 500;
            throttle.run(fiber, read, env.clock.now(), replies->open(wire::Op::READ, 1),
                         [this](const wire::Read& request, Reply reply) {
                             served.push_back(request);
                             reply.ok();
                         });
        });
        world.run_for(milliseconds(10));
    }

    static constexpr std::size_t BUDGET_BYTES = 1000;
    sim::HeapStackPool stacks;
    sim::SimWorld world{1, stacks};
    sim::SimNode& node = world.add_node("broker");
    Env env = node.env();
    SessionShared shared{BUDGET_BYTES};
    ReadThrottle throttle{env, shared, 4};
    Outbox outbox;
    std::shared_ptr<ReplyQueue> replies = std::make_shared<ReplyQueue>(outbox);
    std::vector<wire::Read> served;
};

TEST_F(ReadThrottleTest, reads_nothing_for_a_retry_until_there_is_memory) {
    shared.outbox_budget.charge(BUDGET_BYTES);
    start_read();
    ASSERT_EQ(served.size(), 1u) << "its result may be small";
    outbox.take();

    start_read();
    world.run_for(seconds(2));
    const std::vector<Outbox::Part> parts = outbox.take();
    EXPECT_EQ(wire::decode_err(parts.at(0).view().subspan(wire::FRAME_HEAD_BYTES))->code,
              static_cast<std::uint16_t>(ErrorCode::BACKPRESSURE));

    start_read();
    EXPECT_EQ(served.size(), 1u);
    shared.outbox_budget.release(BUDGET_BYTES);
    world.run_for(milliseconds(10));
    start_read();
    ASSERT_EQ(served.size(), 3u);
    EXPECT_EQ(served[1].wait_ms, 0u);
    EXPECT_EQ(served[2].wait_ms, 500u);
}

TEST_F(ReadThrottleTest, asks_for_small_results_while_many_requests_are_under_way) {
    for (shared.request_fiber_count = 4; shared.request_fiber_count <= 5;
         ++shared.request_fiber_count)
        start_read();
    EXPECT_EQ(served.at(0).max_bytes, 0u);
    EXPECT_EQ(served.at(1).max_bytes, 32u * 1024);
}

}  // namespace
}  // namespace mortar::read_throttle_test
