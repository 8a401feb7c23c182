// 151: whenever the catalog changes, the objects in use are in the store and cover every retained sequence that it calls uploaded.
// Each holds exactly the log's records, and its index record and its lists of aborted transactions are true.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/checkers/store_checker.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

class ObjectsComplete final : public StoreChecker {
  public:
    explicit ObjectsComplete(const StoreScene& scene) : StoreChecker(151, scene) {}

    void on_changed(PartitionKey log, const ObjectWatch::Partition& partition) override {
        if (partition.is_deleted) return;
        const PartitionTier& state = partition.state;
        std::uint64_t covered = partition.trimmed.value;
        const SeenEntry* previous = nullptr;
        for (Sequence next = state.index_expired.next(); next <= state.index_last;
             next = next.next()) {
            const auto found = partition.entries.find(next);
            expect(found != partition.entries.end(), COVERS, log, covered + 1,
                   "has an index record that no disk holds intact");
            if (found == partition.entries.end()) return;
            const SeenEntry& entry = found->second;
            expect(previous == nullptr || entry.first > previous->last, "the objects in use ascend",
                   log, entry.first, "is in two objects");
            expect(entry.first <= covered + 1, COVERS, log, covered + 1, "is in no object");
            if (previous != nullptr && !judged_.contains(entry.name))
                judge_running_totals(log, *previous, entry);
            previous = &entry;
            covered = std::max(covered, entry.last);
            if (entry.last > partition.trimmed.value) judge_object(log, partition, entry);
        }
        expect(covered >= std::max(state.uploaded_through, state.local_after).value, COVERS, log,
               covered + 1, "is in no object");
        judge_counts(log, partition);
    }

  private:
    static constexpr const char* COVERS =
        "the objects and the local log cover every retained record";
    static constexpr const char* TRUE_INDEX = "an index record describes its object";

    // Size limits, age limits and searches by time rely on them.
    void judge_running_totals(PartitionKey log, const SeenEntry& previous, const SeenEntry& entry) {
        SeenTotals sum = previous.before;
        for (const SeenEntry::Block& block : previous.blocks) {
            const SeenTotals& more = block.totals;
            sum = {sum.record_count + more.record_count, sum.record_bytes + more.record_bytes,
                   sum.kafka_bytes + more.kafka_bytes,
                   std::max(sum.highest_stored_unix_ms, more.highest_stored_unix_ms),
                   std::max(sum.highest_event_unix_ms, more.highest_event_unix_ms)};
        }
        expect(entry.before == sum &&
                   entry.bytes_before == previous.bytes_before + previous.size_bytes,
               "an index record continues the totals of the one before it", log, entry.first,
               "begins an object with others");
    }

    void judge_object(PartitionKey log, const ObjectWatch::Partition& partition,
                      const SeenEntry& entry) {
        const SimBucket::Object* object = scene_.bucket.find(entry.name);
        expect(object != nullptr, COVERS, log, entry.last, "is in an object that the store lacks");
        if (object == nullptr || !judged_.insert(entry.name).second) return;
        MORTAR_SOMETIMES(true, "objects: one is taken into use");
        const std::optional<std::vector<SeenBlock>> blocks = parse_object(*object->written, entry);
        expect(blocks.has_value(), TRUE_INDEX, log, entry.first, "begins an object that differs");
        for (std::size_t i = 0; blocks && i < blocks->size(); ++i) {
            for (const SeenRecord& message : (*blocks)[i].messages) {
                judge_message(log, entry, entry.blocks[i], message);
                if (message.sequence > partition.trimmed.value && !message.is_gap)
                    judge_outcome(log, entry, (*blocks)[i], message);
            }
        }
    }

    void judge_message(PartitionKey log, const SeenEntry& entry, const SeenEntry::Block& block,
                       const SeenRecord& message) {
        const std::uint64_t sequence = message.sequence;
        expect(scene_.history.find(log, sequence) == message,
               "an object holds the log's records unchanged", log, sequence,
               "differs in the store");
        const auto run = entry.leader_epochs.upper_bound(sequence);
        expect(run != entry.leader_epochs.begin() && std::prev(run)->second == message.leader_epoch,
               TRUE_INDEX, log, sequence, "has another leader epoch");
        // An imported record counts as stored at its own timestamp.
        const bool is_imported = message.is_from_kafka && message.first_timestamp_unix_ms != 0;
        expect(
            message.is_gap || is_imported ||
                std::cmp_less_equal(message.timestamp_unix_ms, block.totals.highest_stored_unix_ms),
            TRUE_INDEX, log, sequence, "was stored after the latest time of its block");
        expect(!message.is_from_kafka || message.is_plain() ||
                   message.event_unix_ms <= block.totals.highest_event_unix_ms,
               TRUE_INDEX, log, sequence, "has a timestamp above the highest of its block");
    }

    void judge_outcome(PartitionKey log, const SeenEntry& entry, const SeenBlock& block,
                       const SeenRecord& message) {
        if (!message.is_transactional) return;
        const SeenMarker outcome = scene_.history.outcome_of(log, message);
        const auto abort = std::ranges::find_if(block.aborts, [&message](const SeenAbort& each) {
            return each.producer_id == message.producer_id && each.first <= message.sequence &&
                   message.sequence < each.marker;
        });
        const bool is_listed = abort != block.aborts.end();
        MORTAR_SOMETIMES(is_listed && abort->marker > entry.last,
                         "objects: an aborted transaction ends in a later one");
        expect(outcome != SeenMarker::NONE, "an object holds no open transaction", log,
               message.sequence, "has no marker yet");
        expect(is_listed == (outcome == SeenMarker::ABORT),
               "a block lists exactly the aborted transactions of its records", log,
               message.sequence, is_listed ? "was committed" : "was aborted");
    }

    // Size limits and the operator rely on them.
    void judge_counts(PartitionKey log, const ObjectWatch::Partition& partition) {
        std::uint64_t bytes = 0;
        for (const SeenEntry* entry : partition.in_use())
            bytes += entry->size_bytes;
        judge(bytes == partition.state.live_bytes(), "the catalog counts the objects in use", [&] {
            return Seen{fmt::format("partition {} has {} bytes in them, and not {}", name_of(log),
                                    bytes, partition.state.live_bytes())};
        });
    }

    void expect(bool holds, const char* promise, PartitionKey log, std::uint64_t sequence,
                const char* otherwise) {
        judge(holds, promise, [&] {
            return Seen{
                fmt::format("partition {} sequence {} {}", name_of(log), sequence, otherwise),
                about(log, sequence)};
        });
    }

    std::set<std::string> judged_;
};

}  // namespace

std::unique_ptr<StoreChecker> make_object_checker(const StoreScene& scene) {
    return std::make_unique<ObjectsComplete>(scene);
}

}  // namespace mortar::sim
