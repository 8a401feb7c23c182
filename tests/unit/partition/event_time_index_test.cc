#include "core/partition/event_time_index.h"

#include <gtest/gtest.h>

namespace mortar::event_time_index_test {
namespace {

TEST(EventTimeIndex, forgets_truncated_and_trimmed_records) {
    EventTimeIndex index;
    Record record;
    record.timestamp_unix_ms = 90;
    index.on_appended(record, Sequence(1));
    index.on_appended(record, Sequence(2));
    record.timestamp_unix_ms = 50;
    index.on_appended(record, Sequence(2));
    EXPECT_EQ(index.find(Sequence(1)), nullptr);
    index.forget_through(Sequence(1));
    EXPECT_EQ(index.find(Sequence(2))->highest_unix_ms, 50);
    index.forget_through(Sequence(2));
    EXPECT_EQ(index.find(Sequence(2)), nullptr);
}

}  // namespace
}  // namespace mortar::event_time_index_test
