#include "core/leader/hole_filler.h"

#include <algorithm>

#include "core/replica/repair/surviving_replicas.h"

namespace mortar {
namespace {

// A peer cannot repair a segment that ends inside a record, and nobody knows where its segments end. So in a cluster each lost
// sequence gets a gap of its own, up to this many for a hole.
constexpr std::uint64_t GAP_COUNT_MAX = std::uint64_t{1} << 18;
constexpr std::size_t STAND_IN_STEP_BYTES = 256U << 10;

// Trimming loses nothing more if all that it removes is lost anyway. It removes all compacted messages with the first record after
// them, and with any of their chunks.
bool is_no_better(const FillPlan& plan, const GiveUpPlan& trimming, const Topic& topic) {
    const std::size_t partition = plan.log.partition.value;
    Sequence gone = topic.retention.trimmed_through(partition);
    if (topic.is_index() || topic.tier.local_after(partition) > gone) return false;
    if (topic.compaction.log_through(partition) > gone) return false;
    for (const Hole& hole : plan.holes) {
        if (hole.first <= gone.next()) gone = std::max(gone, hole.last);
    }
    return (topic.is_companion() ? plan.last : trimming.through) <= gone &&
           trimming.last >= plan.last;
}

void log_hole(Log& log, const char* event, PartitionKey key, const Hole& hole) {
    log.warn(event, {{"log", log_name(key)},
                     {"from", std::to_string(hole.first.value)},
                     {"through", std::to_string(hole.last.value)}});
}

}  // namespace

std::uint64_t FillPlan::lost_count(const Topic& source, Sequence hidden) const {
    if (content == LogContent::OBJECT_INDEX) return 0;
    const PartitionCompaction& compaction = source.compaction.of(log.partition.value);
    hidden = std::max(hidden, source.tier.local_after(log.partition.value));
    std::uint64_t count = 0;
    for (const Hole& hole : holes) {
        Sequence first = std::max(hole.first, compaction.log_through.next());
        Sequence end = hole.last.next();
        if (content == LogContent::CHUNKS) {
            const bool is_newest = hole.first > compaction.pass_after;
            first = std::max(hole.chunks.first, is_newest ? Sequence(1) : compaction.cursor.next());
            end = hole.chunks.last.next();
        }
        count += sequence_distance(std::min(std::max(first, hidden.next()), end), end);
    }
    return count;
}

Result<Partition*> HoleFiller::find(PartitionKey key) const {
    Partition* partition = partitions_.find(key);
    if (partition == nullptr || partition->is_closed() ||
        metadata_.catalog().find_topic(key.topic_id) == nullptr)
        return changed_meanwhile(key);
    return partition;
}

Result<std::optional<FillPlan>> HoleFiller::plan(Fiber& fiber, PartitionKey key,
                                                 const GiveUpPlan& trimming, Sequence committed,
                                                 LeaderEpoch leader_epoch,
                                                 const KafkaEvidence& evidence) {
    const std::optional<FillPlan> none;
    const std::shared_ptr<PartitionLog> log = MORTAR_TRY(find(key))->shared_log();
    const Catalog& catalog = metadata_.catalog();
    const Sequence trimmed =
        catalog.find_topic(key.topic_id)->log_trimmed_through(key.partition.value);
    if (trimming.through <= trimmed || unfit_ == key) return none;
    const std::vector<ReplicaClaim> claims = offline_.claims_of(key);
    const ReplicaClaim* keeper = choose_keeper(claims);
    if (keeper == nullptr) return none;
    MORTAR_TRY(offline_.prepare(keeper->node_id));
    if (!latest_ || latest_->key != key || latest_->log.lock() != log ||
        latest_->claims != claims || (latest_->plan && latest_->plan->last < committed)) {
        const Result<std::optional<FillPlan>> made =
            survey(fiber, key, {committed, leader_epoch}, evidence);
        if (made.is(ErrorCode::DAMAGED)) {
            log_.warn("holes_not_filled",
                      {{"log", log_name(key)}, {"reason", made.error().to_string()}});
            return none;
        }
        if (!made.ok()) return made.error();
        latest_ = Planned{key, log, claims, *made};
    }
    const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
    if (topic == nullptr) return changed_meanwhile(key);
    // The choice must not depend on which node leads, or an election would void the operator's confirmation.
    const bool prefers_trimming = latest_->plan && is_no_better(*latest_->plan, trimming, *topic);
    return prefers_trimming ? none : latest_->plan;
}

Result<std::optional<FillPlan>> HoleFiller::survey(Fiber& fiber, PartitionKey key, LogEnd committed,
                                                   const KafkaEvidence& evidence) {
    SurvivingReplicas replicas =
        MORTAR_TRY(SurvivingReplicas::open(fiber, offline_.survivor_sources(key), key));
    const LogEnd claimed = MORTAR_TRY(find(key))->end();
    FillPlan plan{key, content_of(*metadata_.catalog().find_topic(key.topic_id)), {}, {}};
    LogSurvey survey =
        MORTAR_TRY(LogSurvey::begin(fiber, replicas.own(), metadata_.catalog(), key, evidence));
    MORTAR_TRY(survey.read_all(
        fiber, [&replicas](Fiber& own, Sequence from) { return replicas.read(own, from); }));
    MORTAR_TRY(survey.extend_to(fiber, claimed));
    // No replica claims these, so no earlier epoch is known to have them.
    MORTAR_TRY(survey.extend_to(fiber, committed));
    if (!survey.can_fill_holes()) return std::optional<FillPlan>();
    plan.holes = survey.holes();
    std::erase_if(plan.holes,
                  [&](const Hole& hole) { return hole.last <= replicas.own().trimmed().last; });
    plan.last = survey.end().last;
    if (plan.content == LogContent::OBJECT_INDEX) MORTAR_TRY(rebuild_index(fiber, replicas, plan));
    for (const Hole& hole : plan.holes)
        log_hole(log_, "records_unreadable", key, hole);
    plan.guessed = survey.guessed_outcomes();
    plan.invisible_count = survey.invisible_count();
    for (const auto& [first, is_commit] : plan.guessed)
        log_.warn("transaction_outcome_lost", {{"log", log_name(key)},
                                               {"first", std::to_string(first.value)},
                                               {"counts_as", is_commit ? "committed" : "aborted"}});
    return std::optional(std::move(plan));
}

Result<void> HoleFiller::rebuild_index(Fiber& fiber, SurvivingReplicas& replicas, FillPlan& plan) {
    MORTAR_TRY(find(plan.log));
    const Catalog& catalog = metadata_.catalog();
    const TopicId source_id = catalog.find_topic(plan.log.topic_id)->tier.index_of;
    if (catalog.find_topic(source_id) == nullptr) return changed_meanwhile(plan.log);
    IndexRebuilder rebuilder(env_, catalog, {source_id, plan.log.partition});
    for (auto hole = plan.holes.begin(); hole != plan.holes.end(); ++hole) {
        const Sequence first = hole->first;
        while (std::next(hole) != plan.holes.end() && std::next(hole)->first == hole->last.next())
            ++hole;
        std::optional<ObjectEntry> next;
        if (hole->last < plan.last) {
            const RecordBytes records = MORTAR_TRY(replicas.read(fiber, hole->last.next()));
            if (records.parts.empty()) return changed_meanwhile(plan.log);
            const Record record = MORTAR_TRY(parse_record(records.parts.front()));
            if (record.kind != RecordKind::GAP) next = MORTAR_TRY(decode_entry(record.value));
        }
        MORTAR_TRY(rebuilder.rebuild(fiber, first, hole->last, std::move(next)));
    }
    plan.rebuilt = rebuilder.result();
    return {};
}

Result<void> HoleFiller::fill(Fiber& fiber, const FillPlan& plan) {
    latest_.reset();
    const Result<void> repaired = repair_all(fiber, plan);
    if (repaired.is(ErrorCode::DAMAGED) || repaired.is(ErrorCode::DIVERGENT_COMMITTED) ||
        repaired.is(ErrorCode::CHECKSUM_MISMATCH)) {
        unfit_ = plan.log;
        return make_error(ErrorCode::OUT_OF_RANGE,
                          "the partition cannot keep its earlier messages (" +
                              repaired.error().detail + "): assess it again");
    }
    MORTAR_TRY(repaired);
    MORTAR_TRY(extend(fiber, plan));
    for (const Hole& hole : plan.holes)
        log_hole(log_, "records_given_up", plan.log, hole);
    return {};
}

// After each repair the log is opened again, and knows of no corruption below its checkpoint until that is read.
Result<void> HoleFiller::repair_all(Fiber& fiber, const FillPlan& plan) {
    const StandIns stand_ins =
        std::bind_front(&HoleFiller::append_stand_ins, this, std::cref(plan));
    const SurvivorSources sources = offline_.survivor_sources(plan.log);
    for (Sequence from(1);;) {
        Partition* partition = MORTAR_TRY(find(plan.log));
        if (const std::optional<DamagedPart> part = partition->damaged_part()) {
            from = std::min(from, part->first);
            MORTAR_TRY(repair_corrupt_part(fiber, sources, plan.log, stand_ins));
            continue;
        }
        const Result<Scrubbed> scrubbed = partition->scrub(fiber, from, SCAN_BLOCK_BYTES_MAX);
        if (scrubbed.is(ErrorCode::CANCELLED)) return scrubbed.error();
        if (MORTAR_TRY(find(plan.log))->faulty_from()) continue;
        if (!scrubbed.ok()) return scrubbed.error();
        if (scrubbed->record_count == 0) return {};
        from = scrubbed->last.next();
        fiber.scheduler().yield_if_due(fiber);
    }
}

Result<void> HoleFiller::extend(Fiber& fiber, const FillPlan& plan) {
    while (true) {
        Partition* partition = MORTAR_TRY(find(plan.log));
        if (partition->end().last >= plan.last) return {};
        ByteVector records;
        append_stand_ins(plan, records, partition->end().last.next(), plan.last);
        if (records.empty()) return changed_meanwhile(plan.log);
        MORTAR_TRY(partition->append_bytes(records));
        MORTAR_TRY(partition->make_durable(fiber));
    }
}

void HoleFiller::append_stand_ins(const FillPlan& plan, ByteVector& into, Sequence from,
                                  Sequence through) const {
    const auto hole = std::ranges::lower_bound(plan.holes, from, {}, &Hole::last);
    if (hole == plan.holes.end() || from < hole->first) return;
    const std::uint64_t span =
        offline_.is_single() ? hole->count() : (hole->count() - 1) / GAP_COUNT_MAX + 1;
    through = std::min(through, hole->last);
    while (from <= through && into.size() < STAND_IN_STEP_BYTES) {
        const auto rebuilt = plan.rebuilt.entries.lower_bound(from);
        const bool has_rebuilt = rebuilt != plan.rebuilt.entries.end();
        if (has_rebuilt && rebuilt->first == from) {
            encode_record(into, {from,
                                 {},
                                 {},
                                 hole->unix_ms,
                                 hole->leader_epoch,
                                 RecordKind::CLIENT,
                                 {},
                                 rebuilt->second});
            from = from.next();
            continue;
        }
        if (has_rebuilt) through = std::min(through, Sequence(rebuilt->first.value - 1));
        const Sequence last = std::min(through, from.plus(span - 1));
        from = append_stand_in(into, *hole, plan.content, from, last).next();
    }
}

}  // namespace mortar
