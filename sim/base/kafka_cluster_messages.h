// kafka_cluster_messages: the Kafka requests that inspect a cluster, with their responses.
#pragma once

#include "sim/base/kafka_api.h"

namespace mortar::sim::kafka_wire {

struct ApiVersions {
    static constexpr Api API = {"ApiVersions", 18, 0, 5, 3};
    struct Served {
        std::int16_t key = 0;
        std::int16_t version_max = 0;
        void code(Coder& io) {
            io(key);
            io.unused<std::int16_t>(0);  // oldest version
            io(version_max);
        }
    };
    struct Response {
        static constexpr bool HAS_PLAIN_HEADER = true;
        std::int16_t error = 0;
        std::vector<Served> apis = {};
        void code(Coder& io) {
            io(error, apis);
            io.unused<std::int32_t>(1);  // throttle time
        }
    };
    std::string software = CLIENT_ID;
    void code(Coder& io) {
        io.since(3, software);
        io.unused<std::string>(3, "1");  // its version
        io.unused<NullableString>(5);    // cluster id
        io.unused<std::int32_t>(5, -1);  // node id
    }
};

struct DescribeCluster {
    static constexpr Api API = {"DescribeCluster", 60, 0, 2, 0};
    struct Broker {
        Endpoint endpoint = {};
        bool is_fenced = false;
        void code(Coder& io) {
            io(endpoint);
            io.unused<NullableString>(0);  // rack
            io.since(2, is_fenced);
        }
    };
    struct Response {
        std::int16_t error = 0;
        std::int32_t controller = -1;
        std::vector<Broker> brokers = {};
        std::int32_t operations = 0;
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error);
            io.unused<NullableString>(0);  // message
            io.unused<std::int8_t>(1);     // endpoint type
            io.unused<std::string>(0);     // cluster id
            io(controller, brokers, operations);
        }
    };
    bool wants_operations = true;
    void code(Coder& io) {
        io(wants_operations);
        io.unused<std::int8_t>(1, 1);  // endpoint type
        io.unused<bool>(2);            // fenced brokers
    }
};

struct DescribeLogDirs {
    static constexpr Api API = {"DescribeLogDirs", 35, 1, 5, 2};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t size_bytes = 0;
        void code(Coder& io) {
            io(index, size_bytes);
            io.unused<std::int64_t>(0);  // lag
            io.unused<bool>(0);          // future
        }
    };
    struct Directory {
        std::int16_t error = 0;
        Topics<Partition> topics = {};
        void code(Coder& io) {
            io(error);
            io.unused<std::string>(0);  // path
            io(topics);
            io.unused<std::int64_t>(4);  // total bytes
            io.unused<std::int64_t>(4);  // usable bytes
            io.unused<bool>(5);          // cordoned
        }
    };
    struct Response {
        std::int16_t error = 0;
        std::vector<Directory> directories = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io.since(3, error);
            io(directories);
        }
    };
    std::optional<Topics<std::int32_t>> topics = {};
    void code(Coder& io) { io(topics); }
};

struct DescribeQuorum {
    static constexpr Api API = {"DescribeQuorum", 55, 0, 2, 0};
    struct Asked {
        std::int32_t index = 0;
        void code(Coder& io) { io(index); }
    };
    struct Voter {
        std::int32_t node_id = 0;
        void code(Coder& io) {
            io(node_id);
            io.unused<Uuid>(2);          // directory
            io.unused<std::int64_t>(0);  // log end
            io.unused<std::int64_t>(1);  // last fetch
            io.unused<std::int64_t>(1);  // last caught up
        }
    };
    struct Quorum {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::int32_t leader = -1;
        std::vector<Voter> voters = {};
        void code(Coder& io) {
            io(index, error);
            io.unused<NullableString>(2);  // message
            io(leader);
            io.unused<std::int32_t>(0);  // leader epoch
            io.unused<std::int64_t>(0);  // high watermark
            io(voters);
            io.unused<std::vector<Voter>>(0);  // observers
        }
    };
    struct Listener {
        std::string name = {};
        std::string host = {};
        std::int16_t port = 0;
        void code(Coder& io) { io(name, host, port); }
    };
    struct Node {
        std::int32_t node_id = 0;
        std::vector<Listener> listeners = {};
        void code(Coder& io) { io(node_id, listeners); }
    };
    struct Response {
        std::int16_t error = 0;
        Topics<Quorum> topics = {};
        void code(Coder& io) {
            io(error);
            io.unused<NullableString>(2);  // message
            io(topics);
            io.unused<std::vector<Node>>(2);
        }
    };
    Topics<Asked> topics = {};
    void code(Coder& io) { io(topics); }
};

struct DescribeProducers {
    static constexpr Api API = {"DescribeProducers", 61, 0, 0, 0};
    struct Producer {
        std::int64_t id = 0;
        std::int32_t producer_epoch = 0;
        std::int32_t last_sequence = 0;
        std::int64_t transaction_start = -1;
        void code(Coder& io) {
            io(id, producer_epoch, last_sequence);
            io.unused<std::int64_t>(0);  // last timestamp
            io.unused<std::int32_t>(0);  // coordinator epoch
            io(transaction_start);
        }
    };
    struct Partition {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::vector<Producer> producers = {};
        void code(Coder& io) {
            io(index, error);
            io.unused<NullableString>(0);  // message
            io(producers);
        }
    };
    struct Response {
        Topics<Partition> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(topics);
        }
    };
    Topics<std::int32_t> topics = {};
    void code(Coder& io) { io(topics); }
};

struct ElectLeaders {
    static constexpr Api API = {"ElectLeaders", 43, 0, 2, 2};
    struct Elected {
        std::int32_t index = 0;
        std::int16_t error = 0;
        void code(Coder& io) {
            io(index, error);
            io.unused<NullableString>(0);  // message
        }
    };
    struct Response {
        std::int16_t error = 0;
        Topics<Elected> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io.since(1, error);
            io(topics);
        }
    };
    Topics<std::int32_t> topics = {};
    void code(Coder& io) {
        io.unused<std::int8_t>(1);  // election type
        io(topics);
        io.unused<std::int32_t>(0, 3'000);  // timeout
    }
};

// It does not decode if its list has entries.
struct EmptyListResponse {
    std::int16_t error = 0;
    std::vector<std::int8_t> entries = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0);  // throttle time
        io(error);
        io.unused<NullableString>(0);  // message
        io(entries);
    }
};

struct ListPartitionReassignments {
    static constexpr Api API = {"ListPartitionReassignments", 46, 0, 0, 0};
    using Response = EmptyListResponse;
    std::optional<Topics<std::int32_t>> topics = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0, 3'000);  // timeout
        io(topics);
    }
};

struct DescribeClientQuotas {
    static constexpr Api API = {"DescribeClientQuotas", 48, 0, 1, 1};
    using Response = EmptyListResponse;
    bool is_strict = false;
    void code(Coder& io) {
        io.unused<std::vector<std::int8_t>>(0);  // no filters
        io(is_strict);
    }
};

}  // namespace mortar::sim::kafka_wire
