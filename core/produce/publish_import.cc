// The part of Publisher that appends to mirrors.
#include "core/produce/publish.h"

namespace mortar {

void Publisher::publish(const ImportedRange& range, PublishCompletion&& completion) {
    const Result<Partition*> routed = admission_.route_own(range.key);
    if (!routed.ok()) return completion.complete(routed.error());
    const Result<Appended> appended = append(**routed, range);
    if (!appended.ok()) return completion.complete(appended.error());
    if (term_.pace != nullptr) term_.pace->on_appended(appended->bytes);
    const MonoTime now = env_.clock.recent();
    wait_for_commit(**routed, {std::move(completion), appended->sequence, now, now + QUORUM_TIMEOUT,
                               appended->bytes});
}

Result<Publisher::Appended> Publisher::append(Partition& partition, const ImportedRange& range) {
    const Sequence end = partition.end().last;
    MORTAR_SOMETIMES(end != range.after, "import: a range does not follow the log");
    if (end != range.after)
        return make_error(ErrorCode::OUT_OF_RANGE, "the mirror continues at offset " +
                                                       std::to_string(end.value) + ", not " +
                                                       std::to_string(range.after.value));
    MORTAR_TRY(admission_.check_room(partition, range.stored_bytes()));
    if (term_.check_append) MORTAR_TRY(term_.check_append(partition));

    Record record;
    record.timestamp_unix_ms = env_.clock.recent_wall_unix_ms();
    record.leader_epoch = term_.leader_epoch;
    record.kind = range.batch.empty() ? RecordKind::GAP : RecordKind::KAFKA_BATCH;
    record.span = range.span;
    record.value = range.batch;
    ByteVector extensions;
    if (const std::uint64_t latest = partition.latest_time_in(record.leader_epoch);
        latest > record.timestamp_unix_ms)
        append_latest_time(extensions, latest);
    // Without it a gap would count as an event of today, and a search by time would have to scan the old records after it.
    if (const std::uint64_t latest = partition.latest_event_time_in(record.leader_epoch);
        latest > range.latest_event_unix_ms || record.kind == RecordKind::GAP)
        append_latest_event_time(extensions, latest);
    record.extensions = extensions;
    const Result<Sequence> last = partition.append(record);
    if (!last.ok()) return make_error(ErrorCode::QUORUM_LOST, "the partition's log failed: retry");
    return Appended{*last, static_cast<std::uint32_t>(record_bytes(record))};
}

}  // namespace mortar
