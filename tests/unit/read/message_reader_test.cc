#include "core/base/undeliverable.h"
#include "core/batch/kafka_message.h"
#include "core/batch/marker.h"
#include "core/fiber/group.h"
#include "tests/unit/read/read_world.h"

namespace mortar::message_reader_test {
namespace {

class MessageReading : public testing::ReadWorld {
  protected:
    void read_one(MessageReader& source, PartitionKey key, std::uint64_t number,
                  std::size_t value_bytes = 20) {
        const Sequence sequence(number);
        const Messages read = source.read(*fiber, key, sequence, sequence, 65'536).value();
        ASSERT_EQ(read.records.size(), 1U);
        ASSERT_TRUE(as_string_view(read.records[0].value) == value_of(key, sequence, value_bytes));
        ASSERT_LT(read.pinned_bytes, value_bytes + 64);
    }
    void expect_written(const Messages& read, Sequence from) {
        auto expected = written.lower_bound(from);
        for (const Record& record : read.records) {
            ASSERT_TRUE(expected != written.end() && expected->first == record.sequence);
            ASSERT_TRUE(record.sequence < read.next && record.span == 1);
            ASSERT_EQ(as_string_view(record.value), value_of(KEY, record.sequence));
            ASSERT_EQ(highest_event_time_of(record), (expected++)->second.event_unix_ms);
        }
        ASSERT_TRUE(expected == written.end() || expected->first >= read.next);
    }
};

TEST_F(MessageReading, concurrent_readers_get_every_message_whatever_the_limits) {
    run([&] {
        Rng rng(1);
        add_mixture(rng, 150);
        compact(last(), [&](const Record&) { return rng.below(2) == 0; });
        add_mixture(rng, 150);
        MessageReader small(env, metadata, table, 16'384);
        Group readers(env.scheduler);
        for (int i = 0; i < 12; ++i) {
            readers.spawn("reader", [&, source = i % 3 == 0 ? &messages : &small](Fiber& own) {
                for (Sequence from(1); from <= last() && !HasFailure();) {
                    const Sequence through =
                        rng.below(2) == 0 ? last() : std::min(last(), from.plus(rng.below(9)));
                    const std::uint64_t count_max = 1U << rng.below(10);
                    const Messages read =
                        source->read(own, KEY, from, through, 1U << rng.below(15), {count_max})
                            .value();
                    ASSERT_LE(read.records.size(), count_max);
                    env.scheduler.yield(own);
                    ASSERT_TRUE(from < read.next && read.next <= through.next());
                    expect_written(read, from);
                    ASSERT_LE(small.stats().cached_bytes, 16'384U);
                    from = rng.below(4) == 0 ? from.next() : read.next;
                }
            });
        }
        EXPECT_TRUE(readers.join(*fiber).ok());
    });
}

TEST_F(MessageReading, a_credit_of_one_reads_and_decodes_each_batch_once) {
    run([&] {
        add_native(1000);
        for (std::uint8_t codec = 0; codec < 5; ++codec)
            add_kafka(dense(1000), 1000, kafka::Compression{codec});
        for (std::uint64_t i = 1; i <= 6000; ++i) {
            read_one(messages, KEY, i);
            read_one(messages, KEY, (i + 1) / 2);  // a retry, or another group
        }
        EXPECT_EQ(messages.stats().log_read_count, 6U);
        EXPECT_EQ(messages.stats().decode_count, 6U);
    });
}

TEST_F(MessageReading, a_batch_larger_than_the_cache_is_decoded_once) {
    run([&] {
        add_kafka(dense(4000, 1000), 4000, kafka::Compression::ZSTD);
        MessageReader small(env, metadata, table, 65'536);
        for (std::uint64_t i = 1; i <= 4000; ++i) {
            read_one(small, KEY, i, 1000);
            ASSERT_LE(small.stats().cached_bytes, 65'536U);
        }
        EXPECT_EQ(small.stats().log_read_count, 1U);
        EXPECT_EQ(small.stats().decode_count, 1U);
        EXPECT_EQ(small.stats().paused_bytes, 0U);
    });
}

TEST_F(MessageReading, consumers_that_take_turns_share_a_cache_that_their_batches_exceed) {
    constexpr std::uint16_t PARTITIONS = 200;
    constexpr std::size_t BUDGET = 2U << 20;
    const auto body = [&] {
        for (std::uint16_t p = 0; p < PARTITIONS; ++p)
            add_kafka(dense(400, 100), 400, kafka::Compression::LZ4,
                      {KEY.topic_id, PartitionIndex(p)});
        MessageReader small(env, metadata, table, BUDGET);
        for (std::uint64_t i = 1; i <= 400; ++i) {
            for (std::uint16_t p = 0; p < PARTITIONS; ++p)
                read_one(small, {KEY.topic_id, PartitionIndex(p)}, i, 100);
            ASSERT_LE(small.stats().cached_bytes, BUDGET);
            ASSERT_LE(small.stats().paused_bytes, BUDGET);
        }
        EXPECT_LT(small.stats().decode_count, PARTITIONS * 400U / 25);
    };
    run(body, PARTITIONS);
}

TEST_F(MessageReading, a_fast_consumer_does_not_displace_a_slow_one) {
    run([&] {
        for (int i = 0; i < 100; ++i)
            add_kafka(dense(50), 50);
        MessageReader small(env, metadata, table, 65'536);
        read_one(small, KEY, 1);
        for (Sequence from(51); from <= last();)
            from = small.read(*fiber, KEY, from, last(), 10'000)->next;
        read_one(small, KEY, 2);
        EXPECT_EQ(small.stats().decode_count, 100U);
    });
}

TEST_F(MessageReading, an_oversized_message_is_reported_between_its_neighbors) {
    run([&] {
        constexpr std::size_t LIMIT = KafkaFields::RECORD_BYTES_MAX;
        add_kafka({{0}, {1, 0, LIMIT + 1}, {2, 0, LIMIT + 100}, {3, 0, LIMIT}, {4}}, 5);
        EXPECT_EQ(messages.read(*fiber, KEY, Sequence(1), last(), SIZE_MAX)->next, Sequence(2));
        for (const std::uint64_t i : {2U, 2U, 3U, 3U}) {
            const Result<Messages> read = messages.read(*fiber, KEY, Sequence(i), last(), 1);
            ASSERT_TRUE(read.is(OVERSIZED_MESSAGE));
            EXPECT_TRUE(read.error().detail.ends_with("seek to sequence " + std::to_string(i + 1)));
        }
        const Messages excerpt =
            messages.read(*fiber, KEY, Sequence(3), Sequence(3), 1, {.takes_excerpts = true})
                .value();
        EXPECT_TRUE(is_value_omitted(excerpt.records.at(0).value));
        EXPECT_EQ(wire::decode_headers(properties_of(excerpt.records[0]).headers)->at(0).name,
                  UNDELIVERABLE_HEADER);
        read_one(messages, KEY, 4, LIMIT);
        read_one(messages, KEY, 5);
        EXPECT_EQ(messages.stats().decode_count, 1U);
    });
}

TEST_F(MessageReading, a_malformed_batch_is_an_error_after_what_precedes_it) {
    run([&] {
        add_native(2);
        add_kafka({{0}, {0}}, 2, kafka::Compression::NONE);
        add_kafka({{0}, {2}}, 2);
        append(RecordKind::KAFKA_BATCH, 2, as_byte_span("short"));
        append(RecordKind::NATIVE_BATCH, 2, ByteVector(3));
        EXPECT_EQ(messages.read(*fiber, KEY, Sequence(1), last(), 9999)->records.size(), 2U);
        for (Sequence from(3); from <= last(); from = from.next())
            EXPECT_TRUE(messages.read(*fiber, KEY, from, last(), 9999).is(ErrorCode::INTERNAL));
    });
}

TEST_F(MessageReading, nothing_of_a_replaced_or_removed_log_is_served) {
    run([&] {
        add_kafka(dense(5000, 1000), 5000);
        read_one(messages, KEY, 1, 1000);
        ASSERT_GT(messages.stats().paused_bytes, 0U);
        // A failed write makes the partition replace its log.
        const std::weak_ptr<PartitionLog> first_log = table.find(KEY)->shared_log();
        node.disk().faults().fails = [](const sim::DiskOperation&) { return true; };
        Record lost;
        lost.leader_epoch = leader_epoch;
        ASSERT_TRUE(table.find(KEY)->append(lost).ok());
        while (!table.find(KEY)->is_closed())
            ASSERT_TRUE(table.find(KEY)->committed().wait(*fiber).ok());
        node.disk().faults().fails = nullptr;
        while (table.find(KEY)->is_closed())
            ASSERT_TRUE(table.find(KEY)->committed().wait(*fiber).ok());
        ASSERT_NE(table.find(KEY)->shared_log(), first_log.lock());
        read_one(messages, KEY, 5000, 1000);
        read_one(messages, KEY, 2, 1000);
        EXPECT_EQ(messages.stats().decode_count, 3U);
        table.retire_topic(KEY.topic_id);
        EXPECT_FALSE(messages.read(*fiber, KEY, Sequence(3), Sequence(3), 1).ok());
    });
}

TEST_F(MessageReading, holes_cost_no_reads) {
    run([&] {
        for (int i = 0; i < 400; ++i)
            add_native(1);
        compact(last(), [](const Record& each) { return each.sequence.value % 2 == 0; });
        const CompanionReader& chunks = messages.stored().companions();
        for (Sequence from(1); from <= last();) {
            const Messages read = messages.read(*fiber, KEY, from, last(), 1, {1}).value();
            expect_written(read, from);
            from = read.next;
        }
        EXPECT_LE(messages.stats().log_read_count, 200 + last(COMPANION).value);
        EXPECT_EQ(chunks.log_read_count(), last(COMPANION).value + 1);
        MessageReader cold(env, metadata, table);
        read_one(cold, KEY, 300);
        EXPECT_LE(cold.stored().companions().log_read_count(), 8U);
        EXPECT_GT(cold.read(*fiber, KEY, Sequence(1), last(), SIZE_MAX)->records.size(), 100U);
    });
}

TEST_F(MessageReading, nothing_that_compaction_removed_is_served_from_a_cache) {
    run([&] {
        for (int i = 0; i < 4; ++i)
            add_kafka(dense(10), 10);
        for (const Sequence first : {Sequence(1), Sequence(11), Sequence(21)}) {
            read_one(messages, KEY, first.value);
            compact(last(), [&](const Record& each) { return each.sequence > first; });
            EXPECT_EQ(messages.read(*fiber, KEY, first.next(), last(), 1)->gap_end(),
                      first.plus(10));
        }
    });
}

TEST_F(MessageReading, a_missing_chunk_is_an_error_and_no_gap) {
    run([&] {
        add_native(1);
        compact(last(), [](const Record&) { return true; });
        add_native(1);
        compaction.cursor = compaction.log_through = compaction.pass_end = last();
        for (int i = 0; i < 2; ++i) {
            apply(CompactionAdvanced{{{KEY, compaction}}});
            EXPECT_TRUE(messages.read(*fiber, KEY, last(), last(), 1).is(ErrorCode::QUORUM_LOST));
            compaction.pass_last = compaction.pass_last.next();
        }
    });
}

TEST_F(MessageReading, only_who_asks_for_them_gets_aborted_or_undecided_messages) {
    run([&] {
        transaction = ProducerId(7);
        for (const bool is_commit : {false, true}) {
            add_kafka(dense(5), 5);
            const Sequence first(last().value - 4);
            const auto read = [&](Visibility visibility) {
                return messages.read(*fiber, KEY, first, last(), 9999, {9, visibility});
            };
            EXPECT_EQ(read(Visibility::UNCOMMITTED)->records.size(), 5U);
            EXPECT_FALSE(read(Visibility::COMMITTED).ok());
            append(RecordKind::KAFKA_BATCH, 1,
                   encode_marker({transaction, 0, is_commit}, leader_epoch, now_unix_ms));
            const Messages committed = read(Visibility::COMMITTED).value();
            EXPECT_EQ(committed.records.size(), is_commit ? 5U : 0U);
            EXPECT_EQ(committed.next, last().next());
        }
    });
}

TEST(Expansion, keeps_all_fields_of_a_kafka_message) {
    const std::string long_key(300, 'k');
    ByteVector headers;
    kafka::encode_headers(headers,
                          std::vector<kafka::Header>{{"null", {}}, {"a", as_byte_span("b")}});
    ByteVector sent;
    kafka::BatchWriter writer(sent, 0);
    writer.add({70, as_byte_span(long_key), {}, headers}, SIZE_MAX);
    writer.add({60, ByteSpan(), as_byte_span("v")}, SIZE_MAX);
    writer.finish();
    ByteVector extensions;
    append_latest_time(extensions, 99);
    const Record batch{Sequence(5),
                       ProducerId(3),
                       ProducerSeq(10),
                       50,
                       LeaderEpoch(2),
                       RecordKind::KAFKA_BATCH,
                       {},
                       ByteSpan(sent).subspan(kafka::BATCH_PREFIX_BYTES),
                       extensions,
                       2};
    Yielder never;
    BatchExpander expander(batch);
    ByteVector again;
    ByteVector buffer;
    kafka::BatchWriter rewriter(again, 0);
    for (std::uint32_t i = 0; expander.next(never).value(); ++i) {
        const Record message = expander.read(never)->record;
        EXPECT_EQ(message.producer_seq, ProducerSeq(10 + i));
        EXPECT_EQ(batch_mark_of(message),
                  (BatchMark{i, i == 1, i == 0, i == 1, i == 0 ? 70 : 60, 70}));
        EXPECT_EQ(latest_time_of(message), 99U);
        rewriter.add(kafka::message_of(message, buffer), SIZE_MAX);
    }
    rewriter.finish();
    EXPECT_EQ(to_hex(again), to_hex(sent));
}

TEST(Expansion, gives_native_messages_the_extensions_of_their_batch) {
    const ByteVector own = encode_extensions({7, {}});
    ByteVector shared;
    append_latest_time(shared, 99);
    NativeBatchWriter writer;
    for (int i = 0; i < 9; ++i)
        writer.add({{}, {}, i > 0 ? own : ByteSpan()});
    const Record batch{Sequence(1),    {},     {}, 50, LeaderEpoch(1), RecordKind::NATIVE_BATCH, {},
                       writer.value(), shared, 9};
    RecordBatch all;
    ASSERT_TRUE(expand_native_batch(batch, all));
    Yielder never;
    BatchExpander expander(batch);
    for (const Record& message : all.records) {
        EXPECT_EQ(latest_time_of(message), 99U);
        EXPECT_EQ(properties_of(message).timestamp_unix_ms, message.sequence.value > 1 ? 7U : 50U);
        ASSERT_TRUE(expander.next(never).value());
        EXPECT_EQ(to_hex(expander.read(never)->record.extensions), to_hex(message.extensions));
    }
    EXPECT_FALSE(expander.next(never).value());
}

}  // namespace
}  // namespace mortar::message_reader_test
