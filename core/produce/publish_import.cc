// The part of Publisher that appends to mirrors.
#include "core/produce/publish.h"

namespace mortar {

void Publisher::publish(const ImportedRange& range, PublishCompletion&& completion) {
    const Result<Partition*> routed = admission_.route_own(range.key);
    if (!routed.ok()) return completion.complete(routed.error());
    const Result<Appended> appended = append(**routed, range);
    if (!appended.ok()) return completion.complete(appended.error());
    appender_.pace(appended->bytes);
    const MonoTime now = env_.clock.recent();
    wait_for_commit(**routed, {std::move(completion), appended->sequence, now, now + QUORUM_TIMEOUT,
                               appended->bytes});
}

Result<Appended> Publisher::append(Partition& partition, const ImportedRange& range) {
    const Sequence end = partition.end().last;
    MORTAR_SOMETIMES(end != range.after, "import: a range does not follow the log");
    if (end != range.after)
        return make_error(ErrorCode::OUT_OF_RANGE, "the mirror continues at offset " +
                                                       std::to_string(end.value) + ", not " +
                                                       std::to_string(range.after.value));
    MORTAR_TRY(admission_.check_room(partition, range.stored_bytes()));
    MORTAR_TRY(appender_.check(partition));
    return appender_.append(partition, range);
}

}  // namespace mortar
