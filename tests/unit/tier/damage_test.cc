// A single node whose log or index log is corrupt, and the operator who gives up what is lost.
#include "tests/unit/tier/tier_cluster.h"

namespace mortar::tier_test {

class CorruptTier : public TierTest {
  protected:
    CorruptTier() : TierTest(1) {}

    // Flips a bit of that text in the topic's segments, and waits until the node has found that.
    void corrupt(TopicId topic_id, const std::string& text) {
        const PartitionKey key{topic_id, PartitionIndex(0)};
        // The journal then holds no copy.
        for (int i = 0; i < 2; ++i) {
            cluster.brokers[0]->stop();
            world.run_for(seconds(10));
            cluster.kill(0);
            if (i == 1) break;
            cluster.start(0);
            cluster.leader();
        }
        sim::SimDisk& disk = cluster.nodes[0]->disk();
        bool is_flipped = false;
        for (const std::string& path : disk.durable_files(partition_folder(key))) {
            const ByteVector file = *disk.durable_read(path);
            const std::size_t offset = as_string_view(file).find(text);
            if (path.ends_with(".seg") && offset != std::string_view::npos)
                is_flipped = disk.flip_bit(path, offset, 0);
        }
        ASSERT_TRUE(is_flipped);
        cluster.adjust = [](BrokerOptions& options) {
            options.care.scrub_pause = milliseconds(10);
        };
        cluster.start(0);
        cluster.leader();
        ASSERT_TRUE(run_until([&] { return cluster.brokers[0]->partition(key)->is_quarantined(); },
                              seconds(600)));
    }
    // Returns how many messages from the beginning it has removed.
    std::uint64_t give_up() {
        const Result<wire::ManageResult> loss = cluster.manage({wire::ManageAction::ASSESS_LOSS});
        EXPECT_TRUE(loss.ok()) << loss.error().to_string();
        if (!loss.ok()) return UINT64_MAX;
        EXPECT_EQ(loss->removed_count + loss->kept_count, cluster.published[0]);
        const Result<wire::ManageResult> done = cluster.manage(
            {.action = wire::ManageAction::GIVE_UP, .lost_through = Sequence(loss->removed_count)});
        EXPECT_TRUE(done.ok()) << done.error().to_string();
        return loss->removed_count;
    }
    void expect_service_from(std::uint64_t after) {
        cluster.expect_readable(after);
        cluster.publish(200);
        ASSERT_TRUE(cluster.drain());
        world.run_for(DELETE_DELAY * 2);
        cluster.expect_readable(after);
    }
};

TEST_F(CorruptTier, a_lost_index_record_is_rebuilt_from_its_object) {
    begin();
    cluster.publish(600);
    ASSERT_TRUE(cluster.drain());
    for (const bool is_last : {false, true}) {
        const std::size_t count = objects().size();
        corrupt(cluster.topic().tier.index_topic, objects()[is_last ? count - 1 : 3].text());
        world.run_for(seconds(30));
        EXPECT_EQ(objects().size(), count) << "the sweep must not trust that index";
        EXPECT_FALSE(cluster.brokers[0]->node_status().is_publishing_stopped);
        EXPECT_TRUE(cluster.brokers[0]->node_status().is_consuming_stopped);
        EXPECT_EQ(give_up(), 0U);
        expect_service_from(0);
    }
}

TEST_F(CorruptTier, a_lost_index_record_without_its_object_takes_the_earlier_messages_along) {
    begin();
    cluster.publish(600);
    ASSERT_TRUE(cluster.drain());
    const ObjectName lost = objects()[3];
    corrupt(cluster.topic().tier.index_topic, lost.text());
    bucket->remove(lost.text());
    EXPECT_EQ(give_up(), lost.last.value);
    expect_service_from(lost.last.value);
    // The list of needs from before the restart keeps the earlier objects until it expires.
    EXPECT_TRUE(
        run_until([&] { return objects().front().first == lost.last.next(); }, DELETE_DELAY * 10));
}

TEST_F(CorruptTier, a_corrupt_record_that_was_uploaded_is_no_loss) {
    begin({{SETTING_REMOTE_ENABLE, "true"}});
    cluster.publish(600);
    world.run_for(seconds(5));
    corrupt(cluster.topic().topic_id, value_of(100));
    ASSERT_TRUE(run_until([&] { return cluster.tier().local_after.value >= 100; }));
    if (cluster.log_on(0).is_quarantined()) {
        EXPECT_EQ(give_up(), 0U);
    }
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    expect_service_from(0);
}

}  // namespace mortar::tier_test
