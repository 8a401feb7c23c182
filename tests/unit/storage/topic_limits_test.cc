// Three whole brokers in a simulated world: what a topic's limits and compaction settings remove, when, and at what cost.
#include <gtest/gtest.h>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "tests/unit/cluster_world.h"

namespace mortar::topic_limits_test {
namespace {

using testing::NODES;

constexpr std::uint64_t KIB = 1024;
constexpr std::uint64_t MIB = 1024 * KIB;

class TopicLimits : public testing::ClusterWorld {
  protected:
    using Body = std::function<void(Fiber&, client::Link&)>;

    TopicLimits() { create("t"); }
    ~TopicLimits() override { app.kill(); }

    static client::LinkOptions link_options() {
        client::LinkOptions options;
        for (std::size_t i = 0; i < NODES; ++i)
            options.addresses.push_back(name(i) + ":7188");
        options.token = testing::TOKEN;
        return options;
    }
    void as_client(const Body& body) {
        bool has_ended = false;
        app.scheduler().spawn("test", [&](Fiber& fiber) {
            client::Link link(env, link_options());
            link.start();
            body(fiber, link);
            link.close(fiber);
            has_ended = true;
        });
        ASSERT_TRUE(run_until([&] { return has_ended; }, seconds(600)));
    }
    void create(const char* topic) {
        as_client([&](Fiber& fiber, client::Link& link) {
            EXPECT_TRUE(client::create_topic(fiber, env, link, topic, 1, NEVER).ok());
        });
    }
    void set(const TopicSettings& settings) {
        as_client([&](Fiber& fiber, client::Link& link) {
            EXPECT_TRUE(
                client::configure(fiber, env, link, "t", std::nullopt, settings, NEVER).ok());
        });
    }
    void set_policy(const RetentionPolicy& policy) {
        as_client([&](Fiber& fiber, client::Link& link) {
            EXPECT_TRUE(client::manage(fiber, env, link, "t",
                                       {wire::ManageAction::ALTER, UINT8_MAX, policy}, NEVER)
                            .ok());
        });
    }
    // One at a time. A value of 0 bytes is a tombstone.
    void publish(std::uint64_t first_key, std::uint64_t count, std::size_t value_bytes,
                 const std::function<void(Fiber&)>& after_each = nullptr,
                 std::uint64_t key_count = UINT64_MAX) {
        as_client([&](Fiber& fiber, client::Link&) {
            client::Producer producer(env, link_options());
            producer.start();
            for (std::uint64_t i = 0; i < count; ++i) {
                client::Outgoing message{.key = std::to_string(first_key + i % key_count),
                                         .value = std::string(value_bytes, 'x'),
                                         .is_tombstone = value_bytes == 0};
                EXPECT_TRUE(
                    producer
                        .send_async(fiber, "t", std::move(message),
                                    [](const auto& published) { EXPECT_TRUE(published.ok()); })
                        .ok());
                EXPECT_TRUE(producer.flush(fiber).ok());
                if (after_each) after_each(fiber);
            }
            producer.close(fiber);
        });
    }
    std::function<void(Fiber&)> pause(Duration time) {
        return [this, time](Fiber& fiber) {
            EXPECT_TRUE(app.scheduler().sleep_until(fiber, app.clock().now() + time).ok());
        };
    }
    void consume(const std::string& group, int count) {
        as_client([&](Fiber& fiber, client::Link&) {
            client::Consumer consumer(env, link_options(),
                                      {.topic = "t", .group = group, .credit_count = 1});
            consumer.start();
            for (int i = 0; i < count; ++i)
                EXPECT_TRUE(consumer.ack_and_wait(fiber, consumer.next(fiber).value()).ok());
            consumer.close(fiber);
        });
    }
    void restart_all(Duration outage = {}) {
        for (std::size_t i = 0; i < NODES; ++i)
            kill(i);
        world.run_for(outage);
        for (std::size_t i = 0; i < NODES; ++i)
            restart(i);
        create("t");
    }

    Broker& leader() const { return *brokers[leader_of(2).value().value]; }
    TopicStatus topic() const { return leader().topic("t").value(); }
    CompactionStats compaction() const { return leader().node_status().compaction.value(); }
    const PartitionCompaction& passes() const {
        return leader().catalog().find_topic("t")->compaction.of(0);
    }
    std::vector<HoldingGroup> holding() const { return leader().node_status().holding_groups; }

    sim::SimNode& app = world.add_node("app");
    client::ClientEnv env = client::client_env(app.env());
};

TEST_F(TopicLimits, a_leader_whose_only_follower_is_behind_knows_that_the_trimmed_are_committed) {
    const PartitionKey key{topic().topic_id, PartitionIndex(0)};
    ASSERT_EQ(leader_of(2), NodeId(0));
    kill(2);
    publish(0, 40, 1000 * KIB);
    as_client([&](Fiber& fiber, client::Link& link) {
        EXPECT_TRUE(client::manage(fiber, env, link, "t", {wire::ManageAction::PURGE}, NEVER).ok());
        kill(0);
        kill(1);
    });
    restart(0);
    restart(2);
    const MonoTime deadline = world.now() + seconds(30);
    while (world.now() < deadline &&
           !(brokers[0]->is_ready() && brokers[0]->replica_status().is_in_office))
        world.run_for(microseconds(100));
    ASSERT_TRUE(brokers[0]->replica_status().is_in_office);
    ASSERT_EQ(brokers[0]->partition(key)->trimmed().last, Sequence(0));
    ASSERT_LT(brokers[2]->partition(key)->flushed(), Sequence(40));
    EXPECT_EQ(brokers[0]->partition(key)->commit_seq(), Sequence(40));
}

TEST_F(TopicLimits, retention_bytes_keeps_its_counts_across_a_restart) {
    set({{"segment.bytes", "1048576"}, {"retention.bytes", std::to_string(1U << 30)}});
    publish(0, 40, 100 * KIB);
    world.run_for(seconds(70));
    restart_all();
    world.run_for(seconds(10));
    // The files are far below the limit, so no record has been read.
    for (const auto& broker : brokers) {
        const RecordTally& tally =
            broker->partition({topic().topic_id, PartitionIndex(0)})->tally();
        EXPECT_EQ(tally.known_after(), Sequence(0));
        EXPECT_EQ(tally.bytes_between({}, tally.last()) / (100 * KIB), 40U);
    }
}

TEST_F(TopicLimits, retention_bytes_counts_no_padding_also_after_restarts_and_failovers) {
    constexpr std::uint64_t LIMIT_BYTES = 32 * KIB;
    set({{"retention.bytes", std::to_string(LIMIT_BYTES)}});
    publish(0, 19, 170, pause(seconds(31)));
    publish(0, 19, 170, pause(seconds(31)));
    ASSERT_GT(topic().size_bytes, 2 * LIMIT_BYTES + 64 * KIB);
    EXPECT_EQ(topic().removed, 0U);
    restart_all();
    world.run_for(seconds(25));
    EXPECT_EQ(topic().removed, 0U);
    EXPECT_EQ(count_lines("size_limit_exceeded"), 0U);

    // The limit still acts on records that no running node has seen arrive.
    set({{"retention.bytes", "-1"}});
    publish(0, 400, KIB);
    restart_all();
    kill(0);
    set({{"retention.bytes", std::to_string(4 * LIMIT_BYTES)}});
    world.run_for(seconds(5));
    const std::uint64_t kept_bytes =
        topic().partitions.at(0).count_after({}) * (KIB + RECORD_FIXED_BYTES + 3);
    EXPECT_GE(kept_bytes, 4 * LIMIT_BYTES);
    EXPECT_LE(kept_bytes, 4 * LIMIT_BYTES + 80 * KIB);
}

TEST_F(TopicLimits, retention_bytes_counts_compacted_records_too) {
    set({{"cleanup.policy", "compact,delete"}, {"segment.ms", "1000"}});
    publish(0, 300, 10 * KIB);
    ASSERT_TRUE(run_until([&] { return passes().log_through > Sequence(200); }, seconds(60)));
    restart_all();
    set({{"retention.bytes", std::to_string(MIB)}});
    world.run_for(seconds(5));
    const std::uint64_t kept_bytes =
        topic().partitions.at(0).count_after({}) * (10 * KIB + RECORD_FIXED_BYTES);
    EXPECT_GE(kept_bytes, MIB);
    EXPECT_LE(kept_bytes, MIB * 3 / 2);
}

TEST_F(TopicLimits, max_lag_is_a_deadline_under_traffic_and_across_an_outage) {
    constexpr Duration LAG = seconds(200);
    set({{"cleanup.policy", "compact"}, {"max.compaction.lag.ms", std::to_string(LAG.to_ms())}});
    std::vector<MonoTime> sent_at = {world.now()};
    const auto expect_deadline_kept = [&](Fiber& fiber) {
        pause(seconds(1))(fiber);
        sent_at.push_back(world.now());
        EXPECT_LT((world.now() - sent_at.at(passes().log_through.value)).ns, LAG.ns);
    };
    publish(0, 450, 10, expect_deadline_kept);
    EXPECT_EQ(passes().pass, 2U);
    restart_all(seconds(40));
    publish(0, 100, 10, expect_deadline_kept);
    EXPECT_LE(passes().pass, 4U);
}

TEST_F(TopicLimits, a_trickle_of_deletions_does_not_rewrite_the_table) {
    publish(0, 200, 10 * KIB);
    publish(0, 1, 0);
    publish(200, 1, 10);
    world.run_for(seconds(2));
    set({{"cleanup.policy", "compact"}, {"delete.retention.ms", "5000"}, {"segment.ms", "1000"}});
    ASSERT_TRUE(run_until([&] { return passes().pass == 1; }, seconds(10)));
    publish(1, 20, 0, pause(seconds(1)));
    world.run_for(seconds(60));
    EXPECT_EQ(passes().pass, 1U);
    EXPECT_FALSE(passes().tombstones.empty());

    set({{"max.compaction.lag.ms", "20000"}});
    EXPECT_TRUE(
        run_until([&] { return passes().pass > 1 && passes().tombstones.empty(); }, seconds(30)));
}

TEST_F(TopicLimits, expired_tombstones_that_fill_a_table_go_without_further_writes) {
    publish(0, 1, 200 * KIB);
    as_client([&](Fiber& fiber, client::Link&) {
        client::Producer producer(env, link_options());
        producer.start();
        for (int i = 0; i < 1000; ++i) {
            client::Outgoing tombstone{.key = std::string(200, 'k') + std::to_string(i),
                                       .is_tombstone = true};
            EXPECT_TRUE(
                producer.send_async(fiber, "t", std::move(tombstone), [](const auto&) {}).ok());
        }
        EXPECT_TRUE(producer.flush(fiber).ok());
        producer.close(fiber);
    });
    publish(1, 1, 10);
    world.run_for(seconds(2));
    set({{"cleanup.policy", "compact"}, {"delete.retention.ms", "5000"}, {"segment.ms", "1000"}});
    ASSERT_TRUE(run_until([&] { return passes().pass_bytes > 380 * KIB; }, seconds(10)));
    EXPECT_TRUE(
        run_until([&] { return passes().pass == 2 && !passes().is_pass_running(); }, seconds(30)));
    EXPECT_LT(passes().pass_bytes, 201 * KIB);
}

// Only reads are slow, and what a pass may take has left the cache. So compaction is slow, and producers are not.
TEST_F(TopicLimits, producers_follow_compaction_once_it_is_behind) {
    constexpr std::uint64_t VALUE_BYTES = 256 * KIB;
    constexpr std::uint64_t SENT_BYTES_PER_SECOND = 2 * MIB;
    // Files are freed a segment at a time, which the bound below leaves out.
    configure = [](std::size_t, Config& config) { config.segment_max_bytes = 8 * MIB; };
    restart_all();
    set({{"cleanup.policy", "compact"}, {"segment.ms", "5000"}});
    sim::DiskSpeed speed;
    speed.read = milliseconds(900);
    speed.hiccup_factor = 1;
    for (sim::SimNode* node : nodes)
        node->disk().set_speed(speed);
    std::uint64_t largest_bytes = 0;
    const auto watch = [&](Fiber& fiber) {
        pause(milliseconds(1000 * VALUE_BYTES / SENT_BYTES_PER_SECOND))(fiber);
        largest_bytes = std::max(largest_bytes, topic().size_bytes);
    };
    publish(0, 800, VALUE_BYTES, watch, 2);
    EXPECT_GT(compaction().delayed_count, 0U);
    EXPECT_LE(largest_bytes, 20 * VALUE_BYTES + 2 * (33 * MIB + 15 * SENT_BYTES_PER_SECOND));
}

TEST_F(TopicLimits, a_forgotten_group_is_named_with_the_command_that_frees_its_topic) {
    set({{"retention.bytes", "65536"}});
    publish(0, 1, 10);
    consume("it's", 1);
    publish(0, 40, 10 * KIB);
    consume("current", 41);
    ASSERT_TRUE(run_until([&] { return !holding().empty(); }, seconds(20)));
    world.run_for(seconds(120));
    ASSERT_EQ(holding().size(), 1U);
    EXPECT_EQ(holding()[0].topic, "t");
    EXPECT_EQ(holding()[0].group, "it's");
    EXPECT_EQ(holding()[0].command, R"(mortarmq groups delete --yes 'it'\''s')");
    EXPECT_EQ(count_lines("group_holds_topic"), 1U);
    const std::uint64_t held_count = holding()[0].message_count;
    const std::uint64_t removed_count = topic().removed;
    as_client([&](Fiber& fiber, client::Link& link) {
        EXPECT_TRUE(client::delete_group(fiber, env, link, "it's", NEVER).ok());
    });
    EXPECT_TRUE(run_until([&] { return holding().empty(); }, seconds(3)));
    EXPECT_GE(topic().removed, 30U);
    EXPECT_LE(topic().removed - removed_count, held_count);
}

TEST_F(TopicLimits, an_idle_group_loses_its_hold_after_the_configured_time) {
    configure = [](std::size_t, Config& config) { config.idle_group_hold_minutes = 2; };
    restart_all();
    publish(0, 10, 10);
    consume("current", 2);
    consume("idle", 1);
    set_policy({.when_settled = true});
    world.run_for(seconds(100));
    consume("idle", 1);
    consume("current", 4);
    EXPECT_FALSE(run_until([&] { return topic().removed > 2; }, seconds(115)));
    ASSERT_EQ(holding().size(), 1U);
    EXPECT_EQ(holding()[0].group, "idle");
    // Nobody has settled the other six.
    world.run_for(seconds(20));
    EXPECT_EQ(topic().removed, 6U);
    EXPECT_TRUE(holding().empty());

    set_policy({.max_age_ms = 1000});
    EXPECT_TRUE(run_until([&] { return topic().removed == 10; }, seconds(5)));
    EXPECT_EQ(leader().group("idle").value().expired, 8U);
}

}  // namespace
}  // namespace mortar::topic_limits_test
