#include "sim/image/durable_logs.h"

#include <utility>

namespace mortar::sim {
namespace {

const SeenRecord* find_read(const LogFollower& log, Sequence sequence) {
    if (log.records().empty()) return nullptr;
    // Most questions are about the end.
    const SeenRecord& last = log.records().rbegin()->second;
    if (sequence.value >= last.sequence) return sequence.value == last.sequence ? &last : nullptr;
    return find_covering(log.records(), sequence.value);
}

}  // namespace

const SeenRecord* DurableLogs::find(std::size_t broker, PartitionKey key, Sequence sequence,
                                    Read read) {
    auto at = copies_.find({key, broker});
    if (at == copies_.end()) {
        LogFollower log(partition_folder(key.topic_id.value, key.partition.value));
        at = copies_.emplace(std::pair(key, broker), Copy{std::move(log)}).first;
    }
    Copy& copy = at->second;
    if (read == Read::FROM_START) copy.log.forget();
    if (std::exchange(copy.is_in_doubt, false)) copy.log.forget_changed(images_[broker]);
    if (const SeenRecord* record = find_read(copy.log, sequence)) return record;
    (void)copy.log.advance(images_[broker]);
    return find_read(copy.log, sequence);
}

void DurableLogs::doubt(std::size_t broker, PartitionKey key) {
    const auto at = copies_.find({key, broker});
    if (at != copies_.end()) at->second.is_in_doubt = true;
}

void DurableLogs::doubt_all() {
    for (auto& [place, copy] : copies_)
        copy.is_in_doubt = true;
}

}  // namespace mortar::sim
