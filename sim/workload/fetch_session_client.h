// FetchSessionClient is a consumer's side of a fetch session (KIP-227): after a full request, it names only what has changed.
#pragma once

#include <map>

#include "sim/base/kafka_calls.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

class FetchSessionClient {
  public:
    // Takes a request that names all partitions.
    kafka_wire::FetchRequest shorten(kafka_wire::FetchRequest request);
    // False if the broker no longer has the session, so that the fetch must be repeated.
    bool on_response(const kafka_wire::FetchResponse& response);
    static bool is_lost(const kafka_wire::FetchResponse& response) {
        return response.code == kafka_wire::FETCH_SESSION_ID_NOT_FOUND ||
               response.code == kafka_wire::INVALID_FETCH_SESSION_EPOCH;
    }

  private:
    std::int32_t id_ = 0;
    std::int32_t epoch_ = 0;
    std::map<KafkaPartition, std::pair<std::int64_t, std::int32_t>> known_;  // offset and limit
};

}  // namespace mortar::sim
