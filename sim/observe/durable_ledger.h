// durable_ledger: the entries of the delivery ledger that a power loss would leave on each broker. It shares no parser of entries with core.
// Format: docs/file-formats.md, "Delivery ledger".
#pragma once

#include <map>
#include <set>

#include "sim/base/checker.h"
#include "sim/model/events.h"
#include "sim/observe/cursor_audit.h"

namespace mortar::sim {

class DurableLedger {
  public:
    explicit DurableLedger(const WorldView& world) : world_(world), disks_(world.durable.size()) {}

    // Reads every disk. The new leader may compact the ledger before a deposed one receives its last confirmations.
    void on_term_started();
    // Ask before this epoch's leader compacts the ledger: a cursor does not count as its entries.
    bool is_on_majority(std::uint64_t leader_epoch, const model::LedgerEntry& entry);
    void on_disk_replaced(std::size_t broker) { disks_[broker] = {}; }
    // A cursor that was read since the last call, and that contradicts the entries before it.
    std::optional<Seen> take_wrong_cursor();

  private:
    using Key = std::pair<std::uint64_t, model::LedgerEntry>;
    struct Disk {
        std::map<std::string, LogFollower> logs;  // by directory name
        std::set<Key> entries;
        CursorAudit cursors;

        void read_on(const Image& image);
        void add(std::uint32_t leader_epoch, ByteSpan record,
                 std::optional<CursorAudit::Position> position = {});
        void add(const SalvagedRecords& salvaged, std::uint64_t leader_epoch);
    };
    enum class Read : std::uint8_t { NOTHING, ON, FROM_START };

    bool holds(std::size_t broker, const Key& key, Read read);

    const WorldView& world_;
    std::vector<Disk> disks_;  // by broker
};

}  // namespace mortar::sim
