// The messages that create, grow and delete topics.
#pragma once

#include "core/kafka/protocol/messages/configs.h"

namespace mortar::kafka {

struct CreateTopicsRequest {
    struct Assignment {
        std::int32_t index = 0;
        std::vector<std::int32_t> nodes;
    };
    struct Topic {
        std::string_view name;
        std::int32_t partition_count = -1;
        std::int16_t replication_factor = -1;
        std::vector<Assignment> assignments;
        std::vector<ConfigChange> configs;
    };
    std::vector<Topic> topics;
    bool validate_only = false;
    std::int32_t timeout_ms = 0;

    void fields(auto& f) {
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f("NumPartitions", topic.partition_count);
            f("ReplicationFactor", topic.replication_factor);
            f.array("Assignments", topic.assignments, [&](auto& assignment) {
                f("PartitionIndex", assignment.index);
                f("BrokerIds", assignment.nodes);
            });
            f.array("Configs", topic.configs, [&](auto& config) {
                f("Name", config.name);
                f("Value", config.value);
            });
        });
        f("TimeoutMs", timeout_ms);
        f("ValidateOnly", validate_only, since(1));
    }
};

struct CreateTopicsResponse {
    struct Topic {
        std::string name;
        Status status;
        Uuid id = {};
        std::int32_t partition_count = -1;
        std::int16_t replication_factor = -1;
        std::vector<DescribedConfig> configs = {};
        std::optional<Code> configs_code = {};  // why they are left out
    };
    LazyArray<Topic> topics;

    void fields(auto& f) {
        f.throttle_time(since(2));
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f("TopicId", topic.id, since(7));
            f.status(topic.status, since(1));
            f("NumPartitions", topic.partition_count, since(5));
            f("ReplicationFactor", topic.replication_factor, since(5));
            f.array("Configs", topic.configs, since(5), [&](auto& config) {
                f("Name", config.name);
                f("Value", config.value);
                f("ReadOnly", config.is_read_only);
                f("ConfigSource", config.source);
                f.ignored("IsSensitive", false);
            });
            f.tagged(0, topic.configs_code, since(5),
                     [&](auto& code) { f("TopicConfigErrorCode", code); });
        });
    }
};

struct CreatePartitionsRequest {
    struct Topic {
        std::string_view name;
        std::int32_t total = 0;
        // The nodes of each new partition.
        std::optional<std::vector<std::vector<std::int32_t>>> assignments;
    };
    std::vector<Topic> topics;
    bool validate_only = false;
    std::int32_t timeout_ms = 0;

    void fields(auto& f) {
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f("Count", topic.total);
            f.array("Assignments", topic.assignments, [&](auto& nodes) { f("BrokerIds", nodes); });
        });
        f("TimeoutMs", timeout_ms);
        f("ValidateOnly", validate_only);
    }
};

struct CreatePartitionsResponse {
    struct Topic {
        std::string name;
        Status status;
    };
    std::vector<Topic> topics;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Results", topics, [&](auto& topic) {
            f("Name", topic.name);
            f.status(topic.status);
        });
    }
};

struct DeleteTopicsRequest {
    struct Topic {
        NullableString name;
        Uuid id = {};
    };
    std::vector<std::string_view> names;
    std::vector<Topic> topics;
    std::int32_t timeout_ms = 0;

    void fields(auto& f) {
        f.array("Topics", topics, since(6), [&](auto& topic) {
            f("Name", topic.name);
            f("TopicId", topic.id);
        });
        f("TopicNames", names, until(5));
        f("TimeoutMs", timeout_ms);
    }
};

struct DeleteTopicsResponse {
    struct Topic {
        std::optional<std::string> name;
        Status status;
        Uuid id = {};
    };
    std::vector<Topic> topics;

    void fields(auto& f) {
        f.throttle_time(since(1));
        f.array("Responses", topics, [&](auto& topic) {
            f("Name", topic.name, nullable(6));
            f("TopicId", topic.id, since(6));
            f.status(topic.status, since(5));
        });
    }
};

}  // namespace mortar::kafka
