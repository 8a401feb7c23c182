#include "sim/workload/fetch_probe.h"

namespace mortar::sim {

Result<FetchProbe::Outcome> FetchProbe::fetch(Fiber& fiber, Question question) {
    Result<Outcome> outcome = call(fiber, std::move(question));
    if (!outcome.ok()) close();
    return outcome;
}

Result<FetchProbe::Outcome> FetchProbe::call(Fiber& fiber, Question question) {
    if (!connection_.is_open()) MORTAR_TRY(connection_.open(fiber, address_));
    connection_.draw_version(kafka_wire::api::FETCH, question.version, question.version);
    const Duration wait = milliseconds(question.request.wait_ms_max);
    const kafka_wire::FetchResponse response =
        MORTAR_TRY(connection_.call(fiber, std::move(question.request), wait));
    Outcome outcome;
    for (const auto& topic : response.topics) {
        for (const auto& partition : topic.partitions) {
            if (!partition.batches.empty()) ++outcome.with_records;
            if (partition.preferred_replica >= 0) ++outcome.sent_away;
        }
    }
    return outcome;
}

}  // namespace mortar::sim
