// TransactionTap groups the requests of transactional producers into transactions, and tells the checkers of these.
// Shape: a transaction is all that is sent in one producer epoch until an EndTxn succeeds. To the checkers of offsets, its offsets
//        are commits that may take effect once the client asks to commit, and that the response to EndTxn acknowledges.
// Owns:  every transaction of the run, at a fixed address.
#pragma once

#include "sim/base/kafka_checker.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

class TransactionTap {
  public:
    explicit TransactionTap(const std::vector<std::unique_ptr<Checker>>& checkers)
        : checkers_(checkers) {}

    void on_initialized(KafkaTicks ticks, const kafka_wire::InitProducerIdRequest& request,
                        kafka_wire::Producer given);
    void on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset);
    void on_offsets_sent(std::uint64_t tick, const kafka_wire::TxnOffsetCommitRequest& request);
    void on_offsets_answered(KafkaTicks ticks, const kafka_wire::TxnOffsetCommitRequest& request,
                             const kafka_wire::TxnOffsetCommitResponse& response);
    void on_end_sent(std::uint64_t tick, const kafka_wire::EndTxnRequest& request);
    // next: none in the older protocol.
    void on_ended(KafkaTicks ticks, const kafka_wire::EndTxnRequest& request,
                  kafka_wire::Producer next);

  private:
    struct SentOffset {
        std::uint64_t tick = 0;
        KafkaOffset offset;
        bool is_accepted = false;
    };
    struct Tracked : KafkaTransaction {
        std::vector<SentOffset> offsets;
        bool has_ended = false;
    };

    // The one to which a request of that tick belongs.
    Tracked& transaction_at(kafka_wire::Producer producer, std::uint64_t tick);
    void tell_of_commit(const SentOffset& sent) const;

    const std::vector<std::unique_ptr<Checker>>& checkers_;
    // The inner key is the tick at which it begins.
    std::map<kafka_wire::Producer, std::map<std::uint64_t, Tracked>> transactions_;
    std::set<std::pair<PartitionKey, std::int64_t>> written_;  // base offsets
};

}  // namespace mortar::sim
