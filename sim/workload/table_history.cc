#include "sim/workload/table_history.h"

#include <fmt/format.h>

namespace mortar::sim {
namespace {

std::map<std::string, std::uint64_t> last_of_each_key(const TableWrites& writes) {
    std::map<std::string, std::uint64_t> last;
    for (const auto& [sequence, write] : writes)
        last[write.key] = sequence;
    return last;
}

}  // namespace

TableWrites TableHistory::live(std::uint64_t start) const {
    const auto last = last_of_each_key(writes_);
    TableWrites live;
    for (const auto& [sequence, write] : writes_) {
        if (sequence >= start && write.value &&
            (write.key.empty() || last.at(write.key) == sequence))
            live.emplace(sequence, write);
    }
    return live;
}

std::string TableHistory::find_fault(const TableWrites& scanned, std::uint64_t start,
                                     bool may_miss_deletions) const {
    for (const auto& [sequence, write] : scanned) {
        const auto written = writes_.find(sequence);
        if (written == writes_.end() || written->second != write)
            return fmt::format("sequence {} differs from what was written", sequence);
    }
    for (const auto& [sequence, write] : live(start)) {
        if (!scanned.contains(sequence))
            return fmt::format("key '{}' lacks its last value, at sequence {}", write.key,
                               sequence);
    }
    if (may_miss_deletions) return "";
    const auto last = last_of_each_key(writes_);
    for (const auto& [key, sequence] : last_of_each_key(scanned)) {
        if (scanned.at(sequence).value && last.at(key) != sequence && last.at(key) >= start)
            return fmt::format("key '{}' keeps the value of sequence {}, which {} has deleted", key,
                               sequence, last.at(key));
    }
    return "";
}

}  // namespace mortar::sim
