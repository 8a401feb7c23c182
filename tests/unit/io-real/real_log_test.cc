#include "io-real/real_log.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <set>
#include <string>

#include "io-real/real_rng.h"
#include "tests/unit/env/manual_scheduler.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::real_log_test {
namespace {

// While it lives, stderr is a pipe that only read_all empties.
class StderrPipe {
  public:
    StderrPipe() : saved_(::dup(STDERR_FILENO)) {
        EXPECT_EQ(::pipe(ends_.data()), 0);
        EXPECT_EQ(::fcntl(ends_[0], F_SETFL, O_NONBLOCK), 0);
        EXPECT_EQ(::dup2(ends_[1], STDERR_FILENO), STDERR_FILENO);
    }
    ~StderrPipe() {
        ::dup2(saved_, STDERR_FILENO);
        for (const int fd : {saved_, ends_[0], ends_[1]})
            ::close(fd);
    }

    std::size_t capacity() const {
        return static_cast<std::size_t>(::fcntl(ends_[0], F_GETPIPE_SZ));
    }
    std::string read_all() const {
        std::string text;
        std::array<char, 1024> part{};
        for (ssize_t count = 0; (count = ::read(ends_[0], part.data(), part.size())) > 0;)
            text.append(part.data(), static_cast<std::size_t>(count));
        return text;
    }

  private:
    int saved_;
    std::array<int, 2> ends_{};
};

TEST(RealLog, quotes_values_so_that_a_line_splits_again) {
    std::string line;
    append_log_field(line, "a", "plain-1.2:3");
    append_log_field(line, "b", "");
    append_log_field(line, "c", "two words");
    append_log_field(line, "d", "k=v \"x\"\\\n");
    EXPECT_EQ(line, R"( a=plain-1.2:3 b="" c="two words" d="k=v \"x\"\\\x0a")");
}

TEST(RealLog, escapes_bytes_that_are_not_utf8) {
    std::string line;
    append_log_field(line, "a", "grün");
    append_log_field(line, "b", "grün\xcd-");
    EXPECT_EQ(line, R"( a=grün b="grün\xcd-")");
}

TEST(RealLog, escapes_characters_that_act_on_a_terminal_or_reorder_text) {
    std::string line;
    append_log_field(line, "a", "x\xc2\x9by");
    append_log_field(line, "b", std::string{'x', '\xe2', '\x80', '\xae', 'y'});
    EXPECT_EQ(line, R"( a="x\xc2\x9by" b="x\xe2\x80\xaey")");
}

TEST(RealLog, leaves_out_no_record_of_a_change) {
    testing::ManualClock clock;
    ::testing::internal::CaptureStderr();
    {
        RealLog log(clock, LogLevel::ERROR);
        for (int i = 0; i < 300; ++i)
            log.record("audit", {{"i", std::to_string(i)}});
    }
    const std::string text = ::testing::internal::GetCapturedStderr();
    EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 300);
    EXPECT_TRUE(text.ends_with("Z info audit i=299\n"));
}

TEST(RealLog, returns_from_an_audit_line_only_when_it_is_written_or_overdue) {
    const testing::ManualClock clock;
    const StderrPipe pipe;
    for (int i = 0; i < 100; ++i) {
        RealLog log(clock, LogLevel::ERROR);
        const auto began = std::chrono::steady_clock::now();
        log.record("audit", {{"i", std::to_string(i)}});
        const bool is_overdue =
            std::chrono::steady_clock::now() - began >= std::chrono::milliseconds(50);
        const std::string text = pipe.read_all();
        EXPECT_TRUE(is_overdue || text.ends_with("info audit i=" + std::to_string(i) + "\n")) << i;
    }
}

TEST(RealLog, does_not_wait_for_each_audit_line_while_stderr_is_stuck) {
    constexpr int LINE_COUNT = 1000;
    const testing::ManualClock clock;
    const StderrPipe pipe;
    RealLog log(clock, LogLevel::ERROR);
    log.record("filler", {{"text", std::string(pipe.capacity(), 'x')}});
    const auto began = std::chrono::steady_clock::now();
    for (int i = 0; i < LINE_COUNT; ++i)
        log.record("audit", {{"i", std::to_string(i)}});
    EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(5));
    std::string text;
    while (!text.ends_with("info audit i=999\n"))
        text += pipe.read_all();
    EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 1 + LINE_COUNT);
}

TEST(RealLog, writes_time_level_event_and_fields_and_limits_each_event) {
    testing::ManualClock clock;
    ::testing::internal::CaptureStderr();
    {
        RealLog log(clock, LogLevel::INFO);
        log.debug("not_shown");
        log.warn("client_lost", {{"peer", "1.2.3.4:5"}});
        for (int i = 0; i < 15; ++i)
            log.info("busy", {{"i", std::to_string(i)}});
        log.error("other");
        clock.time = clock.time + seconds(1);
        log.info("busy", {{"i", "later"}});
        for (int i = 0; i < 12; ++i)
            log.info("busy", {{"i", "again"}});
    }
    const std::string text = ::testing::internal::GetCapturedStderr();
    const std::size_t found = text.find("Z warn client_lost peer=1.2.3.4:5\n");
    ASSERT_NE(found, std::string::npos) << text;
    std::string time = text.substr(0, found);
    for (char& c : time)
        c = c >= '0' && c <= '9' ? '9' : c;
    EXPECT_EQ(time, "9999-99-99T99:99:99.999");
    EXPECT_EQ(text.find("not_shown"), std::string::npos);
    EXPECT_NE(text.find("Z info busy i=9\n"), std::string::npos);
    EXPECT_EQ(text.find("i=10"), std::string::npos);
    EXPECT_NE(text.find("Z error other\n"), std::string::npos);
    EXPECT_NE(text.find("busy i=later suppressed=5\n"), std::string::npos);
    EXPECT_NE(text.find("Z info busy suppressed=3\n"), std::string::npos) << text;
}

TEST(RealRng, gives_another_stream_each_time) {
    RealRng rng;
    std::set<std::uint64_t> first;
    for (int i = 0; i < 100; ++i) {
        Rng stream = rng.stream("same");
        first.insert(stream.next());
    }
    EXPECT_EQ(first.size(), 100u);
}

TEST(RealClock, runs_forward_and_knows_the_year) {
    const RealClock clock;
    const MonoTime first = clock.now();
    EXPECT_GE(clock.now(), first);
    EXPECT_GT(clock.wall_unix_ms(), 1'700'000'000'000u);
}

TEST(RealClock, recent_readings_are_no_older_than_the_last_call_of_now) {
    const RealClock clock;
    const std::uint64_t began_ms = clock.wall_unix_ms();
    for (std::uint64_t before_ms = began_ms; before_ms < began_ms + 20;) {
        before_ms = clock.wall_unix_ms();
        const MonoTime now = clock.now();
        ASSERT_EQ(clock.recent(), now);
        const std::uint64_t recent_ms = clock.recent_wall_unix_ms();
        ASSERT_GE(recent_ms, before_ms);
        ASSERT_LE(recent_ms, clock.wall_unix_ms());
    }
}

}  // namespace
}  // namespace mortar::real_log_test
