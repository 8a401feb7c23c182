// What readers see of messages that are only in the object store.
#include "core/read/kafka_sample.h"
#include "tests/unit/cold/cold_world.h"

namespace mortar::cold_reading_test {
namespace {

using Origin = LocateRequest::Origin;
using Corruption = sim::SimBucket::Corruption;

struct PositionSink final : MessageSink {
    std::size_t count() const override { return positions.size(); }
    std::size_t size_with(const ReadMessage& /*message*/) const override { return count() + 1; }
    void add(const ReadMessage& message) override { positions.push_back(message.position); }
    std::vector<ReadPosition> positions;
};

class ColdReading : public testing::ColdWorld {
  protected:
    static constexpr PartitionKey OTHER{KEY.topic_id, PartitionIndex(1)};

    // Each record as it is encoded.
    std::vector<ByteVector> stored(Visibility visibility) {
        std::vector<ByteVector> all;
        for (Sequence next = view.range_of(KEY)->first; next <= last();) {
            const StoredRecords read =
                reader
                    .read_records(*fiber, KEY.topic_id, {KEY.partition, next}, UINT64_MAX, 300,
                                  visibility)
                    .value();
            for (const Record& record : read.records)
                encode_record(all.emplace_back(), record);
            next = read.records.back().last().next();
        }
        return all;
    }
    TimeSearch search() { return {reader, KEY, view.range_of(KEY).value()}; }
    Sequence locate(Origin origin, std::uint64_t value) {
        return reader.locate(*fiber, {KEY.topic_id, KEY.partition, origin, value})
            ->at(0)
            .position.sequence;
    }
    Sequence record_end(Sequence sequence) { return read_one(sequence)->records.front().last(); }
    Result<std::vector<ReadPosition>> read_natively(std::vector<ReadPosition> positions) {
        PositionSink sink;
        MORTAR_TRY(
            reader.read(*fiber, {KEY.topic_id, std::move(positions), 100, 100, {}, true}, sink));
        return sink.positions;
    }
    void add_to_transaction(std::uint64_t producer) {
        transaction = ProducerId(producer);
        add_kafka(dense(2, 60), 2, kafka::Compression::NONE);
        transaction = {};
    }

    Rng rng = env.rng.stream("test");
};

TEST_F(ColdReading, every_record_is_unchanged) {
    run_cold([&] {
        add_mixture(rng, 300);
        const std::vector<ByteVector> before = stored(Visibility::STORED);
        upload();
        ASSERT_GT(objects[KEY].size(), 5U);
        // Inside an object, and inside a block.
        move_local_start(record_end(objects[KEY].at(3).blocks.front().first));
        EXPECT_EQ(stored(Visibility::STORED), before);
        make_cold();
        EXPECT_EQ(stored(Visibility::STORED), before);
        for (const auto& [sequence, times] : written) {
            const Messages read = messages.read(*fiber, KEY, sequence, sequence, 1).value();
            ASSERT_EQ(as_string_view(read.records.at(0).value), value_of(KEY, sequence));
        }
    });
}

TEST_F(ColdReading, aborted_records_stay_hidden_when_the_partition_has_forgotten_them) {
    run_cold([&] {
        add_to_transaction(9);  // it spans all objects
        for (int i = 0; i < 200; ++i) {
            const std::uint64_t producer = 1 + rng.below(3);
            if (rng.below(10) == 0) add_to_transaction(9);
            if (table.find(KEY)->transactions().find_open(ProducerId(producer)) &&
                rng.below(3) == 0) {
                end_transaction(ProducerId(producer), rng.below(2) == 0);
            } else {
                add_to_transaction(producer);
            }
        }
        for (const std::uint64_t producer : {1U, 2U, 3U, 9U})
            end_transaction(ProducerId(producer), false);
        const auto committed = stored(Visibility::COMMITTED);
        const auto uncommitted = stored(Visibility::UNCOMMITTED);
        ASSERT_NE(committed, uncommitted);
        upload();
        move_local_start(objects[KEY].at(2).last());
        EXPECT_EQ(stored(Visibility::COMMITTED), committed);
        make_cold();
        add_plain(1, 10);
        ASSERT_LT(
            table.find(KEY)->transactions().aborted().overlapping(Sequence(1), Sequence(50)).size(),
            2U);
        auto now = stored(Visibility::COMMITTED);
        now.pop_back();
        EXPECT_EQ(now, committed);
        now = stored(Visibility::UNCOMMITTED);
        now.pop_back();
        EXPECT_EQ(now, uncommitted);
        const std::vector<AbortedTransaction> first = read_one(Sequence(1))->aborted;
        EXPECT_EQ(
            first,
            (std::vector<AbortedTransaction>{{ProducerId(9), Sequence(1), tier().local_after}}));
    });
}

TEST_F(ColdReading, a_search_by_time_finds_the_same_with_at_most_two_requests) {
    run_cold([&] {
        is_importing = true;
        add_kafka({{0, 900}, {1, 700}}, 2);
        add_kafka({{0, 950}, {1, -1}}, 2);
        is_importing = false;
        add_mixture(rng, 400);
        upload();
        const std::vector<ObjectEntry>& all = objects[KEY];
        const Sequence local_after = record_end(all.at(all.size() - 2).blocks.front().first);
        std::vector<std::uint64_t> times{0, 701, 901, 951, UINT64_MAX};
        for (int i = 0; i < 40; ++i)
            times.push_back(1000 + rng.below(now_unix_ms - 900) + (i % 8 == 0 ? 3000 : 0));
        const auto search_all = [&] {
            std::vector<Sequence> found;
            for (const std::uint64_t time : times) {
                for (const Origin origin : {Origin::TIME, Origin::RECORD_TIME}) {
                    restart_reader();
                    found.push_back(locate(origin, time));
                    EXPECT_LE(get_count, 2U) << time;
                }
            }
            return found;
        };
        const std::vector<Sequence> before = search_all();
        const std::int64_t highest = search().highest_event_time(*fiber).value();
        move_local_start(local_after);
        EXPECT_EQ(search_all(), before);
        restart_reader();
        EXPECT_EQ(search().highest_event_time(*fiber).value(), highest);
        EXPECT_LE(get_count, 2U);
        EXPECT_GE(search().cold_event_time_bound(*fiber).value(), 1000);
    });
}

TEST_F(ColdReading, a_search_ignores_a_late_message_that_was_purged) {
    run_cold([&] {
        add_kafka({{0, 99'999}, {1, 5}}, 2);
        for (std::int64_t time = 10; time < 400; ++time)
            add_kafka({{0, time}}, 1);
        make_cold();
        for (const std::uint64_t purged : {1U, 200U}) {
            purge_through(Sequence(purged));
            restart_reader();
            EXPECT_EQ(locate(Origin::RECORD_TIME, 350), Sequence(343));
            EXPECT_LE(get_count, 2U);
            EXPECT_FALSE(search().by_event_time(*fiber, 400).value());
            EXPECT_EQ(search().highest_event_time(*fiber).value(), 399);
        }
    });
}

TEST_F(ColdReading, leader_epochs_come_from_the_index) {
    run_cold([&] {
        add_mixture(rng, 200);
        std::map<Sequence, LeaderEpoch> expected;
        for (const ByteVector& bytes : stored(Visibility::STORED)) {
            const Record record = parse_record(bytes).value();
            expected[record.sequence] = expected[record.last()] = record.leader_epoch;
        }
        make_cold();
        store->set_outage(sim::StoreOutage::HANGS);
        for (const auto& [sequence, leader] : expected)
            ASSERT_EQ(cold->epoch_at(*fiber, KEY, sequence).value(), leader);
        EXPECT_EQ(get_count, 0U);
    });
}

TEST_F(ColdReading, the_last_messages_and_kafka_records_are_found_in_the_store) {
    run_cold([&] {
        add_kafka({{0}, {4}}, 5);
        append(RecordKind::GAP, 3, {});
        make_cold();
        add_plain(1, 10);
        EXPECT_EQ(locate(Origin::LAST, 2), Sequence(5));
        restart_reader();
        EXPECT_TRUE(has_kafka_records(*fiber, reader, KEY.topic_id).value());
    });
}

TEST_F(ColdReading, a_read_that_the_local_start_overtakes_goes_on_in_the_store) {
    run_cold([&] {
        add_plain(40, 100);
        upload();
        // Otherwise the read comes from memory, and does not suspend.
        for (int i = 0; i < 40; ++i)
            add_plain(1, 256U << 10);
        Group trimming(env.scheduler);
        trimming.spawn("trim", [&](Fiber&) {
            PartitionTier state = tier();
            state.local_after = state.uploaded_through;
            apply(TierAdvanced{{{KEY, state}}});
        });
        const StoredRecords read = read_one(Sequence(2)).value();
        EXPECT_EQ(read.pass, FROM_STORE);
        EXPECT_EQ(as_string_view(read.records.at(0).value), value_of(KEY, Sequence(2), 100));
        EXPECT_TRUE(trimming.join(*fiber).ok());
    });
}

TEST_F(ColdReading, a_missing_or_corrupt_object_is_named_until_it_is_restored) {
    run_cold([&] {
        limits = {2000, 2000};
        add_plain(100, 100);
        make_cold();
        std::size_t count = 0;
        for (const Corruption corruption :
             {Corruption::LOST, Corruption::CUT_SHORT, Corruption::FLIPPED}) {
            const ObjectEntry& object = objects[KEY].at(2 * count++);
            const sim::ObjectBytes intact = bucket->find(object.name)->written;
            ByteVector corrupted = *intact;
            corrupted.at(500) ^= std::byte{1};
            if (corruption == Corruption::CUT_SHORT) corrupted.resize(400);
            bucket->put(object.name, std::make_shared<ByteVector>(corrupted));
            if (corruption == Corruption::LOST) bucket->remove(object.name);
            for (int i = 0; i < 5; ++i, pause(seconds(3))) {
                const auto read = read_natively({{KEY.partition, object.first()}});
                ASSERT_TRUE(read.is(ErrorCode::DIVERGENT_COMMITTED));
                EXPECT_NE(read.error().detail.find(object.name), std::string::npos);
            }
            EXPECT_EQ(count_lines("object_unreadable"), count);
            EXPECT_EQ(cold->status().unreadable_object, object.name);
            bucket->put(object.name, intact);
            pause(options.fault_memory + seconds(1));
            EXPECT_TRUE(read_one(object.first()).ok());
            EXPECT_FALSE(cold->status().fault);
        }
    });
}

TEST_F(ColdReading, a_fault_ends_without_a_reader_when_its_object_is_restored_or_purged) {
    run_cold([&] {
        add_plain(5, 10);
        make_cold();
        const std::string& name = objects[KEY].at(0).name;
        for (const bool restores : {true, false}) {
            restart_reader();
            bucket->corrupt(name, Corruption::LOST, rng);
            EXPECT_FALSE(read_one(Sequence(1)).ok());
            pause(seconds(100));
            EXPECT_EQ(cold->status().unreadable_object, name);
            EXPECT_EQ(cold->status().fault_count, 1U);
            restores ? bucket->restore(name) : purge_through(last());
            pause(seconds(10));
            EXPECT_FALSE(cold->status().fault);
            get_count = 0;
            pause(seconds(100));
            EXPECT_EQ(get_count, 0U);
        }
    });
}

TEST_F(ColdReading, what_precedes_a_missing_object_is_served) {
    run_cold([&] {
        limits = {1000, 1000};
        add_plain(20, 100);
        make_cold();
        const ObjectEntry& lost = objects[KEY].at(1);
        bucket->remove(lost.name);
        EXPECT_FALSE(read_one(lost.first()).ok());
        EXPECT_EQ(read_natively({{KEY.partition, Sequence(1)}})->back().sequence.next(),
                  lost.first());
    });
}

TEST_F(ColdReading, a_garbled_response_is_fetched_again) {
    run_cold([&] {
        add_plain(2, 100);
        make_cold();
        store->faults().garbled = 1000;
        bucket->observer = [&](const sim::StoreEvent& event) {
            if (event.stage == sim::StoreEvent::Stage::ANSWERED && ++get_count == 2)
                store->faults().garbled = 0;
        };
        EXPECT_EQ(as_string_view(read_one(Sequence(1))->records.at(0).value),
                  value_of(KEY, Sequence(1), 100));
        EXPECT_EQ(get_count, 3U);
        EXPECT_EQ(cold->status().fault_count, 0U);
    });
}

TEST_F(ColdReading, an_object_that_retention_has_passed_is_not_reported_as_missing) {
    run_cold([&] {
        add_plain(5, 100);
        make_cold();
        bucket->remove(objects[KEY].at(0).name);
        bucket->observer = [&](const sim::StoreEvent&) {
            if (get_count++ == 0) purge_through(last());
        };
        EXPECT_TRUE(read_one(Sequence(1)).is(ErrorCode::OUT_OF_RANGE));
        EXPECT_EQ(count_lines("object_unreadable"), 0U);
    });
}

TEST_F(ColdReading, a_hole_in_the_index_is_an_error) {
    run_cold([&] {
        add_plain(100, 100);
        make_cold();
        PartitionTier state = tier();
        state.index_expired = Sequence(1);
        apply(TierAdvanced{{{KEY, state}}});
        EXPECT_TRUE(read_one(Sequence(1)).is(ErrorCode::DIVERGENT_COMMITTED));
        EXPECT_TRUE(read_one(objects[KEY].at(1).first()).ok());
    });
}

TEST_F(ColdReading, a_node_without_a_store_says_so) {
    run_cold([&] {
        add_plain(1, 10);
        make_cold();
        env.objects = nullptr;
        const Error error = read_one(Sequence(1)).error();
        EXPECT_EQ(error.code, ErrorCode::DIVERGENT_COMMITTED);
        EXPECT_NE(error.detail.find("set object_store"), std::string::npos);
        EXPECT_NE(error.detail.find(objects[KEY].at(0).name), std::string::npos);
    });
}

TEST_F(ColdReading, an_outage_gives_an_error_that_clients_retry_and_spares_local_partitions) {
    const auto body = [&] {
        add_plain(3, 10);
        make_cold();
        add_plain(2, 10, OTHER);
        const ReadPosition old{KEY.partition, Sequence(1)};
        using enum sim::StoreOutage;
        for (const sim::StoreOutage outage : {HANGS, REFUSES, DENIES}) {
            restart_reader();
            store->set_outage(outage);
            const MonoTime began = env.clock.now();
            EXPECT_EQ(read_natively({old, {OTHER.partition, Sequence(1)}})->size(), 2U);
            EXPECT_LT(env.clock.now() - began, LATENCY);
            for (int i = 0; i < 20; ++i) {
                EXPECT_TRUE(read_natively({old}).is(ErrorCode::QUORUM_LOST));
                EXPECT_TRUE(reader.locate(*fiber, {KEY.topic_id, ANY_PARTITION, Origin::TIME, 1})
                                .is(ErrorCode::QUORUM_LOST));
                EXPECT_TRUE(read_one(Sequence(1)).is(ErrorCode::QUORUM_LOST));
            }
            EXPECT_LT(get_count, 40U);
            // Its caller may hold up others, so a search does not wait for a block that is overdue.
            const MonoTime searched_at = env.clock.now();
            EXPECT_FALSE(
                reader.locate(*fiber, {KEY.topic_id, KEY.partition, Origin::TIME, 1}).ok());
            EXPECT_LT(env.clock.now() - searched_at, LATENCY);
            store->set_outage(NONE);
            pause(options.backoff_max);
            EXPECT_EQ(read_natively({old})->size(), 3U);
        }
        EXPECT_GT(count_lines("object_read_delayed"), 0U);
        EXPECT_EQ(cold->status().fault_count, 0U);
    };
    run_cold(body, 2);
}

TEST_F(ColdReading, the_partitions_of_a_search_wait_together) {
    constexpr std::uint16_t PARTITION_COUNT = 100;
    const auto body = [&] {
        for (std::uint16_t i = 0; i < PARTITION_COUNT; ++i) {
            add_plain(1, 10, {KEY.topic_id, PartitionIndex(i)});
            make_cold({KEY.topic_id, PartitionIndex(i)});
        }
        const auto found = reader.locate(*fiber, {KEY.topic_id, ANY_PARTITION, Origin::TIME, 1});
        EXPECT_EQ(found->size(), PARTITION_COUNT);
        EXPECT_EQ(get_count, PARTITION_COUNT);
    };
    run_cold(body, PARTITION_COUNT);
}

TEST_F(ColdReading, the_index_is_searched_and_not_held) {
    options.index_cache_bytes = 4000;
    limits = {1, 1};
    run_cold([&] {
        for (int i = 0; i < 1000; ++i, ++now_unix_ms) {
            add_plain(1, 10);
            if (i % 100 != 0) continue;
            upload();
            append(RecordKind::GAP, 7, {}, {index_topic, KEY.partition});
        }
        upload();
        append(RecordKind::GAP, 7, {}, {index_topic, KEY.partition});
        IndexPlace place = index_place_of(metadata.state, KEY);
        place.last = last(place.log);
        ObjectIndex index(table, options.index_cache_bytes);
        EXPECT_EQ(index.last(*fiber, place).value()->entry->last(), Sequence(1000));
        for (std::uint64_t sequence = 1; sequence <= 1000; sequence += 37) {
            const std::uint64_t read_count = index.log_read_count();
            EXPECT_EQ(index.by_sequence(*fiber, place, Sequence(sequence)).value()->entry->first(),
                      Sequence(sequence));
            const auto time = static_cast<std::int64_t>(999 + sequence);
            EXPECT_EQ(index.by_time(*fiber, place, &RecordTotals::highest_stored_unix_ms, time)
                          .value()
                          ->entry->first(),
                      Sequence(sequence));
            EXPECT_LE(index.log_read_count() - read_count, 30U);
            EXPECT_LE(index.cached_bytes(), options.index_cache_bytes);
        }
        EXPECT_FALSE(index.by_sequence(*fiber, place, Sequence(1001)).value());
    });
}

}  // namespace
}  // namespace mortar::cold_reading_test
