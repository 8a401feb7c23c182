// What a raw consumer does next, and what it remembers of the broker's frames.
#include "sim/workload/raw_consumer.h"

#include <numeric>
#include <utility>

#include "core/fiber/deadline.h"

namespace mortar::sim {

RawConsumer::RawConsumer(Env& env, Rng& rng, RawTopic& topic, RawConnection connection)
    : env_(env), rng_(rng), topic_(topic), connection_(std::move(connection)) {
    draw_habits();
}

void RawConsumer::draw_habits() {
    // In the order of Action.
    constexpr std::array<std::uint64_t, ACTION_COUNT> USUAL = {40, 60, 60, 30, 10, 30, 20, 10, 15,
                                                               40, 10, 6,  2,  3,  1,  1,  1,  3};
    for (std::size_t action = 0; action < ACTION_COUNT; ++action) {
        const bool is_needed = action == PUBLISH || action == PULL;
        habits_.weights[action] = USUAL[action] * (is_needed ? 1 : one_of({0, 0, 1, 1, 4}));
    }
    habits_.pause_ms_max = static_cast<std::int64_t>(one_of({20, 60, 60, 300}));
    habits_.mistakes_per_mille = one_of({0, 50, 250});
    habits_.confirms_at_once = !rng_.one_in(4);
    habits_.keeps_pulling = rng_.one_in(2);
    habits_.pulls_plainly = rng_.one_in(3);
}

RawConsumer::Action RawConsumer::draw_action() {
    if (subscriptions_.empty() || topic_.crowds > 0) return SUBSCRIBE;
    const auto& weights = habits_.weights;
    std::uint64_t drawn = rng_.below(std::accumulate(weights.begin(), weights.end(), 0UL));
    std::size_t action = 0;
    for (; drawn >= weights[action]; ++action)
        drawn -= weights[action];
    return static_cast<Action>(action);
}

Result<void> RawConsumer::run(Fiber& fiber) {
    // Longer than any PULL of ours waits.
    constexpr Duration PATIENCE = seconds(7);
    send(wire::Op::CONNECT, oldest_connect_for(topic_.topic_id));
    while (!topic_.is_over && !is_done_) {
        if (outstanding_.empty()) heard_at_ = env_.clock.now();
        const Action action = draw_action();
        if (action == DISCONNECT) break;
        MORTAR_TRY(act(fiber, action));
        // Now and then the next request is pipelined behind this one.
        if (rng_.one_in(4) && action != SUBSCRIBE) continue;
        for (auto& [id, subscription] : subscriptions_) {
            if (habits_.keeps_pulling && !subscription.is_pulling) pull(subscription);
        }
        MORTAR_TRY(listen(fiber, milliseconds(rng_.between(1, habits_.pause_ms_max))));
        if (!outstanding_.empty() && env_.clock.now() - heard_at_ > PATIENCE) return {};
    }
    MORTAR_TRY(connection_.flush(fiber));
    if (rng_.one_in(2)) return {};
    connection_.shutdown_write();
    habits_ = {};  // it cannot respond any more
    return listen(fiber, milliseconds(100));
}

Result<void> RawConsumer::act(Fiber& fiber, Action action) {
    if (action == SUBSCRIBE) {
        // One at a time, so that the results of a group's SUBs reach the wire in the order of their epochs.
        MORTAR_TRY(wait_for_responses(fiber));
        if (topic_.crowds > 0 && !subscriptions_.empty()) return subscribe_crowd(fiber);
        const std::uint64_t group = one_of({0, 0, 0, 0, 0, 1, 2, 3, 3});
        subscribe(group, group == 1 ? wire::StartPolicy::LATEST : wire::StartPolicy::EARLIEST);
        return wait_for_responses(fiber);
    }
    const auto drawn = static_cast<std::ptrdiff_t>(rng_.below(subscriptions_.size()));
    Subscription& subscription = std::next(subscriptions_.begin(), drawn)->second;
    // Around the leases, the first backoffs and the time that a member may be silent.
    const auto long_pause = [this] {
        return milliseconds(static_cast<std::int64_t>(one_of({400, 700, 2500, 6000, 9500, 11000})));
    };
    switch (action) {
        case PUBLISH:
            publish();
            break;
        case PULL:
            if (!subscription.is_pulling || rng_.one_in(8)) pull(subscription);
            break;
        case HEARTBEAT:
            heartbeat(subscription, wire::HeartbeatState::ACTIVE);
            break;
        case LEAVE:
            heartbeat(subscription, wire::HeartbeatState::LEAVE);
            break;
        case CONFIRM:
            if (!subscription.notices.empty())
                confirm(subscription, rng_.below(subscription.notices.size()));
            break;
        case CREDIT:
            change_credit(subscription);
            break;
        case FALL_SILENT:
            return listen(fiber, long_pause());
        case STOP_READING:
            if (!subscription.is_pulling) pull(subscription);
            MORTAR_TRY(connection_.flush(fiber));
            MORTAR_TRY(env_.scheduler.sleep_until(fiber, env_.clock.now() + long_pause()));
            heard_at_ = env_.clock.now();
            break;
        case WORK_OFF_BACKLOG:
            return work_off_backlog(fiber);
        case SIT_ON_REVOKE:
            return sit_on_revoke(fiber);
        default:
            settle(subscription, action);
    }
    return {};
}

Result<void> RawConsumer::listen(Fiber& fiber, Duration duration) {
    const MonoTime deadline = deadline_after(env_.clock, duration);
    while (true) {
        MORTAR_TRY(connection_.flush(fiber));
        Result<void> received = receive(fiber, deadline);
        if (received.is(ErrorCode::TIMED_OUT)) return {};
        MORTAR_TRY(std::move(received));
    }
}

Result<void> RawConsumer::wait_for_responses(Fiber& fiber) {
    const MonoTime deadline = deadline_after(env_.clock, seconds(3));
    if (!outstanding_.empty() && outstanding_.back().op == wire::Op::PULL)
        send(wire::Op::PING, wire::Ping{});
    while (!outstanding_.empty()) {
        MORTAR_TRY(connection_.flush(fiber));
        MORTAR_TRY(receive(fiber, deadline));
    }
    return {};
}

Result<void> RawConsumer::receive(Fiber& fiber, MonoTime deadline) {
    const RawConnection::Frame frame = MORTAR_TRY(connection_.receive(fiber, deadline));
    heard_at_ = env_.clock.now();
    if (frame.op == wire::Op::MSG) {
        on_msg(MORTAR_TRY(wire::decode_msg(frame.payload)));
        return {};
    }
    if (frame.op != wire::Op::NOTICE) return on_response(frame);
    const wire::Notice notice = MORTAR_TRY(wire::decode_notice(frame.payload));
    for (auto& [id, subscription] : subscriptions_) {
        if (subscription.first.member_id != notice.member_id) continue;
        subscription.newest.membership_epoch = notice.membership_epoch;
        subscription.newest.assignment_epoch = notice.assignment_epoch;
        subscription.notices.push_back(notice);
        if (habits_.confirms_at_once) confirm(subscription, subscription.notices.size() - 1);
    }
    return {};
}

void RawConsumer::on_msg(const wire::Msg& msg) {
    const auto found = subscriptions_.find(msg.subscription_id);
    if (found == subscriptions_.end()) return;
    found->second.held.push_back({msg.subscription_id, msg.topic_id, msg.partition, msg.sequence,
                                  msg.delivery_id, msg.ownership_epoch});
    // So that replays get to the end of their path.
    if ((msg.flags & wire::MSG_FLAG_REPLAYED) != 0 && habits_.weights[NACK] > 0 && rng_.one_in(2)) {
        send(wire::Op::NACK,
             wire::Nack{msg.subscription_id, msg.topic_id, msg.partition, msg.sequence,
                        msg.delivery_id, msg.ownership_epoch, wire::NackReason::REJECT});
    }
    if (msg.topic_id != topic_.topic_id) dead_letter_.assign(msg.value.begin(), msg.value.end());
}

Result<void> RawConsumer::on_response(const RawConnection::Frame& frame) {
    if (outstanding_.empty()) return make_error(ErrorCode::CONNECTION_CLOSED);
    const Outstanding request = outstanding_.front();
    outstanding_.pop_front();
    const auto found = subscriptions_.find(request.subscription_id);
    if (found != subscriptions_.end() && request.op == wire::Op::PULL)
        found->second.is_pulling = false;
    if (frame.op == wire::Op::ERR) {
        const auto code = static_cast<ErrorCode>(MORTAR_TRY(wire::decode_err(frame.payload)).code);
        if (code == ErrorCode::STALE_LEADER_EPOCH) return make_error(code);
        // Sometimes it goes on as if it were still a member.
        if (code == ErrorCode::UNKNOWN_MEMBER && found != subscriptions_.end() && !rng_.one_in(3))
            subscriptions_.erase(found);
        return {};
    }
    if (request.op != wire::Op::SUB) return {};
    const wire::Ok ok = MORTAR_TRY(wire::decode_ok(frame.payload));
    const wire::SubResult result = MORTAR_TRY(wire::decode_sub_result(ok.result));
    Subscription& subscription = subscriptions_[result.subscription_id] = {};
    subscription.first = subscription.newest = result;
    return {};
}

}  // namespace mortar::sim
