// Term is the listener's state while this node leads, and Terms keeps the current one.
// Owns:     a request holds its Term until it ends, and the next term begins only when all have let go.
// Errors:   those of Gate::check.
#pragma once

#include "core/kafka/coordinator.h"
#include "core/replica/node.h"
#include "core/session/gate.h"

namespace mortar::kafka {

// All outlive the listener.
struct NodeParts {
    Env& env;
    const Gate& gate;
    const ReplicaNode& replica;
    MetadataLog& metadata;
    PartitionTable& partitions;
    TopicKeeper& keeper;
    Journal& journal;
};

struct Term {
    Term(const NodeParts& node, Serving& services, RetentionService& retention_service,
         const Coordinator::Options& options);

    // False until a new leader has committed what it inherited. The end of the range may then be below one that consumers have seen.
    bool knows_end(const TopicView::Range& range) const {
        return range.last >= range.partition->inherited_end(leader_epoch);
    }

    LeaderEpoch leader_epoch;
    Serving& serving;
    RetentionService& retention;
    TopicView view;
    TopicReader reader;
    Coordinator coordinator;
    Event ended;
    // The partition counts of topics that were refused because they asked for compaction, by native name. MirrorMaker and Spring
    // go on to use such a topic, and need it to have those partitions.
    std::map<std::string, std::uint16_t> declared_counts;
};

class Terms final : public TermListener {
  public:
    Terms(const NodeParts& node, Coordinator::Options options, bool has_listener = true);

    // Only while this node holds the lease.
    Result<std::shared_ptr<Term>> enter() const;
    // Null while this node does not lead. Valid until the next suspension.
    const Term* current() const { return node_.gate.serving() == nullptr ? nullptr : term_.get(); }

    void on_term_started(Serving& serving, RetentionService& retention, Group& fibers) override;
    void on_term_ended() override;
    void on_term_closed() override;

  private:
    NodeParts node_;
    Coordinator::Options options_;
    bool has_listener_;
    std::unique_ptr<Term> term_;
};

}  // namespace mortar::kafka
