// What a raw consumer does on purpose, because chance would hardly produce it.
#include "sim/workload/raw_consumer.h"

namespace mortar::sim {

void RawConsumer::begin_episode() {
    is_done_ = true;
    subscriptions_.clear();
    habits_ = {.confirms_at_once = true, .pulls_plainly = true};
}

// As the only member of a new group, which has all messages of the topic before it.
Result<RawConsumer::Subscription*> RawConsumer::subscribe_alone(Fiber& fiber, std::uint64_t group) {
    begin_episode();
    MORTAR_TRY(wait_for_responses(fiber));
    subscribe(group);
    MORTAR_TRY(wait_for_responses(fiber));
    MORTAR_TRY(listen(fiber, milliseconds(20)));
    if (subscriptions_.empty()) return make_error(ErrorCode::UNKNOWN_MEMBER);
    return &subscriptions_.begin()->second;
}

// Eleven SUBs for each group, of which ten succeed, and then one PULL too many.
Result<void> RawConsumer::subscribe_crowd(Fiber& fiber) {
    --topic_.crowds;
    begin_episode();
    for (int group = 0; group < 7; ++group) {
        const std::uint64_t number = ++topic_.last_group;
        for (int member = 0; member < 11; ++member) {
            subscribe(number, wire::StartPolicy::LATEST);
            MORTAR_TRY(wait_for_responses(fiber));
        }
    }
    MORTAR_TRY(listen(fiber, milliseconds(50)));
    // They start at the end of the topic, so each of them waits.
    for (auto& [id, subscription] : subscriptions_)
        pull(subscription);
    topic_.crowds = 0;
    return listen(fiber, milliseconds(300));
}

// A handler that is always behind, so that each PULL finds only the credit of one ACK.
Result<void> RawConsumer::work_off_backlog(Fiber& fiber) {
    constexpr int ROUNDS = 70;
    if (topic_.partition_count == 1) return {};
    for (int i = 0; i < ROUNDS; ++i)
        publish_one(0, 0);
    publish_one(1, topic_.value_bytes_max);
    const SubscriptionId id =
        MORTAR_TRY(subscribe_alone(fiber, ++topic_.last_group))->first.subscription_id;
    wire::Credit credit;
    credit.subscription_id = id;
    credit.membership_epoch = subscriptions_.at(id).first.membership_epoch;
    credit.credit_count = static_cast<std::uint16_t>(one_of({1, 4, 4}));
    credit.credit_bytes =
        static_cast<std::uint32_t>(topic_.value_bytes_max + one_of({0, 8, 8}) - 1);
    send(wire::Op::CREDIT, credit, id);
    const bool pulls_twice = rng_.one_in(2);
    for (int round = 0; round < ROUNDS && subscriptions_.contains(id); ++round) {
        Subscription& subscription = subscriptions_.at(id);
        settle(subscription, ACK_OLDEST);
        pull(subscription);
        if (pulls_twice) {
            MORTAR_TRY(wait_for_responses(fiber));
            if (subscriptions_.contains(id)) pull(subscriptions_.at(id));
        }
        MORTAR_TRY(listen(fiber, milliseconds(20)));
    }
    return {};
}

// A member that stays alive, and keeps a partition that it was asked to give back.
Result<void> RawConsumer::sit_on_revoke(Fiber& fiber) {
    if (topic_.partition_count == 1) return {};
    const std::uint64_t group = ++topic_.last_group;
    MORTAR_TRY(subscribe_alone(fiber, group));
    habits_.confirms_at_once = false;
    subscribe(group);
    MORTAR_TRY(wait_for_responses(fiber));
    for (int second = 0; second < 11 && !subscriptions_.empty() && !topic_.is_over; ++second) {
        for (const auto& [id, subscription] : subscriptions_)
            heartbeat(subscription, wire::HeartbeatState::ACTIVE);
        MORTAR_TRY(listen(fiber, seconds(1)));
    }
    return {};
}

}  // namespace mortar::sim
