#include "core/log/partition_log.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <utility>

#include "core/env/raise_alarm.h"
#include "core/fiber/group.h"
#include "core/log/checkpoint.h"
#include "core/log/journal.h"
#include "core/log/recovery.h"
#include "core/log/segment_split.h"
#include "core/log/tail_cache.h"
#include "core/log/whole_file.h"
#include "core/log/writer.h"

namespace mortar {
namespace {

// With a journal, elections write no checkpoints. So that a start reads little all the same, the logs share this budget.
constexpr std::uint64_t UNCHECKED_BYTES_OF_ALL_LOGS = 1024u << 20;
constexpr std::uint64_t UNCHECKED_BYTES_MIN = 64u << 10;
constexpr std::uint64_t SHORT_LIVED_SEGMENT_BYTES = 1u << 20;

void report_damage(Env& env, const std::string& log_name, Sequence faulty_from,
                   const std::string& found) {
    raise_alarm(
        env.log, Alarm::LOG_DAMAGED,
        {{"log", log_name}, {"faulty_from", std::to_string(faulty_from.value)}, {"found", found}});
}

class LogOnDisk final : public PartitionLog {
  public:
    LogOnDisk(Env& env, std::string folder, std::string name, LogOptions options,
              std::shared_ptr<TailBudget> tail_budget, RecoveredLog recovered)
        : env_(env),
          folder_(std::move(folder)),
          name_("log." + std::move(name)),
          options_(options),
          segment_bytes_(options.segment_max_bytes),
          trimmed_(recovered.trimmed),
          segments_(std::move(recovered.segments)),
          last_sequence_(recovered.next_sequence.value - 1),
          last_leader_epoch_(recovered.last_leader_epoch),
          flushed_{
              last_sequence_, last_leader_epoch_,
              last_sequence_ == trimmed_.last ? nullptr : segments_.at(recovered.end_segment).get(),
              recovered.end_offset},
          known_synced_(options.known_synced),
          checkpointed_sequence_(
              std::max(recovered.checkpointed_next.value - 1, trimmed_.last.value)),
          unchecked_bytes_(recovered.read_bytes),
          folder_is_durable_(!segments_.empty()),
          append_offset_(recovered.append_offset),
          faulty_from_(recovered.faulty_from),
          recovered_bytes_(recovered.read_bytes),
          writer_(env, name_),
          tail_cache_(writer_, options.tail_cache_bytes, std::move(tail_budget)),
          link_(options.journal, options.key, writer_, [this] { on_durable(); }),
          fibers_(env.scheduler) {
        // Of a damaged log, what stands behind the bad place was not looked at as it is at the end of a sound one.
        if (faulty_from_) claimed_end_ = recovered.claimed_end;
        if (!faulty_from_) note_synced();
        writer_.set_on_flushed([this] { on_written(); });
        take_journaled(recovered);
    }

    Result<Sequence> append(const Record& record) override {
        MORTAR_TRY(check_takes_records());
        Record numbered = record;
        numbered.sequence = last_sequence_.next();
        MORTAR_ASSERT(numbered.leader_epoch >= last_leader_epoch_);
        encode_record_at(MORTAR_TRY(space_for(numbered)), numbered);
        return numbered.sequence;
    }

    Result<void> append_bytes(ByteSpan records,
                              const std::function<void(const Record&)>& on_record) override {
        MORTAR_TRY(check_takes_records());
        const std::vector<Record> next = MORTAR_TRY(parse_next(records));
        for (const Record& record : next) {
            const std::size_t size_bytes = record_bytes(record);
            const Result<MutableByteSpan> space = space_for(record);
            MORTAR_ASSERT(space.ok());  // nothing suspended since it was asked
            std::copy_n(records.begin(), size_bytes, space->begin());
            records = records.subspan(size_bytes);
            if (on_record) on_record(record);
        }
        return {};
    }

    Sequence last_sequence() const override { return last_sequence_; }
    LogEnd end() const override {
        return claimed_end_ ? *claimed_end_ : LogEnd{last_sequence_, last_leader_epoch_};
    }
    KnownSynced known_synced() const override { return known_synced_; }
    Sequence flushed_sequence() const override { return link_.durable().last; }
    std::uint64_t unflushed_bytes() const override { return link_.pending_bytes(); }
    void set_on_flushed(std::function<void()> on_flushed) override {
        on_flushed_ = std::move(on_flushed);
    }
    void set_before_checkpoint(std::function<Result<void>(Fiber&, Sequence)> save) override {
        before_checkpoint_ = std::move(save);
    }
    const std::optional<Error>& failure() const override { return writer_.failure(); }
    std::optional<Sequence> faulty_from() const override { return faulty_from_; }

    Result<RecordBatch> read(Fiber& fiber, Sequence from, Sequence through,
                             std::uint64_t max_bytes) override {
        MORTAR_ASSERT(through <= flushed_sequence());
        return read_as<RecordBatch>(fiber, from, through, max_bytes, &TailCache::read,
                                    &Segment::read);
    }
    Result<RecordBytes> read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                   std::uint64_t max_bytes) override {
        MORTAR_ASSERT(through <= end().last);
        return read_as<RecordBytes>(fiber, from, through, max_bytes, &TailCache::read_bytes,
                                    &Segment::read_bytes);
    }
    Result<LeaderEpoch> epoch_at(Fiber& fiber, Sequence sequence) override {
        if (sequence == end().last) return end().leader_epoch;
        if (sequence == trimmed_.last) return trimmed_.leader_epoch;
        const RecordBytes one = MORTAR_TRY(read_bytes(fiber, sequence, sequence, 1));
        return MORTAR_TRY(parse_record(one.parts.front())).leader_epoch;
    }

    LogStats stats() const override {
        LogStats stats;
        stats.segment_count = segments_.size();
        for (const auto& segment : segments_)
            stats.size_bytes += segment->size_bytes();
        stats.recovered_bytes = recovered_bytes_;
        stats.sync_count = writer_.stats().sync_count;
        stats.write_count = writer_.stats().write_count;
        return stats;
    }

    std::optional<DamagedPart> damaged_part() const override {
        if (!faulty_from_) return std::nullopt;
        const auto next = segment_behind(*faulty_from_);
        DamagedPart part;
        part.first =
            next == segments_.begin() ? trimmed_.last.next() : (*(next - 1))->base_sequence();
        part.is_at_end = next == segments_.end();
        part.last = part.is_at_end ? end().last : Sequence((*next)->base_sequence().value - 1);
        MORTAR_ASSERT(part.last >= *faulty_from_);
        return part;
    }
    Result<std::vector<EpochRun>> runs_behind_damage(Fiber& fiber) override {
        const std::optional<DamagedPart> part = damaged_part();
        MORTAR_ASSERT(part.has_value());
        MORTAR_TRY(writer_.flush(fiber));
        std::vector<EpochRun> runs;
        const std::vector<std::shared_ptr<Segment>> segments = segments_;
        for (std::size_t i = 0; i < segments.size(); ++i) {
            if (segments[i]->base_sequence() < part->first) continue;
            const Sequence last = i + 1 == segments.size()
                                      ? end().last
                                      : Sequence(segments[i + 1]->base_sequence().value - 1);
            MORTAR_TRY(add_runs(fiber, *segments[i], last, runs));
        }
        return runs;
    }
    Result<Scrubbed> scrub(Fiber& fiber, Sequence from, std::uint64_t max_bytes) override {
        if (from <= trimmed_.last) MORTAR_TRY(read_start(fiber));
        from = std::max(from, trimmed_.last.next());
        const auto next = segment_behind(from);
        if (faulty_from_ || from > flushed_.sequence || next == segments_.begin())
            return Scrubbed{};
        const std::shared_ptr<Segment> segment = *(next - 1);
        Sequence last = flushed_.sequence;
        if (next != segments_.end())
            last = std::min(last, Sequence((*next)->base_sequence().value - 1));
        const std::uint64_t cut_count = cut_count_;
        // Nobody else reads there, mostly: it does not stay open for this.
        const bool was_open = segment->is_open();
        const Result<void> head =
            from == segment->base_sequence() ? scrub_head(fiber, *segment) : Result<void>();
        if (!head.ok() && !head.is(ErrorCode::NOT_FOUND)) return head.error();
        const Result<RecordBytes> batch = segment->read_bytes(fiber, from, last, max_bytes);
        if (!was_open) segment->close_file();
        if (cut_count_ != cut_count || (!batch.ok() && is_being_cut(*segment)))
            return cut_away(from);
        if (batch.is(ErrorCode::NOT_FOUND)) return on_file_missing(*segment, batch.error());
        if (batch.is(ErrorCode::CHECKSUM_MISMATCH))
            become_faulty(segment->mismatched(), batch.error());
        if (!batch.ok()) return batch.error();
        Scrubbed scrubbed;
        scrubbed.last = batch->last;
        scrubbed.record_count = sequence_distance(from, batch->last.next());
        scrubbed.size_bytes = batch->size_bytes;
        return scrubbed;
    }

    Result<void> cut(Fiber& fiber, Sequence keep_through) override {
        MORTAR_TRY(take_turn(fiber, CancelMode::ALLOWED));
        cutting_ = true;
        Result<void> done = cut_in_turn(fiber, keep_through);
        cutting_ = false;
        end_turn();
        return done;
    }

    Result<void> make_durable(Fiber& fiber) override {
        if (link_.is_enabled()) return save_in_manifest(fiber);
        const bool is_covered = last_sequence_ == checkpointed_sequence_ && !is_checkpoint_found_;
        if (is_covered && !faulty_from_ && !failure()) return {};
        MORTAR_TRY(writer_.flush(fiber));
        MORTAR_TRY(take_turn(fiber, CancelMode::ALLOWED));
        Result<void> done = check_takes_records();
        if (done.ok() && flushed_.sequence > checkpointed_sequence_)
            done = write_checkpoint_through(fiber);
        if (done.ok() && is_checkpoint_found_) done = env_.disk.sync_folder(fiber, folder_);
        if (done.ok()) is_checkpoint_found_ = false;
        end_turn();
        return done;
    }

    LogEnd trimmed() const override { return trimmed_; }

    Result<LogStart> read_start(Fiber& fiber) override {
        if (trimmed_.last == Sequence(0)) return make_error(ErrorCode::NOT_FOUND, name_);
        Result<LogStart> start = read_log_start(fiber, env_.disk, folder_);
        if (!start.is(ErrorCode::CHECKSUM_MISMATCH) && !start.is(ErrorCode::NOT_FOUND))
            return start;
        if (!closing_) writer_.fail(start.error());
        return make_error(ErrorCode::LOG_CLOSED, start.error().detail);
    }

    Sequence plan_trim(Sequence through) override {
        MORTAR_ASSERT(through <= flushed_sequence());
        if (faulty_from_ || through <= trimmed_.last) return trimmed_.last;
        const Sequence first = segments_.back()->base_sequence();
        if (through >= first &&
            sequence_distance(first, through.next()) >= sequence_distance(through, last_sequence_))
            must_roll_ = true;
        if (through == last_sequence_) return through;
        return Sequence((*(segment_behind(through.next()) - 1))->base_sequence().value - 1);
    }

    Sequence plan_split(Sequence through) override {
        const Sequence boundary = plan_trim(through);
        if (faulty_from_ || boundary >= through) return boundary;
        if (through >= segments_.back()->base_sequence()) must_roll_ = true;
        return through;
    }

    Result<std::uint64_t> bytes_through(Fiber& fiber, Sequence through) override {
        if (through <= trimmed_.last || through > flushed_sequence()) return 0;
        if (flushed_.sequence < through) MORTAR_TRY(writer_.flush(fiber));
        if (!check_takes_records().ok() || segments_.empty() || through > flushed_.sequence ||
            through < segments_.front()->base_sequence() || through > last_of(segments_.begin()))
            return 0;
        const auto found = MORTAR_TRY(locate_quietly(fiber, segments_.front(), through));
        return found ? found->end_offset : 0;
    }

    Result<void> trim(Fiber& fiber, Sequence through, ByteVector state) override {
        MORTAR_TRY(take_turn(fiber, CancelMode::ALLOWED));
        Result<void> done = trim_in_turn(fiber, through, std::move(state));
        end_turn();
        return done;
    }

    std::vector<SegmentExtent> extents() const override {
        std::vector<SegmentExtent> extents;
        for (const auto& segment : segments_) {
            if (!extents.empty())
                extents.back().last = Sequence(segment->base_sequence().value - 1);
            extents.push_back({last_sequence_, segment->size_bytes()});
        }
        return extents;
    }

    Result<std::vector<SegmentExtent>> pieces(Fiber& fiber, std::uint64_t piece_bytes) override {
        const std::vector<std::shared_ptr<Segment>> segments = segments_;
        const std::vector<SegmentExtent> whole = extents();
        std::vector<SegmentExtent> pieces;
        for (std::size_t i = 0; i < segments.size(); ++i) {
            Segment& segment = *segments[i];
            std::uint64_t leading_bytes = 0;
            if (whole[i].size_bytes > 2 * piece_bytes) {
                // After a start the index has yet to be loaded. Without one the segment stays whole.
                const Sequence last = std::min(whole[i].last, flushed_.sequence);
                if (!segment.is_index_loaded() && last >= segment.base_sequence() &&
                    check_takes_records().ok() &&
                    locate_quietly(fiber, segments[i], last).is(ErrorCode::CANCELLED))
                    return make_error(ErrorCode::CANCELLED);
                leading_bytes = add_leading_pieces(segment, whole[i].last, piece_bytes, pieces);
            }
            pieces.push_back(
                {whole[i].last, std::max(whole[i].size_bytes, leading_bytes) - leading_bytes});
        }
        return pieces;
    }

    std::uint64_t segment_max_bytes() const override { return options_.segment_max_bytes; }
    void limit_segments(std::uint64_t bytes) override {
        segment_bytes_ = std::min(bytes, options_.segment_max_bytes);
    }
    std::uint64_t cut_id() const override { return link_.cut_id(); }
    bool writes_blocks() const override { return link_.writes_blocks(); }
    void skip_write_back() override { skips_write_back_ = link_.is_enabled(); }

    Result<void> close(Fiber& fiber) override {
        closing_ = true;
        if (skips_write_back_ && link_.pending_bytes() == 0) writer_.drop_deferred();
        Result<void> written = writer_.close(fiber);
        checkpoint_wanted_.notify_all();
        while (fibers_.size() > 0) {
            const auto waited = checkpointer_ended_.wait(fiber, NEVER, CancelMode::DEFERRED);
            MORTAR_ASSERT(waited.ok());
        }
        const Result<void> turn = take_turn(fiber, CancelMode::DEFERRED);
        MORTAR_ASSERT(turn.ok());
        Result<void> done = written.ok() ? close_in_turn(fiber) : written;
        link_.close(fiber);
        end_turn();
        return done;
    }

    Result<void> remove_files(Fiber& fiber) override {
        MORTAR_ASSERT(closing_);
        for (const auto& segment : segments_)
            segment->close_file();
        return remove_log_files(fiber, env_, folder_);
    }

  private:
    // A record's end: what is flushed, what a checkpoint covers.
    struct Place {
        Sequence sequence;
        LeaderEpoch leader_epoch;
        Segment* segment = nullptr;
        std::uint64_t end_offset = 0;
    };
    struct InFlight {
        Place place;
        std::uint64_t mark = 0;
        std::size_t size_bytes = 0;
    };

    Result<void> check_takes_records() const {
        if (faulty_from_) {
            return make_error(ErrorCode::DAMAGED,
                              name_ + ": damaged from " + std::to_string(faulty_from_->value));
        }
        if (failure() || closing_ || cutting_) return make_error(ErrorCode::LOG_CLOSED, name_);
        return {};
    }

    void take_journaled(const RecoveredLog& recovered) {
        const LogEnd end{last_sequence_, last_leader_epoch_};
        const std::uint64_t cut_id = *recovered.cut_id;
        if (faulty_from_)
            return link_.leave_detached({cut_id, recovered.known_stored, *claimed_end_}, end);
        link_.attach({cut_id, end, recovered.journaled.end});
        for (const ByteSpan record : recovered.journaled.records) {
            const Result<void> appended = append_bytes(record, nullptr);
            MORTAR_ASSERT(appended.ok());
        }
    }

    Result<void> save_in_manifest(Fiber& fiber) {
        const Sequence asked = last_sequence_;
        while (!failure() && !closing_ && flushed_sequence() < std::min(asked, last_sequence_))
            MORTAR_TRY(flushed_moved_.wait(fiber));
        while (cutting_)
            MORTAR_TRY(turn_ended_.wait(fiber));
        MORTAR_TRY(check_takes_records());
        return options_.journal->save_progress(fiber, options_.key, flushed_sequence());
    }

    // Room in the writer's buffer for the next record, to be filled before the caller suspends.
    Result<MutableByteSpan> space_for(const Record& record) {
        MORTAR_ASSERT(record.sequence == last_sequence_.next());
        const std::size_t size_bytes = record_bytes(record);
        link_.prepare_append();
        make_room(record.sequence, size_bytes);
        const LogWriter::Appended appended =
            MORTAR_TRY(writer_.append_space(size_bytes, record.sequence.value));
        last_sequence_ = record.sequence;
        last_leader_epoch_ = record.leader_epoch;
        Segment* segment = segments_.back().get();
        segment->note_record(record, appended.file_offset);
        segment->set_size(appended.file_offset + size_bytes);
        tail_cache_.add(record.sequence, appended);
        link_.on_appended({record.sequence, record.leader_epoch}, appended);
        const Place end{record.sequence, record.leader_epoch, segment,
                        appended.file_offset + size_bytes};
        in_flight_.push_back({end, appended.mark, size_bytes});
        return appended.bytes;
    }

    // The records, if they are whole and the next ones of this log.
    Result<std::vector<Record>> parse_next(ByteSpan records) const {
        std::vector<Record> next;
        LogEnd previous{last_sequence_, last_leader_epoch_};
        while (!records.empty()) {
            const Record record = MORTAR_TRY(parse_next_record(records, previous, name_));
            previous = {record.sequence, record.leader_epoch};
            records = records.subspan(record_bytes(record));
            next.push_back(record);
        }
        return next;
    }

    // From the tail cache, else from the files once it is flushed.
    template <class Batch>
    Result<Batch> read_as(Fiber& fiber, Sequence from, Sequence through, std::uint64_t max_bytes,
                          Result<Batch> (TailCache::*cached)(Sequence, Sequence, std::uint64_t)
                              const,
                          Result<Batch> (Segment::*stored)(Fiber&, Sequence, Sequence,
                                                           std::uint64_t)) {
        MORTAR_ASSERT(from.value > 0 && from <= through);
        std::optional<Quota::Claim> turn;
        while (true) {
            if (from <= trimmed_.last) return trimmed_away(from);
            if (tail_cache_.holds(from)) {
                Result<Batch> batch = (tail_cache_.*cached)(from, through, max_bytes);
                if (batch.is(ErrorCode::CHECKSUM_MISMATCH)) become_faulty(from, batch.error());
                return batch;
            }
            const std::uint64_t cut_count = cut_count_;
            if (from > flushed_.sequence) {
                // Behind a bad place nothing was read when the log was opened.
                if (claimed_end_) return make_error(ErrorCode::CHECKSUM_MISMATCH, name_);
                if (failure() || skips_write_back_) return make_error(ErrorCode::LOG_CLOSED, name_);
                writer_.write_now();
                MORTAR_TRY(flushed_moved_.wait(fiber));
                if (cut_count_ != cut_count) return cut_away(from);
                continue;
            }
            // Replication reads bytes. It has one reader for each peer, and must not queue behind consumers.
            if (std::is_same_v<Batch, RecordBatch> && !turn.has_value()) {
                MORTAR_TRY(turn.emplace(options_.shared.disk_reads, 1).wait(fiber));
                if (cut_count_ != cut_count) return cut_away(from);
                continue;
            }
            const auto next = segment_behind(from);
            MORTAR_ASSERT(next != segments_.begin());
            const std::shared_ptr<Segment> segment = *(next - 1);
            Sequence last = std::min(through, flushed_.sequence);
            if (next != segments_.end())
                last = std::min(last, Sequence((*next)->base_sequence().value - 1));
            touch_open_segment(*segment);
            Result<Batch> batch = (segment.get()->*stored)(fiber, from, last, max_bytes);
            // What was read may be of neither the log before the cut nor of the one after it.
            if (cut_count_ != cut_count || (!batch.ok() && is_being_cut(*segment)))
                return cut_away(from);
            // A split has moved the record to another file.
            if (!batch.ok() && !batch.is(ErrorCode::CANCELLED) &&
                segment->base_sequence() <= trimmed_.last)
                continue;
            if (batch.is(ErrorCode::NOT_FOUND)) return on_file_missing(*segment, batch.error());
            if (batch.is(ErrorCode::CHECKSUM_MISMATCH))
                become_faulty(segment->mismatched(), batch.error());
            return batch;
        }
    }
    Error trimmed_away(Sequence from) const {
        return make_error(ErrorCode::NOT_FOUND,
                          name_ + ": record " + std::to_string(from.value) + " is trimmed");
    }
    // Unless this log removed the segment, somebody else did.
    Error on_file_missing(const Segment& segment, const Error& error) {
        const Sequence first = segment.base_sequence();
        if (first <= trimmed_.last) return trimmed_away(first);
        if (closing_) return make_error(ErrorCode::LOG_CLOSED, name_);
        become_faulty(first, error);
        return make_error(ErrorCode::CHECKSUM_MISMATCH, error.detail);
    }
    // Its file may be gone, or be the empty one that takes its place: that is no damage.
    bool is_being_cut(const Segment& segment) const {
        return first_cut_ && segment.base_sequence() >= *first_cut_;
    }
    Error cut_away(Sequence from) const {
        MORTAR_SOMETIMES(true, "log: cut while it was read");
        return make_error(ErrorCode::NOT_FOUND,
                          name_ + ": cut while " + std::to_string(from.value) + " was read");
    }

    // The first segment that begins behind the sequence.
    std::vector<std::shared_ptr<Segment>>::const_iterator segment_behind(Sequence sequence) const {
        return std::upper_bound(
            segments_.begin(), segments_.end(), sequence,
            [](Sequence s, const auto& segment) { return s < segment->base_sequence(); });
    }

    // --- damage

    // A bad record costs no other; what then shows an older leader_epoch than one before it was never a record of this log.
    static Result<void> add_runs(Fiber& fiber, Segment& segment, Sequence last,
                                 std::vector<EpochRun>& runs) {
        RecordScan scan = MORTAR_TRY(segment.scan(fiber));
        Sequence expected = segment.base_sequence();
        while (expected <= last) {
            auto found = MORTAR_TRY(scan.next(fiber, expected));
            if (!found) found = MORTAR_TRY(scan.search(fiber, expected, last, false, UINT64_MAX));
            if (!found) break;
            const LeaderEpoch leader_epoch = found->record.leader_epoch;
            const Sequence sequence = found->record.sequence;
            while (!runs.empty() && runs.back().leader_epoch > leader_epoch)
                runs.pop_back();
            if (runs.empty() || runs.back().leader_epoch < leader_epoch)
                runs.push_back({leader_epoch, sequence, sequence});
            runs.back().last = sequence;
            expected = sequence.next();
        }
        return {};
    }

    // Whatever it says now, this program wrote and synced a head that it reads.
    Result<void> scrub_head(Fiber& fiber, Segment& segment) {
        const ByteVector written = encode_segment_head(segment.layout());
        ByteVector head(written.size());
        const std::shared_ptr<File> file = MORTAR_TRY(segment.file(fiber));
        const std::size_t count = MORTAR_TRY(file->read_at(fiber, 0, head));
        if (count == head.size() && head == written) return {};
        Error error =
            make_error(ErrorCode::CHECKSUM_MISMATCH, segment.path() + ": no segment head");
        become_faulty(segment.base_sequence(), error);
        return error;
    }

    // --- trim

    Sequence last_of(std::vector<std::shared_ptr<Segment>>::const_iterator segment) const {
        return ++segment == segments_.end() ? last_sequence_
                                            : Sequence((*segment)->base_sequence().value - 1);
    }

    // Leaves the file as open or closed as it was.
    static Result<std::optional<Segment::Located>> locate_quietly(Fiber& fiber,
                                                                  std::shared_ptr<Segment> segment,
                                                                  Sequence sequence) {
        const bool was_open = segment->is_open();
        Result<std::optional<Segment::Located>> found = segment->locate(fiber, sequence);
        if (!was_open) segment->close_file();
        return found;
    }

    Result<void> trim_in_turn(Fiber& fiber, Sequence through, ByteVector state) {
        MORTAR_TRY(check_takes_records());
        if (through <= trimmed_.last) return {};
        if (through > flushed_sequence())
            return make_error(ErrorCode::LOG_CLOSED, name_ + " changed meanwhile");
        if (plan_trim(through) != through) return split_in_turn(fiber, through, std::move(state));
        const bool is_awaited = segment_to_open_ && *segment_to_open_ <= through;
        MORTAR_SOMETIMES(is_awaited && flushed_.sequence >= through,
                         "log: a trim waits for the writer to open a segment");
        if (flushed_.sequence < through || is_awaited) MORTAR_TRY(writer_.flush(fiber));
        const LogEnd last{through, MORTAR_TRY(epoch_at(fiber, through))};
        MORTAR_TRY(write_log_start(fiber, env_.disk, folder_, {last, std::move(state)}));
        // Damage that was found meanwhile is repaired with these segments in place.
        MORTAR_TRY(check_takes_records());
        forget_through(last);
        return remove_trimmed_segments(fiber, env_.disk, folder_, through);
    }

    Result<void> split_in_turn(Fiber& fiber, Sequence through, ByteVector state) {
        const auto at = segment_behind(through) - 1;
        const std::shared_ptr<Segment> old = *at;
        const Sequence last = last_of(at);
        if (old == segments_.back() && !must_roll_)
            return make_error(ErrorCode::LOG_CLOSED, name_ + " changed meanwhile");
        MORTAR_TRY(writer_.flush(fiber));
        const LogEnd start{through, MORTAR_TRY(epoch_at(fiber, through))};
        SegmentSplit split(env_, folder_, {start, std::move(state)}, last);
        MORTAR_TRY(split.prepare(fiber, *this, [this] { return check_takes_records(); }));
        const Result<std::shared_ptr<Segment>> copy = split.commit(fiber);
        if (!copy.ok()) {
            // Which files hold the records now, the next open finds out.
            writer_.fail(copy.error());
            return copy.error();
        }
        MORTAR_TRY(check_takes_records());
        const auto move_to_copy = [&](Place& place) {
            if (place.segment != old.get()) return;
            MORTAR_ASSERT(place.sequence == last);
            place.segment = copy->get();
            place.end_offset = (*copy)->size_bytes();
        };
        move_to_copy(flushed_);
        std::ranges::for_each(rolled_, move_to_copy);
        segments_.insert(segment_behind(through), *copy);
        forget_through(start);
        if (checkpointed_sequence_ <= last) {
            // The checkpoint names an offset in the old file.
            checkpointed_sequence_ = through;
            unchecked_bytes_ += options_.checkpoint_every_bytes;
            start_checkpointer();
        }
        return remove_trimmed_segments(fiber, env_.disk, folder_, through);
    }

    void forget_through(const LogEnd& last) {
        trimmed_ = last;
        const auto kept = segment_behind(last.last);
        for (auto at = segments_.cbegin(); at != kept; ++at)
            std::erase(open_segments_, at->get());
        segments_.erase(segments_.cbegin(), kept);
        std::erase_if(rolled_, [&last](const Place& roll) { return roll.sequence <= last.last; });
        checkpointed_sequence_ = std::max(checkpointed_sequence_, last.last);
        if (flushed_.sequence == last.last) flushed_.segment = nullptr;
        MORTAR_SOMETIMES(segments_.empty(), "log: all of it is trimmed");
        // A removed file takes its space for as long as the writer has it open.
        if (must_roll_) writer_.drop_idle_file();
        if (segments_.size() <= 2) writer_.write_now();
    }

    // --- cut

    Result<void> cut_in_turn(Fiber& fiber, Sequence keep_through) {
        if (failure() || closing_) return make_error(ErrorCode::LOG_CLOSED, name_);
        if (faulty_from_ && *faulty_from_ <= keep_through) {
            return make_error(ErrorCode::DAMAGED,
                              name_ + ": damaged from " + std::to_string(faulty_from_->value));
        }
        MORTAR_ASSERT(keep_through <= last_sequence_);
        if (keep_through == last_sequence_ && !faulty_from_) return {};
        MORTAR_TRY(writer_.release_file(fiber));
        MORTAR_ASSERT(in_flight_.empty());
        Result<void> done = cut_files(fiber, keep_through);
        // Where it stopped the next open finds out.
        if (!done.ok()) writer_.fail(done.error());
        return done;
    }

    Result<void> cut_files(Fiber& fiber, Sequence keep_through) {
        MORTAR_ASSERT(keep_through >= trimmed_.last);
        Place end{trimmed_.last, trimmed_.leader_epoch};
        if (keep_through > trimmed_.last) {
            Segment* segment = (segment_behind(keep_through) - 1)->get();
            const auto last = MORTAR_TRY(segment->locate(fiber, keep_through));
            if (!last) {
                return make_error(
                    ErrorCode::CHECKSUM_MISMATCH,
                    segment->path() + ": record " + std::to_string(keep_through.value));
            }
            end = {keep_through, last->leader_epoch, segment, last->end_offset};
        }
        // Wherever it stops, no more than this need be there.
        if (keep_through < known_synced_.end.last)
            known_synced_.end = {keep_through, end.leader_epoch};
        if (!folder_is_durable_) MORTAR_TRY(make_folders_durably(fiber, env_.disk, folder_));
        folder_is_durable_ = true;
        // Also when the last one known covers less: one whose writing failed may be there in spite of that.
        const std::uint64_t cut_id = link_.begin_cut({end.sequence, end.leader_epoch});
        MORTAR_TRY(write_checkpoint_at(fiber, end, cut_id));
        first_cut_ = keep_through.next();
        const Layout layout = new_layout(keep_through.next());
        MORTAR_TRY(end_files_before(fiber, keep_through.next(), layout));
        first_cut_.reset();
        link_.end_cut(cut_id, {end.sequence, end.leader_epoch});
        forget_behind(end, layout);
        return {};
    }

    // Afterwards the last segment is the empty one whose first record would be this one. Goes by what is on disk: a segment
    // of a torn tail is no part of segments_.
    Result<void> end_files_before(Fiber& fiber, Sequence first_cut, const Layout& layout) {
        std::vector<Sequence> bases;
        for (const DirEntry& entry : MORTAR_TRY(env_.disk.list(fiber, folder_))) {
            const auto indexed = parse_log_file_name(entry.name, ".idx");
            if (indexed && *indexed >= first_cut)
                MORTAR_TRY(env_.disk.remove(fiber, join_path(folder_, entry.name)));
            const auto base = parse_log_file_name(entry.name, ".seg");
            if (!base) continue;
            bases.push_back(*base);
        }
        std::sort(bases.begin(), bases.end());
        Sequence at = bases.empty() ? first_cut : std::max(bases.back(), first_cut);
        MORTAR_TRY(create_segment(fiber, env_.disk, folder_, at, {}, layout));
        while (at > first_cut) {
            const auto here = std::lower_bound(bases.begin(), bases.end(), at);
            const Sequence before =
                here == bases.begin() ? first_cut : std::max(*std::prev(here), first_cut);
            MORTAR_TRY(publish_file(fiber, env_.disk, folder_, segment_file_name(at),
                                    segment_file_name(before)));
            at = before;
        }
        return {};
    }

    void forget_behind(const Place& end, const Layout& cut_layout) {
        ++cut_count_;
        const auto gone = segment_behind(end.sequence);
        for (auto at = gone; at != segments_.end(); ++at)
            std::erase(open_segments_, at->get());
        segments_.erase(gone, segments_.end());
        if (end.segment != nullptr) end.segment->forget_behind(end.sequence);
        add_segment(end.sequence.next(), cut_layout);
        std::erase_if(rolled_, [&end](const Place& roll) { return roll.sequence > end.sequence; });
        tail_cache_.cut(end.sequence);
        last_sequence_ = checkpointed_sequence_ = end.sequence;
        last_leader_epoch_ = end.leader_epoch;
        flushed_ = end;
        note_synced();
        unchecked_bytes_ = 0;
        append_offset_ = first_batch_offset(cut_layout);
        has_writer_file_ = false;
        faulty_from_.reset();
        claimed_end_.reset();
        flushed_moved_.notify_all();
    }

    // One at a time writes checkpoints, cuts or closes.
    Result<void> take_turn(Fiber& fiber, CancelMode mode) {
        while (turn_is_taken_)
            MORTAR_TRY(turn_ended_.wait(fiber, NEVER, mode));
        turn_is_taken_ = true;
        return {};
    }
    void end_turn() {
        turn_is_taken_ = false;
        turn_ended_.notify_all();
    }

    Result<void> close_in_turn(Fiber& fiber) {
        if (flushed_.sequence > checkpointed_sequence_ && !faulty_from_ && !skips_write_back_) {
            MORTAR_TRY(write_checkpoint_through(fiber));
            // Zeros ahead are for the writer; without them the next open has nothing to look through.
            // The block layout has none, and needs its END mark.
            if (!flushed_.segment->layout().has_blocks())
                shorten(fiber, *flushed_.segment, flushed_.end_offset);
        }
        for (const auto& segment : segments_)
            segment->close_file();
        return {};
    }

    // Sees to it that the writer stands in the segment that takes the record.
    void make_room(Sequence sequence, std::size_t size_bytes) {
        if (!segments_.empty() && !segments_.back()->layout().has_blocks() && writes_blocks()) {
            MORTAR_SOMETIMES(true, "log: it goes on in the block layout");
            // The new file replaces an empty one.
            if (segments_.back()->base_sequence() == sequence) segments_.pop_back();
            must_roll_ = true;
        }
        if (std::exchange(must_roll_, false) &&
            (segments_.empty() || segments_.back()->base_sequence() != sequence))
            return start_segment(sequence);
        if (!has_writer_file_) {
            if (!append_offset_) return start_segment(sequence);
            continue_segment(*append_offset_);
        }
        const bool is_empty = segments_.back()->base_sequence() == sequence;
        const std::uint64_t end = writer_.next_offset(size_bytes) + size_bytes;
        if (!is_empty && end > segment_bytes_) start_segment(sequence);
    }

    void continue_segment(std::uint64_t first_offset) {
        LogWriter::NextFile next;
        const std::string path = segments_.back()->path();
        segment_to_open_ = segments_.back()->base_sequence();
        next.open = [this, path, segment = segments_.back().get()](
                        Fiber& fiber) -> Result<std::shared_ptr<File>> {
            std::shared_ptr<File> file =
                MORTAR_TRY(env_.disk.open(fiber, path, OpenMode::READ_WRITE));
            segment->set_file(file);
            segment_to_open_.reset();
            return file;
        };
        next.first_offset = first_offset;
        next.grow_bytes_max = segment_bytes_;
        use_file(std::move(next));
    }

    void start_segment(Sequence base_sequence) {
        add_segment(base_sequence, new_layout(base_sequence));
        Segment* segment = segments_.back().get();
        LogWriter::NextFile next;
        next.open = [this, segment](Fiber& fiber) -> Result<std::shared_ptr<File>> {
            if (!folder_is_durable_) MORTAR_TRY(make_folders_durably(fiber, env_.disk, folder_));
            folder_is_durable_ = true;
            const NewSegment made = MORTAR_TRY(create_segment(
                fiber, env_.disk, folder_, segment->base_sequence(), {}, segment->layout()));
            segment->set_file(made.file);
            return made.file;
        };
        next.first_offset = first_batch_offset(segment->layout());
        next.grow_bytes_max = segment_bytes_;
        use_file(std::move(next));
    }

    Layout new_layout(Sequence base_sequence) const {
        return new_segment_layout(writes_blocks(), folder_, base_sequence);
    }
    void add_segment(Sequence base_sequence, const Layout& layout) {
        segments_.push_back(std::make_shared<Segment>(env_.disk, folder_, base_sequence, layout));
    }

    // The file of the last segment.
    void use_file(LogWriter::NextFile next) {
        next.layout = segments_.back()->layout();
        next.marks_records = true;
        has_writer_file_ = true;
        writer_.switch_file(std::move(next));
        if (!link_.is_enabled()) start_checkpointer();
    }

    // With a journal it lives only while it has work, so that thousands of logs need no fibers.
    void start_checkpointer() {
        if (fibers_.size() > 0 || closing_) return;
        fibers_.spawn(name_ + ".checkpointer", [this](Fiber& fiber) { run_checkpointer(fiber); });
    }

    void note_synced() { known_synced_ = {{flushed_.sequence, flushed_.leader_epoch}, true}; }

    // In the writer's fiber: flushed_mark moved, or the writer failed.
    void on_written() {
        if (writer_.failure()) {
            env_.log.error("log_closed",
                           {{"log", name_}, {"error", writer_.failure()->to_string()}});
        }
        while (!in_flight_.empty() && in_flight_.front().mark <= writer_.flushed_mark()) {
            const InFlight& done = in_flight_.front();
            MORTAR_ASSERT(done.place.sequence == flushed_.sequence.next());
            if (flushed_.segment != nullptr && flushed_.segment != done.place.segment) {
                rolled_.push_back(flushed_);
                if (has_short_lived_segments()) flushed_.segment->close_file();
            }
            flushed_ = done.place;
            note_synced();
            unchecked_bytes_ += done.size_bytes;
            in_flight_.pop_front();
        }
        link_.on_stored({flushed_.sequence, flushed_.leader_epoch});
        if (wants_checkpoint()) {
            start_checkpointer();
            checkpoint_wanted_.notify_all();
        }
        on_durable();
    }

    void on_durable() {
        flushed_moved_.notify_all();
        if (on_flushed_) on_flushed_();
    }

    bool wants_checkpoint() const {
        return !failure() && !faulty_from_ && flushed_.sequence > checkpointed_sequence_ &&
               ((!rolled_.empty() && !has_short_lived_segments()) ||
                unchecked_bytes_ >= unchecked_bytes_max());
    }

    // A checkpoint after each of them would take as many syncs as writing and trimming it.
    bool has_short_lived_segments() const {
        return segment_bytes_ < std::min(options_.segment_max_bytes, SHORT_LIVED_SEGMENT_BYTES);
    }

    std::uint64_t unchecked_bytes_max() const {
        if (!link_.is_enabled()) return options_.checkpoint_every_bytes;
        const std::uint64_t share =
            UNCHECKED_BYTES_OF_ALL_LOGS / (options_.journal->table().entries().size() + 1);
        return std::min(options_.checkpoint_every_bytes, std::max(share, UNCHECKED_BYTES_MIN));
    }

    void run_checkpointer(Fiber& fiber) {
        while (!closing_ && !failure()) {
            if (wants_checkpoint()) {
                if (!take_turn(fiber, CancelMode::ALLOWED).ok()) break;
                if (!wants_checkpoint() || closing_) {  // another one took its turn for it
                    end_turn();
                    continue;
                }
                const std::uint64_t covered_bytes = unchecked_bytes_;
                const Result<void> written = write_checkpoint_through(fiber);
                end_turn();
                if (!written.ok()) {
                    // The old one stands and is right; another try when as much again was flushed.
                    env_.log.warn("checkpoint_failed",
                                  {{"log", name_}, {"error", written.error().to_string()}});
                    unchecked_bytes_ -= covered_bytes;
                    rolled_.clear();
                }
                continue;
            }
            if (link_.is_enabled() || !checkpoint_wanted_.wait(fiber).ok()) break;
        }
        checkpointer_ended_.notify_all();
    }

    Result<void> write_checkpoint_through(Fiber& fiber) {
        const Place through = flushed_;
        const std::uint64_t covered_bytes = unchecked_bytes_;
        const std::vector<Place> rolled = std::exchange(rolled_, {});
        for (const Place& end : rolled) {
            shorten(fiber, *end.segment, end.end_offset);
            save_index(fiber, *end.segment);
            end.segment->close_file();
        }
        if (before_checkpoint_) MORTAR_TRY(before_checkpoint_(fiber, through.sequence));
        save_index(fiber, *through.segment);
        MORTAR_TRY(write_checkpoint_at(fiber, through, link_.cut_id()));
        checkpointed_sequence_ = through.sequence;
        is_checkpoint_found_ = false;
        unchecked_bytes_ -= covered_bytes;
        return {};
    }

    Result<void> write_checkpoint_at(Fiber& fiber, const Place& through, std::uint64_t cut_id) {
        const std::uint64_t durable_offset =
            through.segment == nullptr ? 0 : through.end_offset - SEGMENT_HEAD_BYTES;
        if (durable_offset > std::numeric_limits<std::uint32_t>::max()) {
            return make_error(ErrorCode::LIMIT_REACHED,
                              name_ + ": segment too large for a checkpoint");
        }
        return write_checkpoint(
            fiber, env_.disk, folder_,
            {through.sequence.next(), static_cast<std::uint32_t>(durable_offset), cut_id});
    }

    // A record that was synced is not what was written. What was appended behind it is not declared sound by a checkpoint.
    void become_faulty(Sequence sequence, const Error& found) {
        if (sequence <= trimmed_.last || (faulty_from_ && *faulty_from_ <= sequence)) return;
        faulty_from_ = sequence;
        MORTAR_SOMETIMES(true, "log: damage met by a read");
        report_damage(env_, name_, sequence, found.detail);
        if (on_flushed_) on_flushed_();
    }

    // A hint only: its loss costs a scan.
    void save_index(Fiber& fiber, Segment& segment) {
        const Result<void> saved = segment.save_index(fiber);
        if (!saved.ok()) env_.log.warn("index_not_saved", {{"error", saved.error().to_string()}});
    }

    // Nobody writes the segment any more. Only whole sectors go: none that holds a record is touched.
    void shorten(Fiber& fiber, Segment& segment, std::uint64_t end_offset) {
        MORTAR_ASSERT(end_offset > SEGMENT_HEAD_BYTES);
        const Result<void> cut =
            segment.shorten(fiber, segment.layout().batch_start_after(end_offset), writes_blocks());
        if (!cut.ok()) env_.log.warn("log_trim_failed", {{"error", cut.error().to_string()}});
    }

    // Latest first; the segment that is written stays open in any case.
    void touch_open_segment(Segment& segment) {
        if (&segment == segments_.back().get()) return;
        std::erase(open_segments_, &segment);
        open_segments_.insert(open_segments_.begin(), &segment);
        while (open_segments_.size() > LOG_OPEN_SEGMENTS_MAX) {
            if (open_segments_.back() != segments_.back().get())
                open_segments_.back()->close_file();
            open_segments_.pop_back();
        }
    }

    Env& env_;
    std::string folder_;
    std::string name_;
    LogOptions options_;
    std::uint64_t segment_bytes_;
    LogEnd trimmed_;
    std::vector<std::shared_ptr<Segment>> segments_;  // ascending; shared with who reads
    std::vector<Segment*> open_segments_;
    Sequence last_sequence_;
    LeaderEpoch last_leader_epoch_;
    Place flushed_;
    KnownSynced known_synced_;
    std::deque<InFlight> in_flight_;
    std::vector<Place> rolled_;  // ends of segments that are complete since the last checkpoint
    Sequence checkpointed_sequence_;
    // Read by recovery, not written here: its writer may have died between the rename and the folder's sync.
    bool is_checkpoint_found_ = checkpointed_sequence_ > Sequence(0);
    std::uint64_t unchecked_bytes_;  // flushed since the last checkpoint
    bool folder_is_durable_;         // a segment is made only in a folder that is
    std::optional<std::uint64_t>
        append_offset_;  // in the last segment, until the writer has a file
    // The writer has yet to open this existing segment, which it does even if the next record did not fit there.
    std::optional<Sequence> segment_to_open_;
    bool has_writer_file_ = false;
    bool must_roll_ = false;  // at the next append
    bool skips_write_back_ = false;
    bool closing_ = false;
    bool cutting_ = false;
    bool turn_is_taken_ = false;
    std::uint64_t cut_count_ = 0;
    std::optional<Sequence> first_cut_;  // while a cut replaces files, and after it failed at that
    std::optional<Sequence> faulty_from_;
    std::optional<LogEnd> claimed_end_;  // while faulty since it was opened
    std::uint64_t recovered_bytes_;
    std::function<void()> on_flushed_;
    std::function<Result<void>(Fiber&, Sequence)> before_checkpoint_;
    Event checkpoint_wanted_;
    Event checkpointer_ended_;
    Event turn_ended_;
    Event flushed_moved_;  // flushed_ moved, the log failed or was cut
    LogWriter writer_;
    TailCache tail_cache_;
    JournalLink link_;
    Group fibers_;
};

}  // namespace

Result<std::unique_ptr<PartitionLog>> PartitionLog::open(Fiber& fiber, Env& env, std::string folder,
                                                         std::string name, LogOptions options,
                                                         std::shared_ptr<TailBudget> tail_budget) {
    JournaledLog journaled{nullptr, options.may_be_truncated};
    if (options.journal != nullptr && options.journal->is_enabled()) {
        MORTAR_TRY(options.journal->fence_failed_round(fiber));
        journaled.entry = &options.journal->table().at(options.key);
    }
    journaled.writes_blocks =
        options.journal != nullptr && options.journal->features().block_layout;
    RecoveredLog recovered = MORTAR_TRY(recover_log(fiber, env, folder, options.before_repair,
                                                    options.known_synced, journaled, name));
    if (!recovered.cut_id) {
        recovered.cut_id = options.journal->draw_cut_id();
        if (!recovered.faulty_from) {
            MORTAR_TRY(make_folders_durably(fiber, env.disk, folder));
            MORTAR_TRY(
                write_checkpoint(fiber, env.disk, folder, {Sequence(1), 0, *recovered.cut_id}));
        }
    }
    if (recovered.faulty_from) {
        report_damage(env, name, *recovered.faulty_from, recovered.damage);
    }
    return std::unique_ptr<PartitionLog>(
        std::make_unique<LogOnDisk>(env, std::move(folder), std::move(name), options,
                                    std::move(tail_budget), std::move(recovered)));
}

}  // namespace mortar
