// Kafka records that no native frame can carry.
#include <gtest/gtest.h>

#include "core/base/undeliverable.h"
#include "tests/unit/deliver/client.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::undeliverable_test {
namespace {

using testing::DeliveryBench;
using testing::Reader;
using testing::TOPIC;
using Sequences = std::vector<std::uint64_t>;

class Undeliverable : public ::testing::Test {
  protected:
    void produce(std::size_t key_bytes, const std::string& value) {
        const std::string key(key_bytes, 'k');
        const ByteVector sent = testing::batch_of({{7, as_byte_span(key), as_byte_span(value)}});
        bench.run([&](Fiber& fiber) {
            Partition& stored = *bench.table().find({TOPIC, PartitionIndex(0)});
            Record record;
            record.kind = RecordKind::KAFKA_BATCH;
            record.value = ByteSpan(sent).subspan(kafka::BATCH_PREFIX_BYTES);
            record.leader_epoch = bench.leader_epoch();
            const Sequence sequence = stored.append(record).value();
            while (stored.commit_seq() < sequence)
                ASSERT_TRUE(stored.committed().wait(fiber).ok());
        });
    }
    void produce_huge() { produce(1, std::string(KafkaFields::RECORD_BYTES_MAX, 'v')); }
    Sequences pull_all(Reader& client) {
        return sequences(client.pull(client.pull_of(), seconds(2)));
    }

    DeliveryBench bench;
};

TEST_F(Undeliverable, records_become_dead_letters_and_the_group_goes_on) {
    produce(KafkaFields::KEY_BYTES_MAX, "fits");
    produce(KafkaFields::KEY_BYTES_MAX + 1, "kept");
    produce_huge();
    bench.publish("after");
    Reader client(bench, "g");
    EXPECT_EQ(pull_all(client), (Sequences{1, 4}));
    const std::vector<testing::Letter> letters = bench.letters();
    ASSERT_EQ(letters.size(), 2U);
    EXPECT_EQ(letters[0].value, "kept");
    EXPECT_EQ(letters[0].hops.at(0).sequence, Sequence(2));
    EXPECT_EQ(letters[0].hops.at(0).failures, 0U);
    EXPECT_TRUE(letters[1].value.starts_with(OMITTED_VALUE_PREFIX));
    EXPECT_TRUE(letters[1].value.ends_with("at offset 2."));
    EXPECT_EQ(bench.state().dead, 1U);
    EXPECT_EQ(bench.state().parked, 1U);
    EXPECT_EQ(bench.state().skipped, 0U);
}

TEST_F(Undeliverable, record_gets_one_dead_letter_although_its_leader_dies_first) {
    produce(KafkaFields::KEY_BYTES_MAX + 1, "kept");
    bench.publish("after");
    bench.refuses_append = [](PartitionKey key) { return key.topic_id == TOPIC.next(); };
    {
        Reader before(bench, "g");
        EXPECT_EQ(pull_all(before), Sequences{2});
    }
    EXPECT_TRUE(bench.letters().empty());
    EXPECT_EQ(bench.state().ack_floor, Sequence(0));
    bench.refuses_append = nullptr;
    for (int life = 0; life < 2; ++life) {
        bench.kill();
        Reader client(bench, "g");
        EXPECT_EQ(pull_all(client), Sequences{2});
        EXPECT_EQ(bench.letters().size(), 1U);
        EXPECT_EQ(bench.state().ack_floor, Sequence(1));
    }
}

TEST_F(Undeliverable, record_that_the_ledger_counts_as_sent_becomes_a_dead_letter_too) {
    produce(KafkaFields::KEY_BYTES_MAX + 1, "kept");
    bench.publish("after");
    LedgerEvent delivered;
    delivered.type = LedgerEventType::DELIVER;
    delivered.key.group_id = Reader(bench, "g").notices.at(0).group_id;
    delivered.first = Sequence(2);
    delivered.number = 1;
    bench.append_to_ledger(delivered);
    bench.next_term();
    ASSERT_EQ(bench.state().ready, 2U);
    Reader client(bench, "g");
    EXPECT_EQ(pull_all(client), Sequences{2});
    EXPECT_EQ(bench.letters().size(), 1U);
}

TEST_F(Undeliverable, value_without_a_copy_is_parked) {
    produce(KafkaFields::KEY_BYTES_MAX + 1, "kept");
    produce_huge();
    Reader client(bench, "g");
    EXPECT_TRUE(pull_all(client).empty());
    EXPECT_EQ(bench.letters().size(), 2U);
    EXPECT_EQ(bench.state().dead, 1U);
    ASSERT_EQ(bench.parked().size(), 1U);
    EXPECT_EQ(bench.parked()[0].sequence, Sequence(2));
}

}  // namespace
}  // namespace mortar::undeliverable_test
