#include "sim/observe/durable_ledger.h"

#include <cstdlib>
#include <optional>
#include <vector>

#include "core/base/bytes.h"
#include "sim/image/journal_view.h"
#include "sim/image/salvaged_records.h"

namespace mortar::sim {
namespace {

constexpr const char* LEDGER_DIRECTORY = "topics/65535";

// The same entry for `count` sequences in a row.
struct EntryRun {
    model::LedgerEntry first;
    std::uint64_t count = 1;
    ByteSpan cursor = {};  // a CURSOR has no entries
};

// Skips DELIVER. A SKIP is one entry, at its first sequence.
// Nothing if the value is no ledger record: a misdirected write can put another log's records into the ledger's files.
std::optional<std::vector<EntryRun>> parse_ledger_record(ByteSpan value) {
    using enum model::LedgerEntry::Type;
    constexpr std::uint8_t VERSION = 1;
    constexpr std::uint8_t CURSOR = 7;
    constexpr std::uint8_t EXPIRED_LONG = 10;
    ByteReader reader(value);
    if (reader.u8() != VERSION) return std::nullopt;
    std::vector<EntryRun> runs;
    while (!reader.failed() && !reader.finished()) {
        const std::uint8_t type = reader.u8();
        if (type == 0 || type > static_cast<std::uint8_t>(DEFER)) return std::nullopt;
        model::LedgerEntry entry;
        entry.group = reader.u16();
        entry.partition = reader.u16();
        if (type == CURSOR) {
            runs.push_back({entry, 0, reader.bytes(reader.u32())});
            continue;
        }
        entry.type = static_cast<model::LedgerEntry::Type>(type);
        entry.sequence = reader.u64();
        std::uint64_t count = entry.type == DELIVER || entry.type == ACK || entry.type == EXPIRED ||
                                      entry.type == DEFER
                                  ? reader.u32()
                                  : 1;
        if (entry.type == DELIVER) {
            (void)reader.u16();
            continue;
        }
        if (type == EXPIRED_LONG) {
            entry.type = EXPIRED;
            count = reader.u64();
        }
        if (entry.type == INTENT) (void)reader.u64();
        if (entry.type == SKIP) entry.count = reader.u64();
        if (entry.type == FAIL) {
            entry.failures = reader.u16();
            entry.next = static_cast<model::Next>(reader.u8());
        }
        if (entry.type == DEFER) {
            entry.failures = reader.u16();
            entry.next = model::Next::WAIT;
            entry.due_unix_ms = reader.u64();
        }
        runs.push_back({entry, count});
    }
    if (reader.failed()) return std::nullopt;
    return runs;
}

}  // namespace

void DurableLedger::on_term_started() {
    if (disks_.size() == 1) return;  // a single broker is never deposed
    for (std::size_t broker = 0; broker < disks_.size(); ++broker)
        disks_[broker].read_on(world_.durable[broker]);
}

bool DurableLedger::is_on_majority(std::uint64_t leader_epoch, const model::LedgerEntry& entry) {
    const Key key{leader_epoch, entry};
    for (const Read read : {Read::NOTHING, Read::ON, Read::FROM_START}) {
        const auto find = [&](std::size_t broker) {
            return holds(broker, key, read) ? std::optional(LeaderEpoch(leader_epoch))
                                            : std::nullopt;
        };
        if (world_.is_on_majority(find)) return true;
    }
    return false;
}

bool DurableLedger::holds(std::size_t broker, const Key& key, Read read) {
    Disk& disk = disks_[broker];
    if (disk.entries.contains(key)) return true;
    if (read == Read::NOTHING) return false;
    if (read == Read::FROM_START) {
        // The reader stops at corruption, which may have come after the sync.
        if (world_.corruptions.has_file(broker)) {
            SalvagedRecords& salvaged = *world_.corruptions.salvaged(broker);
            for (const PartitionKey log : world_.corruptions.logs(broker)) {
                if (log.topic_id == LEDGER_TOPIC) salvaged.add_log(world_.durable[broker], log);
            }
            disk.add(salvaged, key.first);
            if (disk.entries.contains(key)) return true;
        }
        disk.logs.clear();
    }
    disk.read_on(world_.durable[broker]);
    if (disk.entries.contains(key)) return true;
    const ReplacedDisk* replaced =
        read == Read::FROM_START ? world_.disk_before_blank(broker, ledger_log(1)) : nullptr;
    if (replaced == nullptr) return false;
    Disk earlier;
    earlier.read_on(replaced->logs);
    if (replaced->salvaged != nullptr) earlier.add(*replaced->salvaged, key.first);
    return earlier.entries.contains(key);
}

// Corruption may have put one log's records into the files of another.
std::optional<Seen> DurableLedger::take_wrong_cursor() {
    for (std::size_t broker = 0; broker < disks_.size(); ++broker) {
        std::optional<Seen> wrong = disks_[broker].cursors.take_finding();
        if (wrong && !world_.corruptions.has_file(broker)) return wrong;
    }
    return std::nullopt;
}

void DurableLedger::Disk::add(std::uint32_t leader_epoch, ByteSpan record,
                              std::optional<CursorAudit::Position> position) {
    const std::optional<std::vector<EntryRun>> runs = parse_ledger_record(record);
    if (!runs) return;
    for (auto [entry, count, cursor] : *runs) {
        if (position) {
            ++position->event;
            if (cursor.empty()) {
                cursors.on_entries(*position, entry, count);
            } else {
                cursors.on_cursor(*position, entry.group, entry.partition, cursor);
            }
        }
        for (; count > 0; --count, ++entry.sequence)
            entries.emplace(leader_epoch, entry);
    }
}

void DurableLedger::Disk::add(const SalvagedRecords& salvaged, std::uint64_t leader_epoch) {
    for (const SalvagedRecords::LedgerRecord& record : salvaged.ledger()) {
        if (record.leader_epoch == leader_epoch) add(record.leader_epoch, record.value);
    }
}

void DurableLedger::Disk::read_on(const Image& image) {
    std::vector<std::string> names = image.names(LEDGER_DIRECTORY);
    if (image.journal != nullptr) image.journal->refresh(image);
    JournalView own;
    if (image.journal == nullptr) own.refresh(image);
    for (const PartitionKey log : (image.journal != nullptr ? *image.journal : own).logs()) {
        if (log.topic_id == LEDGER_TOPIC) names.push_back(std::to_string(log.partition.value));
    }
    for (const std::string& name : names) {
        const std::uint64_t generation = std::strtoull(name.c_str(), nullptr, 10);
        const auto on_value = [this, generation](const SeenRecord& record, ByteSpan value) {
            add(record.leader_epoch, value,
                CursorAudit::Position{record.leader_epoch, generation, record.sequence, 0,
                                      record.timestamp_unix_ms});
        };
        const std::string directory = LEDGER_DIRECTORY + ("/" + name);
        (void)logs.try_emplace(name, directory, on_value).first->second.advance(image);
    }
}

}  // namespace mortar::sim
