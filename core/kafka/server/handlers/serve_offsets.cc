// The requests that commit, fetch and delete a group's offsets.
#include <list>
#include <set>

#include "core/kafka/groups/group_rights.h"
#include "core/kafka/groups/modern_group.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/fetch/leader_epochs.h"
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/transaction_access.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t OFFSET_METADATA_BYTES_MAX = 4096;
// Of OffsetCommit and OffsetFetch.
constexpr std::int16_t OFFSETS_BY_ID_VERSION = 10;
// Of TxnOffsetCommit.
constexpr std::int16_t TXN_OFFSETS_RETRIED_VERSION = 2;
constexpr std::int16_t TXN_OFFSETS_ABORTABLE_VERSION = 4;
constexpr std::int16_t TXN_OFFSETS_JOIN_VERSION = 5;
constexpr std::int16_t TXN_OFFSETS_BY_ID_VERSION = 6;

// As with a native group, a token that administers the topic may move the group too.
Right right_to_move(const Call& call, std::string_view native_name) {
    const bool administers = call.user() == nullptr && call.has_right(Right::ALTER, native_name);
    return administers ? Right::ALTER : Right::CONSUME;
}

FoundTopic find_for_group(const Call& call, Code group_code, std::string_view name) {
    if (group_code != Code::NONE) return {group_code};
    return call.find_topic(name, right_to_move(call, native_topic_name(name).value_or("")));
}

FoundTopic find_for_group(const Call& call, Code group_code, const Uuid& id) {
    if (group_code != Code::NONE) return {group_code};
    return call.find_topic(id, right_to_move(call, call.find_topic(id, Right::SEE).native_name));
}

bool may_commit(const Call& call, const MemberClaim& claim, const TopicNames& topics,
                Coordinator& coordinator) {
    const Permissions* permissions = call.access.permissions();
    if (permissions == nullptr) return true;
    const bool may_add =
        may_add_topics(*permissions, claim.group, coordinator.topics_of(claim.group), topics);
    return call.access.require(may_add, "add a topic to group", claim.group).ok();
}

struct CollectedOffsets {
    Offsets offsets;
    TopicNames topics;
    std::vector<Code> codes;  // for each partition of the request
};

CollectedOffsets collect_offsets(const Call& call, Code code,
                                 const std::vector<TopicOf<OffsetCommitRequest::Partition>>& topics,
                                 bool has_ids) {
    CollectedOffsets found;
    for (const auto& [name, partitions, id] : topics) {
        const FoundTopic topic =
            has_ids ? find_for_group(call, code, id) : find_for_group(call, code, name);
        for (const OffsetCommitRequest::Partition& partition : partitions) {
            Code& refusal = found.codes.emplace_back(topic.code_of(partition.index));
            if (refusal == Code::NONE && partition.metadata.size() > OFFSET_METADATA_BYTES_MAX)
                refusal = Code::OFFSET_METADATA_TOO_LARGE;
            if (refusal != Code::NONE) continue;
            found.topics.insert(topic.native_name);
            found.offsets[topic.key(partition.index)] = {partition.offset, partition.leader_epoch,
                                                         std::string(partition.metadata),
                                                         topic.created_by};
        }
    }
    return found;
}

Code transactional_commit_code(Code code, std::int16_t version) {
    switch (code) {
        case Code::CONCURRENT_TRANSACTIONS:
            return Code::COORDINATOR_LOAD_IN_PROGRESS;
        case Code::PRODUCER_FENCED:
            return Code::INVALID_PRODUCER_EPOCH;
        case Code::INVALID_TXN_STATE:
            return version >= TXN_OFFSETS_ABORTABLE_VERSION ? Code::TRANSACTION_ABORTABLE : code;
        case Code::GROUP_ID_NOT_FOUND:
        case Code::STALE_MEMBER_EPOCH:
            return version >= TXN_OFFSETS_BY_ID_VERSION ? code : Code::ILLEGAL_GENERATION;
        default:
            return code;
    }
}

// codes: one for each partition. Those that are NONE become `stored`.
template <class Partition, class IndexOf>
std::vector<TopicResult<PartitionCode>> codes_by_topic(
    const std::vector<TopicOf<Partition>>& topics, const IndexOf& index_of,
    const std::vector<Code>& codes, Code stored) {
    auto code = codes.begin();
    std::vector<TopicResult<PartitionCode>> results;
    results.reserve(topics.size());
    for (const auto& [name, partitions, id] : topics) {
        results.push_back({std::string(name), {}, id});
        for (const Partition& partition : partitions) {
            results.back().partitions.push_back(
                {std::invoke(index_of, partition), *code == Code::NONE ? stored : *code});
            ++code;
        }
    }
    return results;
}

struct TopicOffsets {
    Code code = Code::NONE;
    std::map<std::int32_t, CommittedOffset> partitions;
    TopicId topic_id;
    std::set<std::int32_t> unstable;
};
// By name and id. A request gives one of the two.
using OffsetsByTopic = std::map<std::pair<std::string, Uuid>, TopicOffsets>;

OffsetsByTopic all_offsets(const Call& call, const Offsets& offsets) {
    OffsetsByTopic found;
    for (const auto& offset : offsets) {
        const Topic* topic = topic_of(offset, call.node.catalog());
        if (topic == nullptr || !call.has_right(Right::SEE, topic->name)) continue;
        TopicOffsets& of_topic =
            found[{kafka_topic_name(topic->name).value_or(topic->name), uuid_of(*topic)}];
        of_topic.topic_id = topic->topic_id;
        of_topic.partitions[offset.first.partition.value] = offset.second;
    }
    return found;
}

OffsetsByTopic named_offsets(const Call& call, const Offsets& offsets,
                             const std::vector<TopicOf<std::int32_t>>& topics) {
    OffsetsByTopic found;
    for (const auto& [name, partitions, id] : topics) {
        const FoundTopic topic = call.version >= OFFSETS_BY_ID_VERSION
                                     ? call.find_topic(id, Right::SEE)
                                     : call.find_topic(name, Right::SEE);
        TopicOffsets& of_topic = found[{std::string(name), id}];
        of_topic.topic_id = topic.topic_id;
        if (topic.code == Code::TOPIC_AUTHORIZATION_FAILED || topic.code == Code::UNKNOWN_TOPIC_ID)
            of_topic.code = topic.code;
        for (const std::int32_t index : partitions) {
            const auto offset =
                topic.code_of(index) == Code::NONE ? offsets.find(topic.key(index)) : offsets.end();
            const bool exists =
                offset != offsets.end() && offset->second.topic_created_by == topic.created_by;
            of_topic.partitions[index] = exists ? offset->second : CommittedOffset();
        }
    }
    return found;
}

// A partition's new owner must not start from an offset that the old one's transaction may yet replace.
void mark_unstable(OffsetsByTopic& found, const std::set<PartitionKey>& unstable) {
    for (auto& [name, topic] : found) {
        for (auto at = unstable.lower_bound({topic.topic_id, PartitionIndex(0)});
             at != unstable.end() && at->topic_id == topic.topic_id; ++at) {
            if (topic.partitions.contains(at->partition.value))
                topic.unstable.insert(at->partition.value);
        }
    }
}

std::size_t memory_of(const OffsetsByTopic& found) {
    constexpr std::size_t COPIED_OFFSET_BYTES = 112;
    std::size_t bytes = 0;
    for (const auto& [name, topic] : found) {
        for (const auto& [index, committed] : topic.partitions)
            bytes += COPIED_OFFSET_BYTES + committed.metadata.size();
    }
    return bytes;
}

// Any number of requests may hold their copies of offsets while a commit is under way.
class CopiedOffsetMemory {
  public:
    explicit CopiedOffsetMemory(std::shared_ptr<Quota> shared) : shared_(std::move(shared)) {}

    bool claim(std::size_t bytes) {
        if (bytes <= own_bytes_) {
            own_bytes_ -= bytes;
            return true;
        }
        if (claims_.emplace_back(shared_, bytes).is_granted()) return true;
        claims_.pop_back();
        return false;
    }

  private:
    std::shared_ptr<Quota> shared_;
    std::size_t own_bytes_ = 2 * OutboxBudget::SHARE_BYTES;
    std::list<Quota::Claim> claims_;
};

// Kafka's tools take the distance to the end for the lag, so a group that has reached a jump is shown after it.
std::int64_t offset_past_jumps(const Partition* partition, std::int64_t offset) {
    if (partition == nullptr) return offset;
    for (const SequenceJumps::Jump& jump : partition->jumps().all()) {
        if (offset_of(jump.first) <= offset && offset <= offset_of(jump.last) &&
            jump.last <= partition->readable_seq())
            offset = offset_of(jump.last.next());
    }
    return offset;
}

OffsetFetchResponse::Group fetch_offsets(const Call& call, const OffsetFetchRequest::Group& group,
                                         bool requires_stable, CopiedOffsetMemory& memory) {
    auto [code, coordinator] = call.open_group(group.name, Right::SEE);
    if (const ModernGroup* modern =
            code == Code::NONE ? coordinator->groups().find_modern(group.name) : nullptr)
        code = modern->check_fetch(group.member_id.value_or(""), group.member_epoch);
    const Offsets none;
    const Offsets* stored =
        code == Code::NONE ? coordinator->groups().offsets_of(group.name) : nullptr;
    const Offsets& offsets = stored == nullptr ? none : *stored;
    OffsetsByTopic found =
        group.topics ? named_offsets(call, offsets, *group.topics) : all_offsets(call, offsets);
    if (code == Code::NONE && requires_stable)
        mark_unstable(found, coordinator->log().transactions().unstable_offsets(group.name));
    if (code == Code::NONE && !memory.claim(memory_of(found)))
        code = Code::COORDINATOR_LOAD_IN_PROGRESS;
    if (code == Code::NONE) code = coordinator->offsets().wait_until_committed(call.fiber);
    // Older Java clients take that code as fatal here.
    if (code == Code::COORDINATOR_NOT_AVAILABLE) code = Code::COORDINATOR_LOAD_IN_PROGRESS;
    OffsetFetchResponse::Group result{std::string(group.name), code};
    if (code != Code::NONE && call.version >= 8) return result;
    const std::int32_t leader_epoch = current_epoch(call.node);
    for (auto& [key, topic] : found) {
        result.topics.push_back({key.first, {}, key.second});
        const Topic* known = call.node.catalog().find_topic(topic.topic_id);
        for (auto& [index, committed] : topic.partitions) {
            if (code != Code::NONE || topic.unstable.contains(index)) {
                result.topics.back().partitions.push_back(
                    {index, code != Code::NONE ? code : Code::UNSTABLE_OFFSET_COMMIT});
                continue;
            }
            const PartitionKey log{topic.topic_id,
                                   PartitionIndex(static_cast<std::uint16_t>(index))};
            const std::int64_t offset = offset_past_jumps(
                known == nullptr ? nullptr : call.node.partitions.find(log), committed.offset);
            // With the epoch from before the jump, a consumer would take the new offset for a truncated one.
            result.topics.back().partitions.push_back(
                {index, topic.code, offset,
                 known == nullptr || offset != committed.offset
                     ? NO_LEADER_EPOCH
                     : usable_epoch(*known, committed.leader_epoch, leader_epoch),
                 std::move(committed.metadata)});
        }
    }
    return result;
}

// Nothing if a subscription cannot be read.
std::optional<TopicNames> subscribed_topics(const Coordinator& coordinator, std::string_view name) {
    if (const ModernGroup* modern = coordinator.groups().find_modern(name))
        return modern->subscribed_topics();
    const Membership& membership = coordinator.groups().find_classic(name)->membership();
    TopicNames topics;
    for (const auto& [member_id, member] : membership.members) {
        Reader in(member.metadata_for(membership.protocol));
        (void)in.i16();  // version
        for (const std::string_view topic : in.strings())
            topics.insert(native_topic_name(topic).value_or(""));
        if (in.failed()) return std::nullopt;
    }
    return topics;
}

Code check_offset_deletion(const Coordinator& coordinator, std::string_view name) {
    if (coordinator.groups().find_modern(name) != nullptr) return Code::NONE;
    const ClassicGroup* group = coordinator.groups().find_classic(name);
    if (group == nullptr) return Code::GROUP_ID_NOT_FOUND;
    const Membership& membership = group->membership();
    return membership.members.empty() || membership.protocol_type == "consumer"
               ? Code::NONE
               : Code::NON_EMPTY_GROUP;
}

bool is_modern_member(const Coordinator& coordinator, const MemberClaim& claim) {
    const ModernGroup* group = coordinator.groups().find_modern(claim.group);
    const ModernMember* member =
        group == nullptr ? nullptr : group->find_member(claim.member.member_id);
    return member != nullptr && !member->is_classic();
}

Code try_to_add_offsets(Call& call, const TxnOffsetCommitRequest& request,
                        TxnOffsetCommitResponse& response) {
    using Joining = TransactionCoordinator::Joining;
    const auto [opened, transactions] = open_transaction(call, request.claim);
    if (opened == Code::NONE && call.version < TXN_OFFSETS_JOIN_VERSION &&
        close_if_superseded(call, *transactions, request.claim,
                            TransactionCoordinator::Step::OFFSETS))
        return Code::NONE;
    // The log is open by now, so this does not suspend.
    auto [code, groups] = opened == Code::NONE
                              ? call.open_group(request.member.group, Right::CONSUME)
                              : Call::OpenedGroup{transactional_commit_code(opened, call.version)};
    auto [offsets, topics, codes] =
        collect_offsets(call, code, request.topics, call.version >= TXN_OFFSETS_BY_ID_VERSION);
    if (code == Code::NONE && request.member.group.empty()) code = Code::INVALID_GROUP_ID;
    if (code == Code::NONE && !may_commit(call, request.member, topics, *groups))
        code = Code::GROUP_AUTHORIZATION_FAILED;
    if (code == Code::NONE && !offsets.empty()) {
        code = transactions->add_offsets(
            call.fiber, request.claim, request.member, std::move(offsets),
            call.version >= TXN_OFFSETS_JOIN_VERSION ? Joining::IMPLICIT : Joining::EXPLICIT);
    }
    response.topics = codes_by_topic(request.topics, &OffsetCommitRequest::Partition::index, codes,
                                     transactional_commit_code(code, call.version));
    return code;
}

}  // namespace

OffsetCommitResponse serve(Call& call, const OffsetCommitRequest& request) {
    auto [code, coordinator] =
        call.open_group(request.claim.group, Right::CONSUME, CoordinatorLog::Use::WRITE);
    auto [offsets, topics, codes] =
        collect_offsets(call, code, request.topics, call.version >= OFFSETS_BY_ID_VERSION);
    if (code == Code::NONE && !may_commit(call, request.claim, topics, *coordinator))
        code = Code::GROUP_AUTHORIZATION_FAILED;
    if (code == Code::NONE && call.version >= 9 && request.claim.generation >= 0 &&
        coordinator->groups().find_protocol(request.claim.group) == nullptr)
        code = Code::GROUP_ID_NOT_FOUND;
    if (code == Code::NONE && call.version < 9 && is_modern_member(*coordinator, request.claim))
        code = Code::UNSUPPORTED_VERSION;
    const Code stored = code == Code::NONE ? coordinator->offsets().commit(
                                                 call.fiber, request.claim, std::move(offsets),
                                                 call.access.principal().token_id.value)
                                           : code;
    return {codes_by_topic(request.topics, &OffsetCommitRequest::Partition::index, codes, stored)};
}

TxnOffsetCommitResponse serve(Call& call, const TxnOffsetCommitRequest& request) {
    TxnOffsetCommitResponse response;
    const auto attempt = [&] { return try_to_add_offsets(call, request, response); };
    // Newer clients retry, and may go on over another connection while this request waits.
    if (call.version >= TXN_OFFSETS_RETRIED_VERSION) {
        attempt();
    } else {
        retry_during_stall(call, attempt);
    }
    return response;
}

OffsetFetchResponse serve(Call& call, const OffsetFetchRequest& request) {
    OffsetFetchResponse response;
    CopiedOffsetMemory memory(call.node.response_memory);
    // Repeating the name of a large group must not multiply the work.
    std::set<std::string_view> fetched_whole;
    for (const OffsetFetchRequest::Group& group : request.groups) {
        if (!response.groups.empty()) call.node.env.scheduler.yield_if_due(call.fiber);
        if (group.topics || fetched_whole.insert(group.name).second)
            response.groups.push_back(fetch_offsets(call, group, request.requires_stable, memory));
    }
    return response;
}

OffsetDeleteResponse serve(Call& call, const OffsetDeleteRequest& request) {
    auto [code, coordinator] = call.open_group(request.group, Right::DELETE);
    if (request.group.empty()) code = Code::INVALID_GROUP_ID;
    if (code == Code::NONE) code = check_offset_deletion(*coordinator, request.group);
    std::vector<Code> codes;
    if (code == Code::NONE) {
        const auto subscribed = subscribed_topics(*coordinator, request.group);
        std::vector<PartitionKey> keys;
        for (const auto& [name, partitions, id] : request.topics) {
            const FoundTopic topic = find_for_group(call, code, name);
            for (const std::int32_t index : partitions) {
                Code& refusal = codes.emplace_back(topic.code_of(index));
                if (refusal == Code::NONE &&
                    (!subscribed || subscribed->contains(topic.native_name)))
                    refusal = Code::GROUP_SUBSCRIBED_TO_TOPIC;
                if (refusal == Code::NONE) keys.push_back(topic.key(index));
            }
        }
        if (!keys.empty()) call.access.audit_start("delete Kafka offsets", request.group);
        code = coordinator->offsets().delete_offsets(call.fiber, request.group, keys);
        if (code == Code::NONE && !keys.empty())
            call.access.audit("delete Kafka offsets", request.group, nullptr);
    }
    if (code != Code::NONE) return {code};
    return {code, codes_by_topic(request.topics, std::identity(), codes, code)};
}

}  // namespace mortar::kafka
