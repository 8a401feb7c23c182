#include "sim/workload/job_workload.h"

#include <fmt/format.h>

#include "core/fiber/deadline.h"

namespace mortar::sim {
namespace {

constexpr Duration ADMIN_PATIENCE = seconds(120);
constexpr std::uint16_t JOB_PARTITIONS = 2;
constexpr std::uint64_t CROWD_BATCH = 256;
// Fewer than two evictions need. A second one could catch the first message under the new id, which nothing deduplicates.
constexpr std::uint64_t CROWD_ATTEMPTS_MAX = 1'800;

template <class Value>
Value pick(Rng& rng, std::initializer_list<Value> values) {
    return values.begin()[rng.below(values.size())];
}

}  // namespace

JobWorkload::JobWorkload(SimWorld& world, const Params& params, MonoTime faults_end)
    : params_(params), node_(world.add_node("jobs")), faults_end_(faults_end) {}

JobWorkload::~JobWorkload() {
    if (node_.alive()) node_.kill();
}

std::unique_ptr<Checker> JobWorkload::make_checker(Violations& violations) {
    auto checker = std::make_unique<ProducerChecker>(violations, node_.clock());
    checker_ = checker.get();
    return checker;
}

void JobWorkload::start(const client::LinkOptions& link,
                        std::function<void(std::string)> on_failure) {
    link_options_ = link;
    on_failure_ = std::move(on_failure);
    if (params_["jobs"] != 0) spawn(jobs_, &JobWorkload::run_jobs);
    if (params_["producer_crowd"] != 0) spawn(idle_, &JobWorkload::run_idle_producer);
}

void JobWorkload::spawn(App& app, Body body) {
    ++running_count_;
    node_.scheduler().spawn("app.jobs", [this, &app, body](Fiber& fiber) {
        app.link = std::make_unique<client::Link>(client::client_env(node_.env()), link_options_);
        app.link->start();
        const Result<void> done = (this->*body)(fiber, app);
        if (!done.ok()) on_failure_("a publishing job failed: " + done.error().to_string());
        app.link->close(fiber);
        --running_count_;
    });
}

Result<void> JobWorkload::run_jobs(Fiber& fiber, App& app) {
    Rng rng = node_.env().rng.stream("app.jobs");
    MORTAR_TRY(create(fiber, app, "jobs", JOB_PARTITIONS));
    app.link->close(fiber);
    while (faults_on())
        MORTAR_TRY(run_job(fiber, app, rng));
    return {};
}

Result<void> JobWorkload::run_job(Fiber& fiber, App& app, Rng& rng) {
    client::ProducerOptions options;
    options.idempotent = !rng.one_in(6);
    options.delivery_timeout = milliseconds(pick(rng, {2, 100, 700, 5'000}));
    options.partition_window = pick<std::size_t>(rng, {1, 2, options.partition_window});
    options.buffered_count_max = pick<std::size_t>(rng, {3, options.buffered_count_max});
    options.buffered_bytes_max = pick<std::size_t>(rng, {200, options.buffered_bytes_max});
    app.producer =
        std::make_unique<CheckedProducer>(node_.env(), link_options_, options, *checker_);
    for (std::int64_t bursts = rng.between(1, 4); bursts > 0 && faults_on(); --bursts) {
        MORTAR_TRY(sleep(fiber, milliseconds(rng.between(0, 1'500))));
        for (std::int64_t count = rng.between(1, 6); count > 0; --count) {
            app.producer->publish(fiber, {.topic = "jobs",
                                          .partition_count = JOB_PARTITIONS,
                                          .key = pick(rng, {"", "a", "b"}),
                                          .value = next_value(rng.below(100)),
                                          .is_replay = rng.one_in(8)});
        }
    }
    if (!rng.one_in(4))
        app.producer->flush(fiber,
                            deadline_after(node_.clock(), milliseconds(pick(rng, {1, 6'000}))));
    app.producer->close(fiber);
    return {};
}

Result<void> JobWorkload::run_idle_producer(Fiber& fiber, App& app) {
    constexpr const char* TOPIC = "crowded";
    const client::TopicInfo topic = MORTAR_TRY(create(fiber, app, TOPIC, 1));
    client::ProducerOptions options;
    options.partition_window = 1;
    app.producer =
        std::make_unique<CheckedProducer>(node_.env(), link_options_, options, *checker_);
    const auto publish = [&](int count) {
        for (; count > 0; --count)
            app.producer->publish(fiber, {.topic = TOPIC, .key = "a", .value = next_value(0)});
        app.producer->flush(fiber, NEVER);
    };
    publish(2);
    Rng rng = node_.env().rng.stream("app.idle");
    MORTAR_TRY(sleep(fiber, milliseconds(rng.between(0, (faults_end_ - MonoTime{}).to_ms() / 2))));
    MORTAR_TRY(send_crowd(fiber, *app.link, topic.topic_id));
    publish(3);
    if (rng.one_in(2)) {
        checker_->on_deleting(TOPIC);
        MORTAR_TRY(client::delete_topic(fiber, client::client_env(node_.env()), *app.link, TOPIC,
                                        deadline_after(node_.clock(), ADMIN_PATIENCE)));
        publish(3);
        MORTAR_TRY(create(fiber, app, TOPIC, 1));
        checker_->on_topic_known(TOPIC);
        publish(2);
    }
    app.producer->close(fiber);
    return {};
}

// One message each from many producers, which share a connection and never send again.
Result<void> JobWorkload::send_crowd(Fiber& fiber, client::Link& link, TopicId topic_id) {
    struct Progress {
        std::uint64_t sent = 0;
        std::uint64_t answered = 0;
        std::uint64_t stored = 0;
        Event changed;
    };
    const auto crowd = std::make_shared<Progress>();
    const std::uint64_t size = params_["producer_crowd"];
    while (crowd->stored < size && crowd->sent < CROWD_ATTEMPTS_MAX) {
        MORTAR_TRY(link.wait_up(fiber, NEVER));
        const std::uint64_t end =
            std::min(crowd->sent + std::min(size - crowd->stored, CROWD_BATCH), CROWD_ATTEMPTS_MAX);
        while (crowd->sent < end) {
            const std::string value = next_value(0);
            wire::Pub pub;
            pub.topic_id = topic_id;
            pub.producer_id = ProducerId(++crowd->sent);
            pub.producer_seq = ProducerSeq(1);
            pub.value = as_byte_span(value);
            link.send(wire::Op::PUB, client::encoded(pub), [crowd](const Result<ByteSpan>& answer) {
                if (answer.ok()) ++crowd->stored;
                if (++crowd->answered == crowd->sent) crowd->changed.notify_all();
            });
        }
        while (crowd->answered < crowd->sent)
            MORTAR_TRY(crowd->changed.wait(fiber));
    }
    return {};
}

Result<client::TopicInfo> JobWorkload::create(Fiber& fiber, App& app, const char* topic,
                                              std::uint16_t partition_count) {
    return client::create_topic(fiber, client::client_env(node_.env()), *app.link, topic,
                                partition_count, deadline_after(node_.clock(), ADMIN_PATIENCE));
}

Result<void> JobWorkload::sleep(Fiber& fiber, Duration duration) {
    return node_.scheduler().sleep_until(fiber, deadline_after(node_.clock(), duration));
}

std::string JobWorkload::next_value(std::size_t padding) {
    return fmt::format("job:{}:{:.<{}}", ++value_count_, "", padding);
}

}  // namespace mortar::sim
