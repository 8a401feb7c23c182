#include "core/session/pub_handler.h"

#include <utility>

namespace mortar {
namespace {

wire::PubResult to_pub_result(const PublishReceipt& receipt) {
    return {receipt.sequence,
            receipt.is_replicated ? wire::Durability::QUORUM : wire::Durability::LOCAL,
            receipt.leader_epoch, receipt.commit_seq,
            receipt.is_duplicate ? wire::RESULT_FLAG_DEDUPLICATED : std::uint8_t{0}};
}

// Released clients retry a code that they do not know, so a missing key has none of its own.
ErrorCode missing_key_code(std::uint8_t version) {
    return version == wire::WIRE_VERSION ? ErrorCode::INVALID_TOPIC : ErrorCode::INVALID_HEADERS;
}

}  // namespace

void handle_pub(Publisher& publisher, const wire::Pub& pub, Reply reply, std::uint8_t version) {
    PublishRequest request{.topic_id = pub.topic_id,
                           .partition = pub.partition,
                           .producer_id = pub.producer_id,
                           .producer_seq = pub.producer_seq,
                           .is_replay = (pub.flags & wire::PUB_FLAG_REPLAY) != 0,
                           .key = pub.key,
                           .value = pub.value,
                           .properties = pub.properties,
                           .missing_key_code = missing_key_code(version),
                           .kafka_fields = pub.kafka_fields};
    if (request.properties &&
        as_string_view(request.properties->headers).starts_with(wire::TOMBSTONE_MARK)) {
        request.is_tombstone = true;
        request.properties->headers =
            request.properties->headers.subspan(wire::TOMBSTONE_MARK.size());
    }
    auto respond = [owned = std::move(reply)](const Result<PublishReceipt>& outcome) mutable {
        if (!outcome.ok()) return owned.error(outcome.error());
        MORTAR_ASSERT(outcome->sequence <= outcome->commit_seq);  // V3
        owned.ok(to_pub_result(*outcome));
    };
    publisher.publish(request, PublishCompletion(std::move(respond)));
}

}  // namespace mortar
