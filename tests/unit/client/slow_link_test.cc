// Links that are slow but alive, and the outcome that an error reports.
#include <gtest/gtest.h>

#include "core/client/outcome.h"
#include "core/client/producer.h"
#include "tests/unit/client/fake_broker.h"

namespace mortar::slow_link_test {
namespace {
using client::outcome_of;
using testing::ClientWorld;
using testing::Fault;

constexpr std::size_t MIB = 1 << 20;

// Copies at a fixed rate, behind an unlimited buffer. Like a broker, it closes when a burst of bytes takes 45 s. It passes on
// whole bursts, because the fake broker cannot wait inside a frame.
void relay(ClientWorld& world, Fiber& fiber, Conn& from, Conn& to, std::int64_t bytes_per_s) {
    ByteVector buffer(8191);
    ByteVector burst;
    while (static_cast<std::int64_t>(burst.size()) < 45 * bytes_per_s) {
        const Result<std::size_t> count = from.read(fiber, buffer, NEVER);
        if (!count.ok() || *count == 0) break;
        world.sleep(fiber, milliseconds(static_cast<std::int64_t>(*count) * 1000 / bytes_per_s));
        burst.insert(burst.end(), buffer.data(), buffer.data() + *count);
        if (*count == buffer.size()) continue;
        // Not exactly at a tick of the fake broker, whose reader would take a long burst as too late.
        world.sleep(fiber, nanoseconds(1));
        const ByteSpan parts[] = {burst};
        if (!to.write(fiber, parts, NEVER).ok()) break;
        burst.clear();
    }
    from.close();
    to.close();
}

client::LinkOptions slow_link(ClientWorld& world, std::int64_t bytes_per_s) {
    world.broker.add_topic("orders", 1);
    world.net.acceptors["slow:1"] = [&world, bytes_per_s](std::unique_ptr<Conn> accepted) {
        const std::shared_ptr<Conn> near = std::move(accepted);
        world.world.scheduler.spawn("relay.up", [&world, bytes_per_s, near](Fiber& fiber) {
            const std::shared_ptr<Conn> far = world.net.connect(fiber, "broker:1", NEVER).value();
            world.world.scheduler.spawn("relay.down", [&world, bytes_per_s, near, far](Fiber& own) {
                relay(world, own, *far, *near, bytes_per_s);
            });
            relay(world, fiber, *near, *far, bytes_per_s);
        });
    };
    client::LinkOptions options;
    options.addresses = {"slow:1"};
    return options;
}

TEST(SlowLink, a_large_message_crosses_on_one_connection) {
    ClientWorld world;
    const client::LinkOptions link = slow_link(world, 250'000);
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        client::Producer producer(world.env(), link);
        producer.start();
        EXPECT_TRUE(producer.publish(fiber, "orders", "", std::string(5 * MIB, 'x')).ok());
        EXPECT_EQ(producer.link().session(), 1u);
        producer.close(fiber);
    }));
}

TEST(SlowLink, a_link_slower_than_assumed_gets_longer_on_the_next_connection) {
    ClientWorld world;
    const client::LinkOptions link = slow_link(world, 16'000);
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        client::Producer producer(world.env(), link);
        producer.start();
        EXPECT_TRUE(producer.publish(fiber, "orders", "", std::string(MIB / 4, 'x')).ok());
        producer.close(fiber);
    }));
    EXPECT_EQ(world.broker.topics["orders"].partitions[0].log.size(), 1u);
}

TEST(SlowLink, a_message_that_cannot_cross_names_the_limit_and_does_not_block_the_link) {
    ClientWorld world;
    const client::LinkOptions link = slow_link(world, 16'000);
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        client::Producer producer(world.env(), link, {.delivery_timeout = seconds(130)});
        producer.start();
        const auto large = producer.publish(fiber, "orders", "", std::string(2 * MIB, 'x'));
        ASSERT_TRUE(large.is(ErrorCode::TIMED_OUT));
        EXPECT_NE(large.error().detail.find("45 s"), std::string::npos) << large.error().detail;
        world.sleep(fiber, seconds(50));
        EXPECT_TRUE(producer.publish(fiber, "orders", "", "small").ok());
        producer.close(fiber);
    }));
}

// The outcome of a create_topic whose requests meet these faults in turn, and the last one from then on.
ErrorOutcome outcome_after(const std::vector<Fault>& faults) {
    ClientWorld world;
    world.broker.script = [&faults](wire::Op op, std::uint64_t number) {
        return op == wire::Op::DECLARE ? faults[std::min<std::size_t>(number, faults.size()) - 1]
                                       : Fault{};
    };
    ErrorOutcome outcome = ErrorOutcome::REFUSED;
    EXPECT_TRUE(world.run([&](Fiber& fiber) {
        client::Link link(world.env(), world.link_options());
        link.start();
        const MonoTime deadline = world.world.clock.now() + seconds(1);
        outcome =
            outcome_of(client::create_topic(fiber, world.env(), link, "t", 1, deadline).error());
        EXPECT_LE(world.world.clock.now(), deadline);
        link.close(fiber);
    }));
    return outcome;
}

TEST(Outcome, of_a_request_covers_all_its_attempts) {
    const Fault busy{Fault::Kind::ERROR_BEFORE, ErrorCode::METADATA_READ_ONLY};
    const Fault quota{Fault::Kind::ERROR_BEFORE, ErrorCode::QUOTA_EXCEEDED};
    const Fault lost{Fault::Kind::DROP_AFTER};
    EXPECT_EQ(outcome_after({busy}), ErrorOutcome::NOT_EXECUTED);
    EXPECT_EQ(outcome_after({quota}), ErrorOutcome::NOT_EXECUTED);
    EXPECT_EQ(outcome_after({lost, busy}), ErrorOutcome::UNKNOWN);
    EXPECT_EQ(outcome_after({lost, quota}), ErrorOutcome::UNKNOWN);
    EXPECT_EQ(outcome_after({Fault{Fault::Kind::SILENCE}}), ErrorOutcome::UNKNOWN);
}

TEST(Outcome, of_a_message_is_unknown_if_a_refusal_follows_a_lost_response) {
    for (const ErrorCode code : {ErrorCode::QUOTA_EXCEEDED, ErrorCode::DIVERGENT_COMMITTED}) {
        ClientWorld world;
        world.broker.add_topic("orders", 1);
        world.broker.script = [code](wire::Op op, std::uint64_t number) {
            if (op != wire::Op::PUB) return Fault{};
            return number == 1 ? Fault{Fault::Kind::DROP_AFTER}
                               : Fault{Fault::Kind::ERROR_BEFORE, code};
        };
        ASSERT_TRUE(world.run([&](Fiber& fiber) {
            client::Producer producer(world.env(), world.link_options());
            producer.start();
            EXPECT_EQ(outcome_of(producer.publish(fiber, "orders", "", "a").error()),
                      ErrorOutcome::UNKNOWN);
            EXPECT_EQ(outcome_of(producer.publish(fiber, "orders", "", "b").error()),
                      ErrorOutcome::NOT_EXECUTED);
            producer.close(fiber);
        }));
    }
}

}  // namespace
}  // namespace mortar::slow_link_test
