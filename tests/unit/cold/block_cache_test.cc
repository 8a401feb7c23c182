// How many requests and how much memory the readers of the object store cause. All times are simulated.
#include "tests/unit/cold/cold_world.h"

namespace mortar::block_cache_test {
namespace {

class ColdCache : public testing::ColdWorld {
  protected:
    static constexpr std::size_t VALUE_BYTES = 456;  // a record has 512
    static constexpr std::uint64_t BLOCK_RECORDS = 128;
    static constexpr std::uint64_t BLOCK_BYTES = 64U << 10;

    ColdCache() { limits = {8 * BLOCK_BYTES, BLOCK_BYTES}; }

    void add_cold_blocks(std::uint64_t count) {
        Partition& partition = *table.find(KEY);
        for (std::uint64_t block = 0; block < count; ++block) {
            for (std::uint64_t i = 1; i < BLOCK_RECORDS; ++i) {
                const std::string value = value_of(KEY, last().next(), VALUE_BYTES);
                ASSERT_TRUE(partition
                                .append({{},
                                         {},
                                         {},
                                         now_unix_ms,
                                         leader_epoch,
                                         RecordKind::CLIENT,
                                         {},
                                         as_byte_span(value)})
                                .ok());
            }
            add_plain(1, VALUE_BYTES);
        }
        make_cold();
    }
    static Sequence block_start(std::uint64_t block) { return Sequence(1 + block * BLOCK_RECORDS); }

    struct Pace {
        std::uint64_t step_count = 32;
        Duration pause = {};
        Duration lateness = {};  // when its block has arrived
    };
    // As a consumer does. Returns its longest wait.
    Duration consume(Fiber& own, Sequence next, std::uint64_t count, const Pace& pace) {
        const Sequence through = next.plus(count - 1);
        StoreWait wait;
        Duration longest;
        for (MonoTime asked_at = env.clock.now(); next <= through;) {
            const Result<StoredRecords> read =
                messages.stored().read(own, KEY, next, through, UINT64_MAX,
                                       {.count_max = pace.step_count, .store_wait = &wait});
            peak_bytes = std::max(peak_bytes, account->used_bytes(MemoryUse::OBJECT_CACHE));
            if (read.is(ErrorCode::STORE_UNAVAILABLE)) {
                EXPECT_TRUE(wait.wait(own, NEVER).ok());
                EXPECT_TRUE(env.scheduler.sleep_until(own, env.clock.now() + pace.lateness).ok());
                continue;
            }
            for (const Record& record : read->records) {
                EXPECT_EQ(as_string_view(record.value), value_of(KEY, next, VALUE_BYTES));
                next = next.next();
            }
            longest = std::max(longest, env.clock.now() - asked_at);
            asked_at = env.clock.now() + pace.pause;
            EXPECT_TRUE(env.scheduler.sleep_until(own, asked_at).ok());
        }
        return longest;
    }
    void together(std::uint64_t count, const std::function<void(Fiber&, std::uint64_t)>& body) {
        Group readers(env.scheduler);
        for (std::uint64_t i = 0; i < count; ++i)
            readers.spawn("reader", [&body, i](Fiber& own) { body(own, i); });
        EXPECT_TRUE(readers.join(*fiber).ok());
    }

    std::uint64_t peak_bytes = 0;
};

TEST_F(ColdCache, readers_of_one_block_share_a_request) {
    run_cold([&] {
        add_cold_blocks(1);
        together(200,
                 [&](Fiber& own, std::uint64_t) { consume(own, Sequence(1), BLOCK_RECORDS, {}); });
        EXPECT_EQ(get_count, 1U);
    });
}

TEST_F(ColdCache, a_fast_reader_has_many_requests_under_way_across_objects) {
    options.cache_bytes = 128 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(400);
        const MonoTime began = env.clock.now();
        consume(*fiber, Sequence(1), 400 * BLOCK_RECORDS, {});
        EXPECT_LT(get_count, 400U / 4);
        EXPECT_EQ(cold->status().hit_count + cold->status().miss_count, 400U);
        EXPECT_LT(env.clock.now() - began, LATENCY * 400 / 12);
        EXPECT_LE(peak_bytes, options.cache_bytes);
    });
}

TEST_F(ColdCache, a_lone_reader_gets_more_than_32_blocks_for_each_round_trip) {
    options.cache_bytes = 256 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(1024);
        const MonoTime began = env.clock.now();
        consume(*fiber, Sequence(1), 1024 * BLOCK_RECORDS, {BLOCK_RECORDS});
        EXPECT_LT(env.clock.now() - began, LATENCY * 1024 / 32);
        EXPECT_LE(peak_bytes, options.cache_bytes);
    });
}

TEST_F(ColdCache, a_large_result_shares_its_block_and_a_small_one_pins_only_itself) {
    run_cold([&] {
        add_cold_blocks(1);
        const auto read = [&](std::uint64_t count) {
            return cold->read(*fiber, KEY, Sequence(1), Sequence(count), UINT64_MAX, nullptr)
                .value();
        };
        const ColdRecords whole = read(BLOCK_RECORDS);
        const ColdRecords half = read(BLOCK_RECORDS / 2);
        EXPECT_EQ(half.owners, whole.owners);
        EXPECT_EQ(half.pinned_bytes, BLOCK_BYTES);
        EXPECT_EQ(read(BLOCK_RECORDS / 4).pinned_bytes, BLOCK_BYTES / 4);
        restart_reader();
        EXPECT_EQ(as_string_view(half.records.at(0).value),
                  value_of(KEY, Sequence(1), VALUE_BYTES));
    });
}

TEST_F(ColdCache, little_is_fetched_ahead_of_a_slow_reader_and_nothing_for_a_single_read) {
    options.cache_bytes = 128 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(60);
        EXPECT_TRUE(read_one(block_start(40)).ok());
        pause(seconds(1));
        EXPECT_EQ(get_count, 1U);
        consume(*fiber, Sequence(1), 10 * BLOCK_RECORDS, {32, seconds(1)});
        EXPECT_EQ(cold->status().miss_count, 2U);
        EXPECT_LE(get_count, 1U + 10 + 2);
    });
}

TEST_F(ColdCache, a_thousand_fast_readers_fetch_each_block_once) {
    options.cache_bytes = 40 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(1000);
        together(1000, [&](Fiber& own, std::uint64_t i) {
            consume(own, block_start(i), BLOCK_RECORDS, {32, milliseconds(5)});
        });
        EXPECT_LE(get_count, 1100U);
        EXPECT_LE(peak_bytes, options.cache_bytes);
    });
}

TEST_F(ColdCache, a_block_waits_for_a_reader_that_is_late) {
    options.cache_bytes = 20 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(200);
        together(200, [&](Fiber& own, std::uint64_t i) {
            consume(own, block_start(i), BLOCK_RECORDS, {BLOCK_RECORDS, {}, seconds(2)});
        });
        EXPECT_LE(get_count, 220U);
    });
}

// As after a fetch that returned what it had, when its client then goes on elsewhere.
TEST_F(ColdCache, a_block_whose_reader_has_gone_soon_gives_way) {
    options.cache_bytes = BLOCK_BYTES / 2;
    run_cold([&] {
        add_cold_blocks(2);
        {
            StoreWait wait;
            ASSERT_TRUE(messages.stored()
                            .read(*fiber, KEY, block_start(0), block_start(0), UINT64_MAX,
                                  {.store_wait = &wait})
                            .is(ErrorCode::STORE_UNAVAILABLE));
        }
        const Duration waited = consume(*fiber, block_start(1), 1, {});
        EXPECT_GE(waited, options.reader_grace);
        EXPECT_LT(waited, options.reader_idle / 2);
        EXPECT_EQ(get_count, 2U);
    });
}

// As when a retry becomes due while a group waits for its next messages.
TEST_F(ColdCache, a_block_soon_gives_way_when_its_reader_needs_another_one_first) {
    options.cache_bytes = BLOCK_BYTES / 2;
    run_cold([&] {
        add_cold_blocks(2);
        StoreWait wait;
        const auto read = [&](Sequence sequence) {
            return messages.stored().read(*fiber, KEY, sequence, sequence, UINT64_MAX,
                                          {.store_wait = &wait});
        };
        ASSERT_TRUE(read(block_start(1)).is(ErrorCode::STORE_UNAVAILABLE));
        ASSERT_TRUE(wait.wait(*fiber, NEVER).ok());
        ASSERT_TRUE(read(block_start(0)).is(ErrorCode::STORE_UNAVAILABLE));
        ASSERT_TRUE(wait.wait(*fiber, env.clock.now() + options.reader_idle / 2).ok());
        EXPECT_TRUE(read(block_start(0)).ok());
    });
}

TEST_F(ColdCache, a_thousand_slow_readers_each_keep_a_part_of_their_block) {
    options.cache_bytes = 256 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(1000);
        Duration longest;
        together(1000, [&](Fiber& own, std::uint64_t i) {
            const Duration own_longest = consume(own, block_start(i), 64, {1, milliseconds(500)});
            longest = std::max(longest, own_longest);
        });
        EXPECT_LE(get_count, 5000U);  // for 64,000 reads
        EXPECT_LT(longest, seconds(3));
        EXPECT_LE(peak_bytes, options.cache_bytes);
    });
}

TEST_F(ColdCache, blocks_that_are_larger_than_the_cache_pass_one_at_a_time) {
    options.cache_bytes = 100;
    run_cold([&] {
        add_cold_blocks(6);
        together(3, [&](Fiber& own, std::uint64_t i) {
            consume(own, block_start(2 * i), 2 * BLOCK_RECORDS, {16, milliseconds(100)});
        });
        EXPECT_LT(peak_bytes, BLOCK_BYTES + BLOCK_BYTES / 8);
    });
}

TEST_F(ColdCache, takes_only_its_floor_of_a_full_account_and_returns_what_is_unused) {
    options.cache_bytes = 32 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(40);
        MemoryCharge others(account, MemoryUse::TRAFFIC);
        others.set(account->total_bytes());
        consume(*fiber, Sequence(1), 40 * BLOCK_RECORDS, {});
        EXPECT_LE(peak_bytes, options.cache_bytes / 4);
        pause(options.block_lifetime + options.reader_idle * 2);
        EXPECT_EQ(account->used_bytes(MemoryUse::OBJECT_CACHE), 0U);
    });
}

TEST_F(ColdCache, readers_get_through_a_store_that_often_fails) {
    run_cold([&] {
        add_cold_blocks(100);
        store->faults() = {.failed = 200, .throttled = 200, .lost_responses = 20};
        together(10, [&](Fiber& own, std::uint64_t i) {
            consume(own, block_start(10 * i), 10 * BLOCK_RECORDS, {});
        });
        EXPECT_EQ(cold->status().fault_count, 0U);
    });
}

TEST_F(ColdCache, a_store_that_is_down_gets_few_requests_and_none_once_the_readers_have_left) {
    run_cold([&] {
        add_cold_blocks(300);
        store->set_outage(sim::StoreOutage::REFUSES);
        for (int second = 0; second < 20; ++second, pause(seconds(1))) {
            for (std::uint64_t i = 0; i < 300; ++i) {
                StoreWait wait;
                ASSERT_TRUE(read_one(block_start(i), &wait).is(ErrorCode::STORE_UNAVAILABLE));
            }
        }
        EXPECT_LT(get_count, 500U);
        pause(options.reader_idle * 2);
        get_count = 0;
        pause(seconds(30));
        EXPECT_EQ(get_count, 0U);
        EXPECT_EQ(cold->status().cache_bytes, 0U);
    });
}

TEST_F(ColdCache, one_reader_of_many_partitions_asks_for_no_more_than_it_can_be_given) {
    options.cache_bytes = 64 * BLOCK_BYTES;
    run_cold([&] {
        add_cold_blocks(100);
        StoreWait wait;
        for (std::uint64_t i = 0; i < 100; ++i)
            ASSERT_TRUE(read_one(block_start(i), &wait).is(ErrorCode::STORE_UNAVAILABLE));
        pause(seconds(1));
        EXPECT_TRUE(wait.take_news());
        EXPECT_GE(get_count, 7U);
        EXPECT_LE(get_count, 16U);
    });
}

}  // namespace
}  // namespace mortar::block_cache_test
