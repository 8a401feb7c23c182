// UnopenedLog stands in for a log that could not be opened. It is empty, has failed, and can only be removed.
#pragma once

#include <utility>

#include "core/log/partition_log.h"

namespace mortar {

class UnopenedLog final : public PartitionLog {
  public:
    UnopenedLog(Env& env, std::string directory, Error error)
        : env_(env), directory_(std::move(directory)), failure_(std::move(error)) {}

    Result<Sequence> append(const Record&) override { return closed_error(); }
    Result<void> append_bytes(ByteSpan, const std::function<void(const Record&)>&) override {
        return closed_error();
    }
    Sequence last_sequence() const override { return {}; }
    LogEnd end() const override { return {}; }
    Sequence flushed_sequence() const override { return {}; }
    std::uint64_t unflushed_bytes() const override { return 0; }
    void set_on_flushed(std::function<void()>) override {}
    void set_before_checkpoint(std::function<Result<void>(Fiber&, Sequence)>) override {}
    const std::optional<Error>& failure() const override { return failure_; }
    std::optional<Sequence> faulty_from() const override { return std::nullopt; }
    Result<RecordBatch> read(Fiber&, Sequence, Sequence, std::uint64_t) override {
        return closed_error();
    }
    Result<RecordBytes> read_bytes(Fiber&, Sequence, Sequence, std::uint64_t) override {
        return closed_error();
    }
    Result<LeaderEpoch> epoch_at(Fiber&, Sequence) override { return closed_error(); }
    LogStats stats() const override { return {}; }
    KnownSynced known_synced() const override { return {}; }
    std::optional<DamagedPart> damaged_part() const override { return std::nullopt; }
    Result<std::vector<EpochRun>> runs_behind_damage(Fiber&) override {
        return std::vector<EpochRun>{};
    }
    Result<Scrubbed> scrub(Fiber&, Sequence, std::uint64_t) override { return Scrubbed{}; }
    LogEnd trimmed() const override { return {}; }
    Result<LogStart> read_start(Fiber&) override { return make_error(ErrorCode::NOT_FOUND); }
    Sequence plan_trim(Sequence) override { return {}; }
    Sequence plan_split(Sequence) override { return {}; }
    Result<std::uint64_t> bytes_through(Fiber&, Sequence) override { return 0; }
    Result<void> trim(Fiber&, Sequence, ByteVector) override {
        return make_error(ErrorCode::LOG_CLOSED);
    }
    std::vector<SegmentExtent> extents() const override { return {}; }
    Result<std::vector<SegmentExtent>> pieces(Fiber&, std::uint64_t) override { return extents(); }
    std::uint64_t segment_max_bytes() const override { return LogOptions{}.segment_max_bytes; }
    void limit_segments(std::uint64_t) override {}
    std::uint64_t cut_id() const override { return 0; }
    std::vector<Sequence> truncation_points() const override { return {}; }
    void skip_write_back() override {}
    Result<void> cut(Fiber&, Sequence) override { return closed_error(); }
    Result<void> make_durable(Fiber&) override { return closed_error(); }
    Result<void> close(Fiber&) override { return {}; }
    Result<void> remove_files(Fiber& fiber) override {
        return remove_log_files(fiber, env_, directory_);
    }

  private:
    Error closed_error() const {
        return make_error(ErrorCode::LOG_CLOSED, directory_ + ": " + failure_->to_string());
    }

    Env& env_;
    std::string directory_;
    std::optional<Error> failure_;
};

}  // namespace mortar
