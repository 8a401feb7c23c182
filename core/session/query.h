// QueryHandler serves the ops of wire version 2 for one term. Each function returns the result of the OK.
// Errors:   those of TopicReader and GroupAdmin; INVALID_TOPIC.
// Suspends: all but LIST.
#pragma once

#include <variant>

#include "core/deliver/delivery.h"
#include "core/deliver/topic_reader.h"

namespace mortar {

using QueryRequest = std::variant<wire::List, wire::Describe, wire::Locate, wire::Read, wire::Seek>;
// op: one that version 2 adds.
Result<QueryRequest> decode_query(wire::Op op, ByteSpan payload);

class QueryHandler {
  public:
    QueryHandler(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                 Delivery& delivery, bool has_peers, std::function<Result<void>()> check_lease);

    void handle(Fiber& fiber, const QueryRequest& query, MonoTime arrived_at, Reply reply);

  private:
    Result<ByteVector> serve(Fiber& fiber, const QueryRequest& query);
    wire::ListResult list(const wire::List& request) const;
    Result<wire::TopicDescription> describe_topic(Fiber& fiber, const std::string& name);

    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    Delivery& delivery_;
    TopicView view_;
    TopicReader reader_;
};

}  // namespace mortar
