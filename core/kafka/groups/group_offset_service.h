// GroupOffsetService commits and deletes the offsets of Kafka groups.
// Errors:   as Kafka codes, since a client acts on them.
// Suspends: what takes Fiber&. The end of the term ends every wait.
// Durable:  an offset or a deletion for which it returned NONE.
#pragma once

#include "core/kafka/groups/group_registry.h"

namespace mortar::kafka {

class GroupOffsetService {
  public:
    GroupOffsetService(Env& env, CoordinatorLog& log, GroupTopics& topics, GroupHolds& holds,
                       GroupRegistry& groups)
        : env_(env), log_(log), topics_(topics), holds_(holds), groups_(groups) {}

    // token_id: of the caller's named token, or 0.
    Code commit(Fiber& fiber, const MemberClaim& claim, Offsets offsets,
                std::uint64_t token_id = 0);
    // Checks offsets that a transaction will hold until it ends.
    Code prepare_transactional_commit(const MemberClaim& claim, Offsets& offsets,
                                      std::uint64_t token_id);
    // Appends a record that gives these offsets to their groups.
    Stored append_commit(ByteSpan record, const GroupOffsets& offsets, std::uint64_t token_id);
    Code delete_offsets(Fiber& fiber, std::string_view name, std::span<const PartitionKey> keys);
    Code delete_group(Fiber& fiber, std::string_view name);
    // Until everything that has been appended so far is committed.
    Code wait_until_committed(Fiber& fiber);

  private:
    // Checks their size, and completes their lowest offsets and origins.
    Code prepare_offsets(std::string_view name, Offsets& offsets, std::uint64_t token_id);

    Env& env_;
    CoordinatorLog& log_;
    GroupTopics& topics_;
    GroupHolds& holds_;
    GroupRegistry& groups_;
};

}  // namespace mortar::kafka
