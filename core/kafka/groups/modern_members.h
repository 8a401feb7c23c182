// ModernMembers serves the members of modern groups. It converts a classic group that such a member joins, and holds each response
// back until what it says is stored.
// Errors:   as Kafka codes, since a client acts on them.
// Suspends: what takes Fiber&. The end of the term ends every wait.
#pragma once

#include "core/kafka/groups/group_registry.h"

namespace mortar::kafka {

struct Subscription;

class ModernMembers {
  public:
    using Position = GroupRegistry::Position;

    ModernMembers(Env& env, const MetadataLog& metadata, GroupRegistry& groups)
        : env_(env), metadata_(metadata), groups_(groups) {}

    // token_id: of the caller's named token, or 0.
    ConsumerGroupHeartbeatResponse heartbeat(Fiber& fiber,
                                             const ConsumerGroupHeartbeatRequest& request,
                                             Subscription subscription,
                                             GroupProtocol::Joiner sender, std::uint64_t token_id);
    // These two are for classic members of a modern group.
    JoinGroupResponse join_modern(Fiber& fiber, Position group, const JoinGroupRequest& request,
                                  GroupProtocol::Joiner joiner, std::uint64_t token_id);
    SyncGroupResponse sync_modern(Fiber& fiber, ModernGroup& group,
                                  const SyncGroupRequest& request);

    // One pattern is matched at a time, which bounds the memory and the share of the processor that it takes. TIMED_OUT.
    Result<Mutex::Guard> await_pattern_turn(Fiber& fiber);
    // A change of a modern group takes time in proportion to its size, and all members may ask at once. So the heartbeats of large
    // groups take turns, with pauses in which the node serves its peers and other clients. A turn lasts until the caller suspends.
    bool is_large(std::string_view name) const;
    Result<void> await_heartbeat_turn(Fiber& fiber);

  private:
    Env& env_;
    const MetadataLog& metadata_;
    GroupRegistry& groups_;
    Mutex matching_;
    Mutex heartbeat_turn_;
    Duration heartbeat_time_ = {};  // spent on large groups since the last pause
};

}  // namespace mortar::kafka
