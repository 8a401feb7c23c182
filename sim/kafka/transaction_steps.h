// The steps of the model test of transactions, in the manner of steps.h.
#pragma once

#include "sim/drill/site.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

inline constexpr std::int32_t AMPLE_TIMEOUT_MS = 600'000;
inline constexpr const char* TRANSACTION_TOPIC = "b";

struct TransactionalBatch {
    TopicPartition partition;
    Batch batch;
    ProduceRequest request;
};

// transaction_steps.cc
void step_replace_producer(Trial& trial);
void step_renew_epoch(Trial& trial);
void step_write_in_transaction(Trial& trial);
void step_send_offsets(Trial& trial);
void step_end_transaction(Trial& trial);
void step_act_as_zombie(Trial& trial);
void step_write_without_joining(Trial& trial);
void step_time_out(Trial& trial);
void step_abort_as_operator(Trial& trial);
ModelTransaction& draw_transaction(Trial& trial);
void replace_producer(Trial& trial, ModelTransaction& transaction,
                      std::int32_t timeout_ms = AMPLE_TIMEOUT_MS);
TransactionalBatch draw_transactional_batch(Trial& trial, const ModelTransaction& transaction,
                                            const TopicPartition& partition);
void write_in_transaction(Trial& trial, ModelTransaction& transaction,
                          const TopicPartition& partition);
void send_offsets(Trial& trial, ModelTransaction& transaction);
void end_transaction(Trial& trial, ModelTransaction& transaction, bool commits);
// These two update the model with what the broker has done. The second looks for the markers.
void note_written(Trial& trial, ModelTransaction& transaction, const TransactionalBatch& written);
void note_ended(Trial& trial, ModelTransaction& transaction, bool commits);

// Nothing if all its versions serve both protocols.
inline std::optional<int> first_with_kip_890(const Api& sent) {
    if (sent.key == api::PRODUCE.key) return PRODUCE_KIP_890_SINCE;
    if (sent.key == api::TXN_OFFSET_COMMIT.key) return TXN_OFFSET_COMMIT_KIP_890_SINCE;
    if (sent.key == api::END_TXN.key) return END_TXN_KIP_890_SINCE;
    return std::nullopt;
}

// In a version of the producer's protocol.
template <class Request>
Route route_of(Trial& trial, const ModelTransaction& transaction) {
    int oldest = API_OF<Request>.version_min;
    int newest = API_OF<Request>.version_max;
    if (const std::optional<int> first = first_with_kip_890(API_OF<Request>)) {
        if (transaction.has_kip_890) oldest = *first;
        if (!transaction.has_kip_890) newest = *first - 1;
    }
    return {0, trial.leader, trial.number(oldest, newest), true};
}

// isolation_steps.cc
void step_fetch_committed(Trial& trial);
void step_fetch_stable_offsets(Trial& trial);
void read_back_committed(Trial& trial);
void read_back_transactions(Trial& trial);
void adopt_marker(Trial& trial, const TopicPartition& partition, std::int64_t producer_id,
                  Marker marker);
// Afterwards, only reads of committed records follow the model.
void compact_transaction_topic(Trial& trial);

// transaction_trial.cc
void run_transaction_trial(Trial& trial, Site& site);

}  // namespace mortar::sim::kafka_wire
