// The requests of transactional producers, of their zombies and of an operator.
#include "sim/kafka/transaction_steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr int INIT_WITH_EPOCH_SINCE = 3;

TopicPartition draw_output(Trial& trial) {
    return {trial.one_of({TRANSACTION_TOPIC, TRANSACTION_TOPIC, "a.1"}), trial.number(0, 1)};
}

PartitionErrors error_of(const TopicPartition& partition, std::int16_t error) {
    return {{{partition.first, {{partition.second, error}}}}};
}

void adopt_epoch(Trial& trial, ModelTransaction& transaction, ProducerEpoch given) {
    const ProducerEpoch old = std::exchange(transaction.producer, given);
    trial.talk.expect(given.id == old.id ? given.epoch > old.epoch : given.id >= 0,
                      "the producer gets a higher epoch, or a new id");
    transaction.next_sequences.clear();
}

void initialize(Trial& trial, ModelTransaction& transaction, ProducerEpoch previous) {
    Route route = route_of<InitProducerId>(trial, transaction);
    if (previous.id >= 0) route.version = std::max(route.version, INIT_WITH_EPOCH_SINCE);
    const InitProducerId request{transaction.id, transaction.timeout_ms, previous};
    const auto given = trial.talk.call(route, request);
    trial.talk.compare({NO_ERROR, given.producer_id, given.producer_epoch}, given);
    if (previous.id < 0) trial.expect_synced();
    if (previous.id >= 0 && trial.rng.one_in(2)) trial.talk.check(route, request, given);
    if (transaction.is_open()) note_ended(trial, transaction, false);
    transaction.state = "Empty";
    adopt_epoch(trial, transaction, {given.producer_id, given.producer_epoch});
}

TxnOffsetCommit offset_request(Trial& trial, const ModelTransaction& transaction,
                               const TopicPartition& partition) {
    return {transaction.id,
            transaction.producer,
            {ModelTransaction::GROUP},
            {{partition.first, {{partition.second, trial.number(0, 9), trial.unique_text()}}}}};
}

// Older versions have no PRODUCER_FENCED. After an overflow of the epoch, the id may be unknown instead.
void expect_fenced(Trial& trial, const ModelTransaction& zombie, bool knows_fenced,
                   std::int16_t error) {
    const bool has_old_id =
        zombie.producer.id != trial.model.transactions.at(zombie.id).producer.id;
    if (has_old_id && error == INVALID_PRODUCER_ID_MAPPING) return;
    trial.talk.compare(ErrorResponse{knows_fenced ? PRODUCER_FENCED : INVALID_PRODUCER_EPOCH},
                       {error});
}

template <class Request>
void send_as_zombie(Trial& trial, const ModelTransaction& zombie, const Request& request,
                    int fenced_since = INT16_MAX, int version_min = 0) {
    Route route = route_of<Request>(trial, zombie);
    route.version = std::max(route.version, version_min);
    const auto response = trial.talk.call(route, request);
    if (!trial.goes_on()) return;
    if constexpr (requires { response.error; }) {
        expect_fenced(trial, zombie, route.version >= fenced_since, response.error);
    } else {
        expect_fenced(trial, zombie, route.version >= fenced_since,
                      response.topics.at(0).partitions.at(0).error);
    }
}

// The coordinator has aborted its transaction, but no other producer has taken its place.
void recover_from_abort(Trial& trial, ModelTransaction& transaction) {
    note_ended(trial, transaction, false);
    const Route route = route_of<EndTxn>(trial, transaction);
    const EndTxn commit{transaction.id, transaction.producer, true};
    trial.talk.expect(trial.talk.call(route, commit).error != NO_ERROR,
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
    const InitProducerId request{transaction.id, trial.one_of({-1, 0, INT32_MAX})};
    trial.talk.check(route_of<InitProducerId>(trial, transaction), request,
                     {INVALID_TRANSACTION_TIMEOUT});
}

void step_renew_epoch(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    initialize(trial, transaction, transaction.producer);
}

TransactionalBatch draw_transactional_batch(Trial& trial, const ModelTransaction& transaction,
                                            const TopicPartition& partition) {
    const auto& sequences = transaction.next_sequences;
    Batch batch{transaction.producer.id, transaction.producer.epoch,
                sequences.contains(partition) ? sequences.at(partition) : 0};
    batch.is_transactional = true;
    batch.codec = trial.one_of({Codec::NONE, Codec::NONE, Codec::LZ4});
    do {
        batch.records.push_back({trial.one_of({"key", "k1", "k2", "k3"}), trial.unique_text(),
                                 leader_time(trial) + trial.number(-9, 9)});
    } while (trial.rng.one_in(2));
    return {partition,
            batch,
            {-1,
             5'000,
             {{partition.first, {{partition.second, encode_batch(batch)}}}},
             transaction.id}};
}

void step_write_in_transaction(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    write_in_transaction(trial, transaction, draw_output(trial));
}

void write_in_transaction(Trial& trial, ModelTransaction& transaction,
                          const TopicPartition& partition) {
    if (!transaction.has_kip_890 && !transaction.partitions.contains(partition)) {
        trial.talk.check(
            route_of<AddPartitionsToTxn>(trial, transaction),
            AddPartitionsToTxn{transaction.id, transaction.producer, by_topic({partition})},
            error_of(partition, NO_ERROR));
        trial.expect_synced();
    }
    const TransactionalBatch drawn = draw_transactional_batch(trial, transaction, partition);
    const Produce::Stored stored{partition.second, NO_ERROR,
                                 trial.model.partition(partition).end()};
    do {
        trial.talk.check(route_of<Produce>(trial, transaction), drawn.request,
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
            route_of<AddOffsetsToTxn>(trial, transaction),
            AddOffsetsToTxn{transaction.id, transaction.producer, ModelTransaction::GROUP}, {});
    const Route route = route_of<TxnOffsetCommit>(trial, transaction);
    TxnOffsetCommit request = offset_request(trial, transaction, input);
    trial.talk.check(route, request, error_of(input, NO_ERROR));
    trial.expect_synced();
    const auto [index, offset, metadata] = request.topics.front().partitions.front();
    transaction.offsets[input] = {index, offset, metadata};
    transaction.state = "Ongoing";
    if (route.version < TxnOffsetCommit::MEMBERSHIP_SINCE || !trial.rng.one_in(3)) return;
    request = offset_request(trial, transaction, input);
    request.member = {ModelTransaction::GROUP, 1, "stranger"};
    trial.talk.check(route, request, error_of(input, UNKNOWN_MEMBER_ID));
}

void step_end_transaction(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    const bool commits = !trial.rng.one_in(3);
    if (transaction.is_open() || (transaction.has_kip_890 && !commits))
        return end_transaction(trial, transaction, commits);
    const bool is_repeated = !transaction.has_kip_890 &&
                             transaction.state == (commits ? "CompleteCommit" : "CompleteAbort");
    const Route route = route_of<EndTxn>(trial, transaction);
    const EndTxn request{transaction.id, transaction.producer, commits};
    auto response = trial.talk.call(route, request);
    // A leader may ask for one retry, in case the commit has overtaken its batches.
    if (transaction.has_kip_890 && response.error == CONCURRENT_TRANSACTIONS)
        response = trial.talk.call(route, request);
    trial.talk.compare({is_repeated ? NO_ERROR : INVALID_TXN_STATE}, response);
}

void end_transaction(Trial& trial, ModelTransaction& transaction, bool commits) {
    const Route route = route_of<EndTxn>(trial, transaction);
    EndTxn request{transaction.id, transaction.producer, commits};
    const auto response = trial.talk.call(route, request);
    trial.talk.compare({NO_ERROR, response.next}, response);
    note_ended(trial, transaction, commits);
    if (transaction.has_kip_890) adopt_epoch(trial, transaction, response.next);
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
    const ProducerEpoch stale =
        trial.rng.one_in(2) ? current.zombies.back() : trial.any_of(current.zombies);
    const ModelTransaction zombie{id, stale, {}, trial.rng.one_in(2)};
    const TopicPartition partition = draw_output(trial);
    send_as_zombie(trial, zombie, AddPartitionsToTxn{id, stale, by_topic({partition})}, 2);
    send_as_zombie(trial, zombie, draw_transactional_batch(trial, zombie, partition).request);
    send_as_zombie(trial, zombie, AddOffsetsToTxn{id, stale, ModelTransaction::GROUP}, 2);
    send_as_zombie(trial, zombie, offset_request(trial, zombie, partition));
    send_as_zombie(trial, zombie, EndTxn{id, stale, trial.rng.one_in(2)}, 2);
    send_as_zombie(trial, zombie, InitProducerId{id, AMPLE_TIMEOUT_MS, stale}, 4,
                   INIT_WITH_EPOCH_SINCE);
}

// One unknown partition keeps the others from joining.
void step_write_without_joining(Trial& trial) {
    const ModelTransaction& transaction = draw_transaction(trial);
    const TopicPartition partition = draw_output(trial);
    if (transaction.has_kip_890 || transaction.partitions.contains(partition)) return;
    PartitionErrors predicted = error_of(partition, OPERATION_NOT_ATTEMPTED);
    add_partition(predicted.topics, GONE_TOPIC, {0, UNKNOWN_TOPIC_OR_PARTITION});
    trial.talk.check(route_of<AddPartitionsToTxn>(trial, transaction),
                     AddPartitionsToTxn{transaction.id, transaction.producer,
                                        by_topic({partition, {GONE_TOPIC, 0}})},
                     predicted);
    const Route route = route_of<Produce>(trial, transaction);
    const std::int16_t error = route.version >= 11 ? TRANSACTION_ABORTABLE : INVALID_TXN_STATE;
    trial.talk.check(route, draw_transactional_batch(trial, transaction, partition).request,
                     {{{partition.first, {{partition.second, error}}}}});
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
    trial.talk.check(route_of<WriteTxnMarkers>(trial, transaction),
                     WriteTxnMarkers{{{transaction.producer, false, by_topic({partition})}}},
                     {{{transaction.producer.id, error_of(partition, NO_ERROR).topics}}});
    recover_from_abort(trial, transaction);
}

}  // namespace mortar::sim::kafka_wire
