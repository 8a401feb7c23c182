// LogStatus says whether an open log accepts records, and if not, why: it is being truncated or closed, it is corrupt, or a
// write has failed. Only a truncation ends corruption, and nothing ends a failure.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/log/record_bytes.h"
#include "core/log/writer.h"

namespace mortar {

struct LogCorruption {
    Sequence from;
    // Set if recovery found the corruption. It read nothing after that, but has evidence that the log reached this far.
    std::optional<LogEnd> claimed_end;
};

class LogStatus {
  public:
    // The writer holds the failure. on_corrupt is called when mark_corrupt has changed corrupt_from().
    LogStatus(Log& log, std::string name, LogWriter& writer,
              std::optional<LogCorruption> corruption, std::function<void()> on_corrupt);

    // For fiber names, errors and log lines.
    const std::string& name() const { return name_; }
    // DAMAGED, LOG_CLOSED.
    Result<void> check_writable() const;
    Error closed_error() const { return make_error(ErrorCode::LOG_CLOSED, name_); }
    Error corrupt_error() const;
    // INVALID_ARGUMENT, for a truncation or a trim.
    Error inside_record_error(Sequence through) const;

    bool is_truncating() const;
    bool is_closing() const;
    void begin_truncation();
    void end_truncation();
    void begin_close();

    const std::optional<Error>& failure() const { return writer_.failure(); }
    void fail(Error error) { writer_.fail(std::move(error)); }

    // By reference: GCC builds a returned optional on the stack and reads it back wider, which stalls each append.
    const std::optional<Sequence>& corrupt_from() const { return corrupt_from_; }
    const std::optional<LogEnd>& claimed_end() const { return claimed_end_; }
    // A synced record differs from what was written. Raises the alarm, unless an earlier record is known to be corrupt.
    void mark_corrupt(Sequence sequence, const Error& found);
    // At the end of a truncation. Corruption that a read has meanwhile found in the kept records remains.
    void clear_corruption_after(Sequence kept);

  private:
    enum class Phase : std::uint8_t { OPEN, TRUNCATING, TRUNCATING_BEFORE_CLOSE, CLOSING };

    Log& log_;
    std::string name_;
    LogWriter& writer_;
    Phase phase_ = Phase::OPEN;
    std::optional<Sequence> corrupt_from_;
    std::optional<LogEnd> claimed_end_;  // only with corrupt_from_
    std::function<void()> on_corrupt_;
};

void report_corrupt_log(Log& log, const std::string& name, Sequence from, const std::string& found);

}  // namespace mortar
