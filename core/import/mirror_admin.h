// MirrorAdmin creates, changes and promotes mirrors during one term of a leader. A mirror refuses producers, and follows its source
// instead of its own retention and compaction. Its state is in settings that no client can set (core/base/cleanup_policy.h).
// Errors:    TOPIC_EXISTS_MISMATCH for a topic that is no such mirror; OUT_OF_RANGE; those of TopicAdmin and TopicView.
// Suspends:  what takes Fiber&.
// Durable:   what returned OK.
// Invariant: check_open fails from the moment that a promotion has compared the ends, unless that promotion can no longer commit.
#pragma once

#include <set>

#include "core/read/topic_view.h"
#include "core/service/topic_admin.h"
#include "core/wire/import_ops.h"

namespace mortar {

class MirrorAdmin {
  public:
    MirrorAdmin(const Clock& clock, MetadataLog& metadata, const TopicView& view,
                TopicAdmin& topics, RetentionService& retention)
        : clock_(clock), metadata_(metadata), view_(view), topics_(topics), retention_(retention) {}

    Result<wire::MirrorState> describe(Fiber& fiber, std::string_view name) const;
    Result<void> declare(Fiber& fiber, const wire::DeclareMirror& request);
    Result<void> trim(Fiber& fiber, const wire::TrimMirror& request);
    Result<void> stop(Fiber& fiber, const wire::StopMirror& request);
    // Returns where each partition would start.
    Result<std::vector<std::uint64_t>> preview_promotion(Fiber& fiber, TopicId topic_id) const;
    Result<void> promote(Fiber& fiber, const wire::PromoteMirror& request, bool is_rehearsal);

    // Whether it takes records and group offsets, until the next suspension.
    Result<void> check_open(TopicId topic_id);

  private:
    Result<const Topic*> find_mirror(TopicId topic_id) const;
    Result<MutationBody> declaration(const wire::DeclareMirror& request) const;
    Result<MutationBody> promotion(const wire::PromoteMirror& request, bool is_rehearsal) const;
    Result<MutationBody> first_ages(const wire::PromoteMirror& request) const;
    // ALREADY_EXISTS from `make` means that nothing is to be done.
    // It reads the committed state of `topic`, which is a name or an id.
    Result<void> commit(Fiber& fiber, const auto& topic,
                        const std::function<Result<MutationBody>()>& make);

    const Clock& clock_;
    MetadataLog& metadata_;
    const TopicView& view_;
    TopicAdmin& topics_;
    RetentionService& retention_;
    std::multiset<TopicId> promoting_;
    std::set<TopicId> undecided_;  // their promotion failed, but may be in the metadata log's tail
};

}  // namespace mortar
