#include "io-real/real_log.h"

#include <fmt/format.h>
#include <spdlog/async_logger.h>
#include <spdlog/details/thread_pool.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/sink.h>
#include <spdlog/sinks/stdout_sinks.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>

#include "core/base/utf8.h"
#include "core/env/audit_event.h"
#include "io-real/threads.h"

namespace mortar {
namespace {

const char* level_name(LogLevel level) {
    switch (level) {
        case LogLevel::ERROR:
            return "error";
        case LogLevel::WARN:
            return "warn";
        case LogLevel::INFO:
            return "info";
        case LogLevel::DEBUG:
            return "debug";
    }
    return "?";
}

bool needs_quotes(std::string_view value) {
    if (value.empty()) return true;
    for (std::uint32_t c = 0; take_code_point(value, c);) {
        if (c == ' ' || c == '"' || c == '=' || c == '\\' || acts_on_display(c)) return true;
    }
    return !value.empty();
}

}  // namespace

// Follows the sink of stderr, and so lets the loop wait until the writer's thread has written what is queued. The loop cannot write
// by itself, because a pipe, a terminal or a file system may block it for any time.
class WrittenLines final : public spdlog::sinks::sink {
  public:
    void await(std::uint64_t count) {
        std::unique_lock lock(mutex_);
        if (stalled_at_ == count_) return;
        const Steady::time_point began = Steady::now();
        if (began - period_start_ >= PERIOD) {
            period_start_ = began;
            patience_ = PATIENCE;
        }
        if (patience_ <= Steady::duration::zero()) return;
        const std::uint64_t before = count_;
        changed_.wait_until(lock, began + patience_, [&] { return count_ >= count; });
        patience_ -= Steady::now() - began;
        if (count_ < count && count_ == before) stalled_at_ = count_;
    }

    void log(const spdlog::details::log_msg&) override {
        {
            const std::lock_guard lock(mutex_);
            ++count_;
        }
        changed_.notify_one();
    }
    void flush() override {}
    void set_pattern(const std::string&) override {}
    void set_formatter(std::unique_ptr<spdlog::formatter>) override {}

  private:
    using Steady = std::chrono::steady_clock;
    // All waits of a PERIOD share PATIENCE, so no client can hold the loop. A destination that has stopped gets it once.
    static constexpr std::chrono::seconds PERIOD{1};
    static constexpr std::chrono::milliseconds PATIENCE{50};

    std::mutex mutex_;
    std::condition_variable changed_;
    std::uint64_t count_ = 0;
    std::optional<std::uint64_t> stalled_at_;
    Steady::time_point period_start_;
    Steady::duration patience_ = PATIENCE;
};

struct RealLog::Writer {
    std::shared_ptr<spdlog::details::thread_pool> pool;
    std::shared_ptr<spdlog::async_logger> logger;
    std::shared_ptr<WrittenLines> written = std::make_shared<WrittenLines>();
    std::uint64_t queued_count = 0;
};

RealLog::RealLog(const Clock& clock, LogLevel level)
    : clock_(clock), level_(level), writer_(std::make_unique<Writer>()) {
    const SignalsBlocked blocked;
    writer_->pool = std::make_shared<spdlog::details::thread_pool>(LINES_QUEUED_MAX, 1);
    writer_->logger = std::make_shared<spdlog::async_logger>(
        "mortarmq",
        spdlog::sinks_init_list{std::make_shared<spdlog::sinks::stderr_sink_mt>(),
                                writer_->written},
        writer_->pool, spdlog::async_overflow_policy::overrun_oldest);
    writer_->logger->set_level(spdlog::level::trace);
    writer_->logger->flush_on(spdlog::level::trace);
    writer_->logger->set_formatter(std::make_unique<spdlog::pattern_formatter>(
        "%Y-%m-%dT%H:%M:%S.%eZ %v", spdlog::pattern_time_type::utc));
}

RealLog::~RealLog() {
    for (const auto& [event, rate] : rates_) {
        if (rate.suppressed > 0)
            writer_->logger->info(fmt::format("info {} suppressed={}", event, rate.suppressed));
    }
}

void RealLog::write(LogLevel level, std::string_view event,
                    std::initializer_list<LogField> fields) {
    std::uint64_t suppressed = 0;
    if (admit(event, suppressed)) queue(level, event, fields, suppressed);
}

void RealLog::record(std::string_view event, std::initializer_list<LogField> fields) {
    queue(LogLevel::INFO, event, fields, 0);
    if (event == AUDIT_EVENT)
        writer_->written->await(writer_->queued_count - writer_->pool->overrun_counter());
}

void RealLog::queue(LogLevel level, std::string_view event, std::initializer_list<LogField> fields,
                    std::uint64_t suppressed) {
    std::string line = fmt::format("{} {}", level_name(level), event);
    for (const LogField& field : fields)
        append_log_field(line, field.key, field.value);
    if (suppressed > 0) line += fmt::format(" suppressed={}", suppressed);
    // A total, because this line may be dropped too.
    if (const std::size_t dropped = writer_->pool->overrun_counter(); dropped > 0)
        line += fmt::format(" lines_dropped={}", dropped);
    writer_->logger->log(spdlog::level::info, line);
    ++writer_->queued_count;
}

void RealLog::note_trouble(LogLevel level, std::string_view event) {
    auto found = troubles_.find(event);
    if (found == troubles_.end()) found = troubles_.emplace(event, Occurrence()).first;
    found->second = {level, clock_.now()};
}

std::vector<LogTrouble> RealLog::troubles() const {
    std::vector<LogTrouble> all;
    all.reserve(troubles_.size());
    for (const auto& [event, last] : troubles_)
        all.push_back(
            {event, last.level, static_cast<std::uint64_t>((clock_.now() - last.at).to_ms())});
    return all;
}

bool RealLog::admit(std::string_view event, std::uint64_t& suppressed) {
    const MonoTime now = clock_.now();
    auto found = rates_.find(event);
    if (found == rates_.end()) found = rates_.emplace(std::string(event), Rate{now}).first;
    Rate& rate = found->second;
    if (now - rate.window_start >= seconds(1)) {
        rate.window_start = now;
        rate.lines = 0;
    }
    if (rate.lines >= LINES_PER_SECOND) {
        ++rate.suppressed;
        return false;
    }
    ++rate.lines;
    suppressed = rate.suppressed;
    rate.suppressed = 0;
    return true;
}

void append_log_field(std::string& line, std::string_view key, std::string_view value) {
    line.append(" ").append(key).append("=");
    if (!needs_quotes(value)) {
        line.append(value);
        return;
    }
    line += '"';
    while (!value.empty()) {
        const std::string_view rest = value;
        std::uint32_t c = 0;
        if (!take_code_point(value, c) || acts_on_display(c)) {
            line += fmt::format("\\x{:02x}", static_cast<unsigned char>(rest.front()));
            value = rest.substr(1);
            continue;
        }
        if (c == '"' || c == '\\') line += '\\';
        line += rest.substr(0, rest.size() - value.size());
    }
    line += '"';
}

}  // namespace mortar
