// Controller carries out on the leader what Kafka clients may ask of any node: reading current metadata, creating a topic by using
// it, and changing its retention. A follower calls the leader, and then waits until its own catalog is as recent as the leader's was.
// The caller checks permissions.
// Errors:   those of Gate::check and TopicAdmin; QUORUM_LOST if the leader does not respond, which leaves the outcome unknown.
// Suspends: what takes Fiber&.
#pragma once

#include "core/kafka/brokers.h"
#include "core/kafka/term.h"

namespace mortar::kafka {

class Controller {
  public:
    Controller(const NodeParts& node, NodeId self, const Terms& terms, Brokers& brokers);

    // Afterwards the catalog holds all that was committed before the call. Returns the nodes that are in sync, the leader first.
    // It waits for an election, because some clients retry only three times, and kcat exits when every node has refused it.
    Result<std::vector<NodeId>> catch_up(Fiber& fiber);
    // These take native names.
    Result<void> create_topic(Fiber& fiber, const std::string& topic);
    Result<void> set_retention(Fiber& fiber, const std::string& topic,
                               const RetentionChange& change);

    void on_catalog_changed() { catalog_changed_.notify_all(); }
    // After the peer links have stopped.
    void stop(Fiber& fiber) { serving_.cancel_and_join(fiber); }

  private:
    enum class Kind : std::uint8_t { OUTCOME = 0, CATCH_UP = 1, CREATE = 2, SET_RETENTION = 3 };
    struct Order {
        Kind kind = Kind::CATCH_UP;
        std::string topic = {};
        RetentionChange change = {};
    };
    struct Outcome {
        MutationId last_mutation;
        std::vector<NodeId> in_sync;
    };

    Result<Outcome> run(Fiber& fiber, const Order& order);
    Result<Outcome> run_here(Fiber& fiber, const Order& order);
    Result<Outcome> call(Fiber& fiber, NodeId leader, const Order& order);
    Result<void> on_call(NodeId from, ByteSpan bytes);
    void respond(NodeId to, std::uint64_t call_id, const Result<Outcome>& outcome) const;
    static Result<Outcome> read_outcome(Reader& in);

    NodeParts node_;
    NodeId self_;
    const Terms& terms_;
    Brokers& brokers_;
    std::uint64_t
        next_call_id_;  // starts at random, so that a response to an earlier process matches nothing
    std::map<std::uint64_t, Ticket<Result<Outcome>>> calls_;
    Event catalog_changed_;
    Group serving_;
};

}  // namespace mortar::kafka
