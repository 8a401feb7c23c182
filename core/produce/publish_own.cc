// The part of Publisher that appends the broker's own records: markers and chunks.
#include "core/produce/publish.h"

namespace mortar {

void Publisher::publish(const MarkerRequest& request, PublishCompletion&& completion) {
    const Result<Partition*> routed = route_own(request.key);
    if (!routed.ok()) return completion.complete(routed.error());
    Partition& partition = **routed;
    const TransactionIndex& transactions = partition.transactions();
    if (transactions.find_open(request.marker.producer_id) == nullptr) {
        // An earlier leader or request may have appended a marker that is not committed yet.
        return publish_duplicate(partition, transactions.last_marker(), NEVER,
                                 std::move(completion));
    }
    complete_own(partition, append(partition, request.marker), std::move(completion));
}

void Publisher::publish(const ChunkRequest& request, PublishCompletion&& completion) {
    const Result<Partition*> routed = route_own(request.key);
    if (!routed.ok()) return completion.complete(routed.error());
    complete_own(**routed, append_chunk(**routed, request.record), std::move(completion));
}

// Unlike a client's request, these pass no gate, and their fibers may run once more after the term.
Result<Partition*> Publisher::route_own(PartitionKey key) {
    if (has_ended_)
        return make_error(ErrorCode::STALE_LEADER_EPOCH, "this node is no longer the leader");
    MORTAR_TRY(appender_.term().check_lease());
    return admission_.route_own(key);
}

Result<Appended> Publisher::append(Partition& partition, const Marker& marker) {
    MORTAR_TRY(appender_.check(partition));
    return appender_.append(partition, marker);
}

Result<Appended> Publisher::append_chunk(Partition& partition, const Record& chunk) {
    MORTAR_TRY(appender_.check(partition));
    return appender_.append_chunk(partition, chunk);
}

void Publisher::complete_own(const Partition& partition, const Result<Appended>& appended,
                             PublishCompletion&& completion) {
    if (!appended.ok()) return completion.complete(appended.error());
    appender_.pace(appended->bytes);
    wait_for_commit(partition, {std::move(completion), appended->sequence, env_.clock.recent(),
                                NEVER, appended->bytes});
}

}  // namespace mortar
