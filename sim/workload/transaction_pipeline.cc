#include "sim/workload/transaction_pipeline.h"

#include "sim/workload/episodes.h"

namespace mortar::sim {

std::vector<std::unique_ptr<Episode>> make_transaction_episodes(RunState& state) {
    auto checker = std::make_unique<ExactlyOnceChecker>(state.violations);
    const auto pipeline = std::make_shared<Pipeline>(Pipeline{*checker});
    state.checkers.push_back(std::move(checker));
    std::vector<std::unique_ptr<Episode>> episodes;
    episodes.push_back(make_pipeline_auditor(state, pipeline));
    for (std::size_t i = 0; i <= pipeline->tasks.size(); ++i)
        episodes.push_back(make_pipeline_processor(state, i, pipeline));
    if (state.params["backups"] != 0) episodes.push_back(make_pipeline_backups(state, pipeline));
    return episodes;
}

Result<kafka_wire::Code> PipelineClient::ask(
    Fiber& fiber, const char* goal, const std::function<Result<kafka_wire::Code>()>& call) {
    kafka_wire::Code error = kafka_wire::NO_ERROR;
    const auto attempt = [&]() -> Result<bool> {
        MORTAR_TRY(connect_to_leader(fiber, leader_));
        const bool had_abandoned = std::exchange(has_abandoned_request_, true);
        error = MORTAR_TRY(call());
        if (const Result<void> checked = check(goal, error); checked.is(ErrorCode::QUORUM_LOST))
            return checked.error();
        has_abandoned_request_ = had_abandoned;
        if (error != kafka_wire::CONCURRENT_TRANSACTIONS &&
            error != kafka_wire::UNSTABLE_OFFSET_COMMIT)
            return true;
        MORTAR_TRY(sleep(fiber, milliseconds(100)));
        return false;
    };
    MORTAR_TRY(repeat(fiber, goal, attempt));
    return error;
}

Result<void> PipelineClient::connect_to_leader(Fiber& fiber, KafkaConnection& connection) {
    if (connection.is_open()) return {};
    return route_.connect_to_coordinator(fiber, connection, Pipeline::group_of(0));
}

Result<std::int64_t> PipelineClient::committed_offset(Fiber& fiber, std::int32_t task) {
    leader_.draw_version(kafka_wire::api::OFFSET_FETCH, 7, 9);
    kafka_wire::OffsetFetchRequest request{{{Pipeline::group_of(task)}}, true};
    kafka_wire::add_partition(request.groups.front().topics.emplace(), Pipeline::INPUT, task);
    kafka_wire::OffsetFetchResponse::Partition committed;
    const auto call = [&]() -> Result<kafka_wire::Code> {
        const auto group = MORTAR_TRY(leader_.call(fiber, request)).groups.at(0);
        if (group.code != kafka_wire::NO_ERROR) return group.code;
        committed = group.topics.at(0).partitions.at(0);
        MORTAR_SOMETIMES(committed.code == kafka_wire::UNSTABLE_OFFSET_COMMIT,
                         "pipeline: an offset is pending");
        return committed.code;
    };
    const kafka_wire::Code error = MORTAR_TRY(ask(fiber, "fetch a stable offset", call));
    MORTAR_TRY(check("OffsetFetch", error));
    return std::max<std::int64_t>(committed.offset, 0);
}

kafka_wire::Record PipelineClient::make_record(std::string key, std::string value) const {
    return {std::move(key), std::move(value),
            static_cast<std::int64_t>(node_.clock().wall_unix_ms())};
}

}  // namespace mortar::sim
