// Which message a lost or late ACK counts for.
#include "core/client/message_identity.h"

#include <gtest/gtest.h>

#include "tests/unit/client/fake_broker.h"

namespace mortar::message_identity_test {
namespace {
using client::Consumer;
using client::Message;
using testing::Fault;

constexpr std::uint64_t NO_PRODUCER = 0;
constexpr std::uint64_t NO_TIMESTAMP = 0;

client::MessageIdentity identity(std::uint64_t producer, std::string_view value,
                                 std::uint64_t timestamp_unix_ms) {
    wire::Msg msg;
    msg.producer_id = ProducerId(producer);
    msg.value = as_byte_span(value);
    return {PartitionIndex(0), Sequence(1), client::fingerprint_of(msg), timestamp_unix_ms};
}

TEST(MessageIdentity, survives_compaction_and_a_change_of_wire_version) {
    EXPECT_TRUE(identity(7, "a", 100).matches(identity(NO_PRODUCER, "a", 100)));
    EXPECT_TRUE(identity(7, "a", NO_TIMESTAMP).matches(identity(7, "a", 100)));
    EXPECT_TRUE(identity(NO_PRODUCER, "a", 100).matches(identity(NO_PRODUCER, "a", NO_TIMESTAMP)));
}

TEST(MessageIdentity, differs_for_another_message_at_the_same_position) {
    EXPECT_FALSE(identity(7, "a", 100).matches(identity(8, "a", 100)));
    EXPECT_FALSE(identity(7, "a", 100).matches(identity(7, "a", 101)));
    EXPECT_FALSE(identity(7, "a", 100).matches(identity(NO_PRODUCER, "b", 101)));
    EXPECT_FALSE(identity(7, "a", NO_TIMESTAMP).matches(identity(NO_PRODUCER, "b", NO_TIMESTAMP)));
    EXPECT_FALSE(identity(NO_PRODUCER, "a", 100).matches(identity(NO_PRODUCER, "b", 100)));
}

// What a program keeps if it knows only the fields of release 0.3.0.
Message ids_of(const Message& message) {
    Message ids;
    ids.partition = message.partition;
    ids.sequence = message.sequence;
    ids.delivery_id = message.delivery_id;
    ids.ownership_epoch = message.ownership_epoch;
    ids.session = message.session;
    return ids;
}

struct OneMessage : testing::ClientWorld {
    OneMessage() : ClientWorld(1) {
        options.topic = "orders";
        options.group = "g";
        broker.add_topic("orders", 1);
        broker.append("orders", 0, "old");
    }
    testing::FakeBroker::Partition& partition() { return broker.topics["orders"].partitions[0]; }
    void lose_first_ack() {
        broker.script = [](wire::Op op, std::uint64_t number) {
            return op == wire::Op::ACK && number == 1 ? Fault{Fault::Kind::DROP_BEFORE} : Fault{};
        };
    }
    void replace_message() {
        partition().log[0].value = "new";
        broker.repeat_delivery_ids();
    }

    client::ConsumerOptions options;
};

TEST(AckByIds, is_repeated_if_it_was_lost) {
    OneMessage world;
    world.lose_first_ack();
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        Consumer consumer(world.env(), world.link_options(), world.options);
        consumer.start();
        consumer.ack(ids_of(consumer.next(fiber).value()));
        world.sleep(fiber, seconds(1));
        EXPECT_EQ(consumer.stats().settled_again, 1u);
        consumer.close(fiber);
    }));
    EXPECT_EQ(world.partition().settled.size(), 1u);
}

TEST(AckByIds, counts_after_a_reconnect) {
    OneMessage world;
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        Consumer consumer(world.env(), world.link_options(), world.options);
        consumer.start();
        const Message ids = ids_of(consumer.next(fiber).value());
        world.broker.drop_connections();
        world.sleep(fiber, seconds(1));
        EXPECT_EQ(consumer.stats().received, 2u);
        consumer.ack(ids);
        EXPECT_EQ(consumer.stats().settled_again, 1u);
        consumer.close(fiber);
    }));
    EXPECT_EQ(world.partition().settled.size(), 1u);
}

TEST(AckByIds, is_not_repeated_for_another_message_after_a_restore) {
    OneMessage world;
    world.lose_first_ack();
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        Consumer consumer(world.env(), world.link_options(), world.options);
        consumer.start();
        consumer.ack(ids_of(consumer.next(fiber).value()));
        world.replace_message();
        const Result<Message> next = consumer.next(fiber, world.world.clock.now() + seconds(5));
        EXPECT_EQ(next.ok() ? next->value : "none", "new");
        consumer.close(fiber);
    }));
    EXPECT_TRUE(world.partition().settled.empty());
}

TEST(ClosedConsumersMessage, settles_nothing_after_a_restore) {
    OneMessage world;
    ASSERT_TRUE(world.run([&](Fiber& fiber) {
        Consumer closed(world.env(), world.link_options(), world.options);
        closed.start();
        const Message old = closed.next(fiber).value();
        closed.close(fiber);
        world.replace_message();

        Consumer consumer(world.env(), world.link_options(), world.options);
        consumer.start();
        const Message current = consumer.next(fiber).value();
        EXPECT_EQ(current.delivery_id, old.delivery_id);
        EXPECT_EQ(current.session, old.session);
        consumer.ack(old);
        consumer.close(fiber);
    }));
    EXPECT_TRUE(world.partition().settled.empty());
}

}  // namespace
}  // namespace mortar::message_identity_test
