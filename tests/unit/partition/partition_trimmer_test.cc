// A trim needs the producer windows as of the commit position, so it waits while the end of the log is not committed.
#include "core/retention/partition_trimmer.h"

#include <gtest/gtest.h>

#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::partition_trimmer_test {
namespace {

constexpr PartitionKey KEY{TopicId(1), PartitionIndex(0)};
constexpr Sequence COMMITTED(20);
constexpr Sequence LAST(30);

class SlowCommit : public sim::SimFixture {
  protected:
    // The body gets a trimmer whose request has waited that long.
    void after_waiting(Duration time,
                       const std::function<void(Fiber&, PartitionTrimmer&, Partition&)>& body) {
        run_on(node_, [&](Fiber& fiber) {
            const auto metadata = MetadataLog::open(fiber, env_, "metadata", 64).value();
            Partition& partition = fill_partition(fiber);
            const PartitionTrimmer::Context context{env_.clock, *metadata, table_, seconds(1)};
            PartitionTrimmer trimmer(context, KEY);
            ASSERT_TRUE(trimmer.request(COMMITTED, TrimAt::SEGMENT));
            EXPECT_EQ(trimmer.advance(fiber).value(), 0u);
            ASSERT_TRUE(env_.scheduler.sleep_until(fiber, env_.clock.now() + time).ok());
            body(fiber, trimmer, partition);
            EXPECT_TRUE(table_.close(fiber).ok());
            EXPECT_TRUE(metadata->close(fiber).ok());
        });
    }

  private:
    Partition& fill_partition(Fiber& fiber) {
        Topic topic;
        topic.topic_id = KEY.topic_id;
        topic.partition_count = 1;
        EXPECT_TRUE(table_.open_topic(fiber, topic).ok());
        Partition& partition = *table_.find(KEY);
        const std::string value(100, 'v');
        while (partition.end().last < LAST) {
            Record record;
            record.leader_epoch = LeaderEpoch(1);
            record.value = as_byte_span(value);
            EXPECT_TRUE(partition.append(record).ok());
            while (partition.flushed() < partition.end().last)
                EXPECT_TRUE(partition.committed().wait(fiber).ok());
        }
        partition.advance_commit(COMMITTED);
        return partition;
    }

    sim::SimNode& node_ = world.add_node("broker");
    Env env_ = node_.env();
    PartitionTable table_{env_, LogOptions{.segment_max_bytes = 2000}};
};

TEST_F(SlowCommit, delays_a_trim_without_abandoning_it) {
    after_waiting(seconds(20), [](Fiber& fiber, PartitionTrimmer& trimmer, Partition& partition) {
        ASSERT_TRUE(trimmer.advance(fiber).ok());
        EXPECT_EQ(partition.trimmed().last, Sequence(0));
        partition.advance_commit(LAST);
        EXPECT_GT(trimmer.advance(fiber).value(), 0u);
        EXPECT_GT(partition.trimmed().last, Sequence(0));
        EXPECT_LE(partition.trimmed().last, COMMITTED);
    });
}

TEST_F(SlowCommit, that_never_comes_ends_the_trim) {
    after_waiting(seconds(31), [](Fiber& fiber, PartitionTrimmer& trimmer, Partition& partition) {
        EXPECT_TRUE(trimmer.advance(fiber).is(ErrorCode::TIMED_OUT));
        EXPECT_EQ(partition.trimmed().last, Sequence(0));
    });
}

}  // namespace
}  // namespace mortar::partition_trimmer_test
