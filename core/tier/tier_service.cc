#include "core/tier/tier_service.h"

#include "core/base/hash.h"

namespace mortar {

void TierService::start(Group& fibers) {
    fibers.spawn("tier.start", [this](Fiber& fiber) {
        while (!parts_.uses_store() && parts_.catalog().index_topics().empty()) {
            if (!parts_.node.store_needed().wait(fiber).ok()) return;
        }
        Group tasks(parts_.env.scheduler);
        tasks.spawn("tier.needs", [this](Fiber& own) { ownership_.run(own); });
        tasks.spawn("tier.schedule", [this](Fiber& own) { uploader_.run(own); });
        tasks.spawn("tier.confirm", [this](Fiber& own) { confirmer_.run(own); });
        tasks.spawn("tier.advance", [this](Fiber& own) { advancer_.run(own); });
        tasks.spawn("tier.expire", [this](Fiber& own) { deleter_.run(own); });
        tasks.spawn("tier.sweep", [this](Fiber& own) { sweeper_.run(own); });
        tasks.spawn("tier.audit", [this](Fiber& own) { auditor_.run(own); });
        if (!tasks.join(fiber).ok()) tasks.cancel_and_join(fiber);
    });
}

// The end of a term waits for its requests, so this one must not wait for the store any longer then.
Result<Adoption> TierService::adopt(Fiber& fiber, AdoptionRequest request) {
    std::optional<Result<Adoption>> outcome;
    Event ended;
    Group worker(parts_.env.scheduler);
    worker.spawn("tier.adopt", [&](Fiber& own) {
        outcome = carry_out(own, request);
        ended.notify_all();
    });
    while (!outcome && !parts_.is_stopped) {
        const MonoTime look_at = deadline_after(parts_.env.clock, parts_.options().interval);
        if (ended.wait(fiber, look_at).is(ErrorCode::CANCELLED)) break;
    }
    worker.cancel_and_join(fiber);
    if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
    if (outcome && !outcome->is(ErrorCode::CANCELLED)) return std::move(*outcome);
    return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: this node leads no more");
}

Result<Adoption> TierService::carry_out(Fiber& fiber, AdoptionRequest request) {
    if (parts_.env.objects == nullptr)
        return make_error(ErrorCode::INVALID_CONFIG, "the leader has no object_store");
    if (parts_.catalog().store().store_id == 0) return Adoption();
    MORTAR_TRY(parts_.node.check_store(fiber));
    if (request.is_preview && request.accepts_loss) return Adoption{.lost = confirmer_.losses()};
    if (request.is_preview) {
        const LostObjects lost = MORTAR_TRY(sweeper_.count_adoptable(fiber));
        return Adoption{.lost = lost};
    }
    if (request.accepts_loss) {
        confirmer_.accept_losses();
        return Adoption();
    }
    Result<Adoption> adoption = ownership_.adopt(fiber);
    sweeper_.on_adopted();
    return adoption;
}

TierLeaderStatus TierService::status() const {
    TierLeaderStatus status = parts_.stats;
    status.is_contested = ownership_.is_contested();
    status.unproved = confirmer_.unproved();
    deleter_.report(status);
    if (std::string loss = confirmer_.loss(); !loss.empty())
        status.missing_object = std::move(loss);
    for (const Predecessor& predecessor : parts_.catalog().store().predecessors) {
        if (!predecessor.is_adopted) status.unadopted.push_back(to_hex(predecessor.owner));
    }
    return status;
}

}  // namespace mortar
