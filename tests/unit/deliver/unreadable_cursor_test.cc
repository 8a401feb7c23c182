// A cursor that cannot be decoded stops only its own group, and the ledger never deletes a log in
// favour of one.
#include <gtest/gtest.h>

#include "tests/unit/deliver/answer.h"
#include "tests/unit/deliver/ledger_bench.h"
#include "tests/unit/deliver/team.h"

namespace mortar::unreadable_cursor_test {
namespace {

using testing::Client;
using testing::DeliveryBench;
using testing::range;

void append_cursor(DeliveryBench& bench, GroupId group_id, const ByteVector& cursor) {
    LedgerEvent event;
    event.type = LedgerEventType::CURSOR;
    event.key = {group_id, PartitionIndex(0)};
    event.cursor = cursor;
    bench.append_to_ledger(event);
}

// Groups "bad" and "good" have each acknowledged the first of 200 messages. Returns bad's id.
GroupId corrupt_one_group(DeliveryBench& bench) {
    bench.publish_many(200);
    for (const char* group : {"bad", "good"}) {
        Client client(bench, group);
        client.confirm();
        EXPECT_TRUE(client.ack(client.pull(1).at(0)));
    }
    const GroupId bad = bench.metadata().catalog().find_group("bad")->group_id;
    append_cursor(bench, bad, ByteVector(3));
    return bad;
}

ErrorCode subscribe_error(DeliveryBench& bench, const std::string& group) {
    testing::Link& link = bench.connect();
    link.sub(group, testing::TOPIC);
    bench.run_for(seconds(2));
    return testing::error_code(link.got.at(0));
}

TEST(UnreadableCursor, stops_only_its_group_and_survives_until_the_group_is_deleted) {
    DeliveryBench bench;
    const GroupId bad = corrupt_one_group(bench);
    bench.options.ledger_bytes_min = 1024;
    bench.kill();
    EXPECT_EQ(subscribe_error(bench, "bad"), ErrorCode::DIVERGENT_COMMITTED);
    {
        Client good(bench, "good");
        good.confirm();
        const auto messages = good.pull();
        ASSERT_EQ(sequences(messages), range(2, 200));
        for (const testing::Message& message : messages)
            ASSERT_TRUE(good.ack(message));
    }
    bench.run_for(seconds(3));
    EXPECT_EQ(bench.metadata().catalog().ledger(), (LedgerGenerations{1, 2}));

    bench.kill();
    EXPECT_EQ(subscribe_error(bench, "bad"), ErrorCode::DIVERGENT_COMMITTED);
    EXPECT_EQ(bench.delivery().unavailable_groups().size(), 1u);
    bench.propose(GroupDeleted{bad});
    bench.run_for(seconds(3));
    EXPECT_TRUE(bench.delivery().unavailable_groups().empty());
    EXPECT_EQ(bench.metadata().catalog().ledger(), (LedgerGenerations{2, 2}));
    bench.kill();
    EXPECT_EQ(bench.state(0, "good").ack_floor, Sequence(200));
}

TEST(UnreadableCursor, is_replaced_by_a_later_readable_one) {
    DeliveryBench bench;
    const GroupId bad = corrupt_one_group(bench);
    Cursor cursor;
    cursor.acknowledge(Sequence(1), 198);
    ByteVector bytes;
    cursor.encode(bytes);
    append_cursor(bench, bad, bytes);
    bench.kill();
    Client client(bench, "bad");
    client.confirm();
    EXPECT_EQ(sequences(client.pull()), range(199, 200));
}

TEST(UnreadableCursor, is_never_written_keeps_the_old_log_and_is_reported_once) {
    std::vector<std::string> errors;
    testing::LedgerBench bench({.ledger_bytes_min = 1024, .partition_count = 3});
    bench.world().set_log_sink([&](const sim::SimNode&, LogLevel level, std::string_view line) {
        if (level == LogLevel::ERROR) errors.emplace_back(line);
    });
    bench.corrupts_cursor_of = PartitionIndex(1);
    for (std::uint64_t sequence = 1; sequence <= 50; ++sequence) {
        bench.deliver(sequence, 1);
        testing::deliver_fakes::Answer ack;
        bench.partition(1).ack(Sequence(sequence), ack.open(wire::Op::ACK));
        bench.run_for(milliseconds(100));
        ASSERT_TRUE(ack.is_ok());
    }
    EXPECT_EQ(bench.metadata().catalog().ledger(), (LedgerGenerations{1, 2}));
    ASSERT_EQ(errors.size(), 1u) << "retries do not repeat the alarm";
    EXPECT_TRUE(errors[0].starts_with("ledger_not_moved")) << errors[0];
    EXPECT_NE(errors[0].find("partition 1"), std::string::npos) << errors[0];
    // Retries do not write the cursors before the bad one again.
    EXPECT_EQ(
        std::ranges::count(bench.synced_events(2), LedgerEventType::CURSOR, &LedgerEvent::type), 1);
    bench.kill();
    ASSERT_TRUE(bench.restart());
    ASSERT_FALSE(bench.read_error);
    EXPECT_EQ(bench.book(1).settled().ack_floor(), Sequence(50));

    bench.corrupts_cursor_of.reset();
    bench.run_for(seconds(3));
    EXPECT_EQ(bench.metadata().catalog().ledger(), (LedgerGenerations{2, 2}));
    bench.kill();
    ASSERT_TRUE(bench.restart());
    EXPECT_EQ(bench.book(1).settled().ack_floor(), Sequence(50));
}

}  // namespace
}  // namespace mortar::unreadable_cursor_test
