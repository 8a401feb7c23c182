#include "sim/workload/fetch_probe.h"

#include "core/kafka/protocol/apis.h"

namespace mortar::sim {

Result<FetchProbe::Outcome> FetchProbe::fetch(Fiber& fiber, Question question) {
    Result<Outcome> outcome = call(fiber, question);
    if (!outcome.ok()) close();
    return outcome;
}

Result<FetchProbe::Outcome> FetchProbe::call(Fiber& fiber, Question& question) {
    if (!connection_.is_open()) MORTAR_TRY(connection_.open(fiber, address_));
    const kafka::Api& api = *kafka::find_api(kafka::ApiKey::FETCH);
    const kafka::Encoding encoding = api.encoding(question.version);
    question.request.rack = question.rack;
    kafka::FrameParts body;
    kafka::Writer(body.tail, encoding).no_tags();  // of the header
    kafka::encode_message(api.request, &question.request, question.version, encoding, body);
    MORTAR_TRY(connection_.write(fiber, std::to_underlying(api.key), question.version, body.tail));

    const Duration wait =
        milliseconds(question.request.wait_ms_max) + KafkaConnection::REQUEST_TIMEOUT;
    const ByteVector bytes = MORTAR_TRY(connection_.read_body(fiber, node_.clock().now() + wait));
    kafka::Reader reader(bytes);
    reader.set_encoding(encoding);
    reader.skip_tags();
    kafka::FetchResponse response;
    if (!kafka::decode_message(api.response, &response, question.version, reader).empty())
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "the response to a Fetch");
    Outcome outcome;
    for (const auto& topic : response.topics) {
        for (const kafka::FetchResponse::Partition& partition : topic.partitions) {
            if (!partition.batches.parts.empty()) ++outcome.with_records;
            if (partition.preferred_replica >= 0) ++outcome.sent_away;
        }
    }
    return outcome;
}

}  // namespace mortar::sim
