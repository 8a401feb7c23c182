#include "sim/workload/progress_workload.h"

#include "core/client/queries.h"
#include "core/fiber/deadline.h"
#include "sim/base/broker_node.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

constexpr const char* PROGRESS_NAME = "progress";  // of its topic and its group
constexpr Duration PROGRESS_PATIENCE = seconds(120);
constexpr std::int64_t NARROW_BYTES_PER_MS = 250;  // 2 Mbit/s
// Until a failover that the episode has caused is certain to be noticed.
constexpr Duration SETTLING_TIME = seconds(1);

Duration outage_of(const Params& params) {
    return seconds(static_cast<std::int64_t>(params["client_outage_s"]));
}

}  // namespace

ProgressWorkload::ProgressWorkload(SimWorld& world, const Params& params, MonoTime faults_end)
    : params_(params),
      node_(world.add_node(PROGRESS_NAME)),
      faults_end_(faults_end),
      env_(client::client_env(node_.env())),
      rng_(world.stream(PROGRESS_NAME, "calls")) {}

ProgressWorkload::~ProgressWorkload() {
    if (node_.alive()) node_.kill();
}

bool ProgressWorkload::is_wanted(const Params& params) {
    return params["deadlines"] != 0 || extra_time(params) > Duration{};
}

Duration ProgressWorkload::extra_time(const Params& params) {
    const auto bytes = static_cast<std::int64_t>(params["narrow_message_bytes"]);
    return outage_of(params) + milliseconds(2 * bytes / NARROW_BYTES_PER_MS);
}

std::unique_ptr<Checker> ProgressWorkload::make_checker(Violations& violations) {
    auto checker = std::make_unique<ProgressChecker>(violations, node_.clock(), PROGRESS_NAME);
    checker_ = checker.get();
    return checker;
}

void ProgressWorkload::start(const client::LinkOptions& link,
                             std::function<void(std::string)> on_failure) {
    link_options_ = link;
    node_.scheduler().spawn(
        "app.progress", [this, on_failure = std::move(on_failure)](Fiber& fiber) {
            link_ = std::make_unique<client::Link>(env_, link_options_);
            link_->start();
            const Result<void> done = run(fiber);
            if (!done.ok()) on_failure("a client made no progress: " + done.error().to_string());
            if (consumer_ != nullptr) consumer_->close(fiber);
            if (producer_ != nullptr) producer_->close(fiber);
            link_->close(fiber);
            is_done_ = true;
        });
}

Result<void> ProgressWorkload::run(Fiber& fiber) {
    while (node_.world().now() < faults_end_) {
        MORTAR_TRY(params_["deadlines"] != 0 ? call_with_deadline(fiber)
                                             : sleep(fiber, seconds(1)));
    }
    if (extra_time(params_) == Duration{}) return {};
    MORTAR_TRY(client::create_topic(fiber, env_, *link_, PROGRESS_NAME, 1,
                                    deadline_after(node_.clock(), PROGRESS_PATIENCE)));
    client::ProducerOptions producing;
    producing.delivery_timeout = PROGRESS_PATIENCE + extra_time(params_);
    producer_ = std::make_unique<client::Producer>(env_, link_options("producer"), producing);
    producer_->start();
    client::ConsumerOptions consuming;
    consuming.topic = consuming.group = PROGRESS_NAME;
    consumer_ = std::make_unique<client::Consumer>(env_, link_options("consumer"), consuming);
    consumer_->start();
    MORTAR_TRY(send(fiber, 1));
    MORTAR_TRY(receive(fiber, 1));
    if (params_["client_outage_s"] != 0) MORTAR_TRY(sit_out_outage(fiber));
    if (params_["narrow_message_bytes"] != 0) MORTAR_TRY(cross_narrow_link(fiber));
    // Otherwise an ACK that a failover has lost would keep the group from draining.
    const Result<client::TopicInfo> deleted = client::delete_topic(
        fiber, env_, *link_, PROGRESS_NAME, deadline_after(node_.clock(), PROGRESS_PATIENCE));
    return deleted.ok() || deleted.is(ErrorCode::UNKNOWN_TOPIC) ? Result<void>() : deleted.error();
}

// Only the time matters here, not the result.
Result<void> ProgressWorkload::call_with_deadline(Fiber& fiber) {
    const MonoTime deadline =
        deadline_after(node_.clock(), milliseconds(rng_.between(1, rng_.one_in(2) ? 50 : 2'500)));
    const client::QueryContext context{env_, *link_, deadline};
    const char* call = nullptr;
    switch (rng_.below(producer_ == nullptr ? 3 : 5)) {
        case 0:
            call = "lookup_topic";
            (void)client::lookup_topic(fiber, env_, *link_, topic_name(0), deadline);
            break;
        case 1:
            call = "describe_topic";
            (void)client::describe_topic(fiber, context, topic_name(0));
            break;
        case 2:
            call = "locate";
            (void)client::locate(fiber, context, topic_name(0), {wire::Origin::LATEST});
            break;
        case 3:
            call = "flush";
            (void)producer_->flush(fiber, deadline);
            break;
        default:
            call = "next";
            // A copy of the first message, after a failover.
            if (const auto message = consumer_->next(fiber, deadline); message.ok())
                consumer_->ack(*message);
    }
    checker_->on_call_ended(call, deadline);
    return sleep(fiber, milliseconds(rng_.between(1, 500)));
}

Result<void> ProgressWorkload::sit_out_outage(Fiber& fiber) {
    // The calls end before the outage does, so that none of them takes the message.
    constexpr Duration CALL_MAX = seconds(3);
    const MonoTime healed_at =
        deadline_after(node_.clock(), outage_of(params_) + milliseconds(rng_.between(0, 5'000)));
    PathFault blocked;
    blocked.is_blocked = true;
    const std::vector<PathFaultId> broken = break_paths(blocked);
    MORTAR_TRY(send(fiber, 2));
    while (node_.clock().now() + CALL_MAX < healed_at)
        MORTAR_TRY(call_with_deadline(fiber));
    MORTAR_TRY(node_.scheduler().sleep_until(fiber, healed_at));
    heal_paths(broken);
    MORTAR_TRY(receive(fiber, 2));
    checker_->on_resumed(healed_at);
    return {};
}

Result<void> ProgressWorkload::cross_narrow_link(Fiber& fiber) {
    const std::size_t bytes = std::max<std::size_t>(params_["narrow_message_bytes"], 3);
    // The last faults, or the outage, may still be ending a connection.
    MORTAR_TRY(sleep(fiber, seconds(6)));
    // An idle producer stays connected to a former leader, and learns of it from the next response.
    MORTAR_TRY(send(fiber, 1));
    MORTAR_TRY(receive(fiber, 1));
    const MonoTime started_at = node_.clock().now();
    const std::uint64_t sessions_before = session_count();
    PathFault narrow;
    narrow.bytes_per_ms = NARROW_BYTES_PER_MS;
    const std::vector<PathFaultId> broken = break_paths(narrow);
    MORTAR_TRY(send(fiber, bytes));
    MORTAR_TRY(receive(fiber, bytes));
    checker_->on_crossed(started_at, session_count() - sessions_before);
    heal_paths(broken);
    return {};
}

Result<void> ProgressWorkload::send(Fiber& fiber, std::size_t bytes) {
    std::string value(bytes, '~');
    checker_->watch(payload_digest(nullptr, 0, as_byte_span(value).data(), bytes));
    return producer_->publish_async(fiber, PROGRESS_NAME, "", std::move(value),
                                    [](const Result<client::Published>&) {});
}

Result<void> ProgressWorkload::receive(Fiber& fiber, std::size_t bytes) {
    const MonoTime deadline = deadline_after(node_.clock(), PROGRESS_PATIENCE);
    while (true) {
        const client::Message message = MORTAR_TRY(consumer_->next(fiber, deadline));
        consumer_->ack(message);
        if (message.value.size() == bytes) break;
    }
    MORTAR_TRY(producer_->flush(fiber, deadline));
    return sleep(fiber, SETTLING_TIME);
}

std::vector<PathFaultId> ProgressWorkload::break_paths(const PathFault& fault) {
    SimWorld& world = node_.world();
    std::vector<PathFaultId> broken;
    for (const auto& other : world.nodes()) {
        if (other.get() == &node_) continue;
        broken.push_back(world.network().break_path(node_, *other, fault));
        broken.push_back(world.network().break_path(*other, node_, fault));
    }
    return broken;
}

void ProgressWorkload::heal_paths(const std::vector<PathFaultId>& broken) {
    for (const PathFaultId id : broken)
        node_.world().network().heal_path(id);
}

std::uint64_t ProgressWorkload::session_count() const {
    return producer_->link().session() + consumer_->stats().subscriptions;
}

client::LinkOptions ProgressWorkload::link_options(const std::string& name) const {
    client::LinkOptions options = link_options_;
    options.rng_name += "." + name;
    return options;
}

Result<void> ProgressWorkload::sleep(Fiber& fiber, Duration duration) {
    return node_.scheduler().sleep_until(fiber, deadline_after(node_.clock(), duration));
}

}  // namespace mortar::sim
