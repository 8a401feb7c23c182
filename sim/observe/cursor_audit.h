// CursorAudit compares each cursor in one broker's ledger with the entries that the same leader has written before it.
// A new generation of the ledger replaces those entries, so a wrong cursor would otherwise show only after a failover.
#pragma once

#include "sim/base/checker.h"
#include "sim/model/events.h"

namespace mortar::sim {

class CursorAudit {
  public:
    struct Position {
        std::uint64_t leader_epoch = 0;
        std::uint64_t generation = 0;
        std::uint64_t record = 0;
        std::uint64_t event = 0;
        std::uint64_t written_unix_ms = 0;  // the record's timestamp
        auto operator<=>(const Position&) const = default;
    };

    // Events may come in any order, and more than once. Those that come after their cursor are not compared with it.
    void on_entries(const Position& position, const model::LedgerEntry& first, std::uint64_t count);
    void on_cursor(const Position& position, std::uint64_t group, std::uint64_t partition,
                   ByteSpan bytes);
    std::optional<Seen> take_finding() { return std::exchange(finding_, std::nullopt); }

  private:
    struct Entries {
        Position position;
        model::LedgerEntry first;
        std::uint64_t count = 1;
    };

    // Since the last cursor, by group and partition.
    std::map<std::pair<std::uint64_t, std::uint64_t>, std::vector<Entries>> recent_;
    std::optional<Seen> finding_;
};

}  // namespace mortar::sim
