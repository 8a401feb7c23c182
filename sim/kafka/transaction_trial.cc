// The model test of transactions. Between its rounds one log stalls alone while a request needs it, and the cluster loses power.
// It ends with a compaction, and with the restore of a backup that was taken in the middle of a commit.
#include "sim/kafka/transaction_steps.h"

namespace mortar::sim::kafka_wire {

namespace {

using TransactionStep = void (*)(Trial&);
constexpr auto TRANSACTION_STEPS = std::to_array<std::pair<TransactionStep, std::size_t>>({
    {step_write_in_transaction, 24},
    {step_send_offsets, 8},
    {step_end_transaction, 18},
    {step_replace_producer, 4},
    {step_renew_epoch, 2},
    {step_act_as_zombie, 4},
    {step_write_without_joining, 4},
    {step_time_out, 1},
    {step_abort_as_operator, 2},
    {step_fetch_committed, 10},
    {step_fetch_stable_offsets, 4},
    {read_back_offsets, 2},
    {read_back_transactions, 3},
    {step_produce, 4},
    {step_fetch, 3},
    {step_list_offsets, 2},
    {step_delete_records, 2},
});
constexpr int TRANSACTION_ROUND_COUNT = 3;
constexpr int TRANSACTION_STEPS_IN_A_ROUND = 50;
// Many syncs long.
constexpr Duration STALL_TIME = milliseconds(100);
constexpr Duration UNTIL_POWER_LOSS = seconds(60);

void set_file_fault(Trial& trial, const FileFault& fault) {
    for (const auto& broker : trial.cluster.brokers())
        broker->node().disk().faults().slow_files = fault;
}

// Partition 0 of the topic takes no write on any node. One that has begun to wait stays so when another log is stalled.
void stall_log(Trial& trial, TopicId topic_id, Duration duration = UNTIL_POWER_LOSS) {
    trial.talk.note("the first log of topic " + std::to_string(topic_id.value) + " stalls");
    set_file_fault(trial,
                   {partition_folder(topic_id.value, 0) + "/", ".seg", trial.now() + duration});
}

template <class Request>
void send_while_stalled(Trial& trial, TopicId topic_id, const ModelTransaction& transaction,
                        const Request& request, Duration duration = UNTIL_POWER_LOSS) {
    trial.cluster.wait(STALL_TIME);
    stall_log(trial, topic_id, duration);
    const ExchangePtr exchange = trial.talk.send(route_of<Request>(trial, transaction), request);
    trial.talk.expect(!trial.talk.await(*exchange, STALL_TIME), "the request waits for that log");
}

void cut_power(Trial& trial) {
    trial.talk.note("all brokers lose power");
    for (const auto& broker : trial.cluster.brokers())
        Site::power_off(*broker);
    set_file_fault(trial, {});
}

// No request is needed for the new leader to finish what was decided.
void start_cluster(Trial& trial) {
    for (const auto& broker : trial.cluster.brokers())
        trial.cluster.start(*broker);
    find_new_leader(trial, nullptr);
    trial.cluster.wait(seconds(1));
}

TopicId decisions_topic(const Trial& trial) {
    return trial.cluster.brokers()[trial.leader]->broker()->catalog().kafka_offsets_topic();
}

EndTxnRequest prepare_commit(Trial& trial, ModelTransaction& transaction) {
    for (const std::int32_t index : {0, 1})
        write_in_transaction(trial, transaction, {TRANSACTION_TOPIC, index});
    send_offsets(trial, transaction);
    return {{transaction.id, transaction.producer}, true};
}

// A commit that is decided lacks one of its markers, and any other lacks all.
TopicId topic_to_stall(const Trial& trial, bool is_decided) {
    return is_decided ? trial.native_topic(TRANSACTION_TOPIC)->topic_id : decisions_topic(trial);
}

void interrupt_a_commit(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    const bool is_decided = trial.rng.one_in(2);
    const EndTxnRequest commit = prepare_commit(trial, transaction);
    send_while_stalled(trial, topic_to_stall(trial, is_decided), transaction, commit);
    (is_decided ? step_fetch_stable_offsets : read_back_committed)(trial);
    cut_power(trial);
    start_cluster(trial);
    if (is_decided) note_ended(trial, transaction, true);
    read_back_committed(trial);
    end_transaction(trial, transaction, is_decided || trial.rng.one_in(2));
}

// With KIP-890, the first batch of a transaction is stored although its partition's join is lost.
void interrupt_a_join(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    const TopicPartition partition{TRANSACTION_TOPIC, 0};
    while (!transaction.has_kip_890)
        replace_producer(trial, transaction);
    write_in_transaction(trial, transaction, partition);
    end_transaction(trial, transaction, trial.rng.one_in(2));
    const TransactionalBatch drawn = draw_transactional_batch(trial, transaction, partition);
    const ProduceResponse::Partition stored{
        0, {}, {NO_ERROR}, trial.model.partition(partition).end()};
    send_while_stalled(trial, decisions_topic(trial), transaction, drawn.request);
    note_written(trial, transaction, drawn);
    cut_power(trial);
    start_cluster(trial);
    read_back_committed(trial);
    read_back_transactions(trial);
    if (trial.rng.one_in(2))
        trial.talk.check(route_of<ProduceRequest>(trial, transaction), drawn.request,
                         {{{partition.first, {stored}}}});
}

// A commit overtakes a batch, which is then lost.
void interrupt_a_batch(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    const TopicPartition partition{TRANSACTION_TOPIC, 0};
    write_in_transaction(trial, transaction, partition);
    send_while_stalled(trial, trial.native_topic(TRANSACTION_TOPIC)->topic_id, transaction,
                       draw_transactional_batch(trial, transaction, partition).request);
    trial.talk.check(route_of<EndTxnRequest>(trial, transaction),
                     EndTxnRequest{{transaction.id, transaction.producer}, true},
                     {CONCURRENT_TRANSACTIONS});
    cut_power(trial);
    start_cluster(trial);
}

ModelTransaction& draw_new_producer(Trial& trial, bool has_kip_890) {
    ModelTransaction& transaction = draw_transaction(trial);
    do {
        replace_producer(trial, transaction);
    } while (transaction.has_kip_890 != has_kip_890);
    return transaction;
}

// The commit of one transaction reaches a new leader in the middle of the next, on a connection from before both.
void delay_a_commit_across_terms(Trial& trial) {
    const auto& brokers = trial.cluster.brokers();
    if (brokers.size() == 1) return;
    ModelTransaction& transaction = draw_new_producer(trial, false);
    Conversation abandoned(trial.cluster, "abandoned");
    for (const auto& broker : brokers)
        abandoned.call(Route{0, broker->index(), 0, true}, ListGroupsRequest());
    if (!trial.talk.require(abandoned.verdict())) return;
    const EndTxnRequest commit = prepare_commit(trial, transaction);
    end_transaction(trial, transaction, true);
    write_in_transaction(trial, transaction, {TRANSACTION_TOPIC, 0});
    BrokerNode& deposed = *brokers[trial.leader];
    trial.talk.note(deposed.name() + " loses power");
    Site::power_off(deposed);
    find_new_leader(trial, &deposed);
    trial.cluster.start(deposed);
    trial.cluster.wait(seconds(1));
    const ExchangePtr late = abandoned.send(route_of<EndTxnRequest>(trial, transaction), commit);
    trial.talk.expect(abandoned.await(*late, Conversation::PATIENCE) && !late->body.ok(),
                      "an EndTxn from before the leader's term loses its connection");
    end_transaction(trial, transaction, false);
}

// The Java client's commit can overtake all its batches.
void commit_too_early(Trial& trial) {
    const ModelTransaction& transaction = draw_new_producer(trial, true);
    const Route route = route_of<EndTxnRequest>(trial, transaction);
    const EndTxnRequest commit{{transaction.id, transaction.producer}, true};
    trial.talk.check(route, commit, {CONCURRENT_TRANSACTIONS});
    trial.talk.check(route, commit, {INVALID_TXN_STATE});
}

// The write of the decision times out, but one request is enough.
void stall_a_commit(Trial& trial) {
    constexpr Duration STALL = milliseconds(2'300);
    ModelTransaction& transaction = draw_transaction(trial);
    const EndTxnRequest commit = prepare_commit(trial, transaction);
    stall_log(trial, decisions_topic(trial), STALL);
    const ExchangePtr exchange =
        trial.talk.send(route_of<EndTxnRequest>(trial, transaction), commit);
    const auto response =
        trial.talk.receive<EndTxnRequest>(*exchange, STALL + Conversation::PATIENCE);
    trial.talk.compare({NO_ERROR, response.producer}, response);
    end_transaction(trial, transaction, true);
}

// A log that has missed its quorum timeout refuses the marker of a decided commit, which must wait until the log takes it.
void refuse_a_marker(Trial& trial) {
    constexpr Duration STALL = milliseconds(2'400);
    if (trial.cluster.brokers().size() == 1) return;
    ModelTransaction& transaction = trial.model.transactions.at("x");
    ModelTransaction& bystander = trial.model.transactions.at("y");
    const TopicPartition partition{TRANSACTION_TOPIC, 0};
    replace_producer(trial, transaction);
    replace_producer(trial, bystander);
    const EndTxnRequest commit = prepare_commit(trial, transaction);
    write_in_transaction(trial, bystander, partition);
    const TransactionalBatch drawn = draw_transactional_batch(trial, bystander, partition);
    send_while_stalled(trial, trial.native_topic(TRANSACTION_TOPIC)->topic_id, bystander,
                       drawn.request, STALL);
    note_written(trial, bystander, drawn);
    trial.cluster.wait(STALL - STALL_TIME * 3);
    const ExchangePtr exchange =
        trial.talk.send(route_of<EndTxnRequest>(trial, transaction), commit);
    const auto response =
        trial.talk.receive<EndTxnRequest>(*exchange, STALL + Conversation::PATIENCE);
    trial.talk.compare({NO_ERROR, response.producer}, response);
    // The stalled batch has made the client open a second connection, and a producer may not return to its first.
    cut_power(trial);
    start_cluster(trial);
    end_transaction(trial, transaction, true);
    end_transaction(trial, bystander, false);
    read_back_committed(trial);
}

// No leader lasts as long as the timeout.
void time_out_across_terms(Trial& trial) {
    ModelTransaction& transaction = draw_transaction(trial);
    replace_producer(trial, transaction, 1'500);
    write_in_transaction(trial, transaction, {TRANSACTION_TOPIC, 0});
    for (int term = 0; term < 3; ++term) {
        cut_power(trial);
        start_cluster(trial);
    }
    note_ended(trial, transaction, false);
    replace_producer(trial, transaction);
}

// A backup waits for what was appended before it began. The commit comes during that wait.
Result<ByteVector> back_up_during(Trial& trial, const EndTxnRequest& commit, TopicId stalled,
                                  ModelTransaction& bystander) {
    const TopicPartition partition{"a.2", 0};
    replace_producer(trial, bystander);
    write_in_transaction(trial, bystander, partition);
    const TransactionalBatch drawn = draw_transactional_batch(trial, bystander, partition);
    send_while_stalled(trial, trial.native_topic(partition.first)->topic_id, bystander,
                       drawn.request, STALL_TIME * 6);
    note_written(trial, bystander, drawn);
    trial.cluster.world().at(trial.now() + STALL_TIME * 4, [&trial, commit, stalled] {
        stall_log(trial, stalled, STALL_TIME * 4);
        trial.talk.send(
            route_of<EndTxnRequest>(trial, trial.model.transactions.at(commit.claim.id)), commit);
    });
    return trial.cluster.take_backup();
}

void restore_during_a_commit(Trial& trial, Site& site) {
    ModelTransaction& transaction = draw_transaction(trial);
    // The order of their markers would be unknown.
    for (auto& [id, other] : trial.model.transactions) {
        if (other.is_open() && id != transaction.id)
            end_transaction(trial, other, trial.rng.one_in(2));
    }
    const bool is_decided = trial.rng.one_in(2);
    const EndTxnRequest commit = prepare_commit(trial, transaction);
    ModelTransaction bystander{"bystander"};
    const Result<ByteVector> archive =
        back_up_during(trial, commit, topic_to_stall(trial, is_decided), bystander);
    if (!trial.talk.require(archive.ok() ? Result<void>() : archive.error())) return;
    cut_power(trial);
    trial.talk.note("the backup is restored");
    for (const auto& broker : trial.cluster.brokers()) {
        broker->node().disk().wipe();
        broker->on_wiped();
        // The model predicts every offset, and the clock would decide those after a gap.
        if (!trial.talk.require(site.restore(*broker, *archive, {.reuses_positions = true})))
            return;
    }
    start_cluster(trial);
    note_ended(trial, transaction, is_decided);
    note_ended(trial, bystander, false);
    read_back_committed(trial);
    step_fetch_stable_offsets(trial);
}

}  // namespace

void run_transaction_trial(Trial& trial, Site& site) {
    std::vector<TransactionStep> steps;
    for (const auto& [step, weight] : TRANSACTION_STEPS)
        steps.insert(steps.end(), weight, step);
    for (const char* id : {"x", "y", "z"})
        replace_producer(trial, trial.model.transactions[id] = {id});
    for (int round = 0; round < TRANSACTION_ROUND_COUNT && trial.goes_on(); ++round) {
        for (int left = TRANSACTION_STEPS_IN_A_ROUND; left > 0 && trial.goes_on(); --left)
            trial.any_of(steps)(trial);
        if (!trial.goes_on()) return;
        trial.one_of({step_change_leader, interrupt_a_commit, interrupt_a_join, interrupt_a_batch,
                      time_out_across_terms})(trial);
        read_back_committed(trial);
        read_back_transactions(trial);
        step_fetch_stable_offsets(trial);
    }
    if (trial.goes_on()) commit_too_early(trial);
    if (trial.goes_on()) stall_a_commit(trial);
    if (trial.goes_on()) refuse_a_marker(trial);
    if (trial.goes_on()) delay_a_commit_across_terms(trial);
    if (trial.goes_on()) interrupt_a_join(trial);
    if (trial.goes_on() && trial.rng.one_in(2)) compact_transaction_topic(trial);
    if (trial.goes_on()) restore_during_a_commit(trial, site);
}

}  // namespace mortar::sim::kafka_wire
