// TransactionalProducer follows the rules of Kafka's clients for transactions, in the older protocol or in that of KIP-890.
// Errors: FENCED, after which it must be initialized again; those of PipelineClient.
#pragma once

#include "sim/workload/transaction_pipeline.h"

namespace mortar::sim {

class TransactionalProducer : public PipelineClient {
  public:
    using PipelineClient::PipelineClient;

  protected:
    static constexpr ErrorCode FENCED = ErrorCode::STALE_OWNER;
    using Outputs = std::map<KafkaPartition, std::vector<kafka_wire::Record>>;

    // As a new process, with a random protocol and timeout.
    void restart_as(std::string transactional_id);
    bool has_kip_890() const { return has_kip_890_; }
    void draw_versions(KafkaConnection& connection) const;

    // Raises the epoch, which aborts an open transaction.
    Result<void> initialize(Fiber& fiber);
    // Adds the partitions to the transaction, and numbers the batches.
    Result<kafka_wire::ProduceRequest> prepare(Fiber& fiber, const Outputs& outputs);
    Result<void> produce(Fiber& fiber, const kafka_wire::ProduceRequest& request);
    Result<void> send_offset(Fiber& fiber, const kafka_wire::MemberClaim& member,
                             PipelineInput next);
    kafka_wire::EndTxnRequest end_request(bool commits) const {
        return {{id_, producer_}, commits};
    }
    Result<void> end(Fiber& fiber, bool commits);

  private:
    template <class Request>
    Result<kafka_wire::ResponseTo<Request>> send_until_decided(Fiber& fiber,
                                                               const Request& request);
    bool is_fencing(kafka_wire::Code error) const;
    void adopt(kafka_wire::Producer producer);

    std::string id_;
    bool has_kip_890_ = false;
    std::int32_t timeout_ms_ = 0;
    kafka_wire::Producer producer_;
    std::map<KafkaPartition, std::int32_t> next_sequences_;
    std::set<KafkaPartition> added_;  // to the open transaction
};

}  // namespace mortar::sim
