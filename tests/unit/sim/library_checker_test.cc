#include "sim/checkers/library_checker.h"

#include "sim/acceptance/test_client.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::library_checker_test {
namespace {

constexpr ConnId CONN = 1;

// The checker reads the counters of a real consumer, but sees only the requests that a test shows it.
class LibrarySettlement : public ClusterFixture {
  protected:
    void SetUp() override {
        ASSERT_TRUE(start_brokers().ok());
        TestClient producer(cluster);
        where = {"g", producer.create_topic("t").value()};
        ASSERT_TRUE(producer.publish(where.key).ok());
        client::ConsumerOptions member;
        member.topic = "t";
        member.group = where.group;
        checker.watch_callbacks(node, member);
        consumer = std::make_unique<client::Consumer>(env, cluster.link_options(), member);
        checker.on_consumer_started(node, where.group, *consumer, true);
        consumer->start();
    }
    // The node's fibers use the consumer.
    void TearDown() override { node.kill(); }

    client::Message receive() {
        client::Message message;
        const auto job = [&](Fiber& fiber) -> Result<void> {
            message = MORTAR_TRY(consumer->next(fiber));
            return {};
        };
        EXPECT_TRUE(cluster.call(node, "a delivery", job).ok());
        const ByteSpan value = as_byte_span(message.value);
        checker.on_msg({.conn = CONN,
                        .where = where,
                        .sequence = message.sequence,
                        .delivery_id = message.delivery_id,
                        .attempt = message.attempt,
                        .ownership_epoch = message.ownership_epoch,
                        .digest = payload_digest(nullptr, 0, value.data(), value.size()),
                        .producer_id = message.producer_id,
                        .producer_seq = message.producer_seq,
                        .properties = SeenProperties{message.timestamp_unix_ms}});
        checker.on_handler_started(node, message);
        return message;
    }
    void show_ack(const client::Message& message) {
        checker.on_consumer_request(CONN, {ConsumerRequest::Kind::ACK, where, message.sequence,
                                           std::nullopt, message.delivery_id});
    }
    void show_retry(const client::Message& message) {
        checker.on_consumer_request(CONN, {ConsumerRequest::Kind::NACK, where, message.sequence,
                                           wire::NackReason::RETRY, message.delivery_id});
    }

    SimNode& node = state.world.add_node("consumer");
    client::ClientEnv env = client::client_env(node.env());
    LibraryChecker checker{state.violations, state.world, state.view, seconds(30), 256};
    GroupPartition where;
    std::unique_ptr<client::Consumer> consumer;
};

TEST_F(LibrarySettlement, is_not_confused_with_the_nack_of_an_earlier_delivery) {
    const client::Message first = receive();
    consumer->nack(first, wire::NackReason::RETRY);
    const client::Message second = receive();
    checker.on_settle(node, second, wire::NackReason::REJECT);
    show_retry(first);
    ASSERT_EQ(broken(), "");
    show_retry(second);
    EXPECT_EQ(broken(), "the library settles a message as the application said");
}

TEST_F(LibrarySettlement, is_not_confused_with_the_ack_of_an_earlier_delivery) {
    const client::Message first = receive();
    checker.on_settle(node, first, std::nullopt);
    // It stands for the end of the lease, and the checker does not see it.
    consumer->nack(first, wire::NackReason::RETRY);
    const client::Message second = receive();
    checker.on_settle(node, second, wire::NackReason::REJECT);
    show_ack(first);
    ASSERT_EQ(broken(), "");
    show_ack(second);
    EXPECT_EQ(broken(), "the library settles a message as the application said");
}

}  // namespace
}  // namespace mortar::sim::library_checker_test
