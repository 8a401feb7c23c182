// durable_ledger: the entries of the delivery ledger that a power loss would leave on each broker. It shares no parser with core.
// Format: docs/file-formats.md, "Delivery ledger".
#pragma once

#include <map>
#include <set>

#include "sim/base/checker.h"
#include "sim/model/events.h"

namespace mortar::sim {

class DurableLedger {
  public:
    explicit DurableLedger(const WorldView& world) : world_(world), disks_(world.durable.size()) {}

    // Reads every disk. The new leader may compact the ledger before a deposed one receives its last confirmations.
    void on_term_started();
    // Ask before this epoch's leader compacts the ledger: cursors are not decoded.
    bool is_on_majority(std::uint64_t leader_epoch, const model::LedgerEntry& entry);
    void on_disk_replaced(std::size_t broker) { disks_[broker] = {}; }

  private:
    using Key = std::pair<std::uint64_t, model::LedgerEntry>;
    struct Disk {
        std::map<std::string, LogFollower> logs;  // by directory name
        std::set<Key> entries;

        void read_on(const Image& image);
        void add(std::uint32_t leader_epoch, ByteSpan record);
        void add(const SalvagedRecords& salvaged, std::uint64_t leader_epoch);
    };
    enum class Read : std::uint8_t { NOTHING, ON, FROM_START };

    bool holds(std::size_t broker, const Key& key, Read read);

    const WorldView& world_;
    std::vector<Disk> disks_;  // by broker
};

}  // namespace mortar::sim
