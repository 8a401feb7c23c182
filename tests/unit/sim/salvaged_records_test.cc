// Which salvaged record stands in for one that a corrupt replica cannot show.
#include "sim/image/salvaged_records.h"

#include <gtest/gtest.h>

#include "core/log/record.h"

namespace mortar::sim::salvaged_records_test {
namespace {

ByteVector record_of(std::uint32_t epoch) {
    Record record;
    record.sequence = Sequence(1);
    record.leader_epoch = LeaderEpoch(epoch);
    record.value = as_byte_span("value");
    ByteVector bytes;
    encode_record(bytes, record);
    return bytes;
}

// The leader epoch of the record that fills the hole, if a segment had one of epoch 4 and then one of epoch 5.
std::uint32_t fill_hole(std::uint32_t epoch_after_corruption) {
    const std::string path = "topics/1/0/00000000000000000001.seg";
    SalvagedRecords salvaged;
    salvaged.add_bytes(path, record_of(4));
    salvaged.exclude_misdirected(path, record_of(epoch_after_corruption));
    salvaged.add_bytes(path, record_of(5));
    std::map<std::uint64_t, SeenRecord> log;
    salvaged.fill_holes({TopicId(1), PartitionIndex(0)}, Sequence(1), log);
    return log.at(1).leader_epoch;
}

TEST(SalvagedRecords, of_the_later_leader_fill_a_hole_unless_they_were_misdirected) {
    EXPECT_EQ(fill_hole(4), 5U);
    EXPECT_EQ(fill_hole(5), 4U);
}

}  // namespace
}  // namespace mortar::sim::salvaged_records_test
