// SUB, HEARTBEAT, and every way in which a member ends.
#include <algorithm>
#include <utility>

#include "core/base/assert.h"
#include "core/deliver/delivery_core.h"
#include "core/fiber/deadline.h"

namespace mortar {

GroupConsumer::GroupConsumer(DeliveryCore& delivery, std::shared_ptr<LiveGroup> group_state,
                             std::shared_ptr<SessionSubscriptions> session_subscriptions,
                             SubscriptionId id, const Membership& member,
                             const CreditWindow& window)
    : core(delivery),
      group(std::move(group_state)),
      session(std::move(session_subscriptions)),
      subscription_id(id),
      membership(member),
      credit(window),
      expiry(core.timers(), [this] { core.on_consumer_timer(*this); }),
      reread(core.timers(), [this] {
          candidates.merge(std::exchange(unread, {}));
          wake_pull();
      }) {}

void GroupConsumer::wake_pull() {
    if (pull != nullptr) core.advance(*pull);
}

void GroupConsumer::on_freed(std::uint32_t message_bytes) {
    credit.give_back(message_bytes);
    wake_pull();
}

void GroupConsumer::on_ready(PartitionIndex partition) {
    candidates.insert(partition);
    wake_pull();
}

DeliveryId GroupConsumer::unsent_from() {
    if (!session->is_closed) {
        const std::uint64_t written = session->outbox.written_place();
        while (!queued.empty() && queued.front().end_place <= written)
            queued.pop_front();
    }
    return queued.empty() ? ALL_SENT : queued.front().delivery_id;
}

void GroupConsumer::on_queued(DeliveryId delivery_id) {
    (void)unsent_from();  // keeps the list short
    // Behind an answer that closes nothing leaves any more.
    const Outbox& outbox = session->outbox;
    queued.push_back({outbox.is_finished() ? UINT64_MAX : outbox.end_place(), delivery_id});
}

void DeliveryCore::handle_sub(Fiber& fiber, Session& session, const wire::Sub& sub, Reply reply) {
    const SubRequest request{std::string(sub.group), sub.topic_id, sub.start_policy,
                             sub.credit_count, sub.credit_bytes};
    if (sub.partition != ANY_PARTITION)
        return reply.error(make_error(ErrorCode::UNKNOWN_PARTITION,
                                      "SUB takes partition 0xFFFF: the group assigns"));
    if (session.subscriptions == nullptr)
        session.subscriptions = std::make_shared<SessionSubscriptions>(session.outbox);
    // The session may be gone after any suspension; this stays.
    const std::shared_ptr<SessionSubscriptions> subscriptions = session.subscriptions;

    const Result<std::shared_ptr<GroupConsumer>> joined = join(fiber, subscriptions, request);
    if (joined.is(ErrorCode::CANCELLED)) return;  // the node stops
    if (!joined.ok()) return reply.error(joined.error());
    const std::shared_ptr<GroupConsumer>& consumer = *joined;
    if (subscriptions->is_closed) {
        MORTAR_SOMETIMES(true, "connection closed while its SUB was committed");
        return end_consumer(consumer, EndReason::CLOSED);
    }
    // Answered "outcome unknown" meanwhile: nobody knows the member, and the SUB that is sent again
    // must find the group free.
    if (!reply.is_awaited()) {
        MORTAR_SOMETIMES(true, "SUB took longer than its client was told to wait");
        return end_consumer(consumer, EndReason::LEFT);
    }
    arm_expiry(*consumer);
    wire::SubResult result;
    result.subscription_id = consumer->subscription_id;
    result.member_id = consumer->membership.member_id();
    result.membership_epoch = consumer->membership.membership_epoch();
    result.assignment_epoch = consumer->membership.assignment_epoch();
    consumer->notices = reply.later_pushes();
    reply.ok(result);
    carry_out(consumer->group);
}

Result<std::shared_ptr<GroupConsumer>> DeliveryCore::join(
    Fiber& fiber, const std::shared_ptr<SessionSubscriptions>& subscriptions,
    const SubRequest& request) {
    // A topic that cannot be known must not look like one that does not exist.
    if (metadata_.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    MORTAR_TRY(check_group_name(request.group));
    MORTAR_TRY(wait_loaded(fiber));
    if (metadata_.catalog().find_topic(request.topic_id) == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "SUB does not create topics: DECLARE it first");
    if (metadata_.catalog().find_group(request.group) == nullptr)
        MORTAR_TRY(create_group(fiber, request));

    const ConsumerGroup* found = metadata_.catalog().find_group(request.group);
    if (found == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted meanwhile");
    if (found->topic_id != request.topic_id)
        return make_error(ErrorCode::GROUP_EXISTS_MISMATCH, "the group belongs to another topic");
    if (const auto it = unavailable_groups_.find(found->group_id); it != unavailable_groups_.end())
        return it->second;
    const std::shared_ptr<LiveGroup> state = open_group(found->group_id);
    MORTAR_TRY(check_group(*state));
    const MemberId member_id = MORTAR_TRY(commit_join(fiber, state));
    // From here to the answer nothing suspends.
    MORTAR_TRY(check_group(*state));
    const ConsumerGroup* group = metadata_.catalog().find_group(state->group_id);
    MORTAR_ASSERT(group != nullptr);
    const Result<SubscriptionId> subscription_id = take_subscription_id();
    if (!subscription_id.ok()) {
        queue_change(state);
        return subscription_id.error();
    }
    const Membership member(member_id, group->membership_epoch, group->assignment_epoch,
                            env_.clock.now());
    const CreditWindow window(request.credit_count, request.credit_bytes,
                              options_.credit_initial_count);
    const auto consumer = std::make_shared<GroupConsumer>(*this, state, subscriptions,
                                                          *subscription_id, member, window);
    state->consumers.emplace(member_id, consumer);
    if (state->consumers.size() >= state->awaited_count) state->awaited_count = 0;
    subscriptions->consumers.emplace(*subscription_id, consumer);
    return consumer;
}

Result<void> DeliveryCore::check_group(const LiveGroup& group) const {
    if (stopping_) return make_error(ErrorCode::METADATA_READ_ONLY, "the node is stopping");
    if (group.is_removed || metadata_.catalog().find_group(group.group_id) == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "the group was deleted meanwhile");
    return {};
}

// A leader that took office a moment ago may not know yet how much the one before had committed. With LATEST a group begins
// behind all that was answered before its SUB came (contract G2), and that is in the logs now.
Result<void> DeliveryCore::wait_ends_committed(Fiber& fiber, TopicId topic_id) {
    const MonoTime deadline = deadline_after(env_.clock, QUORUM_TIMEOUT);
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    std::map<PartitionKey, Sequence> ends;
    for (std::uint16_t i = 0; topic != nullptr && i < topic->partition_count; ++i) {
        const PartitionKey key{topic_id, PartitionIndex(i)};
        if (const Partition* source = partitions_.find(key)) ends[key] = source->end().last;
    }
    for (const auto& [key, end] : ends) {
        while (true) {
            Partition* source = partitions_.find(key);
            // make_group says what is wrong with it.
            if (source == nullptr || !source->is_end_known() || source->is_quarantined()) break;
            if (source->commit_seq() >= end) break;
            MORTAR_SOMETIMES(true, "subscribe: LATEST waits for the end to be committed");
            const Result<void> woken = source->committed().wait(fiber, deadline);
            if (woken.is(ErrorCode::TIMED_OUT))
                return make_error(ErrorCode::QUORUM_LOST, "the end of partition " + log_name(key) +
                                                              " is not committed: retry");
            MORTAR_TRY(woken);
        }
    }
    return {};
}

Result<void> DeliveryCore::create_group(Fiber& fiber, const SubRequest& request) {
    if (request.start_policy == wire::StartPolicy::LATEST)
        MORTAR_TRY(wait_ends_committed(fiber, request.topic_id));
    const Result<MutationId> created = metadata_.propose(
        fiber, [&](const Catalog& catalog) { return make_group(catalog, request); });
    // Another SUB made it first; whether for this topic is looked at next.
    if (!created.ok() && !created.is(ErrorCode::GROUP_EXISTS_MISMATCH)) return created.error();
    return {};
}

Result<MutationBody> DeliveryCore::make_group(const Catalog& catalog, const SubRequest& request) {
    const Topic* topic = catalog.find_topic(request.topic_id);
    if (topic == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted meanwhile");
    GroupCreated body{request.group, request.topic_id, {}};
    for (std::uint16_t i = 0; i < topic->partition_count; ++i) {
        Sequence start_after;
        if (request.start_policy == wire::StartPolicy::LATEST) {
            Partition* source = partitions_.find({request.topic_id, PartitionIndex(i)});
            // Its end is unknown: beginning at 0 would not be LATEST, and anything else would skip messages.
            if (source == nullptr || !source->is_end_known())
                return make_error(ErrorCode::QUORUM_LOST,
                                  "a partition's log is not open at present: retry");
            if (source->is_quarantined() && options_.has_peers)
                return make_error(ErrorCode::QUORUM_LOST,
                                  "a partition of the topic is damaged here and made whole from "
                                  "the other nodes: retry");
            if (source->is_quarantined())
                return make_error(ErrorCode::DIVERGENT_COMMITTED,
                                  "a partition of the topic is quarantined: see RB-1");
            start_after = source->commit_seq();
        }
        body.start_after.push_back(start_after);
    }
    return MutationBody(std::move(body));
}

std::shared_ptr<LiveGroup> DeliveryCore::open_group(GroupId group_id) {
    const ConsumerGroup* group = metadata_.catalog().find_group(group_id);
    MORTAR_ASSERT(group != nullptr);
    const auto [it, is_new] = groups_.try_emplace(group_id);
    if (is_new) it->second = make_live_group(*group, {});
    return it->second;
}

Result<SubscriptionId> DeliveryCore::take_subscription_id() {
    if (subscription_ids_.size() >= SUBSCRIPTION_COUNT_MAX)
        return make_error(ErrorCode::QUOTA_EXCEEDED,
                          "this node has 65535 subscriptions: close some");
    do {
        last_subscription_id_ = last_subscription_id_.next();
    } while (last_subscription_id_ == SubscriptionId{} ||
             subscription_ids_.contains(last_subscription_id_));
    subscription_ids_.insert(last_subscription_id_);
    return last_subscription_id_;
}

void DeliveryCore::handle_heartbeat(Fiber& fiber, Session& session,
                                    const wire::Heartbeat& heartbeat, Reply reply) {
    const Result<std::shared_ptr<GroupConsumer>> found =
        find_member(session, heartbeat.subscription_id, heartbeat.member_id);
    if (!found.ok()) return reply.error(found.error());
    const std::shared_ptr<GroupConsumer>& consumer = *found;
    const Result<void> checked =
        consumer->membership.check_epochs(heartbeat.membership_epoch, heartbeat.assignment_epoch);
    if (!checked.ok()) return reply.error(checked.error());
    if (heartbeat.state == wire::HeartbeatState::ACTIVE) {
        on_heard(*consumer);
        return reply.ok();
    }
    end_consumer(consumer, EndReason::LEFT);
    // The member is gone for everybody; a commit that takes longer goes on without this answer.
    const Result<void> left =
        wait_until_left(fiber, *consumer->group, consumer->membership.member_id());
    if (left.is(ErrorCode::CANCELLED)) return;
    reply.ok();
}

Result<void> DeliveryCore::wait_until_left(Fiber& fiber, LiveGroup& group, MemberId member_id) {
    const MonoTime deadline = deadline_after(env_.clock, LEAVE_WAIT_MAX);
    while (!group.is_removed && !stopping_) {
        const ConsumerGroup* state = metadata_.catalog().find_group(group.group_id);
        if (state == nullptr || !state->members.contains(member_id)) break;
        MORTAR_TRY(group.changed.wait(fiber, deadline));
    }
    return {};
}

void DeliveryCore::on_session_closed(Session& session) {
    const std::shared_ptr<SessionSubscriptions> subscriptions = std::move(session.subscriptions);
    if (subscriptions == nullptr) return;
    // What the socket has taken until now is all that it will.
    for (const auto& [id, consumer] : subscriptions->consumers)
        (void)consumer->unsent_from();
    subscriptions->is_closed = true;
    for (const SubscriptionId id : subscriptions->topic_deleted)
        subscription_ids_.erase(id);
    while (!subscriptions->consumers.empty()) {
        const std::shared_ptr<GroupConsumer> consumer = subscriptions->consumers.begin()->second;
        end_consumer(consumer, EndReason::CLOSED);
    }
    // Dispatchers that wait for the outbox must not find it gone.
    subscriptions->outbox.drained().notify_all();
}

void DeliveryCore::end_consumer(std::shared_ptr<GroupConsumer> consumer, EndReason reason) {
    if (consumer->ended) return;
    consumer->ended = reason;
    consumer->expiry.cancel();
    consumer->reread.cancel();
    const std::shared_ptr<LiveGroup>& group = consumer->group;
    SessionSubscriptions& session = *consumer->session;
    const std::size_t erased_count = group->consumers.erase(consumer->membership.member_id());
    MORTAR_ASSERT(erased_count == 1);
    for (const auto& [partition, held] : consumer->ownership.partitions()) {
        unwatch(*consumer, partition);
        // A node that stops fails nothing: after a restart all in flight is ready again, uncounted.
        const bool is_clean = reason != EndReason::CLOSED && reason != EndReason::EXPELLED;
        group->partitions[partition.value]->release_owner(is_clean);
    }
    session.consumers.erase(consumer->subscription_id);
    std::erase_if(session.notices, [&](const auto& entry) { return entry.second == consumer; });
    if (reason == EndReason::TOPIC_DELETED && !session.is_closed) {
        session.topic_deleted.insert(consumer->subscription_id);
    } else {
        subscription_ids_.erase(consumer->subscription_id);
    }
    consumer->wake_pull();
    if (!session.is_closed) session.outbox.drained().notify_all();
    const bool is_in_catalog =
        reason == EndReason::LEFT || reason == EndReason::CLOSED || reason == EndReason::EXPELLED;
    if (is_in_catalog) queue_change(group);
}

Result<std::shared_ptr<GroupConsumer>> DeliveryCore::find_consumer(
    const Session& session, SubscriptionId subscription_id) const {
    if (session.subscriptions != nullptr) {
        const auto it = session.subscriptions->consumers.find(subscription_id);
        if (it != session.subscriptions->consumers.end()) return it->second;
        if (session.subscriptions->topic_deleted.contains(subscription_id))
            return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    }
    return make_error(ErrorCode::UNKNOWN_MEMBER,
                      "no such subscription on this connection, or it has ended: SUB again");
}

Result<std::shared_ptr<GroupConsumer>> DeliveryCore::find_member(const Session& session,
                                                                 SubscriptionId subscription_id,
                                                                 MemberId member_id) const {
    std::shared_ptr<GroupConsumer> consumer = MORTAR_TRY(find_consumer(session, subscription_id));
    if (consumer->membership.member_id() != member_id)
        return make_error(ErrorCode::UNKNOWN_MEMBER,
                          "the subscription belongs to another member_id");
    return consumer;
}

void DeliveryCore::on_heard(GroupConsumer& consumer) {
    consumer.membership.on_heard(env_.clock.now());
}

void DeliveryCore::arm_expiry(GroupConsumer& consumer) {
    consumer.expiry.arm(
        std::min(consumer.membership.expires_at(), consumer.ownership.notice_deadline()));
}

void DeliveryCore::on_consumer_timer(GroupConsumer& consumer) {
    const MonoTime now = env_.clock.now();
    const bool is_silent = consumer.membership.expires_at() <= now;
    const bool owes_control_ack = consumer.ownership.notice_deadline() <= now;
    if (!is_silent && !owes_control_ack) return arm_expiry(consumer);
    MORTAR_SOMETIMES(is_silent, "a silent member is expelled");
    MORTAR_SOMETIMES(!is_silent, "a member that confirms no NOTICE is expelled");
    env_.log.info("member_expelled",
                  {{"member_id", std::to_string(consumer.membership.member_id().value)},
                   {"reason", is_silent ? "silent" : "no_control_ack"}});
    end_consumer(consumer.group->consumers.at(consumer.membership.member_id()),
                 EndReason::EXPELLED);
}

}  // namespace mortar
