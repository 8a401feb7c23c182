#include "sim/workload/raw_workload.h"

#include "core/client/admin.h"
#include "core/fiber/deadline.h"
#include "sim/base/broker_node.h"

namespace mortar::sim {

RawWorkload::RawWorkload(SimWorld& world, const Params& params, MonoTime faults_end)
    : params_(params), node_(world.add_node("raw")), faults_end_(faults_end) {
    topic_.partition_count = static_cast<std::uint16_t>(params["raw_partitions"]);
    topic_.value_bytes_max = params["raw_value_bytes"];
    topic_.backlog = params["raw_backlog"];
    topic_.large_bursts = params["raw_large_bursts"];
    topic_.crowds = params["raw_crowd"] * 3;
}

RawWorkload::~RawWorkload() {
    if (node_.alive()) node_.kill();  // its fibers borrow the topic
}

void RawWorkload::start(const client::LinkOptions& link,
                        std::function<void(std::string)> on_failure) {
    node_.scheduler().spawn(
        "app.raw", [this, options = link, on_failure = std::move(on_failure)](Fiber& fiber) {
            Env env = node_.env();
            link_ = std::make_unique<client::Link>(client::client_env(env), options);
            link_->start();
            const Result<void> kept = keep_topic(fiber);
            if (!kept.ok())
                on_failure("the raw consumers' topic failed: " + kept.error().to_string());
            link_->close(fiber);
            topic_.is_over = true;
        });
}

Result<void> RawWorkload::keep_topic(Fiber& fiber) {
    constexpr Duration PATIENCE = seconds(120);
    const std::string name = "raw";
    Env env = node_.env();
    const client::TopicInfo created = MORTAR_TRY(
        client::create_topic(fiber, client::client_env(env), *link_, name, topic_.partition_count,
                             deadline_after(env.clock, PATIENCE)));
    topic_.topic_id = created.topic_id;
    topic_.sets_version_2_flags = params_["version_1_per_mille"] != 0 && !is_long(topic_.topic_id);
    for (std::uint64_t i = 0; i < params_["raw_consumers"]; ++i)
        env.scheduler.spawn("app.raw.consumer", [this](Fiber& own) { run_consumer(own); });
    MORTAR_TRY(env.scheduler.sleep_until(fiber, node_.clock().from_true(faults_end_)));
    const Result<client::TopicInfo> deleted = client::delete_topic(
        fiber, client::client_env(env), *link_, name, deadline_after(env.clock, PATIENCE));
    // The response to an earlier attempt may have been lost.
    if (!deleted.ok() && !deleted.is(ErrorCode::UNKNOWN_TOPIC)) return deleted.error();
    return env.scheduler.sleep_until(fiber, deadline_after(env.clock, milliseconds(300)));
}

void RawWorkload::run_consumer(Fiber& fiber) {
    Env env = node_.env();
    Rng rng = env.rng.stream("app.raw");
    const std::vector<std::string> addresses = client_addresses(broker_count_of(params_));
    for (std::size_t broker = 0; !topic_.is_over;) {
        Result<std::unique_ptr<Conn>> conn =
            env.net.connect(fiber, addresses[broker % addresses.size()],
                            deadline_after(env.clock, milliseconds(300)));
        const bool is_served =
            conn.ok() &&
            RawConsumer(env, rng, topic_, {env.clock, std::move(conn).value()}).run(fiber).ok();
        if (!is_served) ++broker;
        const Duration pause = milliseconds(rng.between(1, 200));
        if (!env.scheduler.sleep_until(fiber, deadline_after(env.clock, pause)).ok()) return;
    }
}

}  // namespace mortar::sim
