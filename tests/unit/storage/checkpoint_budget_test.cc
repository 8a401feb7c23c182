// The logs of a node share a bound on what follows their checkpoints.
#include "core/log/checkpoint.h"
#include "tests/unit/storage/journaled_logs.h"

namespace mortar::journal_test {
namespace {

class CheckpointTurns : public JournaledLogs {
  protected:
    static constexpr std::uint64_t RECORD_BYTES = 1000;
    static constexpr std::uint64_t BUDGET_RECORDS = 80;

    CheckpointTurns() {
        log_options.segment_max_bytes = 1u << 20;
        journal_options.direct_bytes = 1;
        journal_options.checkpoint_budget_bytes = BUDGET_RECORDS * RECORD_BYTES;
        crash_and_recover();
    }

    // Returns how many logs wrote a checkpoint as a result.
    std::size_t store(std::size_t log, std::uint64_t count = 1) {
        const std::vector<std::uint64_t> before = covered();
        for (std::uint64_t i = 0; i < count; ++i)
            append_and_commit(log, std::string(RECORD_BYTES - RECORD_FIXED_BYTES, 'v'));
        world.run_for(milliseconds(100));
        const std::vector<std::uint64_t> after = covered();
        std::size_t written = 0;
        for (std::size_t i = 0; i < logs.size(); ++i)
            written += before[i] != after[i] ? 1u : 0u;
        return written;
    }
    std::vector<std::uint64_t> covered() {
        std::vector<std::uint64_t> sequences;
        run([&](Fiber& fiber) {
            for (std::size_t i = 0; i < logs.size(); ++i) {
                const auto found =
                    read_checkpoint(fiber, env->disk, "topics/1/" + std::to_string(i));
                sequences.push_back(found.value().value_or(Checkpoint{}).next_sequence.value - 1);
            }
        });
        return sequences;
    }
    std::uint64_t uncovered_records() {
        const std::vector<std::uint64_t> sequences = covered();
        std::uint64_t count = 0;
        for (std::size_t i = 0; i < logs.size(); ++i)
            count += logs[i]->last_sequence().value - sequences[i];
        return count;
    }
};

TEST_F(CheckpointTurns, idle_logs_do_not_make_a_busy_one_write_more_checkpoints) {
    EXPECT_EQ(store(0, BUDGET_RECORDS), 0u);
    EXPECT_EQ(store(0), 1u);
    EXPECT_EQ(uncovered_records(), 0u);
}

TEST_F(CheckpointTurns, a_log_that_has_become_idle_makes_room) {
    EXPECT_EQ(store(0, BUDGET_RECORDS - 2), 0u);
    EXPECT_EQ(store(1, 3), 1u);
    EXPECT_EQ(covered()[0], BUDGET_RECORDS - 2);
    EXPECT_EQ(store(1, BUDGET_RECORDS - 3), 0u);
}

TEST_F(CheckpointTurns, logs_with_equal_traffic_write_theirs_one_at_a_time) {
    constexpr std::size_t ROUNDS = 60;
    std::size_t total = 0;
    std::size_t in_a_round_max = 0;
    for (std::size_t round = 0; round < ROUNDS; ++round) {
        std::size_t in_a_round = 0;
        for (std::size_t log = 0; log < LOG_COUNT; ++log)
            in_a_round += store(log);
        total += in_a_round;
        in_a_round_max = std::max(in_a_round_max, in_a_round);
        ASSERT_LE(uncovered_records(), BUDGET_RECORDS);
    }
    EXPECT_EQ(in_a_round_max, 1u);
    // Equal shares of the budget would take one checkpoint for each BUDGET_RECORDS / LOG_COUNT records.
    EXPECT_LT(total, ROUNDS * LOG_COUNT / (BUDGET_RECORDS / LOG_COUNT) * 2 / 3);
}

TEST_F(CheckpointTurns, what_a_start_has_read_counts) {
    store(0, BUDGET_RECORDS / 2);
    crash_and_recover();
    store(1, BUDGET_RECORDS * 3 / 4);
    EXPECT_EQ(covered()[0], BUDGET_RECORDS / 2);
}

TEST_F(CheckpointTurns, a_closed_log_takes_nothing) {
    store(0, BUDGET_RECORDS / 2);
    run([&](Fiber& fiber) { ASSERT_TRUE(logs[0]->close(fiber).ok()); });
    EXPECT_EQ(store(1, BUDGET_RECORDS), 0u);
}

}  // namespace
}  // namespace mortar::journal_test
