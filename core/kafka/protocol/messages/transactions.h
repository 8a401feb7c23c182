// The messages of transactional producers, and those that list, describe and abort their transactions.
#pragma once

#include "core/kafka/protocol/messages/offsets.h"

namespace mortar::kafka {

struct Producer {
    std::int64_t id = -1;
    std::int16_t producer_epoch = -1;
    bool operator==(const Producer&) const = default;

    void fields(auto& f, Versions versions = {}) {
        f("ProducerId", id, versions);
        f("ProducerEpoch", producer_epoch, versions);
    }
};

// Who a request says that it is.
struct ProducerClaim {
    std::string_view id;
    Producer producer;
};

// Later versions are for brokers.
struct AddPartitionsToTxnRequest {
    ProducerClaim claim;
    std::vector<TopicOf<std::int32_t>> topics;

    void fields(auto& f) {
        f("V3AndBelowTransactionalId", claim.id);
        f("V3AndBelowProducerId", claim.producer.id);
        f("V3AndBelowProducerEpoch", claim.producer.producer_epoch);
        f.array("V3AndBelowTopics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f("Partitions", topic.partitions);
        });
    }
};

struct AddPartitionsToTxnResponse {
    std::vector<TopicResult<PartitionCode>> topics;

    void fields(auto& f) {
        f.throttle_time();
        f.array("ResultsByTopicV3AndBelow", topics, [&](auto& topic) {
            f("Name", topic.name);
            f.array("ResultsByPartition", topic.partitions, [&](auto& partition) {
                f("PartitionIndex", partition.index);
                f("PartitionErrorCode", partition.code);
            });
        });
    }
};

struct AddOffsetsToTxnRequest {
    ProducerClaim claim;
    std::string_view group;

    void fields(auto& f) {
        f("TransactionalId", claim.id);
        claim.producer.fields(f);
        f("GroupId", group);
    }
};

struct AddOffsetsToTxnResponse {
    Code code = Code::NONE;

    void fields(auto& f) {
        f.throttle_time();
        f("ErrorCode", code);
    }
};

struct TxnOffsetCommitRequest {
    ProducerClaim claim;
    MemberClaim member;
    std::vector<TopicOf<OffsetCommitRequest::Partition>> topics;

    void fields(auto& f) {
        f("TransactionalId", claim.id);
        f("GroupId", member.group);
        claim.producer.fields(f);
        f("GenerationIdOrMemberEpoch", member.generation, since(3));
        f("MemberId", member.member.member_id, since(3));
        f("GroupInstanceId", member.member.instance_id, since(3));
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name, until(5));
            f("TopicId", topic.id, since(6));
            f.array("Partitions", topic.partitions, [&](auto& partition) {
                f("PartitionIndex", partition.index);
                f("CommittedOffset", partition.offset);
                f("CommittedLeaderEpoch", partition.leader_epoch, since(2));
                f("CommittedMetadata", partition.metadata, nullable());
            });
        });
    }
};

struct TxnOffsetCommitResponse {
    std::vector<TopicResult<PartitionCode>> topics;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name, until(5));
            f("TopicId", topic.id, since(6));
            f.array("Partitions", topic.partitions, [&](auto& partition) { partition.fields(f); });
        });
    }
};

struct EndTxnRequest {
    ProducerClaim claim;
    bool commits = false;

    void fields(auto& f) {
        f("TransactionalId", claim.id);
        claim.producer.fields(f);
        f("Committed", commits);
    }
};

struct EndTxnResponse {
    Code code = Code::NONE;
    Producer producer = {};

    void fields(auto& f) {
        f.throttle_time();
        f("ErrorCode", code);
        producer.fields(f, since(5));
    }
};

struct WriteTxnMarkersRequest {
    struct Marker {
        Producer producer;
        bool commits = false;
        std::vector<TopicOf<std::int32_t>> topics;
    };
    std::vector<Marker> markers;

    void fields(auto& f) {
        f.array("Markers", markers, [&](auto& marker) {
            marker.producer.fields(f);
            f("TransactionResult", marker.commits);
            f.array("Topics", marker.topics, [&](auto& topic) {
                f("Name", topic.name);
                f("PartitionIndexes", topic.partitions);
            });
            f.ignored("CoordinatorEpoch", std::int32_t{0});
            f.ignored("TransactionVersion", std::int8_t{0}, since(2));
        });
    }
};

struct WriteTxnMarkersResponse {
    struct Marker {
        std::int64_t producer_id = -1;
        std::vector<TopicResult<PartitionCode>> topics = {};
    };
    std::vector<Marker> markers;

    void fields(auto& f) {
        f.array("Markers", markers, [&](auto& marker) {
            f("ProducerId", marker.producer_id);
            f.array("Topics", marker.topics, [&](auto& topic) {
                f("Name", topic.name);
                f.array("Partitions", topic.partitions,
                        [&](auto& partition) { partition.fields(f); });
            });
        });
    }
};

struct ListTransactionsRequest {
    std::vector<std::string_view> states;
    std::vector<std::int64_t> producer_ids;
    std::int64_t duration_ms = -1;
    std::string_view pattern;

    void fields(auto& f) {
        f("StateFilters", states);
        f("ProducerIdFilters", producer_ids);
        f("DurationFilter", duration_ms, since(1));
        f("TransactionalIdPattern", pattern, since(2).nullable());
    }
};

struct ListTransactionsResponse {
    struct Listed {
        std::string id;
        std::int64_t producer_id = -1;
        std::string state;
    };
    Code code = Code::NONE;
    std::vector<std::string> unknown_states = {};
    std::vector<Listed> transactions = {};

    void fields(auto& f) {
        f.throttle_time();
        f("ErrorCode", code);
        f("UnknownStateFilters", unknown_states);
        f.array("TransactionStates", transactions, [&](auto& listed) {
            f("TransactionalId", listed.id);
            f("ProducerId", listed.producer_id);
            f("TransactionState", listed.state);
        });
    }
};

struct DescribeTransactionsRequest {
    std::vector<std::string_view> ids;

    void fields(auto& f) { f("TransactionalIds", ids); }
};

struct DescribeTransactionsResponse {
    struct Described {
        Code code = Code::NONE;
        std::string id;
        std::string state = {};
        std::int32_t timeout_ms = 0;
        std::int64_t started_unix_ms = 0;
        Producer producer = {0, 0};
        std::vector<TopicResult<std::int32_t>> topics = {};
    };
    std::vector<Described> transactions;

    void fields(auto& f) {
        f.throttle_time();
        f.array("TransactionStates", transactions, [&](auto& described) {
            f("ErrorCode", described.code);
            f("TransactionalId", described.id);
            f("TransactionState", described.state);
            f("TransactionTimeoutMs", described.timeout_ms);
            f("TransactionStartTimeMs", described.started_unix_ms);
            described.producer.fields(f);
            f.array("Topics", described.topics, [&](auto& topic) {
                f("Topic", topic.name);
                f("Partitions", topic.partitions);
            });
        });
    }
};

}  // namespace mortar::kafka
