// kafka_checker: a Checker that is also told what is said on the Kafka ports (sim/observe/kafka_tap.h).
// Units:  an offset is a sequence minus one. A tick numbers the Kafka frames in the order in which they enter the send path.
#pragma once

#include "sim/base/checker.h"
#include "sim/base/kafka_calls.h"
#include "sim/base/kafka_codec.h"
#include "sim/image/kafka_batch.h"

namespace mortar::sim {

// The ticks of a request and of its response.
struct KafkaTicks {
    std::uint64_t asked = 0;
    std::uint64_t answered = 0;
};

// One partition of a Produce response that has an error.
struct KafkaBatchError {
    ConnId conn = 0;
    PartitionKey log;
    kafka_wire::Code error = kafka_wire::NO_ERROR;
    MonoTime sent_at;
    MonoTime answered_at;
    Duration timeout;  // of the request
};

// One partition of a Fetch response that has no error.
struct KafkaFetched {
    PartitionKey log;
    std::int64_t asked_offset = 0;
    std::int64_t high_watermark = 0;
    std::int64_t last_stable_offset = 0;
    int version = 0;             // of the request
    std::int32_t bytes_max = 0;  // the lower of its two limits
    std::vector<kafka_wire::Record> records =
        {};  // with those before asked_offset; no control records
    std::vector<kafka_wire::Batch> batches = {};  // without their records
    std::int64_t start_offset = -1;
    bool reads_committed = false;
    MonoTime sent_at = {};
    std::set<std::int64_t> dropped = {};  // offsets that the client then takes for aborted
};

// One partition of any Fetch response, and who gave it.
struct KafkaFetchAnswer {
    ConnId conn = 0;
    BrokerTerm responder;
    PartitionKey log;
    std::int64_t asked_offset = 0;
    const kafka_wire::FetchResponse::Partition& result;
    MonoTime sent_at;  // of the request
    MonoTime answered_at;
    int version = 0;
    std::string_view client_rack = {};
    // As the request names them for this partition: Kafka's, which count from 0, or -1.
    std::int32_t leader_epoch = -1;
    std::int32_t last_fetched_epoch = -1;
    bool names_any_epoch = false;  // for some partition of its session
};

// One partition of an OffsetCommit request or an OffsetFetch response.
struct KafkaOffset {
    std::string group;
    std::string topic;
    std::int32_t partition = 0;
    std::int64_t offset = -1;
    std::string metadata = {};
};

// The committed offsets that one entry of a request deletes. An absent field stands for all.
struct KafkaDeletion {
    enum class Outcome : std::uint8_t { DONE, REFUSED };
    std::optional<std::string> group = {};
    std::optional<std::string> topic = {};
    std::optional<std::int32_t> partition = {};
    auto operator<=>(const KafkaDeletion&) const = default;
};

// A transaction as its producer knows it. It grows, and lives for the rest of the run.
struct KafkaTransaction {
    // The offsets of an acknowledged batch.
    struct Write {
        PartitionKey log;
        std::int64_t first = 0;
        std::int64_t end = 0;
    };
    kafka_wire::Producer producer;
    std::vector<Write> writes;
    bool is_commit_sent = false;
};

struct KafkaBackup {
    std::map<PartitionKey, std::int64_t> end_offsets;
    // The last offsets of the transactions whose decision to commit it holds.
    std::set<std::pair<PartitionKey, std::int64_t>> decided;
};

class KafkaChecker : public Checker {
  public:
    using Checker::Checker;
    KafkaChecker* as_kafka_checker() final { return this; }

    // A broker has read the request.
    virtual void on_call_arrived(const AnyKafkaCall&) {}
    // Before the other events of that response.
    virtual void on_call_answered(const AnyKafkaCall&) {}

    virtual void on_batch_sent(const kafka_wire::Batch&) {}
    virtual void on_batch_ok(KafkaTicks, PartitionKey, const kafka_wire::Batch&,
                             std::int64_t /*base_offset*/) {}
    virtual void on_batch_error(const kafka_wire::Batch&, const KafkaBatchError&) {}
    // Before on_fetched or on_out_of_range. Neither follows a preferred replica.
    virtual void on_fetch_answered(KafkaTicks, const KafkaFetchAnswer&) {}
    virtual void on_fetched(KafkaTicks, const KafkaFetched&) {}
    virtual void on_out_of_range(KafkaTicks, PartitionKey, std::int64_t /*offset*/) {}
    virtual void on_offset_listed(KafkaTicks, PartitionKey, std::int64_t /*time*/,
                                  std::int64_t /*offset*/) {}
    // The latest offset at read_committed, once a transactional batch has been sent.
    virtual void on_stable_offset_listed(KafkaTicks, PartitionKey, std::int64_t /*offset*/) {}

    virtual void on_joined(const std::string& /*group*/, std::int32_t /*generation*/) {}
    virtual void on_sync_sent(const kafka_wire::SyncGroupRequest&) {}
    virtual void on_synced(KafkaTicks, const kafka_wire::MemberClaim&,
                           const ByteVector& /*assignment*/) {}
    virtual void on_commit_sent(std::uint64_t /*tick*/, const KafkaOffset&) {}
    virtual void on_commit_answered(KafkaTicks, const KafkaOffset&, std::int32_t /*generation*/,
                                    kafka_wire::Code /*error*/) {}
    virtual void on_offset_fetched(KafkaTicks, const KafkaOffset&) {}
    virtual void on_deletion_sent(std::uint64_t /*tick*/, const KafkaDeletion&) {}
    // Not called if the outcome is unknown.
    virtual void on_deletion_answered(KafkaTicks, const KafkaDeletion&, KafkaDeletion::Outcome) {}

    // previous: none for a new producer.
    virtual void on_epoch_given(KafkaTicks, const std::string& /*transactional_id*/,
                                kafka_wire::Producer /*previous*/, kafka_wire::Producer /*given*/) {
    }
    virtual void on_transaction_write(KafkaTicks, const KafkaTransaction&,
                                      const KafkaTransaction::Write&) {}
    virtual void on_transaction_offsets(KafkaTicks, const kafka_wire::MemberClaim&,
                                        bool /*are_accepted*/) {}
    // At its first EndTxn that succeeds.
    virtual void on_transaction_ended(KafkaTicks, const KafkaTransaction&, bool /*commits*/) {}
    virtual void on_backup(const KafkaBackup&) {}
};

inline void tell_kafka_checkers(const std::vector<std::unique_ptr<Checker>>& checkers,
                                const std::function<void(KafkaChecker&)>& call) {
    for (const auto& checker : checkers) {
        if (KafkaChecker* kafka = checker->as_kafka_checker()) call(*kafka);
    }
}

}  // namespace mortar::sim
