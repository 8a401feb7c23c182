// An application runs a job queue. A quarter of its jobs have a due time. One group is shared throughout, another changes its mode,
// and with Kafka clients a share group takes part too. Meanwhile partitions are added, settings change, wall clocks are stepped and the topic is purged.
// After the faults come two trials: a short queue of long jobs, and a poison job among others.
// The topic stays, so that the end of the run and the drills meet it.
#include <algorithm>

#include "core/client/producer.h"
#include "core/client/queries.h"
#include "core/wire/due_time.h"
#include "sim/base/required_uses.h"
#include "sim/observe/group_views.h"
#include "sim/workload/drawn_settings.h"
#include "sim/workload/queue_worker.h"

namespace mortar::sim {
namespace {

class QueueEpisode final : public Episode {
  public:
    QueueEpisode(RunState& state, std::shared_ptr<JobQueue> queue)
        : Episode(state, "queue"), queue_(std::move(queue)), fibers_(node_.scheduler()) {}

  private:
    static constexpr std::uint16_t PARTITION_COUNT_AT_END_MAX = 4;
    // A worker may miss one short queue, because a packet was lost.
    static constexpr int SHORT_QUEUE_COUNT_MAX = 3;
    static constexpr const char* ROUTE_TOPIC = "queue-dead";

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(prepare(fiber));
        fibers_.spawn("app.queue.operator", [this](Fiber& operating) { note(operate(operating)); });
        fibers_.spawn("app.queue.library", [this](Fiber& consuming) { note(consume(consuming)); });
        do {
            MORTAR_TRY(publish_some(fiber));
            MORTAR_SOMETIMES(has_share_letter(), "queue: a share group writes a dead letter");
        } while (faults_on());
        MORTAR_TRY(producer_->flush(fiber));
        MORTAR_TRY(await(fiber, "its other clients do not finish",
                         [this] { return queue_->producer_count == 0 && !is_operating_; }));

        MORTAR_TRY(outlast_delays(fiber));
        MORTAR_TRY(try_short_queues(fiber));
        MORTAR_TRY(try_poison(fiber));
        check_dead_letters();
        if (has_route())
            MORTAR_TRY(await(fiber, "Kafka's dead letters are not one for each dead job",
                             [this] { return is_route_complete(); }));
        queue_->is_over = true;
        producer_->close(fiber);
        link_->close(fiber);
        MORTAR_TRY(fibers_.join(fiber));
        return outcome_;
    }

    void note(const Result<void>& result) {
        if (outcome_.ok()) outcome_ = result;
    }
    client::QueryContext context() { return {env_, *link_, after(patience())}; }
    client::LinkOptions link_named(std::string name) const {
        client::LinkOptions options = link_options();
        options.rng_name = std::move(name);
        return options;
    }

    // --- setup

    Result<void> prepare(Fiber& fiber) {
        MORTAR_TRY(raise_format(fiber));
        link_ = std::make_unique<client::Link>(env_, link_options());
        link_->start();
        MORTAR_TRY(create_queue_topic(fiber));
        queue_->lease = milliseconds(rng_.between(1'000, 2'500));
        // This worker may be the one that creates the group. A lease cannot be shortened while it is a member.
        QueueWorker* first = start_worker(JobQueue::SHARED_GROUP, true);
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 700))));
        first->set_away(true);
        for (Result<void> set = configure_groups(fiber); !set.ok(); set = configure_groups(fiber)) {
            if (!set.is(ErrorCode::GROUP_EXISTS_MISMATCH)) return set;
            MORTAR_TRY(sleep(fiber, milliseconds(300)));
        }
        first->set_away(false);
        for (std::size_t i = 2; i < JobQueue::WORKER_COUNT; ++i)
            start_worker(JobQueue::SHARED_GROUP, rng_.one_in(2));
        switching_ = {start_worker(JobQueue::SWITCHING_GROUP, false),
                      start_worker(JobQueue::SWITCHING_GROUP, false)};

        queue_->topic_id = topic_id_;
        producer_ = std::make_unique<client::Producer>(
            env_, link_named("producer"), client::ProducerOptions{.delivery_timeout = patience()});
        producer_->start();
        return {};
    }

    Result<void> create_queue_topic(Fiber& fiber) {
        queue_->partition_count = first_partition_count_ = rng_.one_in(3) ? 2 : 1;
        topic_id_ = MORTAR_TRY(client::create_topic(fiber, env_, *link_, JobQueue::TOPIC,
                                                    queue_->partition_count, after(patience())))
                        .topic_id;
        // Three days, because a leader's clock may be a day behind.
        // Kafka's producer names the partitions of its keys.
        TopicSettings settings{{wire::SETTING_DELAY_MAX_MS, "259200000"}, {"partitioner", "any"}};
        queue_->is_compacted = rng_.one_in(3);
        if (queue_->is_compacted)
            settings.insert({{"cleanup.policy", "compact"}, {"max.compaction.lag.ms", "1000"}});
        return client::configure(fiber, env_, *link_, JobQueue::TOPIC, std::nullopt, settings,
                                 after(patience()));
    }

    Result<void> configure_groups(Fiber& fiber) {
        const std::string lease_ms = std::to_string(queue_->lease.to_ms());
        MORTAR_TRY(configure(fiber, JobQueue::SHARED_GROUP,
                             {{"mode", "shared"}, {"lease.ms", lease_ms}, {"max.attempts", "3"}}));
        TopicSettings of_switching{{"lease.ms", lease_ms}, {"max.attempts", "4"}};
        of_switching.merge(draw_group_settings(GroupKind::NATIVE, rng_));
        MORTAR_TRY(configure(fiber, JobQueue::SWITCHING_GROUP, std::move(of_switching)));
        if (!has_share_workers(state_.params)) return {};
        if (has_route()) MORTAR_TRY(name_route(fiber));
        queue_->reads_committed = rng_.one_in(2);
        TopicSettings of_share{{"share.auto.offset.reset", "earliest"},
                               {"share.isolation.level",
                                queue_->reads_committed ? "read_committed" : "read_uncommitted"},
                               {"share.record.lock.duration.ms", lease_ms},
                               {"share.delivery.count.limit", "5"},
                               {"share.session.timeout.ms", "6000"},
                               {"share.heartbeat.interval.ms", "1000"}};
        of_share.merge(draw_group_settings(GroupKind::KAFKA, rng_));
        // Its workers renew their locks, and the queue model has no limit on their number.
        of_share.erase("share.renew.acknowledge.enable");
        of_share.erase("share.partition.max.record.locks");
        return configure(fiber, JobQueue::SHARE_GROUP, std::move(of_share));
    }

    // A job that compaction has taken gets only Kafka's letter.
    bool has_route() const {
        return has_share_workers(state_.params) && state_.params["share_route"] != 0 &&
               !queue_->is_compacted;
    }

    Result<void> name_route(Fiber& fiber) {
        const auto created = MORTAR_TRY(
            client::create_topic(fiber, env_, *link_, ROUTE_TOPIC, 1, after(patience())));
        state_.view.letter_topics.insert(created.topic_id);
        MORTAR_TRY(client::configure(fiber, env_, *link_, ROUTE_TOPIC, std::nullopt,
                                     {{"errors.deadletterqueue.group.enable", "true"}},
                                     after(patience())));
        return configure(fiber, JobQueue::SHARE_GROUP,
                         {{"errors.deadletterqueue.topic.name", ROUTE_TOPIC}});
    }

    // All groups hold their messages.
    Result<void> purge(Fiber& fiber) {
        MORTAR_TRY(client::manage(fiber, env_, *link_, JobQueue::TOPIC, {wire::ManageAction::PURGE},
                                  after(patience())));
        return {};
    }

    // It creates a native group that is missing.
    Result<void> configure(Fiber& fiber, std::string_view group, TopicSettings settings) {
        const bool is_native = group != JobQueue::SHARE_GROUP;
        const wire::GroupRequest request{.action = wire::GroupAction::CONFIGURE,
                                         .kind = is_native ? GroupKind::NATIVE : GroupKind::KAFKA,
                                         .name = std::string(group),
                                         .topic_id = is_native ? topic_id_ : TopicId(),
                                         .settings = std::move(settings)};
        MORTAR_TRY(client::ask_directory(fiber, context(), request));
        for (const auto& [name, value] : request.settings)
            note_use(name_of_use(request.kind, name));
        return {};
    }

    QueueWorker* start_worker(const char* group, bool asks_for_sharing) {
        const QueueWorker::Options options{link_named(fmt::format("worker{}", workers_.size())),
                                           group, asks_for_sharing};
        QueueWorker& worker =
            workers_.emplace_back(state_, env_, rng_, *queue_, topic_id_, options);
        worker.start(fibers_);
        return &worker;
    }

    // --- while the faults last

    // The long pauses leave the workers waiting, so that a missed wake-up shows.
    Result<void> publish_some(Fiber& fiber) {
        for (std::int64_t left = rng_.between(1, rng_.one_in(4) ? 16 : 3); left > 0; --left) {
            JobQueue::Job job = queue_->draw_job(rng_, node_.clock());
            client::Outgoing message{std::move(job.key), std::move(job.value)};
            if (job.due) message.headers.push_back({std::string(wire::DUE_HEADER), *job.due});
            MORTAR_TRY(publish(fiber, std::move(message)));
        }
        return sleep(fiber, milliseconds(rng_.between(0, rng_.one_in(6) ? 3'000 : 500)));
    }

    Result<void> publish(Fiber& fiber, client::Outgoing message,
                         std::function<void(const client::Published&)> on_stored = nullptr) {
        return producer_->send_async(
            fiber, JobQueue::TOPIC, std::move(message),
            [this, on_stored = std::move(on_stored)](const Result<client::Published>& result) {
                if (!result.ok()) return note(result.error());
                if (on_stored) on_stored(*result);
            });
    }

    Result<void> operate(Fiber& fiber) {
        Result<void> done;
        while (done.ok() && faults_on()) {
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(200, 3'000))));
            if (faults_on()) done = change_something(fiber);
        }
        is_operating_ = false;
        return done;
    }

    Result<void> change_something(Fiber& fiber) {
        if (steps_clocks_ && rng_.one_in(2)) {
            for (const auto& broker : state_.brokers)
                broker->node().clock().set_wall_offset(milliseconds(rng_.between(-4'000, 4'000)));
        }
        if (purges_ && !queue_->is_compacted && rng_.one_in(2)) MORTAR_TRY(purge(fiber));
        if (rng_.one_in(3)) return switch_mode(fiber);
        if (rng_.one_in(6) && queue_->partition_count < PARTITION_COUNT_AT_END_MAX) {
            const auto total = static_cast<std::uint16_t>(queue_->partition_count + 1);
            MORTAR_TRY(client::add_partitions(fiber, env_, *link_, JobQueue::TOPIC, total,
                                              after(patience())));
            queue_->partition_count = total;
            producer_->on_topic_changed(JobQueue::TOPIC, std::nullopt);
        } else if (rng_.one_in(4)) {
            return configure(fiber, JobQueue::SHARED_GROUP,
                             {{"max.held", rng_.one_in(2)   ? ""
                                           : rng_.one_in(2) ? "1"
                                                            : "5"}});
        } else if (rng_.one_in(8)) {
            queue_->lease = queue_->lease + milliseconds(200);
            return configure(fiber, JobQueue::SHARED_GROUP,
                             {{"lease.ms", std::to_string(queue_->lease.to_ms())}});
        }
        return {};
    }

    // The broker refuses it while it still knows a member.
    Result<void> switch_mode(Fiber& fiber) {
        for (QueueWorker* worker : switching_)
            worker->set_away(true);
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 300))));
        const Result<void> switched = configure(fiber, JobQueue::SWITCHING_GROUP,
                                                {{"mode", is_switched_ ? "exclusive" : "shared"}});
        MORTAR_SOMETIMES(switched.ok() && is_switched_, "queue: a shared group becomes exclusive");
        if (switched.ok()) is_switched_ = !is_switched_;
        for (QueueWorker* worker : switching_)
            worker->set_away(false);
        return switched.is(ErrorCode::GROUP_EXISTS_MISMATCH) ? Result<void>() : switched;
    }

    // One worker of the shared group uses the library, with its defaults.
    Result<void> consume(Fiber& fiber) {
        JobQueue::Worker& report = queue_->add_worker(JobQueue::SHARED_GROUP);
        client::ConsumerOptions options;
        options.topic = JobQueue::TOPIC;
        options.group = JobQueue::SHARED_GROUP;
        options.releases_overdue = true;
        consumer_ = std::make_unique<client::Consumer>(env_, link_named("library"), options);
        consumer_->start();
        while (!queue_->is_over) {
            const Result<client::Message> message = consumer_->next(fiber, after(seconds(1)));
            report.is_idle = message.is(ErrorCode::TIMED_OUT);
            if (report.is_idle) continue;
            if (!message.ok()) return message.error();
            const bool is_long = message->value.starts_with(JobQueue::LONG);
            if (is_long) ++report.long_job_count;
            MORTAR_TRY(
                sleep(fiber, is_long ? JobQueue::LONG_JOB : milliseconds(faults_on() ? 100 : 0)));
            if (message->value.starts_with(JobQueue::POISON)) {
                consumer_->nack(*message, wire::NackReason::RETRY);
            } else {
                consumer_->ack(*message);
            }
        }
        consumer_->close(fiber);
        return {};
    }

    // --- after the faults

    Result<void> await(Fiber& fiber, const char* failure, const std::function<bool()>& is_done) {
        for (const MonoTime deadline = after(patience()); !is_done();) {
            MORTAR_TRY(outcome_);
            if (node_.clock().now() > deadline) {
                return make_error(
                    ErrorCode::TIMED_OUT,
                    fmt::format("{}: {}", failure,
                                leader() == nullptr ? "nobody leads" : describe_groups(*leader())));
            }
            MORTAR_TRY(sleep(fiber, milliseconds(100)));
        }
        return {};
    }

    // Null while no broker leads with a lease.
    Broker* leader() const {
        for (const auto& broker : state_.brokers) {
            if (!broker->is_ready()) continue;
            const ReplicaView view = broker->replica_view();
            if (view.is_leader && view.lease_until > view.now) return broker->broker();
        }
        return nullptr;
    }

    // A record counts as dead only once its letter is committed.
    bool has_share_letter() const {
        Broker* broker = leader();
        if (broker == nullptr || broker->delivery() == nullptr || !broker->delivery()->is_loaded())
            return false;
        for (const ConsumerGroup* queue : broker->catalog().share_queues(JobQueue::SHARE_GROUP)) {
            for (const auto& partition : broker->delivery()->group_state(queue->group_id)) {
                if (partition.dead > 0) return true;
            }
        }
        return false;
    }

    bool is_drained() {
        Broker* broker = leader();
        if (broker == nullptr || !broker->delivery()->is_loaded()) return false;
        groups_.clear();
        for (const auto& [group_id, group] : broker->catalog().groups()) {
            if (group.topic_id != topic_id_) continue;
            groups_[group.is_share_queue() ? JobQueue::SHARE_GROUP : group.name] = group_id;
            for (const auto& partition : broker->delivery()->group_state(group_id)) {
                if (partition.ack_floor != partition.last_seq) return false;
            }
        }
        return groups_.size() == (has_share_workers(state_.params) ? 3 : 2);
    }

    Result<void> drain(Fiber& fiber) {
        return await(fiber, "its groups do not settle every job", [this] { return is_drained(); });
    }

    // A fault may have left a clock a day behind, and a leader whose clock was a day ahead may have set a due time.
    Result<void> outlast_delays(Fiber& fiber) {
        const MonoTime step_at = after(seconds(10));
        MORTAR_TRY(
            await(fiber, "", [&] { return is_drained() || node_.clock().now() >= step_at; }));
        if (is_drained()) return {};
        for (const auto& broker : state_.brokers)
            broker->node().clock().set_wall_offset(seconds(86'400));
        return drain(fiber);
    }

    // Publishes the jobs at once to idle workers, and waits for their end. False if a fault or a change of leader may have interfered.
    Result<bool> run_trial(Fiber& fiber, const std::vector<std::string_view>& kinds,
                           std::uint16_t partition_count) {
        // A worker whose connection has died unnoticed does not report again, or is no member any more.
        for (JobQueue::Worker& worker : queue_->workers)
            worker.is_idle = false;
        MORTAR_TRY(await(fiber, "its workers do not become idle", [this] {
            const ConsumerGroup* group =
                leader() == nullptr ? nullptr
                                    : leader()->catalog().find_group(JobQueue::SHARED_GROUP);
            return group != nullptr && group->members.size() == JobQueue::WORKER_COUNT &&
                   std::ranges::all_of(queue_->workers, [](const JobQueue::Worker& worker) {
                       return worker.is_idle || worker.group == JobQueue::SWITCHING_GROUP;
                   });
        }));
        const std::optional<BrokerTerm> term = state_.calm_term();
        for (JobQueue::Worker& worker : queue_->workers)
            worker.long_job_count = 0;
        trial_jobs_.clear();
        for (const std::string_view kind : kinds) {
            const std::string value = std::string(kind) + next_value();
            client::Outgoing message{value, value};
            message.partition =
                PartitionIndex(static_cast<std::uint16_t>(rng_.below(partition_count)));
            MORTAR_TRY(publish(fiber, std::move(message), [this, kind](const auto& stored) {
                trial_jobs_.emplace_back(stored, kind);
            }));
        }
        MORTAR_TRY(producer_->flush(fiber));
        MORTAR_TRY(drain(fiber));
        return term && term == state_.calm_term();
    }

    std::vector<std::string> groups_in_trials() const {
        if (!has_share_workers(state_.params)) return {JobQueue::SHARED_GROUP};
        return {JobQueue::SHARED_GROUP, JobQueue::SHARE_GROUP};
    }

    Result<void> try_short_queues(Fiber& fiber) {
        const std::vector kinds(2 * JobQueue::WORKER_COUNT, JobQueue::LONG);
        std::vector<std::string> left = groups_in_trials();
        for (int round = 1; !left.empty() && MORTAR_TRY(run_trial(fiber, kinds, 1)); ++round) {
            std::erase_if(left, [&](const std::string& group) {
                std::vector<std::uint64_t> counts;
                for (const JobQueue::Worker& worker : queue_->workers) {
                    if (worker.group == group) counts.push_back(worker.long_job_count);
                }
                const bool is_fair = std::cmp_less_equal(
                    std::ranges::count(counts, 0),
                    queue_->checkers.suspect_count(
                        {group, {topic_id_, PartitionIndex(0)}, groups_.at(group)}));
                const bool is_final = is_fair || round == SHORT_QUEUE_COUNT_MAX;
                if (is_final) queue_->checkers.on_short_queue(group, counts, is_fair);
                return is_final;
            });
        }
        return {};
    }

    Result<void> try_poison(Fiber& fiber) {
        std::vector<std::string_view> kinds(12, "innocent ");
        kinds[rng_.below(kinds.size())] = JobQueue::POISON;
        if (!MORTAR_TRY(run_trial(fiber, kinds, first_partition_count_))) return {};
        MORTAR_SOMETIMES(true, "queue: a poison job is tried on a calm cluster");
        for (const std::string& group : groups_in_trials()) {
            for (const auto& [job, kind] : trial_jobs_) {
                queue_->checkers.on_trial_job(
                    {group, {job.topic_id, job.partition}, groups_.at(group)}, job.sequence,
                    kind == JobQueue::POISON);
            }
        }
        return {};
    }

    bool is_route_complete() {
        if (!is_drained()) return false;
        std::uint64_t dead_count = 0;
        for (const auto& partition :
             leader()->delivery()->group_state(groups_.at(JobQueue::SHARE_GROUP)))
            dead_count += partition.dead;
        const auto route = leader()->topic(ROUTE_TOPIC);
        return route && route->partitions.at(0).commit_seq == Sequence(dead_count);
    }

    void check_dead_letters() {
        for (const auto& [group, group_id] : groups_) {
            for (std::uint16_t i = 0; i < queue_->partition_count; ++i)
                queue_->checkers.on_drained({group, {topic_id_, PartitionIndex(i)}, group_id});
        }
    }

    std::shared_ptr<JobQueue> queue_;
    Group fibers_;
    TopicId topic_id_;
    std::uint16_t first_partition_count_ = 1;
    std::unique_ptr<client::Link> link_;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
    std::deque<QueueWorker> workers_;
    std::vector<QueueWorker*> switching_;
    bool steps_clocks_ = state_.has_faults() && rng_.one_in(3);
    bool purges_ = rng_.one_in(3);
    bool is_switched_ = false;
    bool is_operating_ = true;
    std::map<std::string, GroupId> groups_;
    std::vector<std::pair<client::Published, std::string_view>> trial_jobs_;  // with their kinds
    Result<void> outcome_;                                                    // of the other fibers
};

}  // namespace

std::vector<std::unique_ptr<Episode>> make_queue_episodes(RunState& state) {
    const auto queue = std::make_shared<JobQueue>(JobQueue{*state.queues});
    std::vector<std::unique_ptr<Episode>> episodes;
    episodes.push_back(std::make_unique<QueueEpisode>(state, queue));
    if (!has_kafka(state.params)) return episodes;
    ++queue->producer_count;
    episodes.push_back(make_kafka_feed(
        state, "queue-producer",
        {JobQueue::TOPIC,
         [queue] {
             return queue->topic_id == TopicId() ? std::uint16_t{0} : queue->partition_count;
         },
         std::bind_front(&JobQueue::draw_job, queue), [queue] { --queue->producer_count; }}));
    for (std::size_t i = 0; has_share_workers(state.params) && i < JobQueue::WORKER_COUNT; ++i)
        episodes.push_back(make_share_worker(state, i, queue));
    return episodes;
}

std::vector<std::string> native_queue_groups() {
    return {JobQueue::SHARED_GROUP, JobQueue::SWITCHING_GROUP};
}

}  // namespace mortar::sim
