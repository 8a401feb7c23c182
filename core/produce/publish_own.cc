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
    MORTAR_TRY(term_.check_lease());
    return admission_.route_own(key);
}

Result<Publisher::Appended> Publisher::append(Partition& partition, const Marker& marker) {
    if (term_.check_append) MORTAR_TRY(term_.check_append(partition));
    Record record;
    record.producer_id = marker.producer_id;
    record.timestamp_unix_ms = env_.clock.recent_wall_unix_ms();
    record.leader_epoch = term_.leader_epoch;
    const ByteVector value = encode_marker(marker, term_.leader_epoch, record.timestamp_unix_ms);
    return append_whole(partition, record, {value, 1, record.timestamp_unix_ms});
}

Result<Publisher::Appended> Publisher::append_chunk(Partition& partition, const Record& chunk) {
    if (term_.check_append) MORTAR_TRY(term_.check_append(partition));
    // It gets no mark for a step of the clock: nobody searches a companion by time, and its extensions may be full.
    Record record = chunk;
    record.timestamp_unix_ms = env_.clock.recent_wall_unix_ms();
    record.leader_epoch = term_.leader_epoch;
    const Sequence sequence = MORTAR_TRY(partition.append(record));
    return Appended{sequence, static_cast<std::uint32_t>(record_bytes(record))};
}

void Publisher::complete_own(const Partition& partition, const Result<Appended>& appended,
                             PublishCompletion&& completion) {
    if (!appended.ok()) return completion.complete(appended.error());
    if (term_.pace != nullptr) term_.pace->on_appended(appended->bytes);
    wait_for_commit(partition, {std::move(completion), appended->sequence, env_.clock.recent(),
                                NEVER, appended->bytes});
}

}  // namespace mortar
