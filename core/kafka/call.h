// A Call is one request of an authenticated client, and `serve` writes its response.
// Errors:   are Kafka codes in the response, except where the protocol has none and close_reason is set.
// Suspends: serve. Only a Produce returns before its response is complete.
#pragma once

#include "core/kafka/failed_batches.h"
#include "core/kafka/node.h"
#include "core/kafka/requests.h"
#include "core/kafka/response_queue.h"
#include "core/session/access.h"

namespace mortar::kafka {

enum class Right : std::uint8_t { SEE, PUBLISH, CONSUME, ADMINISTER };

// A topic as it was when a request looked it up.
struct FoundTopic {
    Code code = Code::NONE;
    std::string native_name = {};
    TopicId topic_id = {};
    std::uint16_t partition_count = 0;
    MutationId created_by = {};

    Code code_of(std::int32_t index) const {
        if (code != Code::NONE) return code;
        return index >= 0 && index < partition_count ? Code::NONE
                                                     : Code::UNKNOWN_TOPIC_OR_PARTITION;
    }
    PartitionKey key(std::int32_t index) const {
        return {topic_id, PartitionIndex(static_cast<std::uint16_t>(index))};
    }
};

struct Call {
    Fiber& fiber;
    Node& node;
    Access& access;
    OutboxBudget& memory;
    const std::shared_ptr<FailedBatches>& failed_batches;
    std::int16_t version;
    std::string_view client_id;
    std::string_view host;
    std::shared_ptr<Response> response;
    Writer out;
    std::string close_reason = {};
    // Why a batch was invalid, for the log: older responses have no room for it.
    std::string refusal = {};

    bool has_right(Right right, std::string_view native_name) const;
    // The same, but a denial is logged.
    bool require(Right right, std::string_view native_name) const;
    // Right::SEE or Right::CONSUME, as far as the name tells.
    bool has_group_right(Right right, std::string_view group) const;
    // The same, and for every topic of the group.
    bool has_group_right(Right right, std::string_view group, Coordinator& coordinator) const;

    // UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED.
    FoundTopic find_topic(std::string_view name, Right right) const;
    // For what only the leader serves. Another node's catalog may be behind, so it never says that a topic is unknown.
    FoundTopic find_topic(const Result<std::shared_ptr<Term>>& term, std::string_view name,
                          Right right) const;

    struct OpenedGroup {
        Code code = Code::NONE;
        std::shared_ptr<Coordinator> coordinator = nullptr;  // null unless code is NONE
    };
    OpenedGroup open_coordinator(OffsetLog::Use use) const;
    // member_id: the caller, who stops being a member if the group has gained a topic that it may not use.
    OpenedGroup open_group(std::string_view group, Right right,
                           OffsetLog::Use use = OffsetLog::Use::READ,
                           std::string_view member_id = {}) const;

    void throttle_time_from(std::int16_t first_version) {
        if (version >= first_version) out.throttle_time();
    }
};

// What a response says if it leaves out the authorized operations.
inline constexpr std::int32_t OPERATIONS_OMITTED = INT32_MIN;

// The offset of a record is its sequence minus one.
inline std::int64_t offset_of(Sequence sequence) {
    return static_cast<std::int64_t>(sequence.value) - 1;
}

// serve_cluster.cc
void serve(Call& call, const MetadataRequest& request);
void serve(Call& call, const FindCoordinatorRequest& request);
// serve_produce.cc
void serve(Call& call, const InitProducerIdRequest& request);
void serve(Call& call, const ProduceRequest& request);
// serve_fetch.cc
void serve(Call& call, const FetchRequest& request);
// serve_positions.cc
void serve(Call& call, const ListOffsetsRequest& request);
void serve(Call& call, const DeleteRecordsRequest& request);
// serve_groups.cc
void serve(Call& call, const JoinGroupRequest& request);
void serve(Call& call, const SyncGroupRequest& request);
void serve(Call& call, const HeartbeatRequest& request);
void serve(Call& call, const LeaveGroupRequest& request);
void serve(Call& call, const DescribeGroupsRequest& request);
void serve(Call& call, const ListGroupsRequest& request);
void serve(Call& call, const DeleteGroupsRequest& request);
// serve_offsets.cc
void serve(Call& call, const OffsetCommitRequest& request);
void serve(Call& call, const OffsetFetchRequest& request);
void serve(Call& call, const OffsetDeleteRequest& request);
// serve_topics.cc
void serve(Call& call, const CreateTopicsRequest& request);
void serve(Call& call, const CreatePartitionsRequest& request);
void serve(Call& call, const DeleteTopicsRequest& request);
// serve_configs.cc
void serve(Call& call, const DescribeConfigsRequest& request);
void serve(Call& call, const AlterConfigsRequest& request);

}  // namespace mortar::kafka
