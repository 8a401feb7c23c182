// Native clients of three whole brokers, whose older messages are only in the object store.
#include "core/client/delay.h"
#include "io-sim/sim_store.h"
#include "tests/unit/cluster_app.h"

namespace mortar::cold_groups_test {
namespace {

using sim::StoreOutage;

class ColdGroups : public testing::ClusterApp {
  protected:
    ColdGroups() {
        // Even its full objects are far below the usual size of a small one.
        tier_options.small_object_bytes = 0;
        configure = [](std::size_t, Config& config) { config.object_store_object_bytes = 2000; };
        for (std::size_t i = 0; i < nodes.size(); ++i) {
            kill(i);
            nodes[i]->restart();
            nodes[i]->set_store(
                std::make_shared<sim::SimStore>(*nodes[i], bucket, milliseconds(50)));
            start(i);
        }
    }

    void run_tiered(std::uint16_t partition_count, const std::function<void()>& body) {
        run(partition_count, [&] {
            const TopicSettings settings{{"remote.storage.enable", "true"},
                                         {"local.retention.ms", "1000"},
                                         {"delay.max.ms", "600000"}};
            ASSERT_TRUE(client::configure(*fiber, env, link(), "t", {}, settings, NEVER).ok());
            body();
        });
    }
    Values publish_to(std::uint16_t partition, int count, std::uint64_t due_unix_ms = 0) {
        Values values;
        for (int i = 0; i < count; ++i) {
            values.push_back(std::to_string(1000 + ++published_count).append(100, '.'));
            EXPECT_TRUE(send({.value = values.back(),
                              .partition = PartitionIndex(partition),
                              .due_unix_ms = due_unix_ms})
                            .ok());
        }
        return values;
    }
    // Of partition 0, on the disks of the node that is never killed.
    void wait_until_cold() {
        const Partition& partition = *brokers[2]->partition({topic_id, PartitionIndex(0)});
        while (partition.trimmed().last < partition.end().last ||
               partition.end().last == Sequence(0))
            pause(seconds(1));
        pause(seconds(3));
    }
    void set_outage(StoreOutage outage) {
        for (sim::SimNode* node : nodes) {
            if (node->store() != nullptr) node->store()->set_outage(outage);
        }
    }
    // Until nothing comes for that long.
    Values drain(client::Consumer& consumer, Duration patience) {
        Values values;
        while (true) {
            const Result<Message> message = consumer.next(*fiber, env.clock.now() + patience);
            EXPECT_TRUE(message.ok() || message.is(ErrorCode::TIMED_OUT));
            if (!message.ok()) return values;
            EXPECT_EQ(message->attempt, 1);
            values.push_back(message->value);
            consumer.ack(*message);
        }
    }

    std::shared_ptr<sim::SimBucket> bucket = std::make_shared<sim::SimBucket>();
    int published_count = 0;
};

TEST_F(ColdGroups, a_group_that_waits_for_the_store_gets_its_local_partitions) {
    run_tiered(2, [&] {
        for (const bool is_shared : {false, true}) {
            const std::string group = is_shared ? "shared" : "exclusive";
            client::ConsumerOptions options{"t", group, wire::StartPolicy::LATEST};
            options.shared = is_shared;
            client::Consumer first(env, link_options(group), options);
            first.start();
            drain(first, seconds(2));
            first.close(*fiber);
            const Values old = publish_to(0, 40);
            wait_until_cold();
            set_outage(StoreOutage::HANGS);
            const Values fresh = publish_to(1, 5);
            client::Consumer consumer(env, link_options(group + "2"), options);
            consumer.start();
            EXPECT_EQ(drain(consumer, seconds(1)), fresh);
            EXPECT_EQ(drain(consumer, seconds(40)), Values());
            set_outage(StoreOutage::NONE);
            EXPECT_EQ(drain(consumer, seconds(5)), old);
            EXPECT_EQ(consumer.stats().subscriptions, 1U);
            consumer.close(*fiber);
        }
    });
}

TEST_F(ColdGroups, a_new_leader_continues_at_a_cold_position) {
    run_tiered(1, [&] {
        const Values all = publish_to(0, 40);
        ASSERT_TRUE(
            client::seek_group(*fiber, context(), "g", "t", {wire::Origin::SEQUENCE, 11}).ok());
        wait_until_cold();
        set_outage(StoreOutage::HANGS);
        fail_over();
        const Values fresh = publish_to(0, 1);
        EXPECT_EQ(read_values({wire::Origin::LAST, 1}), fresh);
        world.at(world.now() + seconds(10), [&] { set_outage(StoreOutage::NONE); });
        EXPECT_EQ(read_values({}).size(), 41U);
        Values expected(all.begin() + 10, all.end());
        expected.push_back(fresh.at(0));
        EXPECT_EQ(consume_values(), expected);
    });
}

TEST_F(ColdGroups, a_group_waits_at_a_missing_object_and_makes_no_dead_letter) {
    run_tiered(1, [&] {
        const Values all = publish_to(0, 40);
        wait_until_cold();
        const auto lost = std::ranges::find_if(bucket->objects(), [](const auto& each) {
            return each.first.find("/data/") != std::string::npos;
        });
        Rng rng = app.env().rng.stream("test");
        bucket->corrupt(lost->first, sim::SimBucket::Corruption::LOST, rng);
        client::Consumer consumer(env, link_options("c"), {"t", "g"});
        consumer.start();
        EXPECT_EQ(drain(consumer, seconds(100)), Values());
        EXPECT_EQ(count_lines("object_unreadable"), 2U);
        client::Reader reader = client::Reader::open(*fiber, context(), "t", {}, false).value();
        EXPECT_NE(reader.read(*fiber, context(), {}).error().detail.find(lost->first),
                  std::string::npos);
        bucket->restore(lost->first);
        EXPECT_EQ(drain(consumer, seconds(10)), all);
        consumer.close(*fiber);
        EXPECT_TRUE(read_all({}, "t.dlq").empty());
    });
}

TEST_F(ColdGroups, a_worker_that_waits_for_the_store_is_woken_by_a_local_message) {
    run_tiered(1, [&] {
        client::ConsumerOptions shared{"t", "shared"};
        shared.shared = true;
        client::Consumer worker(env, link_options("w"), shared);
        worker.start();
        const MonoTime due_at = env.clock.now() + seconds(200);
        publish_to(0, 1, client::due_after(env.clock, seconds(200)));
        wait_until_cold();
        set_outage(StoreOutage::HANGS);
        // The block is overdue then, and the read is repeated only after two seconds.
        pause(due_at + milliseconds(1400) - env.clock.now());
        const Values fresh = publish_to(0, 1);
        EXPECT_EQ(drain(worker, milliseconds(200)), fresh);
        worker.close(*fiber);
    });
}

TEST_F(ColdGroups, a_due_message_that_the_store_withholds_does_not_stop_newer_ones) {
    const auto script = [&](bool is_lost) {
        client::ConsumerOptions shared{"t", "shared"};
        shared.shared = true;
        client::Consumer worker(env, link_options("w"), shared);
        client::Consumer owner(env, link_options("o"), {"t", "exclusive"});
        worker.start();
        owner.start();
        const MonoTime due_at = env.clock.now() + seconds(200);
        const Values delayed = publish_to(0, 30, client::due_after(env.clock, seconds(200)));
        wait_until_cold();
        EXPECT_LT(env.clock.now(), due_at);
        Rng rng = app.env().rng.stream("test");
        for (const auto& [name, object] : bucket->objects()) {
            if (is_lost && name.find("/data/") != std::string::npos)
                bucket->corrupt(name, sim::SimBucket::Corruption::LOST, rng);
        }
        set_outage(is_lost ? StoreOutage::NONE : StoreOutage::HANGS);
        pause(due_at + seconds(5) - env.clock.now());
        for (int i = 0; i < 5; ++i) {
            const Values fresh = publish_to(0, 1);
            EXPECT_EQ(drain(worker, seconds(3)), fresh);
            EXPECT_EQ(drain(owner, milliseconds(100)), fresh);
        }
        set_outage(StoreOutage::NONE);
        for (const auto& [name, object] : bucket->objects())
            bucket->restore(name);
        for (client::Consumer* consumer : {&worker, &owner}) {
            Values late = drain(*consumer, seconds(6));
            std::ranges::sort(late);
            EXPECT_EQ(late, delayed);
        }
        worker.close(*fiber);
        owner.close(*fiber);
    };
    run_tiered(1, [&] { script(false); });
    run_tiered(1, [&] { script(true); });
}

TEST_F(ColdGroups, the_searches_of_a_seek_in_many_partitions_overlap) {
    run_tiered(40, [&] {
        for (std::uint16_t partition = 40; partition-- > 0;)
            publish_to(partition, 1);
        wait_until_cold();
        pause(seconds(10));
        const MonoTime began = env.clock.now();
        EXPECT_EQ(client::locate(*fiber, context(), "t", {wire::Origin::TIME, 1})->size(), 40U);
        EXPECT_LT(env.clock.now() - began, milliseconds(40 * 50 / 3));
    });
}

TEST_F(ColdGroups, retries_delays_and_dead_letters_outlast_the_local_copy_and_an_outage) {
    run_tiered(1, [&] {
        const Values now = publish_to(0, 2);
        const Values delayed = publish_to(0, 1, client::due_after(env.clock, seconds(100)));
        client::Consumer consumer(env, link_options("c"), {"t", "g"});
        consumer.start();
        const Message rejected = consumer.next(*fiber).value();
        const Message retried = consumer.next(*fiber).value();
        wait_until_cold();
        set_outage(StoreOutage::HANGS);
        consumer.nack(rejected, wire::NackReason::REJECT);
        consumer.nack(retried, wire::NackReason::RETRY);
        EXPECT_EQ(drain(consumer, seconds(60)), Values());
        EXPECT_TRUE(read_all({}, "t.dlq").empty());
        set_outage(StoreOutage::NONE);
        const Message again = consumer.next(*fiber).value();
        EXPECT_EQ(again.value, now.at(1));
        EXPECT_EQ(again.attempt, 2);
        consumer.ack(again);
        EXPECT_EQ(drain(consumer, seconds(45)), delayed);
        consumer.close(*fiber);
        const std::vector<Message> letters = read_all({}, "t.dlq");
        ASSERT_EQ(letters.size(), 1U);
        EXPECT_TRUE(letters[0].value.ends_with(now.at(0)));
    });
}

}  // namespace
}  // namespace mortar::cold_groups_test
