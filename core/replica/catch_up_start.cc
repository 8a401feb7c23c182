// The part of CatchUp for a source that has trimmed what this replica lacks.
#include "core/replica/catch_up.h"

namespace mortar {

Result<void> CatchUp::reconcile(Fiber& fiber, PartitionKey key, const CopySource& source) {
    return across_trims(fiber, key, source, &CatchUp::try_reconcile);
}

Result<void> CatchUp::repair(Fiber& fiber, PartitionKey key, const CopySource& source) {
    return across_trims(fiber, key, source, &CatchUp::try_repair);
}

Result<void> CatchUp::repair_in_place(Fiber& fiber, PartitionKey key, const CopySource& source) {
    return across_trims(fiber, key, source, &CatchUp::try_repair_in_place);
}

Result<void> CatchUp::across_trims(Fiber& fiber, PartitionKey key, const CopySource& source,
                                   Attempt attempt) {
    while (true) {
        Result<void> done = (this->*attempt)(fiber, key, source);
        if (!done.is(ErrorCode::TRIMMED)) return done;
        MORTAR_TRY(adopt_start(fiber, key, source));
    }
}

// The start's record is committed. So whatever an intact log without it holds is either trimmed too, or was never committed.
Result<void> CatchUp::adopt_start(Fiber& fiber, PartitionKey key, const CopySource& source) {
    const Error changed = make_error(ErrorCode::LOG_CLOSED, log_name(key) + " changed meanwhile");
    const Result<MetadataSnapshot> file =
        requests_->snapshot(fiber, source.node, source.leader_epoch, key);
    if (file.is(ErrorCode::NOT_FOUND)) return changed;
    if (!file.ok()) return file.error();
    const LogStart start = MORTAR_TRY(decode_log_start(*file->bytes, "a peer's start file"));
    const Sequence last = start.trimmed.last;
    ReplicatedLog* log = MORTAR_TRY(find(key));
    if (last <= log->trimmed().last) return changed;
    if (!log->faulty_from() && log->end().last >= last) {
        if (MORTAR_TRY(log->epoch_at(fiber, last)) == start.trimmed.leader_epoch) return changed;
        MORTAR_SOMETIMES(true, "catch_up: a log diverged before the peer's start");
        MORTAR_TRY(still(source.leader_epoch));
        log = MORTAR_TRY(find(key));
        const Sequence before(last.value - 1);
        MORTAR_TRY(check_not_committed(*log, before));
        if (log->end().last >= last) MORTAR_TRY(log->cut(fiber, before));
    }
    MORTAR_TRY(still(source.leader_epoch));
    log = MORTAR_TRY(find(key));
    MORTAR_SOMETIMES(!log->faulty_from(), "catch_up: a peer's start is adopted");
    MORTAR_SOMETIMES(log->faulty_from().has_value(),
                     "catch_up: a corrupt log adopts a peer's start");
    env_.log.info("log_start_adopted", {{"log", log_name(key)},
                                        {"end", std::to_string(log->end().last.value)},
                                        {"trimmed", std::to_string(last.value)},
                                        {"node", std::to_string(source.node.value)}});
    return log->adopt_start(fiber, start);
}

}  // namespace mortar
