// A trimmed log's start file is read twice when a node starts: by recovery, and then for the producer windows.
#include <gtest/gtest.h>

#include "core/log/tail_cache.h"
#include "core/partition/partition_table.h"
#include "tests/unit/log/fake_disk.h"

namespace mortar::start_file_test {
namespace {

constexpr PartitionKey FIRST_PARTITION{TopicId(1), PartitionIndex(0)};
constexpr const char* START_PATH = "topics/1/0/start.mqs";

class StartFileBetweenReads : public ::testing::Test {
  protected:
    StartFileBetweenReads() {
        topic.topic_id = TopicId(1);
        topic.partition_count = 2;
    }
    ~StartFileBetweenReads() override { life.manual.scheduler.kill_all(); }

    void write_trimmed_log(Fiber& fiber) {
        table.emplace(life.env, LogOptions{.segment_max_bytes = 2000});
        ASSERT_TRUE(table->open_topic(fiber, topic).ok());
        Partition& partition = *table->find(FIRST_PARTITION);
        const std::string value(100, 'v');
        for (int i = 0; i < 30; ++i) {
            Record record;
            record.leader_epoch = LeaderEpoch(1);
            record.value = as_byte_span(value);
            ASSERT_TRUE(partition.append(record).ok());
            while (partition.flushed() < partition.end().last)
                ASSERT_TRUE(partition.committed().wait(fiber).ok());
        }
        const Sequence last = partition.log().plan_trim(Sequence(20));
        ASSERT_GT(last, Sequence(0));
        ASSERT_TRUE(partition.log().trim(fiber, last, ProducerWindows().encode_through(last)).ok());
        ASSERT_TRUE(table->close(fiber).ok());
        (void)disk.remove(fiber, "topics/1/0/producers.mqp");
    }

    void expect_start_and_quarantine(const std::function<void()>& fault) {
        bool has_struck = false;
        const auto open_log = [&](Fiber& fiber, const std::string& directory,
                                  const std::string& name) {
            auto log = PartitionLog::open(fiber, life.env, directory, name, {},
                                          std::make_shared<TailBudget>());
            if (directory == "topics/1/0" && !std::exchange(has_struck, true)) fault();
            return log;
        };
        ASSERT_TRUE(life.run([&](Fiber& fiber) {
            ASSERT_NO_FATAL_FAILURE(write_trimmed_log(fiber));
            table.emplace(life.env, open_log);
            ASSERT_TRUE(table->recover_topic(fiber, topic).ok());
            EXPECT_FALSE(table->find({TopicId(1), PartitionIndex(1)})->is_closed());
            const Partition& partition = *table->find(FIRST_PARTITION);
            EXPECT_TRUE(partition.is_closed());
            const MonoTime reopened_by = life.env.clock.now() + REOPEN_BACKOFF_MAX;
            ASSERT_TRUE(life.env.scheduler.sleep_until(fiber, reopened_by).ok());
            EXPECT_FALSE(partition.is_closed());
            EXPECT_TRUE(partition.is_quarantined());
        }));
    }

    testing::FakeDisk disk{1};
    testing::DiskWorld life{disk};
    Topic topic;
    std::optional<PartitionTable> table;
};

TEST_F(StartFileBetweenReads, becomes_corrupt) {
    expect_start_and_quarantine([this] { disk.flip(START_PATH, 12); });
}

TEST_F(StartFileBetweenReads, is_removed) {
    expect_start_and_quarantine([this] { disk.erase(START_PATH); });
}

}  // namespace
}  // namespace mortar::start_file_test
