// raw_consumer: one connection of a consumer that uses no library and takes no care. It does what the protocol can express, in any
// order: it settles late, twice or never, names old epochs and other members, changes its credit, falls silent and stops reading.
// Each connection draws its own habits, and leaves out many kinds of action altogether, so that the remaining ones go deep.
// It checks nothing: the delivery model judges what the broker makes of it.
#pragma once

#include <array>
#include <deque>
#include <map>

#include "sim/workload/raw_connection.h"

namespace mortar::sim {

// What the raw consumers of a run share.
struct RawTopic {
    TopicId topic_id;
    std::uint16_t partition_count = 1;
    std::uint64_t value_bytes_max = 100;
    std::uint64_t backlog = 0;          // tiny messages that are still to be published at once
    std::uint64_t large_bursts = 0;     // that are still to come; each overfills a socket
    std::uint64_t crowds = 0;           // attempts that are left to open more than 64 subscriptions
    std::uint64_t last_group = 10;      // those up to here are shared
    std::uint64_t last_number = 0;      // makes values unique
    bool sets_version_2_flags = false;  // which their version 1 connections must ignore
    bool is_over = false;
};

class RawConsumer {
  public:
    RawConsumer(Env& env, Rng& rng, RawTopic& topic, RawConnection connection);
    // Until the connection fails or is given up, or the topic is over. STALE_LEADER_EPOCH if the broker does not lead.
    Result<void> run(Fiber& fiber);

  private:
    enum Action : std::uint8_t {
        PUBLISH,
        PULL,
        ACK_OLDEST,
        ACK_ANY,
        ACK_MANY,
        NACK,
        PROGRESS,
        REPEAT,
        HEARTBEAT,
        CONFIRM,
        CREDIT,
        SUBSCRIBE,
        LEAVE,
        FALL_SILENT,
        STOP_READING,
        DISCONNECT,
        WORK_OFF_BACKLOG,
        SIT_ON_REVOKE,
        ACTION_COUNT
    };
    struct Habits {
        std::array<std::uint64_t, ACTION_COUNT> weights{};
        std::int64_t pause_ms_max = 0;
        std::uint64_t mistakes_per_mille = 0;
        bool confirms_at_once = false;
        bool keeps_pulling = false;
        bool pulls_plainly = false;
    };
    struct Subscription {
        wire::SubResult first;
        wire::SubResult newest;
        std::map<PartitionIndex, OwnershipEpoch> owned;  // as confirmed
        std::deque<wire::Notice> notices;
        std::deque<wire::Ack> held;
        std::deque<wire::Ack> settled;  // the latest few
        bool is_pulling = false;
    };
    struct Outstanding {
        wire::Op op;
        SubscriptionId subscription_id;
    };

    // raw_consumer.cc
    void draw_habits();
    Action draw_action();
    Result<void> act(Fiber& fiber, Action action);
    Result<void> listen(Fiber& fiber, Duration duration);
    Result<void> wait_for_responses(Fiber& fiber);
    Result<void> receive(Fiber& fiber, MonoTime deadline);
    Result<void> on_response(const RawConnection::Frame& frame);
    void on_msg(const wire::Msg& msg);

    // raw_episodes.cc: sequences that chance would hardly produce. Each ends the connection.
    void begin_episode();
    Result<Subscription*> subscribe_alone(Fiber& fiber, std::uint64_t group);
    Result<void> subscribe_crowd(Fiber& fiber);
    Result<void> work_off_backlog(Fiber& fiber);
    Result<void> sit_on_revoke(Fiber& fiber);

    // raw_requests.cc
    template <class Request>
    void send(wire::Op op, const Request& request, SubscriptionId subscription_id = {}) {
        connection_.queue(request);
        outstanding_.push_back({op, subscription_id});
    }
    template <class... Fields>
    bool maybe_spoil(Fields&... fields);
    std::uint64_t one_of(std::initializer_list<std::uint64_t> values);
    void publish();
    void publish_one(std::uint64_t partition, std::size_t bytes);
    void subscribe(std::uint64_t group, wire::StartPolicy start = wire::StartPolicy::EARLIEST);
    void pull(Subscription& subscription);
    void settle(Subscription& subscription, Action action);
    void send_settlement(wire::Ack ack, Action action);
    void heartbeat(const Subscription& subscription, wire::HeartbeatState state);
    void confirm(Subscription& subscription, std::size_t index);
    void change_credit(const Subscription& subscription);
    std::uint32_t draw_credit_bytes();

    Env& env_;
    Rng& rng_;
    RawTopic& topic_;
    RawConnection connection_;
    Habits habits_;
    std::map<SubscriptionId, Subscription> subscriptions_;
    std::deque<Outstanding> outstanding_;
    bool is_done_ = false;
    MonoTime heard_at_;
    ByteVector dead_letter_;  // the latest that it received, to replay
};

}  // namespace mortar::sim
