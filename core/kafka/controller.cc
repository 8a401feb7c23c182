#include "core/kafka/controller.h"

#include "core/fiber/deadline.h"

namespace mortar::kafka {
namespace {

constexpr Duration ELECTION_WAIT_MAX = seconds(3);
constexpr Duration ELECTION_POLL_INTERVAL = milliseconds(50);
constexpr Duration CATCH_UP_TIMEOUT = seconds(1);
constexpr Duration CHANGE_TIMEOUT = seconds(5);
constexpr std::size_t SERVED_CALL_COUNT_MAX = 256;

Error leader_silent() {
    return make_error(ErrorCode::QUORUM_LOST, "the leader has not responded: retry");
}

void write_limit(Writer& out, const std::optional<std::uint64_t>& limit) {
    out.boolean(limit.has_value());
    if (limit) out.i64(static_cast<std::int64_t>(*limit));
}

std::optional<std::uint64_t> read_limit(Reader& in) {
    if (!in.boolean()) return std::nullopt;
    return static_cast<std::uint64_t>(in.i64());
}

}  // namespace

Controller::Controller(const NodeParts& node, NodeId self, const Terms& terms, Brokers& brokers)
    : node_(node),
      self_(self),
      terms_(terms),
      brokers_(brokers),
      next_call_id_(node.env.rng.stream("kafka.calls").next()),
      serving_(node.env.scheduler) {
    brokers_.set_on_call(std::bind_front(&Controller::on_call, this));
}

Result<std::vector<NodeId>> Controller::catch_up(Fiber& fiber) {
    const Clock& clock = node_.env.clock;
    const MonoTime deadline = deadline_after(clock, ELECTION_WAIT_MAX);
    while (true) {
        // This returns at once if the leader has died, but no election is expected yet.
        node_.gate.await_leader(fiber, deadline);
        Result<Outcome> outcome = run(fiber, Order());
        if (outcome.ok()) return std::move(outcome->in_sync);
        if (clock.now() >= deadline) return outcome.error();
        MORTAR_TRY(
            node_.env.scheduler.sleep_until(fiber, deadline_after(clock, ELECTION_POLL_INTERVAL)));
    }
}

Result<void> Controller::create_topic(Fiber& fiber, const std::string& topic) {
    MORTAR_TRY(run(fiber, {Kind::CREATE, topic}));
    return {};
}

Result<void> Controller::set_retention(Fiber& fiber, const std::string& topic,
                                       const RetentionChange& change) {
    MORTAR_TRY(run(fiber, {Kind::SET_RETENTION, topic, change}));
    return {};
}

Result<Controller::Outcome> Controller::run(Fiber& fiber, const Order& order) {
    const NodeId leader = node_.replica.status().leader.value_or(self_);
    if (leader == self_) return run_here(fiber, order);
    Outcome outcome = MORTAR_TRY(call(fiber, leader, order));
    const MonoTime deadline = deadline_after(node_.env.clock, CATCH_UP_TIMEOUT);
    while (node_.metadata.catalog().last_mutation() < outcome.last_mutation) {
        if (!catalog_changed_.wait(fiber, deadline).ok())
            return make_error(ErrorCode::QUORUM_LOST, "this node is behind the leader: retry");
    }
    return outcome;
}

Result<Controller::Outcome> Controller::run_here(Fiber& fiber, const Order& order) {
    const std::shared_ptr<Term> term = MORTAR_TRY(terms_.enter());
    if (order.kind == Kind::CREATE) MORTAR_TRY(term->serving.topics.create(fiber, {order.topic}));
    if (order.kind == Kind::SET_RETENTION) {
        const Topic* topic = node_.metadata.catalog().find_topic(order.topic);
        if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC);
        MORTAR_TRY(term->serving.topics.alter(fiber, {topic->topic_id, order.change}));
    }
    Outcome outcome{node_.metadata.catalog().last_mutation(), {self_}};
    for (const FollowerStatus& follower : node_.replica.status().followers) {
        if (follower.is_in_sync) outcome.in_sync.push_back(follower.node_id);
    }
    return outcome;
}

Result<Controller::Outcome> Controller::call(Fiber& fiber, NodeId leader, const Order& order) {
    if (!brokers_.live().contains(leader)) {
        return make_error(ErrorCode::QUORUM_LOST,
                          "node " + std::to_string(leader.value) +
                              " leads, but is not connected or has no listen_kafka");
    }
    const std::uint64_t call_id = next_call_id_++;
    ByteVector bytes;
    Writer out(bytes);
    out.i8(static_cast<std::int8_t>(order.kind));
    out.i64(static_cast<std::int64_t>(call_id));
    out.string(order.topic);
    write_limit(out, order.change.max_age_ms);
    write_limit(out, order.change.max_bytes);
    if (!brokers_.send_call(leader, bytes)) return leader_silent();
    const Duration timeout = order.kind == Kind::CATCH_UP ? CATCH_UP_TIMEOUT : CHANGE_TIMEOUT;
    const Result<Result<Outcome>> response =
        calls_[call_id].wait(fiber, deadline_after(node_.env.clock, timeout));
    calls_.erase(call_id);
    if (!response.ok()) return leader_silent();
    return *response;
}

Result<void> Controller::on_call(NodeId from, ByteSpan bytes) {
    const auto malformed = [] {
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "a KAFKA call is malformed");
    };
    Reader in(bytes);
    const auto kind = static_cast<Kind>(in.i8());
    const auto call_id = static_cast<std::uint64_t>(in.i64());
    if (kind == Kind::OUTCOME) {
        const Result<Outcome> outcome = read_outcome(in);
        if (in.failed()) return malformed();
        if (const auto waiting = calls_.find(call_id); waiting != calls_.end())
            waiting->second.decide(outcome);
        return {};
    }
    Order order{kind, std::string(in.string()), {read_limit(in), read_limit(in)}};
    if (in.failed() || kind > Kind::SET_RETENTION) return malformed();
    if (serving_.size() >= SERVED_CALL_COUNT_MAX || !node_.env.scheduler.has_room(1)) {
        respond(from, call_id, make_error(ErrorCode::BACKPRESSURE, "the leader is busy: retry"));
        return {};
    }
    serving_.spawn("kafka.call", [this, from, call_id, owned = std::move(order)](Fiber& fiber) {
        respond(from, call_id, run_here(fiber, owned));
    });
    return {};
}

void Controller::respond(NodeId to, std::uint64_t call_id, const Result<Outcome>& outcome) const {
    ByteVector bytes;
    Writer out(bytes);
    out.i8(static_cast<std::int8_t>(Kind::OUTCOME));
    out.i64(static_cast<std::int64_t>(call_id));
    out.boolean(outcome.ok());
    if (outcome.ok()) {
        out.i64(static_cast<std::int64_t>(outcome->last_mutation.value));
        out.count(outcome->in_sync.size());
        for (const NodeId node : outcome->in_sync)
            out.i32(node.value);
    } else {
        out.i16(static_cast<std::int16_t>(outcome.error().code));
        out.string(outcome.error().detail);
    }
    (void)brokers_.send_call(to, bytes);
}

Result<Controller::Outcome> Controller::read_outcome(Reader& in) {
    if (!in.boolean()) {
        const ErrorInfo* known = find_error(static_cast<std::uint16_t>(in.i16()));
        return make_error(known == nullptr ? ErrorCode::INTERNAL : known->code,
                          std::string(in.string()));
    }
    return Outcome{MutationId(static_cast<std::uint64_t>(in.i64())),
                   in.array([&in] { return NodeId(static_cast<std::uint16_t>(in.i32())); })};
}

}  // namespace mortar::kafka
