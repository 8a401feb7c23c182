#include "core/node/disk_monitor.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/log/layout.h"
#include "core/log/whole_file.h"
#include "core/produce/admission.h"

namespace mortar {
namespace {

constexpr const char* PROBE_PATH = "replica/probe";
// A disk counts as failing for this long after an error.
constexpr Duration FAILURE_MEMORY = seconds(5);
// One probe that takes this long counts by itself.
constexpr Duration PROBE_HANGS_AFTER = seconds(3);
// So does any other operation. It gets longer, because it may have much more to write.
constexpr Duration OPERATION_HANGS_AFTER = seconds(10);
// This part of the reserve is released only by a start.
constexpr std::uint64_t START_RESERVE_DIVISOR = 2;

void log_space(Log& log, const DiskSpace& space) {
    const std::string free_bytes = std::to_string(space.free_bytes);
    if (is_space_low(space)) {
        log.warn("disk_space_low", {{"free_bytes", free_bytes}});
    } else {
        log.info("disk_space_ok", {{"free_bytes", free_bytes}});
    }
}

}  // namespace

void DiskMonitor::run(Fiber& fiber) {
    // Otherwise a probe also measures the wait for a busy event loop, and load would make a leader hand over.
    fiber.set_urgent();
    Result<void> waited;
    bool was_full = false;
    while (!waited.is(ErrorCode::CANCELLED)) {
        sample_space(fiber);
        if (space_ && is_space_low(*space_) != was_full) {
            was_full = !was_full;
            log_space(env_.log, *space_);
        }
        if (space_ && options_.has_journal()) keep_reserve(fiber);
        const Result<void> probed = options_.has_peers ? probe(fiber) : Result<void>();
        // A blank node has no directory for the probe yet.
        if ((!probed.ok() && !probed.is(ErrorCode::NOT_FOUND)) || options_.has_failed_log())
            failing_until_ = deadline_after(env_.clock, FAILURE_MEMORY);
        const MonoTime next = deadline_after(env_.clock, SPACE_SAMPLE_INTERVAL);
        while ((waited = sample_wanted_.wait(fiber, next)).ok())
            sample_space(fiber);
    }
    probe_file_.reset();
}

void DiskMonitor::sample_space(Fiber& fiber) {
    // A disk that hangs may stop this call, and the probe would never begin.
    probing_since_ = env_.clock.now();
    const Result<DiskSpace> space = env_.disk.space(fiber);
    probing_since_ = NEVER;
    if (!space.ok()) return;
    space_ = *space;
    const std::uint64_t left =
        space->free_bytes - std::min(space->free_bytes, options_.unwritten_bytes());
    options_.on_space_sampled({left - std::min(left, METADATA_SPACE_RESERVE_BYTES), left});
}

peer::DiskReport DiskMonitor::report() const {
    const MonoTime now = env_.clock.now();
    // The fastest of several, so that one slow sync moves no leader.
    Duration sync = *std::ranges::min_element(probes_);
    if (probing_since_ != NEVER && now - probing_since_ >= PROBE_HANGS_AFTER)
        sync = now - probing_since_;
    if (const Duration wait = options_.longest_wait(); wait >= OPERATION_HANGS_AFTER)
        sync = std::max(sync, wait);
    return {space_ && is_space_low(*space_), now < failing_until_,
            static_cast<std::uint32_t>(std::min<std::int64_t>(sync.to_ms(), UINT32_MAX))};
}

void DiskMonitor::keep_reserve(Fiber& fiber) {
    if (space_->free_bytes < options_.reserve_bytes && has_reserve_.value_or(true)) {
        const Result<void> released = release_reserve(fiber);
        if (released.ok()) env_.log.warn("disk_reserve_released");
        if (released.ok() || released.is(ErrorCode::NOT_FOUND)) has_reserve_ = false;
    }
    if (has_reserve_.value_or(false) || space_->free_bytes < METADATA_SPACE_RESERVE_BYTES) return;
    const Result<std::unique_ptr<File>> found = env_.disk.open(fiber, RESERVE_PATH, OpenMode::READ);
    const Result<std::uint64_t> size = found.ok() ? (*found)->size(fiber) : found.error();
    if (!size.ok() || *size < options_.reserve_bytes) {
        // Not zeros, which a compressing file system would not store.
        ByteVector bytes(options_.reserve_bytes);
        Rng rng(options_.reserve_bytes);
        for (std::size_t at = 0; at + sizeof(std::uint64_t) <= bytes.size();
             at += sizeof(std::uint64_t))
            store_be(&bytes[at], rng.next());
        has_reserve_.reset();
        if (!write_new_file(fiber, env_.disk, RESERVE_PATH, bytes, Durability::UNSYNCED).ok())
            return;
    }
    has_reserve_ = true;
}

Result<void> DiskMonitor::release_reserve(Fiber& fiber) {
    const std::unique_ptr<File> file =
        MORTAR_TRY(env_.disk.open(fiber, RESERVE_PATH, OpenMode::READ_WRITE));
    const std::uint64_t size = MORTAR_TRY(file->size(fiber));
    return file->truncate(fiber, std::min(size, options_.reserve_bytes / START_RESERVE_DIVISOR));
}

Result<void> DiskMonitor::probe(Fiber& fiber) {
    static constexpr std::array<std::byte, SECTOR_BYTES> SECTOR{};
    const ByteSpan part(SECTOR);
    probing_since_ = env_.clock.now();
    Result<void> synced = [&]() -> Result<void> {
        if (probe_file_ == nullptr)
            probe_file_ = MORTAR_TRY(env_.disk.open(fiber, PROBE_PATH, OpenMode::CREATE));
        return probe_file_->write_and_sync(fiber, 0, std::span(&part, 1));
    }();
    probes_[probe_count_++ % probes_.size()] =
        env_.clock.now() - std::exchange(probing_since_, NEVER);
    if (!synced.ok()) probe_file_.reset();
    return synced;
}

}  // namespace mortar
