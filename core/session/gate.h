// gate: may a client be served by this node now, and by what.
// Shape:    Serving is what exists only while this node leads. A session enters with each request and lets go of it when the
//           request is answered: the parts live as long as somebody holds it.
// Errors:   check: STALE_LEADER_EPOCH with the hint, LEASE_EXPIRED, IN_SYNC_REPLICAS_NOT_ENOUGH, QUORUM_LOST.
// Suspends: await_leader.
// Source:   contract R2, R3, R4, 8 (levels).
#pragma once

#include <memory>

#include "core/backup/backup_source.h"
#include "core/deliver/delivery.h"
#include "core/produce/pace.h"
#include "core/produce/publish.h"
#include "core/service/group_directory.h"
#include "core/session/declare.h"
#include "core/session/query.h"

namespace mortar {

class ImportHandler;

struct Serving {
    Delivery& delivery;
    Publisher& publisher;
    TopicAdmin& topics;
    DeclareHandler& declare;
    QueryHandler* queries = nullptr;
    MetadataLog* metadata = nullptr;
    BackupSource* backups = nullptr;
    GroupDirectory* groups = nullptr;
    MessageReader* messages = nullptr;
    ImportHandler* imports = nullptr;
};

// A further protocol's state for one term. No call suspends.
class TermListener {
  public:
    // All live until on_term_closed, before which the fibers are cancelled and joined.
    virtual void on_term_started(Serving& serving, RetentionService& retention, Group& fibers) = 0;
    // Requests that wait must end now.
    virtual void on_term_ended() = 0;
    virtual void on_term_closed() = 0;

  protected:
    ~TermListener() = default;
};

class Gate {
  public:
    virtual ~Gate() = default;
    // Nothing while this node does not lead.
    virtual std::shared_ptr<Serving> serving() const = 0;
    // While an election is under way: until it is over, or the deadline. Else it returns at once.
    virtual void await_leader(Fiber& fiber, MonoTime deadline) const = 0;
    // OK only while serving() is there.
    virtual Result<void> check(wire::Op op) const = 0;
    // The same, for other protocols.
    Result<void> check_read() const { return check(wire::Op::READ); }
    Result<void> check_publish() const { return check(wire::Op::PUB); }
    Result<void> check_change() const { return check(wire::Op::DECLARE); }
    // Who publishes is held back by it.
    virtual ProducePace& pace() const = 0;
};

}  // namespace mortar
