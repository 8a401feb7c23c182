// Which salvaged record stands in for one that a corrupt replica cannot show.
#include "sim/image/salvaged_records.h"

#include <gtest/gtest.h>

#include "core/log/record.h"

namespace mortar::sim::salvaged_records_test {
namespace {

// The leader epoch of the record that fills the hole, among one of epoch 4 and one of epoch 5.
std::uint32_t fill_hole(std::uint32_t epoch_in_another_log) {
    SalvagedRecords salvaged;
    for (const std::uint32_t epoch : {4U, 5U}) {
        Record record;
        record.sequence = Sequence(1);
        record.leader_epoch = LeaderEpoch(epoch);
        record.value = as_byte_span("value");
        ByteVector bytes;
        encode_record(bytes, record);
        salvaged.add_bytes("topics/1/0/00000000000000000001.seg", bytes);
    }
    std::map<std::uint64_t, SeenRecord> log;
    const auto is_in_another_log = [&](const SeenRecord& record) {
        return record.leader_epoch == epoch_in_another_log;
    };
    salvaged.fill_holes({TopicId(1), PartitionIndex(0)}, Sequence(1), is_in_another_log, log);
    return log.at(1).leader_epoch;
}

TEST(SalvagedRecords, of_the_later_leader_fill_a_hole_unless_they_were_misdirected) {
    EXPECT_EQ(fill_hole(0), 5U);
    EXPECT_EQ(fill_hole(5), 4U);
}

}  // namespace
}  // namespace mortar::sim::salvaged_records_test
