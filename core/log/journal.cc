#include "core/log/journal.h"

#include <algorithm>
#include <utility>

#include "core/env/raise_alarm.h"
#include "core/log/journal_cleaner.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr std::size_t ROUND_BYTES_MAX = 4u << 20;  // one record more may be larger
// A start copies the last round, and on a full disk it has room for only so much.
constexpr std::size_t LAST_ROUND_BYTES_MAX = 2u << 20;
constexpr Duration LARGE_ROUND_IDLE = milliseconds(100);
// Beyond so many files' worth of live rounds, the logs write directly.
constexpr std::uint64_t LIVE_FILES_MAX = 3;
constexpr std::uint64_t HOT_SHARE_PERCENT = 75;
// No log is hot in a window that took more. By default its batches then average 16 KiB or more.
constexpr std::uint64_t HOT_WINDOW_SYNCS_MAX = 64;

}  // namespace

Result<void> create_journal(Fiber& fiber, Env& env) {
    MORTAR_TRY(make_folders_durably(fiber, env.disk, JOURNAL_DIRECTORY));
    JournalFile first(env, 0, FIRST_ROUND_OFFSET);
    MORTAR_TRY(first.roll(fiber, 0));
    first.close(fiber);
    MORTAR_TRY(replace_file(fiber, env.disk, JOURNAL_DIRECTORY, MANIFEST_NAME,
                            encode_manifest(Manifest{})));
    return {};
}

Journal::Journal(Env& env, JournalOptions options)
    : env_(env),
      options_(options),
      table_(env.disk),
      checkpoint_budget_(std::make_shared<CheckpointBudget>(options.checkpoint_budget_bytes)),
      fibers_(env.scheduler) {}

Journal::~Journal() = default;

Result<void> Journal::recover(Fiber& fiber, const BeforeRepair& before_repair) {
    MORTAR_ASSERT(!file_.has_value());
    RecoveredJournal found = MORTAR_TRY(recover_journal(fiber, env_.disk));
    if (found.loss != JournalLoss::NONE)
        MORTAR_TRY(before_repair(fiber, found.loss, found.finding));
    if (found.loss == JournalLoss::NONE && !found.finding.empty()) {
        raise_alarm(env_.log, Alarm::JOURNAL_TAIL_TORN,
                    {{"found", found.finding}, {"unfinished", "true"}});
    }
    if (found.loss == JournalLoss::MANIFEST)
        MORTAR_TRY(make_folders_durably(fiber, env_.disk, JOURNAL_DIRECTORY));
    // The last file's name may not be durable yet, and the next file must not outlive it.
    MORTAR_TRY(env_.disk.sync_folder(fiber, JOURNAL_DIRECTORY));
    first_file_ = found.manifest.first_file;
    if (found.loss >= JournalLoss::ROUNDS) first_intact_file_ = found.manifest.last_file + 1;
    stats_.live_bytes = found.round_bytes;
    table_.load(found.manifest, std::move(found.sections));
    file_.emplace(env_, found.manifest.last_file, found.end_offset);
    Result<void> rolled = file_->roll(fiber, options_.file_bytes, found.last_round);
    if (!rolled.is(ErrorCode::NO_SPACE)) return rolled;
    // A round that carries records forward can be as large as the journal. Its originals either still count, or are freed.
    MORTAR_SOMETIMES(true, "journal: a start has no space to repeat the last round");
    MORTAR_TRY(remove_journal_files_before(fiber, env_.disk, first_file_));
    if (found.is_last_round_redundant) found.last_round.clear();
    return file_->roll(fiber, options_.file_bytes, found.last_round);
}

void Journal::start() {
    MORTAR_ASSERT(file_.has_value() && cleaner_ == nullptr);
    cut_ids_ = env_.rng.stream("journal.cut_id");
    cleaner_ = std::make_unique<JournalCleaner>(env_, *this);
    fibers_.spawn("journal.commit", [this](Fiber& fiber) { run(fiber); });
    fibers_.spawn("journal.clean", [this](Fiber& fiber) { cleaner_->run(fiber); });
}

Result<void> Journal::close(Fiber& fiber) {
    fibers_.cancel_and_join(fiber);
    Result<void> cleaned = cleaner_ != nullptr ? cleaner_->finish(fiber) : Result<void>();
    if (file_) file_->close(fiber);
    return cleaned;
}

Result<void> Journal::save_progress(Fiber& fiber, PartitionKey log, Sequence through) {
    const auto is_saved = [&] { return table_.is_saved(log, through); };
    if (is_saved()) return {};
    return table_.save(fiber, first_file_, file_->number(), is_saved);
}

Result<void> Journal::fence_failed_round(Fiber& fiber) {
    if (!has_failed_round_) return {};
    const Mutex::Guard turn = MORTAR_TRY(turn_.lock(fiber));
    return has_failed_round_ ? roll(fiber) : Result<void>();
}

void Journal::request_cleaning() {
    if (cleaner_ != nullptr) cleaner_->request();
}

void Journal::set_disk_full(bool is_full) {
    if (!std::exchange(is_disk_full_, is_full) && is_full) request_cleaning();
}

std::uint64_t Journal::draw_cut_id() {
    return std::max<std::uint64_t>(cut_ids_->next(), 1);
}

void Journal::on_appended(JournalLink& link, std::size_t bytes) {
    if (link.writer_.is_deferred()) enqueue(link);
    choose_hot_log(link, bytes);
    cleaner_->on_appended(link, bytes);
}

void Journal::on_stored(const JournalLink& link) {
    if (is_hot(link)) ++window_syncs_;
    if (!link.writer_.failure()) stats_.segment_syncs.add(link.writer_.stats().last_sync_time);
    progress_.notify_all();
}

void Journal::choose_hot_log(JournalLink& link, std::size_t bytes) {
    if (std::exchange(link.window_, window_) != window_) link.window_bytes_ = 0;
    link.window_bytes_ += bytes;
    if (busiest_ == nullptr || link.window_bytes_ > busiest_->window_bytes_) busiest_ = &link;
    window_bytes_ += bytes;
    const bool has_small_batches = window_syncs_ > HOT_WINDOW_SYNCS_MAX;
    if (window_bytes_ < options_.window_bytes && !has_small_batches) return;
    const bool is_hot = !has_small_batches &&
                        busiest_->window_bytes_ * 100 >= window_bytes_ * HOT_SHARE_PERCENT &&
                        busiest_->durable().last > Sequence(0);
    MORTAR_SOMETIMES(is_hot && hot_ != busiest_, "journal: a busy log goes direct");
    hot_ = is_hot ? busiest_ : nullptr;
    busiest_ = nullptr;
    window_bytes_ = 0;
    window_syncs_ = 0;
    ++window_;
}

void Journal::enqueue(JournalLink& link) {
    if (std::exchange(link.is_queued_, true)) return;
    if (queue_.empty()) {
        queued_at_ = env_.clock.now();
        work_.notify_all();
    }
    queue_.push_back(&link);
}

void Journal::on_detached(JournalLink& link) {
    if (std::exchange(link.is_queued_, false)) std::erase(queue_, &link);
    if (std::exchange(link.is_in_round_, false))
        std::ranges::find(round_, &link, &Taken::link)->link = nullptr;
    if (hot_ == &link) hot_ = nullptr;
    if (busiest_ == &link) busiest_ = nullptr;
    progress_.notify_all();
}

void Journal::wait_for_round(Fiber& fiber) {
    const Result<void> waited = progress_.wait(fiber, NEVER, CancelMode::DEFERRED);
    MORTAR_ASSERT(waited.ok());
}

void Journal::run(Fiber& fiber) {
    while (true) {
        if (queue_.empty()) {
            if (!await_work(fiber).ok()) return;
            // First those who can append more, and those who send the records to other nodes.
            env_.scheduler.yield(fiber);
            continue;
        }
        const Result<Mutex::Guard> turn = turn_.lock(fiber);
        if (!turn.ok()) return;
        // After a failure the logs write their segments.
        if (!is_file_named() && !file_->is_broken())
            (void)table_.save(fiber, first_file_, file_->number(),
                              [this] { return is_file_named(); });
        commit_round(fiber);
    }
}

// CANCELLED is the only error.
Result<void> Journal::await_work(Fiber& fiber) {
    if (!is_last_round_large_) return work_.wait(fiber);
    Result<void> woken = work_.wait(fiber, env_.clock.now() + LARGE_ROUND_IDLE);
    if (!woken.is(ErrorCode::TIMED_OUT)) return woken;
    const Mutex::Guard turn = MORTAR_TRY(turn_.lock(fiber));
    if (std::exchange(is_last_round_large_, false) && roll(fiber).is(ErrorCode::CANCELLED))
        return make_error(ErrorCode::CANCELLED);
    if (file_->is_broken()) cleaner_->on_round();
    return {};
}

bool Journal::is_file_named() const {
    return table_.saved_last_file() >= file_->number();
}

// Returns the size of the round's sections.
std::size_t Journal::take_round() {
    MORTAR_ASSERT(round_.empty());
    const bool takes_rounds = !file_->is_broken() && is_file_named();
    const bool is_usable = takes_rounds && stats_.live_bytes + cleaner_->stale_bytes() <
                                               LIVE_FILES_MAX * options_.file_bytes;
    MORTAR_SOMETIMES(!is_usable && takes_rounds, "journal: the cleaner is far behind");
    std::size_t bytes = 0;
    while (!queue_.empty() && bytes < ROUND_BYTES_MAX) {
        JournalLink& link = *queue_.front();
        queue_.pop_front();
        MORTAR_ASSERT(link.is_queued_ && !link.is_in_round_);
        link.is_queued_ = false;
        // A log's first records go to the journal, so that their loss is noticed if its directory disappears.
        const bool is_large =
            link.pending_bytes() >= options_.direct_bytes && link.durable().last > Sequence(0);
        if (!is_usable || (is_large && !is_disk_full_)) {
            link.write_segment();
            continue;
        }
        Taken taken{&link, {}, 0};
        taken.bytes = link.describe_pending(taken.section, ROUND_BYTES_MAX);
        if (taken.bytes == 0) continue;
        if (taken.bytes < link.pending_bytes()) link.write_segment();
        link.is_in_round_ = true;
        bytes += section_head_bytes(taken.section.log) + taken.bytes;
        round_.push_back(std::move(taken));
    }
    return bytes;
}

void Journal::commit_round(Fiber& fiber) {
    const std::size_t bytes = take_round();
    if (round_.empty()) return;
    // J2: if this file disappears, recovery notices.
    MORTAR_ASSERT(is_file_named());
    MORTAR_SOMETIMES(round_.size() > 1, "journal: a round holds several logs");
    const MonoTime began_at = env_.clock.now();
    stats_.round_waits.add(began_at - queued_at_);
    // Logs that did not fit wait for the next round from here.
    queued_at_ = began_at;
    const Result<void> written = write_round(fiber, bytes, [this](std::byte* at) {
        for (const Taken& taken : round_) {
            at = encode_section_head(at, taken.section, taken.bytes);
            taken.link->copy_pending(taken.section, at);
            at += taken.bytes;
        }
    });
    stats_.round_syncs.add(env_.clock.now() - began_at);
    // A new file may have preallocated space, so the records get one more round.
    is_repeating_round_ = is_space_kept_ && file_->found_no_space() && !is_repeating_round_;
    for (const Taken& taken : round_) {
        if (taken.link == nullptr) continue;
        taken.link->is_in_round_ = false;
        if (written.ok()) {
            taken.link->on_journaled(taken.section);
        } else if (is_repeating_round_) {
            enqueue(*taken.link);
        } else {
            taken.link->write_segment();
        }
    }
    round_.clear();
    progress_.notify_all();
    // If the roll fails too, the next round makes the logs write their segments.
    if (is_repeating_round_) (void)roll(fiber);
    cleaner_->on_round();
}

Result<void> Journal::write_round(Fiber& fiber, std::size_t bytes,
                                  const std::function<void(std::byte*)>& fill) {
    // J4, J6: one round at a time, and none after a failed one in the same file.
    MORTAR_ASSERT(turn_.is_locked() && !has_failed_round_);
    const std::uint64_t size_before = file_->size_bytes();
    Result<void> written = file_->write(fiber, bytes, fill);
    if (!written.ok()) {
        MORTAR_SOMETIMES(true, "journal: a round failed");
        has_failed_round_ = true;
        ++stats_.failure_count;
        env_.log.error("journal_write_failed", {{"reason", written.error().to_string()}});
        return written;
    }
    ++stats_.round_count;
    is_last_round_large_ = bytes > LAST_ROUND_BYTES_MAX;
    if (is_last_round_large_) work_.notify_all();
    if (hot_ == nullptr) ++window_syncs_;
    stats_.written_bytes += file_->size_bytes() - size_before;
    stats_.live_bytes += file_->size_bytes() - size_before;
    return {};
}

Result<void> Journal::roll(Fiber& fiber) {
    // J6: no round is under way, so the new file ends the old one at its last synced round.
    MORTAR_ASSERT(round_.empty() && turn_.is_locked());
    MORTAR_TRY(file_->roll(fiber, options_.file_bytes));
    has_failed_round_ = is_last_round_large_ = false;
    return {};
}

}  // namespace mortar
