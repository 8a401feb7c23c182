// The auditor of the pipeline creates its topics, and reads the outputs: all along with read_committed and in a native group, and
// at the end with native readers. It also fetches from random offsets, which the checkers judge.
#include <algorithm>

#include "core/client/queries.h"
#include "sim/base/fetch_plan.h"
#include "sim/base/kafka_codec.h"
#include "sim/base/kafka_isolation.h"
#include "sim/workload/drawn_settings.h"
#include "sim/workload/replica_fetcher.h"
#include "sim/workload/transaction_pipeline.h"

namespace mortar::sim {
namespace {

class PipelineAuditor final : public PipelineClient {
  public:
    PipelineAuditor(RunState& state, std::shared_ptr<Pipeline> pipeline)
        : PipelineClient(state, "auditor", std::move(pipeline)), fibers_(node_.scheduler()) {}

  private:
    static constexpr const char* NATIVE_GROUP = "auditors";
    static constexpr const char* KAFKA_READER = "a read_committed consumer";
    static constexpr const char* NATIVE_READER = "a native reader";
    using Fetch = kafka_wire::FetchRequest;

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(repeat(fiber, "create its topics", [&] { return create_topics(fiber); }));
        pipeline_->has_topics = true;
        fibers_.spawn("app.auditor", [this](Fiber& consuming) { consume_natively(consuming); });
        MORTAR_TRY(repeat(fiber, "read the outputs to their ends", [&] { return follow(fiber); }));
        std::vector<std::int64_t> committed;
        for (std::int32_t task = 0; task < Pipeline::TASK_COUNT; ++task)
            committed.push_back(MORTAR_TRY(committed_offset(fiber, task)));
        disconnect();
        pipeline_->checker.on_output_end(KAFKA_READER, committed);
        pipeline_->checker.on_table(table_, committed);
        return audit_natively(fiber, committed);
    }

    Result<bool> create_topics(Fiber& fiber) {
        MORTAR_TRY(connect_to_leader(fiber, leader_));
        kafka_wire::CreateTopicsRequest request{
            .topics = {{Pipeline::TABLE, 1},
                       {Pipeline::BRIEF, 1},
                       {Pipeline::INPUT, Pipeline::TASK_COUNT},
                       {Pipeline::OUTPUT, PipelineInput::OUTPUT_PARTITION_COUNT}},
            .timeout_ms = kafka_wire::ADMIN_TIMEOUT_MS};
        request.topics[0].configs = {{.name = "cleanup.policy", .value = "compact"},
                                     {.name = "segment.ms", .value = "1000"}};
        request.topics[1].configs = {{.name = "retention.ms", .value = "1000"}};
        for (kafka_wire::CreateTopicsRequest::Topic& topic : request.topics)
            std::ranges::move(draw_topic_settings(state_.params, rng_),
                              std::back_inserter(topic.configs));
        const auto response = MORTAR_TRY(leader_.call(fiber, request));
        for (const auto& created : response.topics) {
            if (created.status.code != kafka_wire::TOPIC_ALREADY_EXISTS)
                MORTAR_TRY(check("CreateTopics", created.status.code));
        }
        return true;
    }

    // True when the processors are done, no transaction is open, and all is read.
    Result<bool> follow(Fiber& fiber) {
        bool is_at_end = pipeline_->processor_count == 0;
        MORTAR_TRY(connect_to_leader(fiber, leader_));
        if (faults_on() && rng_.one_in(4)) MORTAR_TRY(fetch_anywhere(fiber));
        Fetch request{.wait_ms_max = 300,
                      .bytes_min = 1,
                      .bytes_max = draw_limit(),
                      .isolation_level = kafka_wire::READ_COMMITTED};
        for (const auto& [partition, offset] : positions_)
            kafka_wire::add_partition(request.topics, partition.first,
                                      {partition.second, offset, draw_limit()});
        const auto response = MORTAR_TRY(fetcher_.fetch(fiber, leader_, request));
        MORTAR_TRY(check("Fetch", response.code));
        for (const auto& [topic, partitions, topic_id] : response.topics) {
            for (const kafka_wire::FetchResponse::Partition& fetched : partitions) {
                MORTAR_TRY(take(fiber, {topic, fetched.index}, fetched));
                if (positions_[{topic, fetched.index}] != fetched.end) is_at_end = false;
            }
        }
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 200))));
        return is_at_end;
    }

    std::int32_t draw_limit() {
        return static_cast<std::int32_t>(rng_.one_in(4) ? rng_.between(1, 400) : 1 << 20);
    }

    Result<void> take(Fiber& fiber, const KafkaPartition& partition,
                      const kafka_wire::FetchResponse::Partition& fetched) {
        const std::string& topic = partition.first;
        std::int64_t& position = positions_[partition];
        if (fetched.code == kafka_wire::OFFSET_OUT_OF_RANGE) {
            position = std::max(
                position, MORTAR_TRY(list_offset(fiber, partition, kafka_wire::EARLIEST_TIME)));
            return {};
        }
        MORTAR_TRY(check("Fetch", fetched.code));
        const auto batches = kafka_wire::decode_batches(fetched.batches);
        if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "a fetched batch");
        kafka_wire::BatchFilter filter(fetched.aborted);
        for (const kafka_wire::Batch& batch : *batches) {
            const bool is_shown = filter.shows(batch);
            for (const kafka_wire::Record& record : batch.records) {
                if (!is_shown || record.offset < position) continue;
                if (topic == Pipeline::TABLE) table_.push_back(record.value.value_or(""));
                if (topic == Pipeline::OUTPUT)
                    pipeline_->checker.on_output(KAFKA_READER, record.value.value_or(""));
            }
            position = batch.end_offset;
        }
        return {};
    }

    // Also from inside a transaction, and from what was compacted or trimmed since.
    Result<void> fetch_anywhere(Fiber& fiber) {
        leader_.draw_version(kafka_wire::api::FETCH, kafka_wire::api::FETCH.version_min,
                             kafka_wire::api::FETCH.topic_ids_since - 1);
        const KafkaPartition& partition =
            std::next(positions_.begin(), rng_.between(0, std::ssize(positions_) - 1))->first;
        const std::int64_t start =
            MORTAR_TRY(list_offset(fiber, partition, kafka_wire::EARLIEST_TIME));
        const std::int64_t end = MORTAR_TRY(list_offset(fiber, partition, kafka_wire::LATEST_TIME));
        Fetch request{.bytes_min = 1, .bytes_max = 2'000};
        if (!rng_.one_in(4)) request.isolation_level = kafka_wire::READ_COMMITTED;
        kafka_wire::add_partition(
            request.topics, partition.first,
            {partition.second, rng_.between(start, std::max(start, end) + 1), draw_limit()});
        MORTAR_TRY(fetcher_.fetch(fiber, leader_, request));
        return {};
    }

    Result<std::int64_t> list_offset(Fiber& fiber, const KafkaPartition& partition,
                                     std::int64_t time) {
        const kafka_wire::ListOffsetsRequest request{
            {{partition.first, {{partition.second, time}}}},
            kafka_wire::READ_COMMITTED,
            kafka_wire::LIST_TIMEOUT_MS};
        const auto listed = MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).partitions.at(0);
        MORTAR_TRY(check("ListOffsets", listed.code));
        return listed.offset;
    }

    // The checkers of delivery judge what it gets, and what is skipped.
    void consume_natively(Fiber& fiber) {
        client::ConsumerOptions options;
        options.topic = Pipeline::OUTPUT;
        options.group = NATIVE_GROUP;
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), options);
        consumer_->start();
        while (!is_finishing_ && consumed_.ok()) {
            const Result<client::Message> message =
                consumer_->next(fiber, after(milliseconds(500)));
            if (message.ok()) consumer_->ack(*message);
            if (!message.ok() && !message.is(ErrorCode::TIMED_OUT)) consumed_ = message.error();
        }
        consumer_->close(fiber);
    }

    Result<void> audit_natively(Fiber& fiber, const std::vector<std::int64_t>& committed) {
        link_ = std::make_unique<client::Link>(env_, link_options());
        link_->start();
        const std::vector<std::string> outputs = MORTAR_TRY(read_all(fiber, Pipeline::OUTPUT));
        for (const std::string& value : outputs)
            pipeline_->checker.on_output(NATIVE_READER, value);
        pipeline_->checker.on_output_end(NATIVE_READER, committed);
        const std::vector<std::string> table = MORTAR_TRY(read_all(fiber, Pipeline::TABLE));
        pipeline_->checker.on_table(table, committed);
        MORTAR_TRY(repeat(fiber, "settle the output", [&] { return is_settled(fiber); }));
        is_finishing_ = true;
        link_->close(fiber);
        MORTAR_TRY(fibers_.join(fiber));
        return consumed_;
    }

    Result<std::vector<std::string>> read_all(Fiber& fiber, const char* topic) {
        const client::QueryContext context{env_, *link_, after(patience())};
        client::Reader reader = MORTAR_TRY(client::Reader::open(fiber, context, topic, {}, false));
        std::vector<std::string> values;
        while (!reader.is_at_end()) {
            const auto messages = MORTAR_TRY(reader.read(fiber, context, milliseconds(100)));
            for (const client::Message& message : messages)
                values.push_back(message.value);
        }
        return values;
    }

    Result<bool> is_settled(Fiber& fiber) {
        MORTAR_TRY(sleep(fiber, milliseconds(200)));
        const wire::GroupDescription group = MORTAR_TRY(
            client::describe_group(fiber, {env_, *link_, after(patience())}, NATIVE_GROUP));
        return !consumed_.ok() || std::ranges::all_of(group.partitions, [](const auto& cursor) {
            return cursor.next_seq > cursor.last_seq;
        });
    }

    std::map<KafkaPartition, std::int64_t> positions_ = {{{Pipeline::OUTPUT, 0}, 0},
                                                         {{Pipeline::OUTPUT, 1}, 0},
                                                         {{Pipeline::TABLE, 0}, 0},
                                                         {{Pipeline::BRIEF, 0}, 0}};
    std::vector<std::string> table_;  // its values, as they were fetched
    ReplicaFetcher fetcher_{node_,
                            rng_,
                            {.broker_count = state_.brokers.size(),
                             .has_racks = fetch_source(state_.params) != FetchFrom::LEADER}};
    Group fibers_;
    std::unique_ptr<client::Link> link_;
    std::unique_ptr<client::Consumer> consumer_;
    Result<void> consumed_;
    bool is_finishing_ = false;
};

}  // namespace

std::unique_ptr<Episode> make_pipeline_auditor(RunState& state,
                                               std::shared_ptr<Pipeline> pipeline) {
    return std::make_unique<PipelineAuditor>(state, std::move(pipeline));
}

}  // namespace mortar::sim
