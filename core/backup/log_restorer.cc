#include "core/backup/log_restorer.h"

#include "core/log/tail_cache.h"
#include "core/log/whole_file.h"
#include "core/partition/partition.h"
#include "core/partition/window_file.h"

namespace mortar::backup {
namespace {

constexpr std::uint64_t RESTORE_UNFLUSHED_BYTES_MAX = std::uint64_t{16} << 20;

}  // namespace

Result<void> LogRestorer::add_start(Fiber& fiber, ByteSpan payload) {
    LogStart start = MORTAR_TRY(decode_log_start(payload, log_name(key_)));
    if (start.trimmed.last == Sequence(0)) return {};  // only a part of the first batch is purged
    windows_ = MORTAR_TRY(ProducerWindows::decode(start.state, log_name(key_))).windows;
    start.state = windows_.encode(start.trimmed.last, WindowEncoding::PACKED);
    MORTAR_TRY(make_folders_durably(fiber, env_.disk, partition_folder(key_)));
    return write_log_start(fiber, env_.disk, partition_folder(key_), start);
}

Result<LogEnd> LogRestorer::resume(Fiber& fiber) {
    const std::string directory = partition_folder(key_);
    MORTAR_TRY(make_folders_durably(fiber, env_.disk, directory));
    Result<ByteVector> state = read_whole_file(
        fiber, env_.disk, join_path(directory, std::string(WINDOW_FILE_NAME)), UINT32_MAX);
    if (state.is(ErrorCode::NOT_FOUND)) {
        const Result<LogStart> start = read_log_start(fiber, env_.disk, directory);
        state = start.ok() ? Result<ByteVector>(start->state) : start.error();
    }
    if (!state.ok() && !state.is(ErrorCode::NOT_FOUND)) return state.error();
    if (state.ok() && !state->empty())
        windows_ = MORTAR_TRY(ProducerWindows::decode(*state, log_name(key_))).windows;
    MORTAR_TRY(open(fiber));
    return log_->end();
}

Result<void> LogRestorer::start_after(Fiber& fiber, LogEnd trimmed) {
    MORTAR_TRY(close(fiber));
    const std::string directory = partition_folder(key_);
    MORTAR_TRY(make_folders_durably(fiber, env_.disk, directory));
    for (const DirEntry& entry : MORTAR_TRY(env_.disk.list(fiber, directory)))
        MORTAR_TRY(env_.disk.remove(fiber, join_path(directory, entry.name)));
    windows_.transactions().forget(trimmed.last, trimmed.last);
    return write_log_start(fiber, env_.disk, directory,
                           {trimmed, windows_.encode(trimmed.last, WindowEncoding::PACKED)});
}

Result<void> LogRestorer::open(Fiber& fiber) {
    LogOptions options;
    options.segment_max_bytes = segment_max_bytes_;
    log_ = MORTAR_TRY(PartitionLog::open(fiber, env_, partition_folder(key_), log_name(key_),
                                         options, std::make_shared<TailBudget>()));
    log_->set_on_flushed([this] { flushed_.notify_all(); });
    return {};
}

Result<void> LogRestorer::add_records(Fiber& fiber, ByteSpan payload) {
    if (log_ == nullptr) MORTAR_TRY(open(fiber));
    while (!log_->failure() && log_->unflushed_bytes() > RESTORE_UNFLUSHED_BYTES_MAX)
        MORTAR_TRY(flushed_.wait(fiber));
    if (const std::optional<Error>& failure = log_->failure()) return *failure;
    return log_->append_bytes(
        payload, [this](const Record& record) { windows_.on_record(record, record.sequence); });
}

// Without the windows file, the first start would read the whole log.
Result<void> LogRestorer::finish(Fiber& fiber) {
    if (log_ == nullptr) return {};
    const Sequence last = log_->last_sequence();
    const Result<void> synced = log_->make_durable(fiber);
    if (const std::optional<Error>& failure = log_->failure()) return *failure;
    MORTAR_TRY(synced);
    MORTAR_TRY(close(fiber));
    MORTAR_TRY(replace_file(fiber, env_.disk, partition_folder(key_), std::string(WINDOW_FILE_NAME),
                            windows_.encode(last, WindowEncoding::PACKED)));
    return {};
}

Result<void> LogRestorer::close(Fiber& fiber) {
    if (log_ == nullptr) return {};
    Result<void> closed = log_->close(fiber);
    log_.reset();
    return closed;
}

}  // namespace mortar::backup
