#include "sim/observe/log_views.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/image/replica_marks.h"
#include "sim/image/salvaged_records.h"

namespace mortar::sim {
namespace {

// The records of an internal topic look like those of clients.
void mark_as_brokers_own(std::map<std::uint64_t, SeenRecord>& records,
                         std::vector<SeenRecord>& found) {
    for (auto& [sequence, record] : records)
        record.is_published = record.is_from_kafka = false;
    for (SeenRecord& record : found)
        record.is_published = record.is_from_kafka = false;
}

}  // namespace

std::optional<PartitionKey> log_of_path(const std::string& path) {
    if (path.find(".seg") == std::string::npos) return std::nullopt;
    return log_of_folder(std::string_view(path).substr(0, path.rfind('/')));
}

void LogViews::note(const Broker& broker) {
    keys_.clear();
    for (const auto& [topic_id, topic] : broker.catalog().topics()) {
        if (topic.is_internal()) internal_topics_.insert(topic_id);
        for (std::uint16_t p = 0; p < topic.partition_count; ++p)
            keys_.push_back({topic_id, PartitionIndex(p)});
    }
    const LedgerGenerations& ledger = broker.catalog().ledger();
    for (std::uint64_t generation = ledger.first; generation <= ledger.last; ++generation)
        keys_.push_back(ledger_log(generation));
}

const LogViews::Copy& LogViews::copy_in(const Image& image, std::size_t broker, Reader reader,
                                        PartitionKey key) const {
    const auto place = std::tuple(broker, reader, key);
    auto at = copies_.find(place);
    if (at == copies_.end()) {
        LogFollower log(partition_folder(key.topic_id.value, key.partition.value));
        at = copies_.emplace(place, Copy{std::move(log), {}}).first;
    }
    Copy& copy = at->second;
    const std::uint64_t from = copy.log.forget_changed(image);
    if (from == LogFollower::NOTHING_CHANGED) return copy;
    std::erase_if(copy.found, [from](const SeenRecord& record) { return record.sequence >= from; });
    const std::vector<SeenRecord> more = copy.log.advance(image);
    copy.found.insert(copy.found.end(), more.begin(), more.end());
    return copy;
}

// All records up to it are there: the reader goes on behind a bad one.
Sequence LogViews::durable_through(BrokerNode& broker, PartitionKey key) const {
    // The removal of trimmed segments is not synced, so they can make a log with a corrupt start file look whole.
    if (is_rotten(broker, key)) {
        const Image image = broker.durable_image();
        const std::string start =
            partition_folder(key.topic_id.value, key.partition.value) + "/start.mqs";
        if (!image.read(start, 0, 1).empty() && read_start_file(image, start).sequence == 0)
            return Sequence(0);
        // The journal's copy of a corrupt record is no repair: the cleaner frees it, for the segment is believed to have it.
        const auto masked = durable_copy(broker, key).log.masked_by_journal(image);
        if (masked) return Sequence(*masked - 1);
    }
    std::uint64_t through = 0;
    for (const auto& [sequence, record] : durable_copy(broker, key).log.records()) {
        if (record.first() != through + 1) break;
        through = sequence;
    }
    return Sequence(through);
}

std::optional<LogViews::Records> LogViews::without_damage(const BrokerNode& broker,
                                                          const Image& image, PartitionKey key,
                                                          Records readable) const {
    const PartitionLog* log =
        broker.is_ready() ? brokers_[broker.index()]->broker()->partition_log(key) : nullptr;
    if (log == nullptr || log->failure()) return std::nullopt;
    // The original tells what was synced, and this image may hold more.
    SalvagedRecords salvaged = *world_.corruptions.salvaged(broker.index());
    salvaged.add_log(image, key);
    if (const auto trimmed = image.trimmed->find(key); trimmed != image.trimmed->end())
        readable.insert(trimmed->second.begin(), trimmed->second.end());
    // Beyond what is synced, the original may have records that were truncated since.
    salvaged.fill_holes(key, log->flushed_sequence(), readable);
    MORTAR_SOMETIMES(true, "observer: a corrupt replica is checked around its damage");
    return readable;
}

void LogViews::show(const BrokerNode& broker, const Image& image) {
    last_sequences_.clear();
    // A leader neither serves these nor claims to have them. Each is shown again by the leader that brings it back.
    const std::set<PartitionKey> offline =
        broker.replica_view().is_leader ? read_marks(image).left_out : std::set<PartitionKey>();
    for (const PartitionKey key : keys_) {
        const Copy& copy = copy_in(image, broker.index(), Reader::SHOWN, key);
        const Records* records = &copy.log.records();
        const std::vector<SeenRecord>* found = &copy.found;
        const std::optional<Records> patched =
            is_rotten(broker, key) ? without_damage(broker, image, key, *records) : std::nullopt;
        std::vector<SeenRecord> found_in_patched;
        if (patched) {
            for (const auto& [sequence, record] : *patched)
                found_in_patched.push_back(record);
            records = &*patched;
            found = &found_in_patched;
        }
        const std::vector<SeenRecord> more =
            what_others_hold(broker, key, records->empty() ? 0 : records->rbegin()->first);
        Records records_with_more;
        std::vector<SeenRecord> found_with_more;
        const bool is_internal = internal_topics_.contains(key.topic_id);
        if (!more.empty() || is_internal) {
            records_with_more = *records;
            found_with_more = *found;
            for (const SeenRecord& record : more) {
                records_with_more.emplace(record.sequence, record);
                found_with_more.push_back(record);
            }
            if (is_internal) mark_as_brokers_own(records_with_more, found_with_more);
            records = &records_with_more;
            found = &found_with_more;
        }
        last_sequences_[key] = Sequence(records->empty() ? 0 : records->rbegin()->first);
        MORTAR_SOMETIMES(offline.contains(key), "observer: the leader has a log offline");
        if ((is_rotten(broker, key) && !patched) || offline.contains(key)) continue;
        for (auto& checker : checkers_)
            checker->on_log_view(key, *records, *found);
    }
}

// A record is committed, and its PUB answered, once a majority of the nodes has it: the leader's own disk may be the last one. That can
// only be one of its own term: what is older it has synced before it took office, and at the same place one that is not
// installed yet may have what a deposed leader left there. A copy that has rotted shows nothing.
std::vector<SeenRecord> LogViews::what_others_hold(const BrokerNode& broker, PartitionKey key,
                                                   std::uint64_t last_sequence) const {
    const ReplicaView view = broker.replica_view();
    if (!view.is_leader) return {};
    std::vector<const Records*> others;
    const BrokerSet voters = world_.voters_in(view.leader_epoch);
    std::size_t needed_count = voters.count() / 2 + 1;
    for (const auto& other : brokers_) {
        if (other.get() == &broker || !voters[other->index()]) continue;
        if (!is_rotten(*other, key)) {
            others.push_back(&durable_copy(*other, key).log.records());
        } else if (needed_count > 1) {
            --needed_count;
        }
    }
    std::vector<SeenRecord> committed;
    for (std::uint64_t next = last_sequence + 1;; next = committed.back().sequence + 1) {
        std::vector<const SeenRecord*> copies;
        for (const Records* other : others) {
            if (const SeenRecord* held = find_covering(*other, next)) copies.push_back(held);
        }
        if (copies.size() < needed_count) return committed;
        const std::size_t stale_count = std::erase_if(copies, [&view](const SeenRecord* held) {
            return held->leader_epoch != view.leader_epoch.value;
        });
        MORTAR_SOMETIMES(stale_count > 0,
                         "observer: a follower holds a stale record beyond the leader's end");
        if (copies.size() < needed_count) return committed;
        MORTAR_SOMETIMES(others.size() == 1, "observer: only one intact follower shows a record");
        committed.push_back(*copies.front());
    }
}

bool LogViews::are_level() const {
    for (BrokerNode* broker : present_brokers(brokers_)) {
        if (!broker->serving) return false;
    }
    for (const auto& [key, last] : last_sequences_) {
        // What was shown of a leader's rotten copy ends at the damage: the whole ones say how much it must have again.
        std::optional<Sequence> whole;
        std::optional<Sequence> rotten;
        for (BrokerNode* broker : present_brokers(brokers_)) {
            const Sequence through = durable_through(*broker, key);
            if (through < last) return false;
            std::optional<Sequence>& least = is_rotten(*broker, key) ? rotten : whole;
            least = std::min(least.value_or(through), through);
        }
        if (whole && rotten && *rotten < *whole) return false;
    }
    return true;
}

std::string LogViews::describe() const {
    std::string text;
    for (BrokerNode* broker : present_brokers(brokers_)) {
        text += broker->name() + (broker->serving ? ":" : " (does not serve):");
        for (const auto& [key, last] : last_sequences_) {
            text += fmt::format(" {}/{} {} of {}", key.topic_id.value, key.partition.value,
                                durable_through(*broker, key).value, last.value);
        }
        text += "; ";
    }
    return text;
}

void LogViews::compare() {
    for (const auto& [key, last] : last_sequences_)
        compare(key, last);
}

void LogViews::compare_intact() {
    for (const auto& [key, last] : last_sequences_) {
        if (std::ranges::none_of(brokers_, [&](const auto& each) { return is_rotten(*each, key); }))
            compare(key, last);
    }
}

void LogViews::compare(PartitionKey key, Sequence last) {
    std::vector<ReplicaLog> logs;
    for (BrokerNode* broker : present_brokers(brokers_))
        logs.push_back({broker->index(), &durable_copy(*broker, key).log.records()});
    for (auto& checker : checkers_)
        checker->on_replica_logs(key, last, logs);
}

}  // namespace mortar::sim
