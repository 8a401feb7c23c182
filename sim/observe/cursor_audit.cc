#include "sim/observe/cursor_audit.h"

#include <fmt/format.h>

#include "io-sim/sim_cpu.h"
#include "sim/observe/model_events.h"

namespace mortar::sim {
namespace {

// A later entry may have settled the message, or counted another failure.
bool cursor_holds(const model::Progress& cursor, const model::LedgerEntry& entry) {
    using enum model::LedgerEntry::Type;
    if (entry.sequence >= cursor.next_first) return false;
    const auto found = cursor.unsettled.find(entry.sequence);
    if (found == cursor.unsettled.end()) return true;
    const model::Progress::Unsettled& message = found->second;
    if (entry.type == INTENT) return message.has_intent;
    if (entry.type != FAIL && entry.type != DEFER) return false;
    return message.failures >= entry.failures &&
           (entry.next != model::Next::DIE || message.next == model::Next::DIE);
}

}  // namespace

void CursorAudit::on_entries(const Position& position, const model::LedgerEntry& first,
                             std::uint64_t count) {
    recent_[{first.group, first.partition}].push_back({position, first, count});
}

void CursorAudit::on_cursor(const Position& position, std::uint64_t group, std::uint64_t partition,
                            ByteSpan bytes) {
    const WorkScope unmetered(nullptr);  // a checker may ask from a broker's fiber
    std::vector<Entries>& recent = recent_[{group, partition}];
    ByteReader reader(bytes);
    const Result<Cursor> decoded = Cursor::decode(reader);
    if (!decoded.ok()) {
        finding_ = Seen{fmt::format("that of group {} does not decode", group)};
        return;
    }
    const model::Progress cursor = to_model(*decoded);
    // By sequence. A message can be deferred more than once, also without a further failure.
    std::map<std::uint64_t, std::pair<Position, std::uint64_t>> last_due_times;
    for (const auto& [at, first, count] : recent) {
        if (at.leader_epoch != position.leader_epoch || at > position) continue;
        for (model::LedgerEntry entry = first; entry.sequence < first.sequence + count;
             ++entry.sequence) {
            if (entry.type == model::LedgerEntry::Type::DEFER) {
                auto& last = last_due_times[entry.sequence];
                last = std::max(last, {at, entry.due_unix_ms});
            }
            if (cursor_holds(cursor, entry)) continue;
            finding_ = Seen{fmt::format(
                "in generation {}, that of group {} and partition {} lacks the entry of type {} "
                "for sequence {}: {}",
                position.generation, group, partition, static_cast<int>(entry.type), entry.sequence,
                cursor.describe())};
            return;
        }
    }
    for (const auto& [sequence, message] : cursor.unsettled) {
        const auto last = last_due_times.find(sequence);
        if (message.next != model::Next::WAIT || last == last_due_times.end()) continue;
        const auto& [deferred_at, due_unix_ms] = last->second;
        // This disk may lack the end of the previous generation, in which the message came due and was deferred again.
        const bool may_be_deferred_again = deferred_at.generation < position.generation &&
                                           due_unix_ms <= position.written_unix_ms &&
                                           due_unix_ms < message.due_unix_ms;
        if (message.due_unix_ms == due_unix_ms || may_be_deferred_again) continue;
        finding_ = Seen{fmt::format(
            "in generation {}, that of group {} and partition {} has sequence {} due at {}, not {}",
            position.generation, group, partition, sequence, message.due_unix_ms, due_unix_ms)};
    }
    std::erase_if(recent, [&position](const Entries& each) { return each.position < position; });
}

}  // namespace mortar::sim
