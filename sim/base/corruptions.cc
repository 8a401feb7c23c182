#include "sim/base/corruptions.h"

#include <algorithm>

#include "sim/image/salvaged_records.h"

namespace mortar::sim {

void Corruptions::add_journaled(std::size_t broker, const std::vector<PartitionKey>& logs) {
    for (File& file : disks_[broker].files) {
        if (file.path.starts_with("journal")) file.logs.insert(logs.begin(), logs.end());
    }
}

void Corruptions::forget_if(std::size_t broker, const std::function<bool(const File&)>& is_gone) {
    std::erase_if(disks_[broker].files, is_gone);
    if (!has_file(broker)) forget(broker);
}

bool Corruptions::has_file(std::size_t broker, std::string_view prefix) const {
    return std::ranges::any_of(
        disks_[broker].files, [prefix](const File& file) { return file.path.starts_with(prefix); });
}

bool Corruptions::affects(std::size_t broker, PartitionKey log) const {
    return std::ranges::any_of(disks_[broker].files,
                               [log](const File& file) { return file.logs.contains(log); });
}

std::set<PartitionKey> Corruptions::logs(std::size_t broker) const {
    std::set<PartitionKey> all;
    for (const File& file : disks_[broker].files)
        all.insert(file.logs.begin(), file.logs.end());
    return all;
}

const std::shared_ptr<SalvagedRecords>& Corruptions::salvaged(std::size_t broker) const {
    std::shared_ptr<SalvagedRecords>& records = disks_[broker].salvaged;
    if (records == nullptr) records = std::make_shared<SalvagedRecords>();
    return records;
}

}  // namespace mortar::sim
