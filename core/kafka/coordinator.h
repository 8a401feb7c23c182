// Coordinator runs the Kafka groups for one term of a leader. It keeps their deadlines, and stores their members and offsets.
// Shape:    every request first calls open. What follows without a suspension sees a loaded state.
// Errors:   as Kafka codes, since a client acts on them.
// Suspends: what takes Fiber&. The end of the term ends every wait.
// Durable:  an offset, an assignment or a deletion for which it returned NONE.
#pragma once

#include <set>

#include "core/kafka/classic_group.h"
#include "core/kafka/coordinator_log.h"
#include "core/kafka/group_holds.h"
#include "core/kafka/group_memory.h"

namespace mortar::kafka {

inline constexpr Duration SESSION_TIMEOUT_MIN = seconds(1);
inline constexpr Duration SESSION_TIMEOUT_MAX = seconds(1800);
// A group without members is checked this often, and deleted if it has no offsets left.
inline constexpr Duration UNUSED_GROUP_CHECK_INTERVAL = seconds(600);

struct ModernMembership;
struct Subscription;

class Coordinator {
  public:
    struct Options {
        std::size_t member_count_max = 0;  // of one group
        std::size_t bytes_max = 0;  // of the groups of one named token; all may take twice that
        std::uint64_t compaction_bytes_min = 0;
        Duration offsets_retention = {};  // of an unused group; zero keeps them
        Duration initial_rebalance_delay = {};
        // Of members with group.protocol=consumer.
        Duration session_timeout = {};
        Duration heartbeat_interval = {};
    };
    struct Entry {
        std::unique_ptr<GroupProtocol> group;
        std::optional<Stored> saved = {};  // the last record of its members
        MonoTime due = NEVER;              // its place in the agenda
        // Leaders add up the time that each has measured itself, so neither a wall clock nor an outage ages a group.
        MonoTime used_at = {};
        std::size_t size_bytes = 0;  // without its stored state
        GroupMemory::Charge charge = {};
        // Members that got an error in place of their new assignment.
        std::set<std::string> uninformed = {};
        std::optional<std::uint64_t> rights_version =
            {};  // with which its members were last checked
    };
    using Groups = std::map<std::string, Entry, std::less<>>;

    Coordinator(const CoordinatorLog::Parts& parts, Options options);
    // Fibers that end when cancelled.
    void start(Group& fibers);
    void stop();

    Code open(Fiber& fiber, CoordinatorLog::Use use);
    bool is_loaded() const { return log_.is_open() && adopted_load_ == log_.load_count(); }
    CoordinatorLog& log() { return log_; }
    const Groups& groups() const { return groups_; }
    // Null if there is no such group. Valid until the next change or suspension.
    const GroupProtocol* find(std::string_view name) const;
    const ClassicGroup* find_classic(std::string_view name) const;
    const ModernGroup* find_modern(std::string_view name) const;
    // May include offsets that are not committed yet: copy them, then call wait_until_committed.
    const Offsets* offsets_of(std::string_view name) const;
    Code wait_until_committed(Fiber& fiber);
    TopicNames topics_of(std::string_view name) { return topics_.topics_of(name); }
    GroupTopics& topics() { return topics_; }
    const GroupMemory& memory() const { return memory_; }
    GroupHolds& holds() { return holds_; }

    // token_id: of the caller's named token, or 0.
    JoinGroupResponse join(Fiber& fiber, const JoinGroupRequest& request,
                           ClassicGroup::Joiner joiner, std::uint64_t token_id = 0);
    SyncGroupResponse sync(Fiber& fiber, const SyncGroupRequest& request);
    Code heartbeat(const MemberClaim& claim);
    ConsumerGroupHeartbeatResponse heartbeat(Fiber& fiber,
                                             const ConsumerGroupHeartbeatRequest& request,
                                             Subscription subscription,
                                             GroupProtocol::Joiner sender, std::uint64_t token_id);
    // One pattern is matched at a time, which bounds the memory and the share of the processor that it takes. TIMED_OUT.
    Result<Mutex::Guard> await_pattern_turn(Fiber& fiber);
    // A change of a modern group takes time in proportion to its size, and all members may ask at once. So the heartbeats of large
    // groups take turns, with pauses in which the node serves its peers and other clients. A turn lasts until the caller suspends.
    bool is_large(std::string_view name) const;
    Result<void> await_heartbeat_turn(Fiber& fiber);
    // Until the group's members are stored as they are now. The group must exist.
    Code wait_until_saved(Fiber& fiber, std::string_view name);
    // Removes the member, if there is one.
    void expel(std::string_view name, std::string_view member_id);
    // A member's permissions are not stored, so a new leader takes them from the member's first request.
    void identify(std::string_view name, std::string_view member_id,
                  const std::shared_ptr<const Permissions>& permissions);
    // Removes the members that could not join now, because others have reserved the name. rights_version: as in Node.
    void expel_intruders(std::string_view name, std::uint64_t rights_version);
    // A code for each member.
    std::vector<Code> leave(const LeaveGroupRequest& request);
    Code commit(Fiber& fiber, const MemberClaim& claim, Offsets offsets,
                std::uint64_t token_id = 0);
    // Checks offsets that a transaction will hold until it ends.
    Code prepare_transactional_commit(const MemberClaim& claim, Offsets& offsets,
                                      std::uint64_t token_id);
    // Appends a record that gives these offsets to their groups.
    Stored append_commit(ByteSpan record, const GroupOffsets& offsets, std::uint64_t token_id);
    Code delete_offsets(Fiber& fiber, std::string_view name, std::span<const PartitionKey> keys);
    Code delete_group(Fiber& fiber, std::string_view name);

  private:
    void fail_waiting();
    Result<void> load(Fiber& fiber);
    // Checks its size, and completes its lowest offsets.
    Code prepare_offsets(std::string_view name, Offsets& offsets, std::uint64_t token_id);
    void adopt_stored_groups();
    JoinGroupResponse join_modern(Fiber& fiber, Groups::iterator group,
                                  const JoinGroupRequest& request, GroupProtocol::Joiner joiner,
                                  std::uint64_t token_id);
    SyncGroupResponse sync_modern(Fiber& fiber, ModernGroup& group,
                                  const SyncGroupRequest& request);
    std::unique_ptr<GroupProtocol> make_group(Membership members) const;
    std::unique_ptr<GroupProtocol> make_group(ModernMembership members) const;
    // Null if its members are malformed.
    std::unique_ptr<GroupProtocol> decode_group(const StoredGroup& stored) const;
    // members: null for an empty classic group.
    Groups::iterator add_group(std::string_view name, std::unique_ptr<GroupProtocol> members);
    void try_to_make_classic(Groups::iterator group);
    void replace_protocol(Groups::iterator group, std::unique_ptr<GroupProtocol> next);
    Stored append_deletion(std::string_view name, ByteSpan record);
    void erase_group(Groups::iterator group);
    // After each change of a group. Returns the ticket of its membership, if that had to be stored.
    std::optional<Stored> after_change(Groups::iterator group);
    void schedule(Groups::iterator group);
    bool has_live_offsets(std::string_view name) const;
    MonoTime offsets_expiry(const Entry& entry) const;
    Duration idle_check_interval() const;
    Duration stored_idle_time(std::string_view name) const;
    void store_usage(Groups::iterator group, Duration idle_time);
    // group: the end for one that does not exist yet.
    std::uint64_t payer_of(Groups::const_iterator group, std::uint64_t token_id) const;
    void recharge(Groups::iterator group, std::uint64_t token_id = 0);
    bool has_memory(bool is_new_group, GroupMemory::Charge added);
    // Tells whether the group may grow to a size.
    std::function<bool(std::size_t)> memory_check(Groups::iterator group, std::uint64_t token_id);
    std::string new_member_id(std::string_view prefix);
    void keep_deadlines(Fiber& fiber);
    void on_due(Groups::iterator group);
    // False if it stays.
    bool delete_if_abandoned(Groups::iterator group);
    void keep_log(Fiber& fiber);

    Env& env_;
    const MetadataLog& metadata_;
    const LeaderTerm& term_;
    Options options_;
    CoordinatorLog log_;
    GroupTopics topics_;
    GroupHolds holds_;
    Rng rng_;
    Groups groups_;
    std::uint64_t adopted_load_ = 0;
    GroupMemory memory_{options_.bytes_max};
    std::set<std::pair<MonoTime, std::string>> agenda_;
    Event agenda_changed_;
    Mutex matching_;
    Mutex heartbeat_turn_;
    Duration heartbeat_time_ = {};  // spent on large groups since the last pause
    MonoTime quiet_until_;          // about the lack of memory
    bool is_stopped_ = false;
};

}  // namespace mortar::kafka
