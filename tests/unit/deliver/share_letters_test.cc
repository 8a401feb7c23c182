// What becomes of the records that a share group gives up.
#include "core/batch/marker.h"
#include "tests/unit/deliver/share_queue_bench.h"

namespace mortar::share_letters_test {

using Bench = testing::ShareQueueBench;
using Answer = Bench::Answer;
using Texts = std::vector<std::string>;

constexpr const char* REJECTED = "Offset rejected by client.";

std::string letter(const std::string& value, int offset, int delivery_count = 1,
                   const std::string& message = REJECTED, int partition = 0) {
    return "null " + value + " __dlq.errors.topic='orders' __dlq.errors.partition='" +
           std::to_string(partition) + "' __dlq.errors.offset='" + std::to_string(offset) +
           "' __dlq.errors.group='jobs' __dlq.errors.delivery.count='" +
           std::to_string(delivery_count) + "' __dlq.errors.message='" + message + "'";
}

// Stops between the letter's append and its commit.
void run_until_appended(Bench& bench, std::uint16_t partition = 0) {
    const Partition& log = *bench.table().find({Bench::LETTERS, PartitionIndex(partition)});
    while (log.end().last == Sequence(0))
        ASSERT_TRUE(bench.world().step(bench.now() + seconds(5)));
}

TEST(ShareLetters, go_to_the_dlq_in_few_commits) {
    Bench bench;
    constexpr std::uint32_t COUNT = 5000;
    bench.publish_jobs(COUNT);
    bench.answer_next(COUNT, Answer::REJECT);
    bench.run_for(seconds(2));
    EXPECT_EQ(bench.counts().dead, COUNT);
    EXPECT_LT(bench.table().find(ledger_log(1))->end().last, Sequence(50));
    bench.kill();
    EXPECT_EQ(bench.counts().dead, COUNT);
    EXPECT_EQ(bench.letters().size(), COUNT);
}

TEST(ShareLetters, have_the_headers_and_the_partition_that_kafka_gives_them) {
    Bench bench(4);
    bench.create_letter_topic(2);
    bench.send_letters();
    bench.publish_many(2, 3);
    bench.answer_next(1, Answer::REJECT);
    for (int delivery = 0; delivery < 2; ++delivery) {
        bench.answer_next(1, Answer::RELEASE);
        bench.run_for(seconds(2));
    }
    EXPECT_EQ(bench.share_letters(1),
              (Texts{letter("null", 0, 1, REJECTED, 3),
                     letter("null", 1, 2, "Offset delivery count exceeded the threshold.", 3)}));
    EXPECT_TRUE(bench.share_letters(0).empty());
    EXPECT_EQ(bench.letters(3).size(), 2u);
    EXPECT_EQ(bench.counts().dead, 2u);
}

TEST(ShareLetters, copy_values_that_fill_several_batches) {
    Bench bench;
    bench.create_letter_topic();
    bench.send_letters("true");
    Texts expected;
    for (int i = 0; i < 5; ++i) {
        const std::string value(i == 2 ? 700'000 : 200'000, static_cast<char>('a' + i));
        bench.publish(value);
        expected.push_back(letter("'" + value + "'", i));
    }
    bench.answer_next(5, Answer::REJECT);
    bench.run_for(seconds(1));
    EXPECT_TRUE(bench.share_letters() == expected);
}

TEST(ShareLetters, copy_the_records_of_open_and_aborted_transactions) {
    Bench bench;
    bench.create_letter_topic();
    bench.send_letters("true");
    const Admission admission(bench.env(), bench.metadata(), bench.table(), false);
    const Appender appender(bench.env().clock, admission, {{bench.leader_epoch()}});
    Partition& log = *bench.table().find({testing::TOPIC, PartitionIndex(0)});
    ByteVector sent =
        testing::batch_of({{1, {}, as_byte_span("open")}, {1, {}, as_byte_span("aborted")}});
    const MutableByteSpan stored = MutableByteSpan(sent).subspan(kafka::BATCH_PREFIX_BYTES);
    kafka::BatchHead head = kafka::head_of(stored);
    head.other_attributes = kafka::BatchHead::TRANSACTIONAL;
    head.producer_id = 7;
    head.producer_epoch = 0;
    head.first_sequence = 0;
    kafka::seal_batch(stored, head);
    const BatchRequest batch{.origin = {.producer_id = ProducerId(7), .is_transactional = true},
                             .whole = EncodedBatch{stored, 2}};
    const ProducerSeq first_seq = log.windows().batches().check(batch.origin, 2).first_seq;
    bench.run([&](Fiber&) { ASSERT_TRUE(appender.append(log, batch, first_seq).ok()); });
    bench.run_for(milliseconds(100));
    ASSERT_EQ(log.transactions().open().size(), 1u);
    bench.answer_next(1, Answer::REJECT);
    bench.run_for(milliseconds(200));
    Marker abort;
    abort.producer_id = ProducerId(7);
    bench.run([&](Fiber&) { ASSERT_TRUE(appender.append(log, abort).ok()); });
    bench.run_for(milliseconds(100));
    ASSERT_TRUE(log.transactions().open().empty());
    bench.answer_next(1, Answer::REJECT);
    bench.run_for(milliseconds(200));
    EXPECT_EQ(bench.share_letters(), (Texts{letter("'open'", 0), letter("'aborted'", 1)}));
    EXPECT_EQ(bench.letters().size(), 2u);
}

TEST(ShareLetters, records_stay_until_the_topic_exists_and_takes_letters) {
    Bench bench;
    bench.send_letters();
    bench.publish_jobs(2);
    bench.answer_next(2, Answer::REJECT);
    bench.run_for(seconds(9));
    EXPECT_EQ(bench.count_lines("dlq.jobs does not exist"), 1u);
    bench.create_letter_topic(1, "false");
    bench.run_for(seconds(3));
    EXPECT_EQ(bench.count_lines("dlq.jobs takes no letters"), 1u);
    EXPECT_EQ(bench.queue().book().unsettled_count(), 2u);
    bench.propose(TopicConfigured{Bench::LETTERS, {}, {{SETTING_TAKES_SHARE_LETTERS, "true"}}});
    bench.run_for(seconds(2));
    EXPECT_EQ(bench.share_letters(), (Texts{letter("null", 0), letter("null", 1)}));
    EXPECT_EQ(bench.counts().dead, 2u);
}

TEST(ShareLetters, a_record_that_dies_in_the_letter_topic_goes_only_to_the_dlq) {
    Bench bench;
    bench.propose(TopicConfigured{testing::TOPIC, {}, {{SETTING_TAKES_SHARE_LETTERS, "true"}}});
    bench.configure_share({{SETTING_SHARE_LETTER_TOPIC, "orders"}});
    bench.publish_jobs(1);
    bench.answer_next(1, Answer::REJECT);
    bench.run_for(seconds(1));
    EXPECT_EQ(bench.counts().dead, 1u);
    EXPECT_EQ(bench.state(0, bench.name).last_seq, Sequence(1));
    EXPECT_EQ(bench.letters().size(), 1u);
}

TEST(ShareLetters, are_written_once_wherever_the_node_dies) {
    std::size_t found_count = 0;
    for (std::uint64_t operation = 1;; ++operation) {
        Bench bench;
        bench.create_letter_topic();
        bench.send_letters("true");
        bench.publish_jobs(3);
        bench.answer_next(3, Answer::REJECT);
        // The rejections are durable, and no INTENT is.
        while (bench.queue().book().standing(Sequence(3)) == DeliveryBook::Standing::FAILING)
            ASSERT_TRUE(bench.world().step(bench.now() + seconds(5)));
        bench.kill_after(bench.disk().operation_count() + operation);
        bench.run_for(milliseconds(300));
        if (bench.node().alive()) break;
        bench.disk().set_operation_hook(nullptr);
        found_count += bench.disk()
                           .cached_read("topics/3/0/00000000000000000001.seg")
                           .value_or(ByteVector())
                           .size() > BLOCK_BYTES + MARK_BYTES;
        bench.restart();
        bench.run_for(seconds(1));
        EXPECT_EQ(bench.share_letters(),
                  (Texts{letter("'job'", 0), letter("'job'", 1), letter("'job'", 2)}))
            << operation;
        EXPECT_EQ(bench.letters().size(), 3u) << operation;
        EXPECT_EQ(bench.counts().dead, 3u);
    }
    EXPECT_GT(found_count, 0u);
}

TEST(ShareLetters, the_next_leader_finds_a_letter_although_its_topic_has_grown) {
    Bench bench(2);
    bench.create_letter_topic(1);
    bench.send_letters();
    bench.publish_many(1, 1);
    bench.answer_next(1, Answer::REJECT);
    run_until_appended(bench);
    bench.delivery().stop();
    bench.propose(PartitionsAdded{Bench::LETTERS, 2});
    ASSERT_EQ(bench.counts().dead, 0u);
    bench.next_term();
    bench.run_for(seconds(1));
    EXPECT_EQ(bench.counts().dead, 1u);
    EXPECT_EQ(bench.share_letters(0).size(), 1u);
    EXPECT_TRUE(bench.share_letters(1).empty());
}

TEST(ShareLetters, retention_keeps_a_letter_that_may_have_to_be_found) {
    Bench bench;
    bench.create_letter_topic();
    bench.send_letters("true");
    bench.publish(std::string(600'000, 'a'));
    bench.publish(std::string(600'000, 'b'));
    bench.answer_next(2, Answer::REJECT);
    run_until_appended(bench);
    bench.refuses_append = [](PartitionKey key) { return key.topic_id == Bench::LETTERS; };
    bench.run_for(milliseconds(200));
    ASSERT_EQ(bench.counts().dead, 1u);
    const PurgeResult purged = bench.purge(Bench::LETTERS, PurgeKind::NATIVE);
    EXPECT_EQ(purged.removed_count, 0u);
    EXPECT_EQ(purged.hold, (RetentionHold{RetentionHold::Kind::DEAD_LETTER, "jobs (Kafka)"}));
    bench.refuses_append = nullptr;
    bench.run_for(seconds(2));
    EXPECT_EQ(bench.purge(Bench::LETTERS, PurgeKind::NATIVE).removed_count, 2u);
}

}  // namespace mortar::share_letters_test
