// log_views: every partition log of every broker, as a reader with a god's eye finds it, shown to the checkers.
// Shape:    note() learns from a broker which logs there are; show() lets the checkers see one broker's copies, and keeps how
//           long they are. In a copy whose bits flipped at rest, what the disk held before stands in for the records
//           that cannot be read, because its broker may not have met the damage yet.
// Owns:     nothing of the world; brokers, checkers and view outlive it.
// Source:   design 6 (checkers 2, 3, 9).
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "sim/base/broker_node.h"
#include "sim/base/checker.h"

namespace mortar::sim {

// Of a segment, topics/<topic_id>/<partition>/...; nothing for another file.
std::optional<PartitionKey> log_of_path(const std::string& path);

class LogViews {
  public:
    using Brokers = std::vector<std::unique_ptr<BrokerNode>>;
    LogViews(const WorldView& world, const Brokers& brokers,
             std::vector<std::unique_ptr<Checker>>& checkers)
        : world_(world), brokers_(brokers), checkers_(checkers) {}

    void note(const Broker& broker);
    void show(const BrokerNode& broker, const Image& image);
    // As shown last.
    const std::map<PartitionKey, Sequence>& last_sequences() const { return last_sequences_; }

    // Every broker holds durably as many records as were shown last; what had rotted is repaired. They are the same ones only
    // where the leader has taken the broker in.
    bool are_level() const;
    std::string describe() const;
    // Shows all copies side by side, up to what was shown last.
    void compare();
    // The same for the logs of which no replica has been corrupted.
    void compare_intact();

  private:
    using Records = std::map<std::uint64_t, SeenRecord>;
    // What a reader of one image finds in a log, from its first record on.
    struct Copy {
        LogFollower log;
        std::vector<SeenRecord> found;
    };
    enum class Reader : std::uint8_t { SHOWN, DURABLE };

    void compare(PartitionKey key, Sequence last);
    // Read again from the first segment that has changed.
    const Copy& copy_in(const Image& image, std::size_t broker, Reader reader,
                        PartitionKey key) const;
    const Copy& durable_copy(BrokerNode& broker, PartitionKey key) const {
        return copy_in(broker.durable_image(), broker.index(), Reader::DURABLE, key);
    }
    // Nothing if the broker does not know where that log ends.
    std::optional<Records> without_damage(const BrokerNode& broker, const Image& image,
                                          PartitionKey key, Records readable) const;
    Sequence durable_through(BrokerNode& broker, PartitionKey key) const;
    std::vector<SeenRecord> what_others_hold(const BrokerNode& broker, PartitionKey key,
                                             std::uint64_t last_sequence) const;
    bool is_rotten(const BrokerNode& broker, PartitionKey key) const {
        return world_.rotten.contains({broker.index(), key});
    }

    const WorldView& world_;
    const Brokers& brokers_;
    std::vector<std::unique_ptr<Checker>>& checkers_;
    std::vector<PartitionKey> keys_;
    std::set<TopicId> internal_topics_;
    std::map<PartitionKey, Sequence> last_sequences_;
    mutable std::map<std::tuple<std::size_t, Reader, PartitionKey>, Copy> copies_;
};

}  // namespace mortar::sim
