// A processor of the pipeline. While the faults last it also aborts, dies, and hangs until it is a zombie or its transaction has
// timed out. It injects two faults of its own: an abandoned connection delivers late, and one log stalls during a commit.
// Zombies are fenced by the task's transactional id, or by the task's group if each processor has its own id (KIP-447).
#include <algorithm>

#include "sim/workload/transaction_producer.h"

namespace mortar::sim {
namespace {

class PipelineProcessor final : public TransactionalProducer {
  public:
    PipelineProcessor(RunState& state, std::size_t index, std::shared_ptr<Pipeline> pipeline)
        : TransactionalProducer(state, "processor" + std::to_string(index), std::move(pipeline)) {
        ++pipeline_->processor_count;
    }

  private:
    static constexpr std::uint64_t FENCED_BY_GROUP = 2;  // a value of the parameter

    Result<void> run(Fiber& fiber) override {
        const MonoTime deadline = after(patience());
        while (!std::ranges::all_of(pipeline_->tasks, &Pipeline::Task::is_finished)) {
            if (node_.clock().now() > deadline)
                return make_error(ErrorCode::TIMED_OUT, "a task cannot commit after the faults");
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(50, 300))));
            next_.task = static_cast<std::int32_t>(rng_.below(Pipeline::TASK_COUNT));
            if (!pipeline_->has_topics || !is_vacant(task())) continue;
            task() = {this, state_.world.now()};
            if (Result<void> served = serve(fiber); !served.is(FENCED)) MORTAR_TRY(served);
            if (task().owner == this) task().owner = nullptr;
        }
        disconnect();
        late_.close();
        filler_.close();
        --pipeline_->processor_count;
        return {};
    }

    Pipeline::Task& task() { return pipeline_->tasks.at(static_cast<std::size_t>(next_.task)); }
    bool is_vacant(const Pipeline::Task& task) {
        const bool is_silent = state_.world.now() > task.heard_at + milliseconds(1'500);
        return !task.is_finished && (task.owner == nullptr || at_times(is_silent ? 4 : 60));
    }
    bool at_times(std::uint64_t one_in) { return faults_on() && rng_.one_in(one_in); }

    // A producer whose transaction has timed out can go on. A zombie must not.
    Result<void> serve(Fiber& fiber) {
        member_ = {Pipeline::group_of(next_.task)};
        restart_as(uses_group_ ? node_.name() : member_.group);
        late_end_.reset();
        if (uses_group_) MORTAR_TRY(join(fiber));
        Result<void> processed;
        do {
            MORTAR_TRY(start(fiber));
            processed = process(fiber);
            MORTAR_SOMETIMES(processed.is(FENCED) && task().owner != this,
                             "pipeline: a zombie is fenced");
        } while (processed.is(FENCED) && at_times(2));
        return processed;
    }

    // All processors of a task are one static member, so each fences the one before.
    Result<void> join(Fiber& fiber) {
        using kafka_wire::JoinGroupRequest, kafka_wire::SyncGroupRequest;
        leader_.draw_version(kafka_wire::api::JOIN_GROUP, 5, 9);
        leader_.draw_version(kafka_wire::api::SYNC_GROUP, 3, 4);
        member_.member.instance_id = member_.group;
        const ByteVector topics = kafka_wire::encode(kafka_wire::Subscription{{Pipeline::INPUT}});
        const JoinGroupRequest request{member_.group,  300'000,    3'000,
                                       member_.member, "consumer", {{"range", topics}}};
        const auto call = [&]() -> Result<kafka_wire::Code> {
            const auto joined = MORTAR_TRY(leader_.call(fiber, request, seconds(3)));
            if (joined.code != kafka_wire::NO_ERROR) return joined.code;
            member_.member.member_id = joined.member_id;
            member_.generation = joined.generation;
            return MORTAR_TRY(leader_.call(fiber, SyncGroupRequest{member_})).code;
        };
        const kafka_wire::Code error = MORTAR_TRY(ask(fiber, "join its group", call));
        return error == kafka_wire::NO_ERROR ? Result<void>() : make_error(FENCED);
    }

    // A deposed leader that still believes in its lease has an older offset, but it cannot raise an epoch.
    Result<void> start(Fiber& fiber) {
        do {
            MORTAR_TRY(initialize(fiber));
            next_.offset = MORTAR_TRY(committed_offset(fiber, next_.task));
        } while (has_abandoned_request_ && !state_.view.clocks_keep_margin);
        return {};
    }

    Result<void> process(Fiber& fiber) {
        while (!task().is_finished) {
            if (task().owner == this) task().heard_at = state_.world.now();
            const bool is_last = !faults_on();
            MORTAR_TRY(at_times(12) ? abort_before_batch(fiber) : transact(fiber));
            if (is_last) task().is_finished = true;
            // In the older protocol, only a new epoch keeps an abandoned batch or join out of the next transaction.
            if (has_abandoned_request_ && !has_kip_890()) MORTAR_TRY(initialize(fiber));
            if (!rng_.one_in(3)) MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 1'200))));
        }
        // Only its timeout ends this transaction.
        PipelineInput input = next_;
        return rng_.one_in(4) ? write_outputs(fiber, input) : Result<void>();
    }

    Result<void> transact(Fiber& fiber) {
        PipelineInput input = next_;
        if (at_times(30)) stall_a_log(fiber);
        do {
            MORTAR_TRY(write_outputs(fiber, input));
            if (late_end_ && has_kip_890()) (void)late_.call(fiber, *std::exchange(late_end_, {}));
            MORTAR_TRY(hesitate(fiber));
        } while (rng_.one_in(3));
        MORTAR_TRY(send_offset(fiber, member_, input));
        if (late_end_) MORTAR_TRY(deliver_late_end(fiber));
        MORTAR_TRY(hesitate(fiber));
        const bool commits = !at_times(5);
        if (at_times(12) && abandon_a_connection(fiber)) late_end_ = end_request(commits);
        if (at_times(8)) stall_a_log(fiber);
        MORTAR_TRY(end(fiber, commits));
        if (commits) next_ = input;
        // The checkers judge the responses.
        if (rng_.one_in(4)) MORTAR_TRY(committed_offset(fiber, next_.task));
        return {};
    }

    Result<void> hesitate(Fiber& fiber) {
        if (at_times(80)) return make_error(FENCED, "the processor dies");
        if (at_times(30)) return sleep(fiber, milliseconds(rng_.between(1'500, 4'000)));
        return at_times(3) ? sleep(fiber, milliseconds(rng_.between(1, 500))) : Result<void>();
    }

    Result<void> write_outputs(Fiber& fiber, PipelineInput& input) {
        const kafka_wire::ProduceRequest request = MORTAR_TRY(transform(fiber, input));
        return produce(fiber, request);
    }

    // Advances `input` over a few records.
    Result<kafka_wire::ProduceRequest> transform(Fiber& fiber, PipelineInput& input) {
        const std::int64_t end = input.offset + rng_.between(1, 4);
        MORTAR_TRY(await_input(fiber, {input.task, end - 1}));
        Outputs outputs;
        for (; input.offset < end; ++input.offset) {
            const kafka_wire::Record record = make_record(input.key(), input.output(next_value()));
            outputs[{Pipeline::OUTPUT, input.output_partition()}].push_back(record);
            outputs[{Pipeline::TABLE, 0}].push_back(record);
            outputs[{Pipeline::BRIEF, 0}].push_back(record);
        }
        return prepare(fiber, outputs);
    }

    // It writes the input itself. A record is identified by its offset, so a repeated batch is just more input.
    Result<void> await_input(Fiber& fiber, PipelineInput input) {
        std::int64_t& end = input_ends_[input.task];
        const auto call = [&]() -> Result<kafka_wire::Code> {
            const kafka_wire::Batch batch{.records = {32, make_record("", next_value())}};
            const kafka_wire::ProduceRequest request{
                {},
                -1,
                3'000,
                {{Pipeline::INPUT, {{input.task, kafka_wire::encode_batch(batch)}}}}};
            const auto stored =
                MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).partitions.at(0);
            if (stored.status.code == kafka_wire::NO_ERROR)
                end = stored.offset + std::ssize(batch.records);
            return stored.status.code;
        };
        if (input.offset < end) return {};
        const kafka_wire::Code error = MORTAR_TRY(ask(fiber, "write its input", call));
        return check("Produce", error);
    }

    // Afterwards late_ is an older connection than leader_.
    bool abandon_a_connection(Fiber& fiber) {
        late_end_.reset();
        late_.close();
        disconnect();
        draw_versions(late_);
        return connect_to_leader(fiber, late_).ok();
    }

    // The batch races with the abort, or follows it. In Kafka's older protocol it could leave a transaction that never ends.
    Result<void> abort_before_batch(Fiber& fiber) {
        PipelineInput input = next_;
        const kafka_wire::ProduceRequest request = MORTAR_TRY(transform(fiber, input));
        const bool is_connected = abandon_a_connection(fiber);
        const bool is_late = is_connected && rng_.one_in(2);
        if (is_connected && !is_late) (void)late_.send(fiber, request);
        MORTAR_TRY(end(fiber, false));
        // An abandoned AddPartitionsToTxn may have begun another transaction.
        if (is_late && (has_kip_890() || !has_abandoned_request_)) {
            const auto response = late_.call(fiber, request);
            pipeline_->checker.on_late_request(
                "Produce", response.ok() && response->topics.at(0).partitions.at(0).status.code ==
                                                kafka_wire::NO_ERROR);
        }
        has_abandoned_request_ = true;
        return {};
    }

    Result<void> deliver_late_end(Fiber& fiber) {
        const auto response = late_.call(fiber, *std::exchange(late_end_, {}));
        if (!state_.view.clocks_keep_margin || response.is(ErrorCode::TIMED_OUT))
            return make_error(FENCED, "the transaction may have ended");
        MORTAR_SOMETIMES(!response.ok(), "pipeline: a late EndTxn loses its connection");
        pipeline_->checker.on_late_request("EndTxn",
                                           response.ok() && response->code == kafka_wire::NO_ERROR);
        return {};
    }

    // Small writes of all logs share the journal. So a large one goes first, which has to wait for the log's own file.
    void stall_a_log(Fiber& fiber) {
        constexpr std::size_t FILLER_BYTES = 4'000;
        filler_.close();
        if (state_.params["transaction_stalls"] == 0 || !connect_to_leader(fiber, filler_).ok())
            return;
        const bool is_of_decisions = rng_.one_in(2);
        pipeline_->stalled_until =
            std::min(state_.faults_end, state_.world.now() + milliseconds(rng_.between(50, 700)));
        for (const auto& broker : state_.brokers) {
            if (broker->is_ready() && !rng_.one_in(3)) stall_on(*broker, is_of_decisions);
        }
        const std::string filler = next_value().append(FILLER_BYTES, '.');
        const kafka_wire::Batch batch{.records = {make_record("", filler)}};
        if (is_of_decisions) {
            (void)filler_.send(
                fiber, kafka_wire::OffsetCommitRequest{
                           {"filler"},
                           {{Pipeline::INPUT, {{.index = 0, .offset = 0, .metadata = filler}}}}});
        } else {
            (void)filler_.send(
                fiber,
                kafka_wire::ProduceRequest{
                    {}, -1, 3'000, {{Pipeline::BRIEF, {{0, kafka_wire::encode_batch(batch)}}}}});
        }
        (void)sleep(fiber, milliseconds(2));
    }

    void stall_on(BrokerNode& broker, bool is_of_decisions) {
        const Catalog& catalog = broker.broker()->catalog();
        const Topic* topic = is_of_decisions ? catalog.find_topic(catalog.kafka_offsets_topic())
                                             : catalog.find_topic(Pipeline::BRIEF);
        FileFault& fault = broker.node().disk().faults().slow_files;
        const bool is_taken = fault.delay > Duration() || fault.stalled_until > state_.world.now();
        if (topic == nullptr || is_taken) return;
        fault = {partition_folder(topic->topic_id.value, 0) + "/", ".seg",
                 pipeline_->stalled_until};
        state_.tell(broker.name() + ": the log of " + topic->name + " stalls");
    }

    const bool uses_group_ = state_.params["transactions"] == FENCED_BY_GROUP;
    kafka_wire::MemberClaim member_;
    PipelineInput next_;                               // the first that it has not committed
    std::map<std::int32_t, std::int64_t> input_ends_;  // by task
    KafkaConnection filler_{node_, rng_};
    KafkaConnection late_{node_, rng_};
    std::optional<kafka_wire::EndTxnRequest> late_end_;  // of its previous transaction
};

}  // namespace

std::unique_ptr<Episode> make_pipeline_processor(RunState& state, std::size_t index,
                                                 std::shared_ptr<Pipeline> pipeline) {
    return std::make_unique<PipelineProcessor>(state, index, std::move(pipeline));
}

}  // namespace mortar::sim
