// Corruptions: the files that faults have corrupted, and the logs that each can have harmed. Checkers excuse nothing else.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/ids.h"

namespace mortar::sim {

class SalvagedRecords;

class Corruptions {
  public:
    struct File {
        std::string path;
        std::set<PartitionKey> logs = {};  // of which it holds records
        std::optional<std::uint64_t> inode = {};
    };

    void add(std::size_t broker, File file) { disks_[broker].files.push_back(std::move(file)); }
    // The broker has gone on writing these logs to its journal, which may be corrupt.
    void add_journaled(std::size_t broker, const std::vector<PartitionKey>& logs);
    void forget_if(std::size_t broker, const std::function<bool(const File&)>& is_gone);
    void forget(std::size_t broker) { disks_.erase(broker); }

    // Whether a corrupt file's path begins like this.
    bool has_file(std::size_t broker, std::string_view prefix = {}) const;
    bool affects(std::size_t broker, PartitionKey log) const;
    std::set<PartitionKey> logs(std::size_t broker) const;
    // Never null. Readers add what they find.
    const std::shared_ptr<SalvagedRecords>& salvaged(std::size_t broker) const;

  private:
    struct Disk {
        std::vector<File> files;
        std::shared_ptr<SalvagedRecords> salvaged;
    };
    mutable std::map<std::size_t, Disk> disks_;  // by broker, created on first use
};

}  // namespace mortar::sim
