// ManageHandler serves DECLARE with DECLARE_FLAG_MANAGE: a topic's retention, purges, and the cluster's storage format.
// Errors:   UNKNOWN_TOPIC, INVALID_TOPIC, UPGRADE_REQUIRED, those of Delivery::purge and of MetadataLog::propose.
// Suspends: handle, raise_format.
// Durable:  what it answered with OK.
#pragma once

#include <functional>
#include <string>

#include "core/deliver/delivery.h"

namespace mortar {

class ManageHandler {
  public:
    // Checks that every node can store format 2, and converts this node's data directory.
    using PrepareFormat = std::function<Result<void>(Fiber&)>;

    ManageHandler(MetadataLog& metadata, Delivery& delivery, PrepareFormat prepare_format)
        : metadata_(metadata), delivery_(delivery), prepare_format_(std::move(prepare_format)) {}

    // meant: 0, or the id that the topic must have.
    Result<wire::DeclareResult> handle(Fiber& fiber, const std::string& name, TopicId meant,
                                       const wire::Manage& request);

  private:
    Result<void> alter(Fiber& fiber, TopicId topic_id, const wire::Manage& request);

    MetadataLog& metadata_;
    Delivery& delivery_;
    PrepareFormat prepare_format_;
};

// OK if the cluster has the newest format already.
Result<void> raise_format(Fiber& fiber, MetadataLog& metadata,
                          const ManageHandler::PrepareFormat& prepare);

}  // namespace mortar
