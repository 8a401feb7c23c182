#include "core/log/log_status.h"

#include <utility>

#include "core/env/raise_alarm.h"

namespace mortar {

LogStatus::LogStatus(Log& log, std::string name, LogWriter& writer,
                     std::optional<LogCorruption> corruption, std::function<void()> on_corrupt)
    : log_(log),
      name_(std::move(name)),
      writer_(writer),
      corrupt_from_(corruption ? std::optional(corruption->from) : std::nullopt),
      claimed_end_(corruption ? corruption->claimed_end : std::nullopt),
      on_corrupt_(std::move(on_corrupt)) {}

Result<void> LogStatus::check_writable() const {
    if (corrupt_from_) return corrupt_error();
    if (failure() || phase_ != Phase::OPEN) return closed_error();
    return {};
}

Error LogStatus::corrupt_error() const {
    MORTAR_ASSERT(corrupt_from_.has_value());
    return make_error(ErrorCode::DAMAGED,
                      name_ + ": damaged from " + std::to_string(corrupt_from_->value));
}

Error LogStatus::inside_record_error(Sequence through) const {
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      name_ + ": no record ends at sequence " + std::to_string(through.value));
}

bool LogStatus::is_truncating() const {
    return phase_ == Phase::TRUNCATING || phase_ == Phase::TRUNCATING_BEFORE_CLOSE;
}

bool LogStatus::is_closing() const {
    return phase_ == Phase::CLOSING || phase_ == Phase::TRUNCATING_BEFORE_CLOSE;
}

void LogStatus::begin_truncation() {
    MORTAR_ASSERT(phase_ == Phase::OPEN && !failure());
    phase_ = Phase::TRUNCATING;
}

void LogStatus::end_truncation() {
    MORTAR_ASSERT(is_truncating());
    phase_ = is_closing() ? Phase::CLOSING : Phase::OPEN;
}

void LogStatus::begin_close() {
    phase_ = is_truncating() ? Phase::TRUNCATING_BEFORE_CLOSE : Phase::CLOSING;
}

void LogStatus::mark_corrupt(Sequence sequence, const Error& found) {
    if (corrupt_from_ && *corrupt_from_ <= sequence) return;
    corrupt_from_ = sequence;
    MORTAR_SOMETIMES(true, "log: damage met by a read");
    report_corrupt_log(log_, name_, sequence, found.detail);
    on_corrupt_();
}

void LogStatus::clear_corruption_after(Sequence kept) {
    MORTAR_ASSERT(is_truncating());
    if (corrupt_from_ && *corrupt_from_ > kept) corrupt_from_.reset();
    claimed_end_.reset();
}

void report_corrupt_log(Log& log, const std::string& name, Sequence from,
                        const std::string& found) {
    raise_alarm(log, Alarm::LOG_DAMAGED,
                {{"log", name}, {"faulty_from", std::to_string(from.value)}, {"found", found}});
}

}  // namespace mortar
