// declare: handles DECLARE: create topics, add partitions, look up and delete topics and groups.
// Shape:    one function a flag combination; the check that decides is made again when the
//           mutation's turn comes.
// Errors:   MUTATION_NOT_PACKABLE, INVALID_TOPIC, QUOTA_EXCEEDED, TOPIC_EXISTS_MISMATCH, UNKNOWN_TOPIC,
//           GROUP_EXISTS_MISMATCH, METADATA_QUARANTINED, MALFORMED_PAYLOAD (flags that say nothing
//           together), READ_ONLY_DEGRADED (the topic is committed, but this disk cannot open it), what propose says.
// Suspends: handle, add_partitions.
// Durable:  what it answered OK; the topic's partitions are open then.
// Source:   contract T1-T5, E4.
#pragma once

#include <string>

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/partition/topic_keeper.h"
#include "core/session/manage.h"
#include "core/wire/messages.h"

namespace mortar {

// A Declare that owns its name: the frame is gone by the time it runs.
struct DeclareRequest {
    std::string name;
    std::uint32_t partition_count = 0;
    std::uint16_t flags = 0;
    std::optional<wire::Manage> manage = {};
    wire::TopicIds topic_ids = wire::TopicIds::LONG;
    // Set by Access: what it has checked must still hold at the mutation's turn.
    bool may_create = true;
    std::optional<TopicId> group_topic = {};
};

class DeclareHandler {
  public:
    DeclareHandler(MetadataLog& metadata, PartitionTable& partitions, TopicKeeper& keeper,
                   std::uint16_t partition_default_count)
        : metadata_(metadata),
          partitions_(partitions),
          keeper_(keeper),
          partition_default_count_(partition_default_count) {}

    // Without one, DECLARE_FLAG_MANAGE is ignored.
    void set_manager(ManageHandler* manager) { manager_ = manager; }
    Result<wire::DeclareResult> handle(Fiber& fiber, const DeclareRequest& request);
    // Grows the topic and its twin, and returns once all partitions are open. OK too if it has that many, so it can be repeated.
    // TOPIC_EXISTS_MISMATCH if it has more, INVALID_TOPIC for a twin or an internal topic, UPGRADE_REQUIRED before format 3.
    Result<void> add_partitions(Fiber& fiber, TopicId topic_id, std::uint16_t total,
                                bool scales_size_limit = false);

  private:
    Result<wire::DeclareResult> execute(Fiber& fiber, const DeclareRequest& request);
    Result<wire::DeclareResult> manage(Fiber& fiber, const std::string& name, TopicId meant,
                                       const wire::Manage& request);
    Result<wire::DeclareResult> create(Fiber& fiber, const DeclareRequest& request);
    Result<wire::DeclareResult> look_up(Fiber& fiber, const DeclareRequest& request);
    Result<wire::DeclareResult> delete_topic(Fiber& fiber, const DeclareRequest& request);
    Result<wire::DeclareResult> look_up_group(const DeclareRequest& request);
    Result<wire::DeclareResult> delete_group(Fiber& fiber, const DeclareRequest& request);
    Result<wire::DeclareResult> existing(Fiber& fiber, TopicId topic_id,
                                         std::uint16_t wanted_count);

    MetadataLog& metadata_;
    PartitionTable& partitions_;
    TopicKeeper& keeper_;
    std::uint16_t partition_default_count_;
    ManageHandler* manager_ = nullptr;
};

}  // namespace mortar
