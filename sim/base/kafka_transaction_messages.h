// kafka_transaction_messages: the Kafka requests about transactions, with their responses.
// From a request's version KIP_890_SINCE on, partitions and groups join a transaction by use, and its end raises the epoch.
#pragma once

#include "sim/base/kafka_group_messages.h"

namespace mortar::sim::kafka_wire {

inline constexpr std::int8_t TRANSACTION_KEY = 1;  // in FindCoordinator

struct PartitionErrors {
    Topics<PartitionError> topics = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0);  // throttle time
        io(topics);
    }
};

// Later versions are for brokers.
struct AddPartitionsToTxn {
    static constexpr Api API = {"AddPartitionsToTxn", 24, 0, 3, 3};
    using Response = PartitionErrors;
    std::string transactional_id = {};
    ProducerEpoch producer = {};
    Topics<std::int32_t> topics = {};
    void code(Coder& io) { io(transactional_id, producer, topics); }
};

struct AddOffsetsToTxn {
    static constexpr Api API = {"AddOffsetsToTxn", 25, 0, 4, 3};
    struct Response {
        std::int16_t error = 0;
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error);
        }
    };
    std::string transactional_id = {};
    ProducerEpoch producer = {};
    std::string group = {};
    void code(Coder& io) { io(transactional_id, producer, group); }
};

struct EndTxn {
    static constexpr Api API = {"EndTxn", 26, 0, 5, 3};
    static constexpr int KIP_890_SINCE = 5;
    struct Response {
        std::int16_t error = 0;
        ProducerEpoch next = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error);
            io.since(KIP_890_SINCE, next);
        }
    };
    std::string transactional_id = {};
    ProducerEpoch producer = {};
    bool commits = false;
    void code(Coder& io) { io(transactional_id, producer, commits); }
};

struct TxnOffsetCommit {
    static constexpr Api API = {"TxnOffsetCommit", 28, 0, 6, 3, 6};
    static constexpr int MEMBERSHIP_SINCE = 3;
    static constexpr int KIP_890_SINCE = 5;
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        NullableString metadata = {};
        void code(Coder& io) {
            io(index, offset);
            io.unused<std::int32_t>(2, -1);  // leader epoch
            io(metadata);
        }
    };
    using Response = PartitionErrors;
    std::string transactional_id = {};
    ProducerEpoch producer = {};
    Membership member = {};
    Topics<Partition> topics = {};
    void code(Coder& io) {
        io(transactional_id, member.group, producer);
        io.since(MEMBERSHIP_SINCE, member.generation, member.member_id, member.instance_id);
        io(topics);
    }
};

struct WriteTxnMarkers {
    static constexpr Api API = {"WriteTxnMarkers", 27, 1, 2, 1};
    struct Asked {
        ProducerEpoch producer = {};
        bool commits = false;
        Topics<std::int32_t> topics = {};
        std::int32_t coordinator_epoch = 0;
        void code(Coder& io) {
            io(producer, commits, topics, coordinator_epoch);
            io.unused<std::int8_t>(2);  // transaction version
        }
    };
    struct Written {
        std::int64_t producer_id = -1;
        Topics<PartitionError> topics = {};
        void code(Coder& io) { io(producer_id, topics); }
    };
    struct Response {
        std::vector<Written> markers = {};
        void code(Coder& io) { io(markers); }
    };
    std::vector<Asked> markers = {};
    void code(Coder& io) { io(markers); }
};

struct DescribeTransactions {
    static constexpr Api API = {"DescribeTransactions", 65, 0, 0, 0};
    struct Described {
        std::int16_t error = 0;
        std::string transactional_id = {};
        std::string state = {};
        std::int32_t timeout_ms = 0;
        ProducerEpoch producer = {0, 0};
        Topics<std::int32_t> topics = {};
        void code(Coder& io) {
            io(error, transactional_id, state, timeout_ms);
            io.unused<std::int64_t>(0);  // start time
            io(producer, topics);
        }
    };
    struct Response {
        std::vector<Described> transactions = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(transactions);
        }
    };
    std::vector<std::string> transactional_ids = {};
    void code(Coder& io) { io(transactional_ids); }
};

struct ListTransactions {
    static constexpr Api API = {"ListTransactions", 66, 0, 2, 0};
    struct Listed {
        std::string transactional_id = {};
        std::int64_t producer_id = -1;
        std::string state = {};
        void code(Coder& io) { io(transactional_id, producer_id, state); }
    };
    struct Response {
        std::int16_t error = 0;
        std::vector<std::string> unknown_states = {};
        std::vector<Listed> transactions = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error, unknown_states, transactions);
        }
    };
    std::vector<std::string> states = {};
    std::vector<std::int64_t> producer_ids = {};
    void code(Coder& io) {
        io(states, producer_ids);
        io.unused<std::int64_t>(1, -1);  // duration
        io.unused<NullableString>(2);    // pattern
    }
};

}  // namespace mortar::sim::kafka_wire
