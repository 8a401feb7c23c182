// kafka_topic_messages: the Kafka requests that administer topics, with their responses.
#pragma once

#include "sim/base/kafka_api.h"

namespace mortar::sim::kafka_wire {

inline constexpr std::int8_t TOPIC_RESOURCE = 2;
inline constexpr std::int8_t SET_FOR_TOPIC = 1;  // the source of a setting
inline constexpr std::int32_t ADMIN_TIMEOUT_MS = 3'000;

struct Setting {
    std::string name = {};
    NullableString value = {};
    void code(Coder& io) { io(name, value); }
};

struct CreateTopics {
    static constexpr Api API = {"CreateTopics", 19, 0, 7, 5};
    struct Placement {
        std::int32_t index = 0;
        std::vector<std::int32_t> brokers = {};
        void code(Coder& io) { io(index, brokers); }
    };
    struct Topic {
        std::string name = {};
        std::int32_t partition_count = -1;
        std::int16_t replica_count = -1;
        std::vector<Placement> placements = {};
        std::vector<Setting> settings = {};
        void code(Coder& io) { io(name, partition_count, replica_count, placements, settings); }
    };
    struct Shown {
        Setting setting = {};
        std::int8_t source = 0;
        void code(Coder& io) {
            io(setting);
            io.unused<bool>(0);  // read-only
            io(source);
            io.unused<bool>(0);  // sensitive
        }
    };
    struct Created {
        std::string name = {};
        std::int16_t error = 0;
        Uuid id = {};
        std::int32_t partition_count = -1;
        std::vector<Shown> settings = {};
        void code(Coder& io) {
            io(name);
            io.since(7, id);
            io(error);
            io.unused<NullableString>(1);  // message
            io.since(5, partition_count);
            io.unused<std::int16_t>(5);  // replicas
            io.since(5, settings);
        }
    };
    struct Response {
        std::vector<Created> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(2);  // throttle time
            io(topics);
        }
    };
    std::vector<Topic> topics = {};
    std::int32_t timeout_ms = ADMIN_TIMEOUT_MS;
    bool only_validates = false;
    void code(Coder& io) {
        io(topics, timeout_ms);
        io.since(1, only_validates);
    }
};

struct CreatePartitions {
    static constexpr Api API = {"CreatePartitions", 37, 0, 3, 2};
    struct Placement {
        std::vector<std::int32_t> brokers = {};
        void code(Coder& io) { io(brokers); }
    };
    struct Topic {
        std::string name = {};
        std::int32_t total = 0;
        std::optional<std::vector<Placement>> placements = {};
        void code(Coder& io) { io(name, total, placements); }
    };
    struct Grown {
        std::string name = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io(name, error);
            io.unused<NullableString>(0);  // message
        }
    };
    struct Response {
        std::vector<Grown> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(topics);
        }
    };
    std::vector<Topic> topics = {};
    bool only_validates = false;
    void code(Coder& io) {
        io(topics);
        io.unused(0, ADMIN_TIMEOUT_MS);
        io(only_validates);
    }
};

struct DeleteTopics {
    static constexpr Api API = {"DeleteTopics", 20, 0, 6, 4};
    // By its id if the name is empty.
    struct Topic {
        std::string name = {};
        Uuid id = {};
        void code(Coder& io) {
            io.empty_as_null(name);
            io(id);
        }
    };
    struct Deleted {
        std::string name = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io.empty_as_null(name);
            io.unused<Uuid>(6);
            io(error);
            io.unused<NullableString>(5);  // message
        }
    };
    struct Response {
        std::vector<Deleted> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(1);  // throttle time
            io(topics);
        }
    };
    std::vector<std::string> names = {};
    std::vector<Topic> topics = {};
    void code(Coder& io) {
        if (io.version() < 6) io(names);
        io.since(6, topics);
        io.unused(0, ADMIN_TIMEOUT_MS);
    }
};

struct DeleteRecords {
    static constexpr Api API = {"DeleteRecords", 21, 0, 2, 2};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        void code(Coder& io) { io(index, offset); }
    };
    struct Start {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::int64_t offset = -1;
        void code(Coder& io) { io(index, offset, error); }
    };
    struct Response {
        Topics<Start> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(topics);
        }
    };
    Topics<Partition> topics = {};
    void code(Coder& io) {
        io(topics);
        io.unused(0, ADMIN_TIMEOUT_MS);
    }
};

struct ResourceError {
    std::string name = {};
    std::int16_t error = 0;
    std::int8_t type = TOPIC_RESOURCE;
    void code(Coder& io) {
        io(error);
        io.unused<NullableString>(0);  // message
        io(type, name);
    }
};

struct DescribeConfigs {
    static constexpr Api API = {"DescribeConfigs", 32, 0, 4, 4};
    struct Resource {
        std::string name = {};
        std::optional<std::vector<std::string>> keys = {};
        std::int8_t type = TOPIC_RESOURCE;
        void code(Coder& io) { io(type, name, keys); }
    };
    struct Synonym {
        Setting setting = {};
        std::int8_t source = 0;
        void code(Coder& io) { io(setting, source); }
    };
    struct Shown {
        Setting setting = {};
        std::int8_t source = 0;  // in version 0, whether it is the default
        void code(Coder& io) {
            io(setting);
            io.unused<bool>(0);  // read-only
            io(source);
            io.unused<bool>(0);  // sensitive
            io.unused<std::vector<Synonym>>(1);
            io.unused<std::int8_t>(3);     // type
            io.unused<NullableString>(3);  // documentation
        }
    };
    struct Described {
        ResourceError resource = {};
        std::vector<Shown> settings = {};
        void code(Coder& io) { io(resource, settings); }
    };
    struct Response {
        std::vector<Described> resources = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(resources);
        }
    };
    std::vector<Resource> resources = {};
    void code(Coder& io) {
        io(resources);
        io.unused<bool>(1);  // synonyms
        io.unused<bool>(3);  // documentation
    }
};

struct AlterConfigs {
    static constexpr Api API = {"AlterConfigs", 33, 0, 2, 2};
    struct Resource {
        std::string name = {};
        std::vector<Setting> settings = {};
        std::int8_t type = TOPIC_RESOURCE;
        void code(Coder& io) { io(type, name, settings); }
    };
    struct Response {
        std::vector<ResourceError> resources = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(resources);
        }
    };
    std::vector<Resource> resources = {};
    bool only_validates = false;
    void code(Coder& io) { io(resources, only_validates); }
};

struct IncrementalAlterConfigs {
    static constexpr Api API = {"IncrementalAlterConfigs", 44, 0, 1, 1};
    static constexpr std::int8_t SET = 0;
    static constexpr std::int8_t DELETE = 1;
    struct Change {
        std::string name = {};
        NullableString value = {};
        std::int8_t operation = SET;
        void code(Coder& io) { io(name, operation, value); }
    };
    struct Resource {
        std::string name = {};
        std::vector<Change> settings = {};
        std::int8_t type = TOPIC_RESOURCE;
        void code(Coder& io) { io(type, name, settings); }
    };
    using Response = AlterConfigs::Response;
    std::vector<Resource> resources = {};
    bool only_validates = false;
    void code(Coder& io) { io(resources, only_validates); }
};

}  // namespace mortar::sim::kafka_wire
