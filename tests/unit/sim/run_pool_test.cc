// Processes that do runs: a death is known by its run, by its place and by what was said.
#include "sim/search/run_pool.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <ctime>

#include "core/base/assert.h"
#include "io-sim/stack_pool.h"

namespace mortar::sim::run_pool_test {
namespace {

RunPool::Ended run_one(RunPool& pool, const RunOptions& options) {
    pool.give(options);
    while (true) {
        std::vector<RunPool::Ended> ended = pool.wait(std::chrono::seconds(1));
        if (!ended.empty()) return ended.front();
    }
}

TEST(RunPool, answers_what_the_run_gives_here) {
    RunOptions options;
    options.seed = 4;
    options.nemesis = "kill,power,reset";
    options.pins = {{"nodes", 1}, {"duration_s", 3}, {"producers", 3}, {"groups", 2}};
    options.drop_sync = "sync_data topics/#/#/#.seg by log.#/#.writer";
    RunPool pool(options, 1);
    const RunReport there = run_one(pool, options).report;
    HeapStackPool stacks;
    const RunReport here = run_seed(options, stacks);
    ASSERT_FALSE(here.violations.empty());
    EXPECT_EQ(there.line(), here.line());
    EXPECT_EQ(there.events, here.events);
    EXPECT_EQ(there.schedule, here.schedule);
    EXPECT_EQ((there.violations.front().time - here.violations.front().time).to_us(), 0);
}

TEST(RunPool, breaks_off_what_takes_too_many_steps) {
    RunOptions options;
    RunPool pool(options, 1);
    options.steps_max = 50;
    EXPECT_EQ(run_one(pool, options).report.exit_code, EXIT_HARNESS);
}

// What a run does to its process stands in its seed.
enum Deed : std::uint64_t {
    LIVES,
    ASSERTS,
    OVERFLOWS,
    GIVES_UP,
    IS_SANITIZED,
    TALKS,
    SPINS,
    COUNTS_SOCKETS
};

// Each call takes more of the stack, until there is none. What it hands on stands there, so no call can take another's place.
int sink(const volatile char* above) {
    volatile char bytes[1024];
    bytes[0] = above[0];
    return bytes[0] == 0 ? sink(bytes) + bytes[0] : 1;
}

std::uint64_t open_sockets() {
    std::uint64_t count = 0;
    for (int fd = 0; fd < 1024; ++fd) {
        struct stat file {};
        if (::fstat(fd, &file) == 0 && S_ISSOCK(file.st_mode)) ++count;
    }
    return count;
}

RunReport do_deed(const RunOptions& options, StackPool&) {
    if (options.seed == TALKS) {
        for (int i = 0; i < 20'000; ++i)
            std::fprintf(stderr, "a lot\n");
    }
    if (options.seed == IS_SANITIZED) {
        std::fprintf(stderr, "bla\nSUMMARY: AddressSanitizer: heap-use-after-free a.cc:3 in f\n");
        _exit(1);
    }
    MORTAR_ASSERT(options.seed != ASSERTS);
    if (options.seed == OVERFLOWS) sink("");
    if (options.seed == GIVES_UP) _exit(EXIT_HARNESS);
    while (options.seed == SPINS)
        std::clock();
    RunReport report;
    report.steps = options.seed == COUNTS_SOCKETS ? open_sockets() : 17;
    return report;
}

class DeadlyRun : public ::testing::Test {
  protected:
    RunPool::Ended run(std::uint64_t seed) {
        RunOptions options;
        options.seed = seed;
        return run_one(pool_, options);
    }
    std::string seen(std::uint64_t seed) {
        const RunReport report = run(seed).report;
        EXPECT_EQ(report.exit_code, EXIT_VIOLATION);
        EXPECT_EQ(report.seed, seed);
        return report.violations.at(0).seen;
    }
    // The next run finds a process, and nothing of the last one.
    ~DeadlyRun() override {
        const RunPool::Ended next = run(LIVES);
        EXPECT_EQ(next.report.steps, 17u);
        EXPECT_EQ(next.said, "");
    }

    RunPool pool_{{}, 1, do_deed};
};

TEST_F(DeadlyRun, that_breaks_an_assertion_is_known_by_it) {
    const std::string place = seen(ASSERTS);
    EXPECT_NE(place.find("run_pool_test.cc:"), std::string::npos) << place;
    EXPECT_TRUE(place.ends_with(": options.seed != ASSERTS")) << place;
}

TEST_F(DeadlyRun, that_runs_over_its_stack_can_still_tell_where) {
    const std::string place = seen(OVERFLOWS);
    const bool is_known =
        place.find("signal 11 at ") == 0 && place.find("(+0x") != std::string::npos;
    EXPECT_TRUE(is_known || place.find("stack-overflow") != std::string::npos) << place;
    EXPECT_EQ(seen(OVERFLOWS), place) << "also by another process";
}

TEST_F(DeadlyRun, that_a_sanitizer_ends_is_known_by_its_summary) {
    EXPECT_EQ(seen(IS_SANITIZED), "AddressSanitizer: heap-use-after-free a.cc:3 in f");
}

TEST_F(DeadlyRun, whose_process_gives_up_is_a_harness_fault) {
    EXPECT_EQ(run(GIVES_UP).report.exit_code, EXIT_HARNESS);
}

TEST_F(DeadlyRun, leaves_the_end_of_what_it_said) {
    const std::string said = run(TALKS).said;
    EXPECT_TRUE(said.ends_with("a lot\n"));
    EXPECT_LT(said.size(), 100'000u);
    EXPECT_EQ(run(ASSERTS).said.find("a lot"), std::string::npos);
}

TEST_F(DeadlyRun, that_does_not_end_is_told_of_when_it_had_its_time) {
    RunOptions options;
    options.seed = SPINS;
    pool_.give(options);
    EXPECT_TRUE(pool_.stop(60).empty());
    EXPECT_FALSE(pool_.has_busy());
    pool_.give(options);
    EXPECT_TRUE(pool_.wait(std::chrono::milliseconds(300)).empty());
    const std::vector<RunPool::Ended> ended = pool_.stop(0);
    ASSERT_EQ(ended.size(), 1u);
    EXPECT_EQ(ended[0].report.exit_code, EXIT_VIOLATION);
    EXPECT_EQ(ended[0].report.violations.at(0).promise, "a seed comes to its end");
}

// A process ends when nobody holds the other end of its socket, so none may hold what belongs to another.
TEST(RunPool, gives_each_process_one_socket) {
    RunPool pool({}, 3, do_deed);
    RunOptions options;
    options.seed = ASSERTS;  // the first begins anew, when the others are there
    for (int i = 0; i < 3; ++i)
        pool.give(options);
    while (pool.has_busy())
        pool.wait(std::chrono::seconds(1));
    options.seed = COUNTS_SOCKETS;
    for (int i = 0; i < 3; ++i)
        pool.give(options);
    std::vector<std::uint64_t> counts;
    while (pool.has_busy()) {
        for (const RunPool::Ended& ended : pool.wait(std::chrono::seconds(1)))
            counts.push_back(ended.report.steps);
    }
    const std::uint64_t count = open_sockets() - 3 + 1;
    EXPECT_EQ(counts, std::vector<std::uint64_t>(3, count));
}

}  // namespace
}  // namespace mortar::sim::run_pool_test
