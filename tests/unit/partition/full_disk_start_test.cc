// A node starts although one of its logs has no room for its recovery.
#include <gtest/gtest.h>

#include "core/log/tail_cache.h"
#include "core/partition/partition_table.h"
#include "tests/unit/log/fake_disk.h"

namespace mortar::full_disk_start_test {
namespace {

TEST(StartOnAFullDisk, leaves_a_log_without_room_closed_until_there_is_some) {
    testing::FakeDisk disk{1};
    testing::DiskWorld life{disk};
    Topic topic;
    topic.topic_id = TopicId(1);
    topic.partition_count = 2;
    bool has_room = false;
    const auto open_log = [&](Fiber& fiber, const std::string& directory,
                              const std::string& name) -> Result<std::unique_ptr<PartitionLog>> {
        if (directory == "topics/1/0" && !has_room) return make_error(ErrorCode::NO_SPACE);
        return PartitionLog::open(fiber, life.env, directory, name, {},
                                  std::make_shared<TailBudget>());
    };
    PartitionTable table(life.env, open_log);
    EXPECT_TRUE(life.run([&](Fiber& fiber) {
        ASSERT_TRUE(table.recover_topic(fiber, topic).ok());
        EXPECT_FALSE(table.find({TopicId(1), PartitionIndex(1)})->is_closed());
        const Partition& partition = *table.find({TopicId(1), PartitionIndex(0)});
        EXPECT_TRUE(partition.is_closed());
        has_room = true;
        const MonoTime reopened_by = life.env.clock.now() + REOPEN_BACKOFF_MAX;
        ASSERT_TRUE(life.env.scheduler.sleep_until(fiber, reopened_by).ok());
        EXPECT_FALSE(partition.is_closed());
    }));
    life.manual.scheduler.kill_all();
}

}  // namespace
}  // namespace mortar::full_disk_start_test
