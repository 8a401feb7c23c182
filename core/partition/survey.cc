#include "core/partition/survey.h"

#include <algorithm>

#include "core/batch/extensions.h"
#include "core/log/log_start.h"
#include "core/log/whole_file.h"
#include "core/partition/window_file.h"

namespace mortar {
namespace {

constexpr std::uint64_t SURVEYED_WINDOWS_BYTES_MAX = std::uint64_t{2} << 30;

// The two length fields of a head agree, so its size is more reliable than its producer_seq.
bool may_be_marker(const CorruptHead& head) {
    return head.kind == RecordKind::KAFKA_BATCH && head.span == 1 &&
           head.value_bytes == encode_marker({}, LeaderEpoch(1), 0).size();
}

}  // namespace

LogContent content_of(const Topic& topic) {
    if (topic.is_companion()) return LogContent::CHUNKS;
    return topic.is_internal() ? LogContent::KAFKA_GROUPS : LogContent::MESSAGES;
}

Result<LogSurvey> LogSurvey::begin(Fiber& fiber, const SurvivingRecords& own,
                                   const Catalog& catalog, PartitionKey key) {
    const Topic& topic = *catalog.find_topic(key.topic_id);
    LogSurvey survey(own);
    survey.content_ = content_of(topic);
    survey.hidden_ = topic.log_trimmed_through(key.partition.value);
    survey.files_start_ = own.trimmed().last;
    survey.compaction_ = catalog.owner_of(topic).compaction.of(key.partition.value);
    // If the files start later than the catalog says, the difference is a hole.
    survey.advance({std::min(survey.hidden_, survey.files_start_), own.trimmed().leader_epoch});
    MORTAR_TRY(survey.load_windows(fiber));
    return survey;
}

// Either file may be missing or corrupt.
Result<void> LogSurvey::load_windows(Fiber& fiber) {
    const LogFiles& files = own_->files();
    const Result<LogStart> start = read_log_start(fiber, files.disk, files.directory);
    if (start.is(ErrorCode::CANCELLED)) return start.error();
    if (start.ok()) {
        auto decoded = ProducerWindows::decode(start->state, files.directory);
        if (decoded.ok()) windows_ = std::move(decoded->windows);
    }
    const std::string path = join_path(files.directory, std::string(WINDOW_FILE_NAME));
    const Result<ByteVector> bytes =
        read_whole_file(fiber, files.disk, path, SURVEYED_WINDOWS_BYTES_MAX);
    if (bytes.is(ErrorCode::CANCELLED)) return bytes.error();
    if (bytes.ok()) {
        auto decoded = ProducerWindows::decode(*bytes, path);
        if (decoded.ok()) saved_ = std::move(decoded).value();
    }
    return {};
}

Result<void> LogSurvey::read_all(Fiber& fiber, const ReadSurvivors& read) {
    while (true) {
        const RecordBytes records = MORTAR_TRY(read(fiber, end_.last.next()));
        if (records.parts.empty()) return {};
        MORTAR_TRY(for_each_record(
            records, [&](const Record& record, ByteSpan) { return add(fiber, record); }));
    }
}

Result<void> LogSurvey::add(Fiber& fiber, const Record& record) {
    if (record.sequence <= end_.last || record.leader_epoch < end_.leader_epoch) {
        return make_error(ErrorCode::DAMAGED, own_->files().directory + ": record " +
                                                  std::to_string(record.sequence.value) +
                                                  " does not continue the ones before it");
    }
    MORTAR_TRY(
        add_holes(fiber, {Sequence(record.sequence.value - 1), record.leader_epoch}, &record));
    windows_.on_record(record, record.sequence);
    unix_ms_ = latest_time_of(record);
    event_unix_ms_ = latest_event_time_of(record);
    if (content_ == LogContent::CHUNKS) {
        if (const Result<ChunkHead> head = chunk_head_of(record); head.ok()) last_chunk_ = *head;
    }
    advance({record.last(), record.leader_epoch});
    return {};
}

Result<void> LogSurvey::extend_to(Fiber& fiber, LogEnd reached) {
    reached.leader_epoch = std::max({reached.leader_epoch, end_.leader_epoch, LeaderEpoch(1)});
    return add_holes(fiber, reached, nullptr);
}

void LogSurvey::advance(LogEnd end) {
    end_ = end;
    if (end.last <= hidden_) start_ = end;
}

// The epoch of a hole is that of the next record. A replica that has other records there then sees that it has diverged.
Result<void> LogSurvey::add_holes(Fiber& fiber, LogEnd through, const Record* next) {
    while (end_.last < through.last) {
        Hole hole{end_.last.next(), through.last, through.leader_epoch, unix_ms_, event_unix_ms_};
        const auto end_at = [&hole](Sequence bound) {
            if (bound >= hole.first) hole.last = std::min(hole.last, bound);
        };
        end_at(hidden_);
        end_at(files_start_);
        if (next != nullptr) {
            hole.unix_ms = std::min(hole.unix_ms, latest_time_of(*next));
            hole.event_unix_ms = std::min(hole.event_unix_ms, latest_event_time_of(*next));
        }
        if (content_ == LogContent::CHUNKS) {
            end_at(compaction_.pass_after);
            end_at(compaction_.pass_last);
            describe_chunks(hole, next);
        }
        if (hole.last > files_start_) MORTAR_TRY(end_transactions(fiber, hole));
        windows_.batches().on_other_record();
        advance({hole.last, hole.leader_epoch});
        holes_.push_back(std::move(hole));
    }
    return {};
}

Result<void> LogSurvey::end_transactions(Fiber& fiber, Hole& hole) {
    TransactionIndex& transactions = windows_.transactions();
    if (transactions.open().empty()) return {};
    std::optional<CorruptHead> head = MORTAR_TRY(own_->corrupt_head(fiber, hole.first));
    if (head && head->span != hole.count()) head.reset();
    if (head && !may_be_marker(*head)) return {};
    const OpenTransaction* named = head ? transactions.find_open(head->producer_id) : nullptr;
    for (const auto& [first, open] : transactions.open()) {
        if (named != nullptr && named != &open) continue;
        const std::optional<bool> is_commit = saved_outcome(open, hole);
        if (!is_commit) continue;
        hole.markers.push_back({open.producer_id, open.generation, *is_commit});
        if (saved_.through < hole.last && open.last > hidden_) doubtful_.push_back(first);
    }
    std::ranges::stable_sort(hole.markers, {}, &Marker::is_commit);
    if (hole.markers.size() > hole.count()) {
        can_fill_holes_ = can_fill_holes_ && hole.markers[hole.count()].is_commit;
        hole.markers.resize(hole.count());
    }
    for (std::size_t i = 0; i < hole.markers.size(); ++i) {
        const Marker& marker = hole.markers[i];
        transactions.on_marker(marker.producer_id, hole.first.plus(i), marker.is_commit);
    }
    return {};
}

// Whether the hole commits or aborts the transaction. Nothing if that goes on after it.
std::optional<bool> LogSurvey::saved_outcome(const OpenTransaction& open, const Hole& hole) const {
    if (saved_.through < hole.last) return false;
    const TransactionIndex& saved = saved_.windows.transactions();
    const OpenTransaction* still_open = saved.find_open(open.producer_id);
    if (still_open != nullptr && still_open->first <= open.last) return std::nullopt;
    for (const AbortedTransaction& aborted : saved.aborted().overlapping(open.last, open.last)) {
        if (aborted.producer_id != open.producer_id) continue;
        return aborted.marker <= hole.last ? std::optional(false) : std::nullopt;
    }
    // If its own marker comes later, an early one only splits it in two.
    return true;
}

// The chunks of a pass cover the source without a break, so the neighbours tell what the lost ones covered.
void LogSurvey::describe_chunks(Hole& hole, const Record* next) {
    const bool is_newest = hole.first > compaction_.pass_after;
    if (hole.first > compaction_.pass_last) can_fill_holes_ = false;
    ChunkHead& lost = hole.chunks;
    lost.pass = is_newest ? compaction_.pass : std::max<std::uint64_t>(compaction_.pass, 2) - 1;
    lost.first = last_chunk_.pass == lost.pass ? last_chunk_.last.next() : Sequence(1);
    lost.last = is_newest ? compaction_.cursor : compaction_.log_through;
    lost.leader_epoch = last_chunk_.pass == lost.pass ? last_chunk_.leader_epoch : LeaderEpoch(1);
    lost.pass_end = is_newest ? compaction_.pass_end : compaction_.log_through;
    lost.expired_through = is_newest ? compaction_.expired_through : Sequence(0);
    if (next != nullptr) {
        const Result<ChunkHead> head = chunk_head_of(*next);
        if (head.ok() && head->pass == lost.pass) lost.last = Sequence(head->first.value - 1);
    }
    // Nobody reads these, and the next hole may need the rest of the range.
    if (hole.last <= hidden_) lost.last = lost.first.plus(hole.count() - 1);
    last_chunk_ = lost;
}

}  // namespace mortar
