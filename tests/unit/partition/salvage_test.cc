// Which records of a corrupt log are kept.
#include "core/partition/salvage.h"

#include <gtest/gtest.h>

#include "core/log/surviving_segment.h"
#include "tests/unit/log/fake_disk.h"

namespace mortar::salvage_test {
namespace {

constexpr PartitionKey KEY{TopicId(1), PartitionIndex(0)};
constexpr std::uint64_t SEGMENT_BYTES = 16 * BLOCK_BYTES;

Record message(ByteSpan value) {
    Record record;
    record.leader_epoch = LeaderEpoch(1);
    record.value = value;
    return record;
}

class CorruptLog : public ::testing::Test {
  protected:
    ~CorruptLog() override { life.manual.scheduler.kill_all(); }
    void run(const std::function<void(Fiber&, Partition&)>& body) {
        ASSERT_TRUE(life.run([&](Fiber& fiber) {
            Topic topic;
            topic.topic_id = KEY.topic_id;
            topic.partition_count = 1;
            ASSERT_TRUE(table.open_topic(fiber, topic).ok());
            body(fiber, *table.find(KEY));
        }));
    }
    // Changes the byte at this offset into the records of the log's first write.
    void corrupt(std::uint64_t offset) {
        disk.flip(join_path(partition_folder(KEY), segment_file_name(Sequence(1))),
                  BLOCK_BYTES + MARK_BYTES + offset);
    }

    testing::FakeDisk disk{1};
    testing::DiskWorld life{disk};
    PartitionTable table{life.env,
                         LogOptions{.segment_max_bytes = SEGMENT_BYTES, .writes_blocks = true}};
};

// The second message holds a record with the sequence of the third, and its own length is corrupt. Only a search finds the third.
class RecordInAValue : public CorruptLog {
  protected:
    using Values = std::vector<std::string>;

    // Each of the later values is a write of its own.
    Values read_after_corruption(ByteSpan after_embedded, const Values& later = {}) {
        Record embedded = message(as_byte_span("embedded"));
        embedded.sequence = Sequence(3);
        ByteVector value;
        encode_record(value, embedded);
        ByteWriter(value).bytes(after_embedded);
        const Record first = message(as_byte_span("first"));
        Values values;
        run([&](Fiber& fiber, Partition& partition) {
            for (const Record& record : {first, message(value), message(as_byte_span("third"))})
                ASSERT_TRUE(partition.append(record).ok());
            ASSERT_TRUE(partition.make_durable(fiber).ok());
            for (const std::string& each : later) {
                ASSERT_TRUE(partition.append(message(as_byte_span(each))).ok());
                ASSERT_TRUE(partition.make_durable(fiber).ok());
            }
            corrupt(record_bytes(first));
            const SurvivingSegment::Extent extent{Sequence(1), Sequence(100)};
            SurvivingSegment segment =
                SurvivingSegment::open(fiber, disk, partition_folder(KEY), extent, true).value();
            while (const auto found = segment.next(fiber).value())
                values.emplace_back(as_string_view(found->record.value));
        });
        return values;
    }
};

TEST_F(RecordInAValue, is_not_confirmed_by_the_end_mark) {
    EXPECT_EQ(read_after_corruption(as_byte_span("more")), (Values{"first", "third"}));
}

TEST_F(RecordInAValue, is_not_confirmed_by_zeros_and_the_next_write) {
    EXPECT_EQ(read_after_corruption(ByteVector(8), {"fourth"}),
              (Values{"first", "third", "fourth"}));
}

TEST_F(CorruptLog, keeps_the_rest_of_an_older_segment) {
    run([this](Fiber& fiber, Partition& partition) {
        const ByteVector value(BLOCK_BYTES / 4, std::byte{1});
        const Record record = message(value);
        for (std::uint64_t bytes = 0; bytes < 3 * SEGMENT_BYTES; bytes += 3 * value.size()) {
            for (int i = 0; i < 3; ++i)
                ASSERT_TRUE(partition.append(record).ok());
            ASSERT_TRUE(partition.make_durable(fiber).ok());
        }
        ASSERT_GE(partition.shared_log()->stats().segment_count, 3U);
        corrupt(record_bytes(record) + RECORD_LEN_FIELD_BYTES);
        EXPECT_EQ(salvage::find_last_lost(fiber, {life.env, table, nullptr, KEY}).value(),
                  Sequence(2));
    });
}

}  // namespace
}  // namespace mortar::salvage_test
