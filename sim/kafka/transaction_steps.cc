// The requests of transactional producers, of their zombies and of an operator.
#include "sim/kafka/transaction_steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr int INIT_WITH_EPOCH_SINCE = 3;

TopicPartition draw_output(Trial& trial) {
    return {trial.one_of({TRANSACTION_TOPIC, TRANSACTION_TOPIC, "a.1"}), trial.number(0, 1)};
}

TxnOffsetCommitResponse error_of(const TopicPartition& partition, Code error) {
    return {{{partition.first, {{partition.second, error}}}}};
}

void adopt_epoch(Trial& trial, ModelTransaction& transaction, Producer given) {
    const Producer old = std::exchange(transaction.producer, given);
    trial.talk.expect(
        given.id == old.id ? given.producer_epoch > old.producer_epoch : given.id >= 0,
        "the producer gets a higher epoch, or a new id");
    transaction.next_sequences.clear();
}

void initialize(Trial& trial, ModelTransaction& transaction, Producer previous) {
    Route route = route_of<InitProducerIdRequest>(trial, transaction);
    if (previous.id >= 0) route.version = std::max(route.version, INIT_WITH_EPOCH_SINCE);
    const InitProducerIdRequest request{transaction.id, transaction.timeout_ms, previous.id,
                                        previous.producer_epoch};
    const auto given = trial.talk.call(route, request);
    trial.talk.compare({NO_ERROR, given.producer_id, given.producer_epoch}, given);
    if (previous.id < 0) trial.expect_synced();
    if (previous.id >= 0 && trial.rng.one_in(2)) trial.talk.check(route, request, given);
    if (transaction.is_open()) note_ended(trial, transaction, false);
    transaction.state = "Empty";
    adopt_epoch(trial, transaction, {given.producer_id, given.producer_epoch});
}

TxnOffsetCommitRequest offset_request(Trial& trial, const ModelTransaction& transaction,
                                      const TopicPartition& partition) {
    return {{transaction.id, transaction.producer},
            {ModelTransaction::GROUP},
            {{partition.first,
              {{.index = partition.second,
                .offset = trial.number(0, 9),
                .metadata = trial.unique_text()}}}}};
}

// Older versions have no PRODUCER_FENCED. After an overflow of the epoch, the id may be unknown instead.
void expect_fenced(Trial& trial, const ModelTransaction& zombie, bool knows_fenced, Code error) {
    const bool has_old_id =
        zombie.producer.id != trial.model.transactions.at(zombie.id).producer.id;
    if (has_old_id && error == INVALID_PRODUCER_ID_MAPPING) return;
    trial.talk.compare(HeartbeatResponse{knows_fenced ? PRODUCER_FENCED : INVALID_PRODUCER_EPOCH},
                       {error});
}

template <class Request>
void send_as_zombie(Trial& trial, const ModelTransaction& zombie, const Request& request,
                    int fenced_since = INT16_MAX, int version_min = 0) {
    Route route = route_of<Request>(trial, zombie);
    route.version = std::max(route.version, version_min);
    const auto response = trial.talk.call(route, request);
    if (!trial.goes_on()) return;
    if constexpr (requires { response.code; }) {
        expect_fenced(trial, zombie, route.version >= fenced_since, response.code);
    } else {
        expect_fenced(trial, zombie, route.version >= fenced_since,
                      code_in(response.topics.at(0).partitions.at(0)));
    }
}

// The coordinator has aborted its transaction, but no other producer has taken its place.
void recover_from_abort(Trial& trial, ModelTransaction& transaction) {
    note_ended(trial, transaction, false);
    const Route route = route_of<EndTxnRequest>(trial, transaction);
    const EndTxnRequest commit{{transaction.id, transaction.producer}, true};
    trial.talk.expect(trial.talk.call(route, commit).code != NO_ERROR,
                      "an aborted transaction cannot be committed");
    initialize(trial, transaction, transaction.producer);
    write_in_transaction(trial, transaction, draw_output(trial));
    replace_producer(trial, transaction);
}

}  // namespace

ModelTransaction& draw_transaction(Trial& trial) {
    return trial.model.transactions.at(trial.any_of(trial.model.transactions).first);
}

void replace_producer(Trial& trial, ModelTransaction& transaction, std::int32_t timeout_ms) {
    if (transaction.producer.id >= 0) transaction.zombies.push_back(transaction.producer);
    transaction.has_kip_890 = trial.rng.one_in(2);
    transaction.timeout_ms = timeout_ms;
    initialize(trial, transaction, {});
}

void step_replace_producer(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    if (!trial.rng.one_in(4)) return replace_producer(trial, transaction);
    const InitProducerIdRequest request{transaction.id, trial.one_of({-1, 0, INT32_MAX})};
    trial.talk.check(route_of<InitProducerIdRequest>(trial, transaction), request,
                     {INVALID_TRANSACTION_TIMEOUT});
}

void step_renew_epoch(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    initialize(trial, transaction, transaction.producer);
}

TransactionalBatch draw_transactional_batch(Trial& trial, const ModelTransaction& transaction,
                                            const TopicPartition& partition) {
    const auto& sequences = transaction.next_sequences;
    Batch batch{transaction.producer.id, transaction.producer.producer_epoch,
                sequences.contains(partition) ? sequences.at(partition) : 0};
    batch.is_transactional = true;
    batch.codec = trial.one_of({Codec::NONE, Codec::NONE, Codec::LZ4});
    do {
        batch.records.push_back({trial.one_of({"key", "k1", "k2", "k3"}), trial.unique_text(),
                                 leader_time(trial) + trial.number(-9, 9)});
    } while (trial.rng.one_in(2));
    return {partition,
            batch,
            {transaction.id,
             -1,
             5'000,
             {{partition.first, {{partition.second, encode_batch(batch)}}}}}};
}

void step_write_in_transaction(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    write_in_transaction(trial, transaction, draw_output(trial));
}

void write_in_transaction(Trial& trial, ModelTransaction& transaction,
                          const TopicPartition& partition) {
    if (!transaction.has_kip_890 && !transaction.partitions.contains(partition)) {
        trial.talk.check(route_of<AddPartitionsToTxnRequest>(trial, transaction),
                         AddPartitionsToTxnRequest{{transaction.id, transaction.producer},
                                                   by_topic({partition})},
                         {error_of(partition, NO_ERROR).topics});
        trial.expect_synced();
    }
    const TransactionalBatch drawn = draw_transactional_batch(trial, transaction, partition);
    const ProduceResponse::Partition stored{
        partition.second, {}, {NO_ERROR}, trial.model.partition(partition).end()};
    do {
        trial.talk.check(route_of<ProduceRequest>(trial, transaction), drawn.request,
                         {{{partition.first, {stored}}}});
    } while (trial.rng.one_in(6));
    note_written(trial, transaction, drawn);
    read_back_position(trial, {partition}, LATEST_TIME);
}

void note_written(Trial& trial, ModelTransaction& transaction, const TransactionalBatch& written) {
    const auto& [partition, batch, request] = written;
    transaction.state = "Ongoing";
    transaction.partitions.insert(partition);
    transaction.next_sequences[partition] += static_cast<std::int32_t>(batch.count());
    ModelPartition& log = trial.model.partition(partition);
    log.batches[log.end() + std::ssize(batch.records)] = {log.end(), batch.codec,
                                                          encode_batch(batch)};
    for (Record record : batch.records) {
        record.offset = log.end();
        log.open[batch.producer_id].insert(record.offset);
        log.records.push_back(std::move(record));
        log.leader_epochs.push_back(trial.model.leader_epoch);
    }
}

void step_send_offsets(Trial& trial) {
    send_offsets(trial, draw_transaction(trial));
}

// Each id has an input of its own.
void send_offsets(Trial& trial, ModelTransaction& transaction) {
    auto& all = trial.model.transactions;
    const TopicPartition input = trial.all_partitions().at(
        static_cast<std::size_t>(std::distance(all.begin(), all.find(transaction.id))));
    if (!transaction.has_kip_890)
        trial.talk.check(
            route_of<AddOffsetsToTxnRequest>(trial, transaction),
            AddOffsetsToTxnRequest{{transaction.id, transaction.producer}, ModelTransaction::GROUP},
            {});
    const Route route = route_of<TxnOffsetCommitRequest>(trial, transaction);
    TxnOffsetCommitRequest request = offset_request(trial, transaction, input);
    trial.talk.check(route, request, error_of(input, NO_ERROR));
    trial.expect_synced();
    const auto [index, offset, leader_epoch, metadata] = request.topics.front().partitions.front();
    transaction.offsets[input] = {.index = index, .offset = offset, .metadata = metadata.value()};
    transaction.state = "Ongoing";
    if (route.version < TXN_MEMBERSHIP_SINCE || !trial.rng.one_in(3)) return;
    request = offset_request(trial, transaction, input);
    request.member = {ModelTransaction::GROUP, 1, {"stranger"}};
    trial.talk.check(route, request, error_of(input, UNKNOWN_MEMBER_ID));
}

void step_end_transaction(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    const bool commits = !trial.rng.one_in(3);
    if (transaction.is_open() || (transaction.has_kip_890 && !commits))
        return end_transaction(trial, transaction, commits);
    const bool is_repeated = !transaction.has_kip_890 &&
                             transaction.state == (commits ? "CompleteCommit" : "CompleteAbort");
    const Route route = route_of<EndTxnRequest>(trial, transaction);
    const EndTxnRequest request{{transaction.id, transaction.producer}, commits};
    auto response = trial.talk.call(route, request);
    // A leader may ask for one retry, in case the commit has overtaken its batches.
    if (transaction.has_kip_890 && response.code == CONCURRENT_TRANSACTIONS)
        response = trial.talk.call(route, request);
    trial.talk.compare({is_repeated ? NO_ERROR : INVALID_TXN_STATE}, response);
}

void end_transaction(Trial& trial, ModelTransaction& transaction, bool commits) {
    const Route route = route_of<EndTxnRequest>(trial, transaction);
    EndTxnRequest request{{transaction.id, transaction.producer}, commits};
    const auto response = trial.talk.call(route, request);
    trial.talk.compare({NO_ERROR, response.producer}, response);
    note_ended(trial, transaction, commits);
    if (transaction.has_kip_890) adopt_epoch(trial, transaction, response.producer);
    if (trial.rng.one_in(3)) trial.talk.check(route, request, response);
    request.commits = false;
    if (commits && trial.rng.one_in(3)) trial.talk.check(route, request, {INVALID_TXN_STATE});
}

void note_ended(Trial& trial, ModelTransaction& transaction, bool commits) {
    transaction.state = commits ? "CompleteCommit" : "CompleteAbort";
    for (const TopicPartition& partition : std::exchange(transaction.partitions, {}))
        adopt_marker(trial, partition, transaction.producer.id,
                     commits ? Marker::COMMIT : Marker::ABORT);
    for (const auto& [partition, offset] : std::exchange(transaction.offsets, {})) {
        if (commits) trial.model.groups.at(ModelTransaction::GROUP).offsets[partition] = offset;
    }
}

void step_act_as_zombie(Trial& trial) {
    const ModelTransaction& current = draw_transaction(trial);
    if (current.zombies.empty()) return;
    const std::string& id = current.id;
    const Producer stale =
        trial.rng.one_in(2) ? current.zombies.back() : trial.any_of(current.zombies);
    const ModelTransaction zombie{id, stale, {}, trial.rng.one_in(2)};
    const TopicPartition partition = draw_output(trial);
    send_as_zombie(trial, zombie, AddPartitionsToTxnRequest{{id, stale}, by_topic({partition})}, 2);
    send_as_zombie(trial, zombie, draw_transactional_batch(trial, zombie, partition).request);
    send_as_zombie(trial, zombie, AddOffsetsToTxnRequest{{id, stale}, ModelTransaction::GROUP}, 2);
    send_as_zombie(trial, zombie, offset_request(trial, zombie, partition));
    send_as_zombie(trial, zombie, EndTxnRequest{{id, stale}, trial.rng.one_in(2)}, 2);
    send_as_zombie(trial, zombie,
                   InitProducerIdRequest{id, AMPLE_TIMEOUT_MS, stale.id, stale.producer_epoch}, 4,
                   INIT_WITH_EPOCH_SINCE);
}

// One unknown partition keeps the others from joining.
void step_write_without_joining(Trial& trial) {
    const ModelTransaction& transaction = draw_transaction(trial);
    const TopicPartition partition = draw_output(trial);
    if (transaction.has_kip_890 || transaction.partitions.contains(partition)) return;
    AddPartitionsToTxnResponse predicted{error_of(partition, OPERATION_NOT_ATTEMPTED).topics};
    add_partition(predicted.topics, GONE_TOPIC, {0, UNKNOWN_TOPIC_OR_PARTITION});
    trial.talk.check(route_of<AddPartitionsToTxnRequest>(trial, transaction),
                     AddPartitionsToTxnRequest{{transaction.id, transaction.producer},
                                               by_topic({partition, {GONE_TOPIC, 0}})},
                     predicted);
    const Route route = route_of<ProduceRequest>(trial, transaction);
    const Code error = route.version >= 11 ? TRANSACTION_ABORTABLE : INVALID_TXN_STATE;
    trial.talk.check(route, draw_transactional_batch(trial, transaction, partition).request,
                     {{{partition.first, {{partition.second, {}, {error}}}}}});
}

void step_time_out(Trial& trial) {
    constexpr Duration TIMEOUT = milliseconds(500);
    constexpr Duration ABORTED_WITHIN = seconds(1);
    ModelTransaction& transaction = draw_transaction(trial);
    replace_producer(trial, transaction, static_cast<std::int32_t>(TIMEOUT.to_ms()));
    const MonoTime due = trial.now() + TIMEOUT;
    write_in_transaction(trial, transaction, draw_output(trial));
    send_offsets(trial, transaction);
    pass_time(trial, due - trial.now() - DEADLINE_MARGIN);
    read_back_transactions(trial);
    pass_time(trial, ABORTED_WITHIN + DEADLINE_MARGIN * 2);
    recover_from_abort(trial, transaction);
}

// Kafka would abort only that partition, and so tear the transaction.
void step_abort_as_operator(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    if (transaction.partitions.empty()) return;
    const TopicPartition partition = trial.any_of(transaction.partitions);
    trial.talk.check(route_of<WriteTxnMarkersRequest>(trial, transaction),
                     WriteTxnMarkersRequest{{{transaction.producer, false, by_topic({partition})}}},
                     {{{transaction.producer.id, error_of(partition, NO_ERROR).topics}}});
    recover_from_abort(trial, transaction);
}

}  // namespace mortar::sim::kafka_wire
