// The observer of the delivery ledger counts the entries that were synced, and no others.
#include "sim/observe/durable_ledger.h"

#include "core/ledger/cursor.h"
#include "core/log/partition_log.h"
#include "core/log/tail_cache.h"
#include "sim/acceptance/test_client.h"
#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::durable_ledger_test {
namespace {

model::LedgerEntry ack_of(std::uint64_t group, std::uint64_t sequence) {
    return {.type = model::LedgerEntry::Type::ACK, .group = group, .sequence = sequence};
}

// A ledger record with one ACK of group 1, if the version is 1.
ByteVector encode_ack(std::uint8_t version, std::uint64_t sequence) {
    ByteVector value;
    ByteWriter writer(value);
    writer.u8(version);
    writer.u8(static_cast<std::uint8_t>(model::LedgerEntry::Type::ACK));
    writer.u16(1);
    writer.u16(0);
    writer.u64(sequence);
    writer.u32(1);
    return value;
}

using LedgerFile = SimFixture;

// A misdirected write can put the messages of a partition there.
TEST_F(LedgerFile, yields_no_entry_from_a_value_that_only_begins_like_a_ledger_record) {
    ByteVector cut_short = encode_ack(1, 2);
    cut_short.push_back(std::byte{2});
    ByteVector unknown_type = encode_ack(1, 3);
    unknown_type.resize(unknown_type.size() + 13, std::byte{'x'});
    const std::vector values = {encode_ack('x', 1), cut_short, unknown_type, encode_ack(1, 4)};
    SimNode& node = world.add_node("broker");
    run_on(node, [&](Fiber& fiber) {
        Env env = node.env();
        const auto log = PartitionLog::open(fiber, env, "topics/65535/1", "65535/1", LogOptions(),
                                            std::make_shared<TailBudget>())
                             .value();
        for (const ByteVector& value : values) {
            Record record;
            record.leader_epoch = LeaderEpoch(1);
            record.value = value;
            ASSERT_TRUE(log->append(record).ok());
        }
        ASSERT_TRUE(log->close(fiber).ok());
    });
    WorldView view;
    view.durable.push_back(
        {[&node](const std::string& directory) { return node.disk().durable_names(directory); },
         [&node](const std::string& path, std::uint64_t offset, std::uint64_t count) {
             return node.disk().durable_read_part(path, offset, count);
         }});
    DurableLedger ledger(view);
    for (std::uint64_t sequence = 1; sequence <= values.size(); ++sequence)
        EXPECT_EQ(ledger.is_on_majority(1, ack_of(1, sequence)), sequence == 4) << sequence;
}

using CompactedLedger = ClusterFixture;

// A paused leader may receive the confirmation of an ACK only after its successor has compacted the ledger.
TEST_F(CompactedLedger, still_counts_for_the_entries_of_an_earlier_term) {
    for (const auto& broker : state.brokers) {
        broker->configure = [](BrokerOptions& changed) {
            changed.ledger_bytes_min = 1024;
            changed.journal = {.direct_bytes = 1};
        };
    }
    const Result<BrokerNode*> leader = start_brokers();
    ASSERT_TRUE(leader.ok());
    const std::uint64_t epoch = (*leader)->replica_view().leader_epoch.value;
    const Catalog& catalog = (*leader)->broker()->catalog();
    TestClient client(cluster);
    const PartitionKey log = client.create_topic("t").value();
    ASSERT_TRUE(client.publish(log).ok());
    ASSERT_TRUE(client.consume("t", "g", "a").ok());
    const model::LedgerEntry ack = ack_of(catalog.find_group("g")->group_id.value, 1);
    const auto is_on_disks = [&] { return DurableLedger(state.view).is_on_majority(epoch, ack); };
    ASSERT_TRUE(is_on_disks());

    DurableLedger ledger(state.view);
    ledger.on_term_started();
    for (int round = 0; round < 50 && is_on_disks(); ++round) {
        ASSERT_TRUE(client.publish(log, 10).ok());
        ASSERT_TRUE(client.consume("t", "g", "aaaaaaaaaa").ok());
    }
    ASSERT_TRUE(cluster.await("a compaction", seconds(30), [&] { return !is_on_disks(); }).ok());
    EXPECT_TRUE(ledger.is_on_majority(epoch, ack));
    EXPECT_FALSE(ledger.is_on_majority(epoch + 1, ack));
}

// The audit has seen one entry, in generation 1, which defers the message until 1000.
bool accepts_cursor(std::uint64_t generation, std::uint64_t written_unix_ms,
                    std::uint64_t due_unix_ms) {
    CursorAudit audit;
    audit.on_entries({1, 1, 1},
                     {.type = model::LedgerEntry::Type::DEFER,
                      .group = 1,
                      .sequence = 1,
                      .next = model::Next::WAIT,
                      .due_unix_ms = 1000},
                     1);
    Cursor cursor;
    cursor.defer(Sequence(1), 1, 0, due_unix_ms);
    ByteVector bytes;
    cursor.encode(bytes);
    audit.on_cursor({1, generation, 2, 0, written_unix_ms}, 1, 0, bytes);
    return !audit.take_finding();
}

TEST(CursorDueTime, may_be_later_only_if_an_unseen_entry_can_have_deferred_the_message_again) {
    EXPECT_TRUE(accepts_cursor(2, 999, 1000));
    EXPECT_TRUE(accepts_cursor(2, 1000, 3000));
    EXPECT_FALSE(accepts_cursor(2, 999, 3000));
    EXPECT_FALSE(accepts_cursor(1, 1000, 3000));
    EXPECT_FALSE(accepts_cursor(2, 1000, 999));
}

}  // namespace
}  // namespace mortar::sim::durable_ledger_test
