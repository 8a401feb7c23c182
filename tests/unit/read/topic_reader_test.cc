#include "core/fiber/group.h"
#include "core/produce/commit_waiters.h"
#include "core/read/kafka_sample.h"
#include "tests/unit/read/read_world.h"

namespace mortar::topic_reader_test {
namespace {

using Origin = LocateRequest::Origin;

struct CountingSink final : MessageSink {
    std::size_t count() const override { return added_count; }
    std::size_t size_with(const ReadMessage& /*message*/) const override { return added_count + 1; }
    void add(const ReadMessage& /*message*/) override { ++added_count; }
    std::size_t added_count = 0;
};

class TopicReading : public testing::ReadWorld {
  protected:
    TimeSearch search() { return {reader, KEY, view.range_of(KEY).value()}; }
    Sequence by_event_time(std::int64_t unix_ms) {
        const auto found = search().by_event_time(*fiber, unix_ms).value();
        return found ? found->sequence : last().next();
    }
    // The first message that a reader gets from there.
    Sequence locate(Origin origin, std::uint64_t value) {
        const Sequence start = reader.locate(*fiber, {KEY.topic_id, KEY.partition, origin, value})
                                   ->at(0)
                                   .position.sequence;
        EXPECT_GE(start, view.range_of(KEY)->first);
        const auto found = written.lower_bound(start);
        return found == written.end() ? last().next() : found->first;
    }
    Sequence first_written(const std::function<bool(const Times&)>& matches) {
        for (const auto& [sequence, times] : written) {
            if (matches(times)) return sequence;
        }
        return last().next();
    }
    Result<Sequence> read_from(std::uint64_t from, bool passes_gaps) {
        CountingSink sink;
        const ReadRequest request{KEY.topic_id, {{KEY.partition, Sequence(from)}}, 3, 99, NEVER,
                                  passes_gaps};
        return MORTAR_TRY(reader.read(*fiber, request, sink)).at(0).sequence;
    }
};

TEST_F(TopicReading, only_imported_records_count_as_stored_at_their_own_time) {
    run([&] {
        is_importing = true;
        append(RecordKind::GAP, 2, {});
        add_kafka({{0, 100}, {1, 300}, {2, 200}}, 3);
        leader_epoch = leader_epoch.next();
        add_kafka({{0, 400}, {1, -1}, {2, INT64_MAX / 2}}, 3);
        is_importing = false;
        now_unix_ms = 2000;
        add_kafka({{0, 500}}, 1);
        add_native(1);
        std::vector<std::uint64_t> times;
        for (Sequence next(1); next <= last();) {
            const Messages read = messages.read(*fiber, KEY, next, last(), 9999).value();
            for (const Record& record : read.records)
                times.push_back(properties_of(record).timestamp_unix_ms);
            next = read.next;
        }
        EXPECT_EQ(times, (std::vector<std::uint64_t>{100, 300, 200, 400, 1000, 1000, 2000, 2000}));
        EXPECT_EQ(locate(Origin::TIME, 100), Sequence(3));
        EXPECT_EQ(locate(Origin::TIME, 150), Sequence(4));
        EXPECT_EQ(locate(Origin::TIME, 301), Sequence(6));
        purge_through(Sequence(8));
        EXPECT_EQ(locate(Origin::TIME, 600), Sequence(9));
        EXPECT_EQ(locate(Origin::RECORD_TIME, 500), Sequence(9));
        EXPECT_EQ(locate(Origin::RECORD_TIME, 600), Sequence(10));
        EXPECT_EQ(locate(Origin::RECORD_TIME, UINT64_MAX), Sequence(11));
    });
}

TEST_F(TopicReading, a_time_after_all_imports_finds_the_first_message_of_this_cluster) {
    run([&] {
        is_importing = true;
        add_kafka({{0, 100}}, 1);
        EXPECT_EQ(locate(Origin::TIME, 101), Sequence(2));
        is_importing = false;
        add_kafka({{0, 50}}, 1);
        EXPECT_EQ(locate(Origin::TIME, 101), Sequence(2));
        EXPECT_EQ(locate(Origin::TIME, 1001), Sequence(3));
    });
}

TEST_F(TopicReading, a_sample_finds_kafka_records_at_either_end_of_a_partition) {
    run([&] {
        const auto has_any = [&] {
            return has_kafka_records(*fiber, reader, KEY.topic_id).value();
        };
        const auto add_many_native = [&] {
            for (int i = 0; i < 20; ++i)
                add_native(1000);
        };
        EXPECT_FALSE(has_any());
        add_many_native();
        EXPECT_FALSE(has_any());
        const Sequence before = last();
        add_kafka(dense(1), 1);
        add_native(50);
        EXPECT_TRUE(has_any());
        add_many_native();
        purge_through(before);
        EXPECT_TRUE(has_any());
        purge_through(before.next());
        EXPECT_FALSE(has_any());
    });
}

TEST_F(TopicReading, searches_are_exact_wherever_the_partition_starts) {
    run([&] {
        Rng rng(2);
        add_mixture(rng, 60);
        const auto keeps = [&](const Record&) { return rng.below(3) > 0; };
        const Sequence cursor = last();
        add_mixture(rng, 60);
        compact(last(), keeps);
        compact(cursor, keeps);
        add_mixture(rng, 60);
        while (!written.empty()) {
            if (rng.below(4) == 0) table.find(KEY)->event_times() = {};
            const std::uint64_t time = written.begin()->second.stored_unix_ms + rng.below(300);
            const auto event = static_cast<std::int64_t>(time);
            ASSERT_EQ(by_event_time(event), first_written([&](const Times& each) {
                          return each.event_unix_ms >= event;
                      }));
            ASSERT_EQ(locate(Origin::TIME, time), first_written([&](const Times& each) {
                          return each.stored_unix_ms >= time;
                      }));
            std::int64_t highest = NO_EVENT_TIME;
            for (const auto& [sequence, times] : written)
                highest = std::max(highest, times.event_unix_ms);
            ASSERT_EQ(search().highest_event_time(*fiber).value(), highest);
            const std::uint64_t count = 1 + rng.below(written.size());
            ASSERT_EQ(locate(Origin::LAST, count),
                      std::prev(written.end(), static_cast<std::ptrdiff_t>(count))->first);
            const Sequence purged = std::min(last(), written.begin()->first.plus(rng.below(12)));
            purge_through(purged);
            written.erase(written.begin(), written.upper_bound(purged));
        }
    });
}

TEST_F(TopicReading, a_deleted_record_from_the_future_causes_no_scan) {
    run([&] {
        add_kafka({{0, INT64_MAX}}, 1);
        for (std::int64_t i = 1; i <= 64; ++i)
            add_kafka({{0, i, 300'000}}, 1, kafka::Compression::NONE);
        purge_through(Sequence(1));
        const auto count_scanned = [&] {
            EXPECT_EQ(by_event_time(60), Sequence(61));
            EXPECT_EQ(search().highest_event_time(*fiber).value(), 64);
            return std::exchange(lease_check_count, 0);
        };
        EXPECT_LE(count_scanned(), 12U);
        EXPECT_EQ(messages.stats().decode_count, 1U);
        table.find(KEY)->event_times() = {};  // as after a restart
        EXPECT_EQ(count_scanned(), 64U);
        EXPECT_LE(count_scanned(), 12U);
    });
}

TEST_F(TopicReading, only_a_client_that_knows_gaps_passes_them) {
    run([&] {
        constexpr std::uint64_t WIDE = std::uint64_t{1} << 40;
        add_native(2);
        append(RecordKind::GAP, WIDE, {});
        add_kafka({{0}, {1}}, 9);
        EXPECT_EQ(read_from(1, false).value(), Sequence(3));
        const Error refusal = read_from(3, false).error();
        EXPECT_EQ(refusal.code, ErrorCode::UPGRADE_REQUIRED);
        EXPECT_TRUE(refusal.detail.ends_with(std::to_string(WIDE + 3))) << refusal.detail;
        EXPECT_EQ(read_from(1, true).value(), Sequence(WIDE + 4));
        EXPECT_EQ(read_from(WIDE + 3, false).value(), Sequence(WIDE + 5));
        EXPECT_EQ(read_from(WIDE + 5, true).value(), last().next());
    });
}

TEST_F(TopicReading, a_read_ends_early_among_many_gaps) {
    run([&] {
        for (int message = 0; message < 3; ++message) {
            for (int gap = 0; gap < 60; ++gap)
                append(RecordKind::GAP, 5, {});
            add_native(1);
        }
        const Sequence next = read_from(1, true).value();
        EXPECT_GT(next, Sequence(301));
        EXPECT_LT(next, last());
    });
}

TEST_F(TopicReading, finds_the_last_messages_before_a_wide_hole_in_a_batch) {
    run([&] {
        constexpr std::uint32_t WIDE = 1U << 29U;
        add_kafka({{0, 0, 10'000}, {1}, {2}}, WIDE, kafka::Compression::NONE);
        add_native(1);
        ASSERT_EQ(last(), Sequence(WIDE + 1));
        EXPECT_EQ(locate(Origin::LAST, 3), Sequence(2));
    });
}

TEST_F(TopicReading, reports_the_end_from_which_it_counted_the_last_messages) {
    run([&] {
        // More than the cache holds, so the search waits for the disk.
        for (int i = 0; i < 20; ++i)
            add_kafka({{0, 0, 300'000}}, 1, kafka::Compression::NONE);
        node.disk().set_speed({.read = seconds(1)});
        std::vector<ReadLocation> found;
        Group searching(env.scheduler);
        searching.spawn("test.search", [&](Fiber& own) {
            found = reader.locate(own, {KEY.topic_id, KEY.partition, Origin::LAST, 19}).value();
        });
        ASSERT_TRUE(env.scheduler.sleep_until(*fiber, env.clock.now() + milliseconds(1)).ok());
        add_native(1);
        EXPECT_TRUE(found.empty());
        ASSERT_TRUE(searching.join(*fiber).ok());
        const auto& [position, end] = found.at(0);
        EXPECT_EQ(position.sequence, Sequence(2));
        EXPECT_EQ(end, Sequence(20));
    });
}

TEST_F(TopicReading, a_wait_for_the_end_lasts_until_the_timeout_but_not_beyond_the_term) {
    run([&] {
        sole_node.commits = false;
        const Record record{{}, {}, {}, now_unix_ms, leader_epoch, RecordKind::CLIENT, {},
                            {}, {}, 1};
        ASSERT_TRUE(table.find(KEY)->append(record).ok());
        const MonoTime deposed_at = env.clock.now() + QUORUM_TIMEOUT + milliseconds(200);
        const auto check_lease = [&]() -> Result<void> {
            if (env.clock.now() < deposed_at) return {};
            return make_error(ErrorCode::STALE_LEADER_EPOCH);
        };
        const TopicView leader(env.clock, metadata, table, {.check_lease = check_lease});
        const auto wait = [&] {
            return leader.wait_for_ends(*fiber, KEY.topic_id, std::span(&KEY.partition, 1));
        };
        const MonoTime began_at = env.clock.now();
        EXPECT_TRUE(wait().is(ErrorCode::QUORUM_LOST));
        EXPECT_GE(env.clock.now(), began_at + QUORUM_TIMEOUT);
        EXPECT_TRUE(wait().is(ErrorCode::QUORUM_LOST));
        EXPECT_LT(env.clock.now(), deposed_at + milliseconds(100));
    });
}

TEST_F(TopicReading, an_offline_partition_gives_a_final_error_only_when_it_needs_an_operator) {
    run([&] {
        add_native(1);
        Partition& partition = *table.find(KEY);
        partition.set_availability(Availability::OFFLINE);
        partition.set_needs_operator(false);
        EXPECT_TRUE(read_from(1, true).is(ErrorCode::QUORUM_LOST));
        partition.set_needs_operator(true);
        EXPECT_TRUE(read_from(1, true).is(ErrorCode::DIVERGENT_COMMITTED));
    });
}

}  // namespace
}  // namespace mortar::topic_reader_test
