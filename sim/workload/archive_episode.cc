// An operator keeps a topic's history in the object store, with small local limits. While the faults last, it publishes, changes
// the limits, stops and resumes the uploads, turns object storage off and on, purges, and fills and deletes a second topic.
// It purges a third one after each upload. A fourth gets a message a second, so that its local start creeps through each object.
// Disks become short of space, so that messages leave them whatever the limits, and followers lose the store.
// A copy of the cluster is given up at the end.
// With tiering=2 it also moves the topics of the other workloads to the store, so that all their clients and checkers meet it.
// The first topic stays, so that the end of the run and the drills meet it.
#include "core/client/producer.h"
#include "io-sim/sim_store.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/workload/archive.h"
#include "sim/workload/job_queue.h"
#include "sim/workload/kafka_feed.h"

namespace mortar::sim {
namespace {

class ArchiveEpisode final : public Episode {
  public:
    ArchiveEpisode(RunState& state, std::shared_ptr<Archive> archive)
        : Episode(state, "archivist"),
          archive_(std::move(archive)),
          link_(env_, link_options()),
          producer_(env_, link_options(), {.delivery_timeout = patience()}),
          removes_(!rng_.one_in(3)) {}

  private:
    static constexpr const char* BRIEF_TOPIC = "archive-brief";
    static constexpr const char* PURGED_TOPIC = "archive-purged";
    static constexpr const char* QUIET_TOPIC = "archive-quiet";
    // More than two lifetimes of a proof.
    static constexpr Duration QUIET_LOCAL_AGE = seconds(10);

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(raise_format(fiber));
        link_.start();
        producer_.start();
        const auto partition_count = static_cast<std::uint16_t>(rng_.between(1, 3));
        archive_->topic_id = MORTAR_TRY(create(fiber, Archive::TOPIC, partition_count));
        archive_->partition_count = partition_count;
        purged_log_ = {MORTAR_TRY(create(fiber, PURGED_TOPIC, 1)), PartitionIndex(0)};
        MORTAR_TRY(publish(fiber, PURGED_TOPIC));
        MORTAR_TRY(create_quiet_topic(fiber));
        while (faults_on()) {
            if (state_.world.now() >= trickled_at_ + seconds(1)) MORTAR_TRY(trickle(fiber));
            MORTAR_TRY(step(fiber));
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 200))));
        }
        if (has_brief_topic_) MORTAR_TRY(delete_topic(fiber, BRIEF_TOPIC));
        MORTAR_TRY(delete_topic(fiber, PURGED_TOPIC));
        MORTAR_TRY(configure(fiber, Archive::TOPIC, draw_local_limits()));
        while (archive_->client_count > 0)
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        MORTAR_TRY(sleep(
            fiber, std::max(trickled_at_ + QUIET_LOCAL_AGE - state_.world.now(), Duration{})));
        MORTAR_TRY(delete_topic(fiber, QUIET_TOPIC));
        if (lacks_space_) MORTAR_TRY(expect_space_to_be_freed(fiber));
        if (state_.has_copy()) MORTAR_TRY(adopt_objects(fiber));
        producer_.close(fiber);
        link_.close(fiber);
        return {};
    }

    Result<void> step(Fiber& fiber) {
        if (state_.params["tiering"] == 2) MORTAR_TRY(move_another_topic(fiber));
        if (lacks_space_ && rng_.one_in(20)) {
            const bool is_short = rng_.one_in(2);
            set_short_of_space(*state_.brokers[rng_.below(state_.brokers.size())], is_short);
        }
        if (state_.has_faults() && rng_.one_in(15)) cut_off_a_follower();
        if (has_object_to_purge()) return purge_and_refill(fiber);
        if (rng_.one_in(40)) return configure(fiber, Archive::TOPIC, draw_settings());
        if (rng_.one_in(25)) return create_or_delete_brief_topic(fiber);
        if (removes_ && rng_.one_in(40)) return remove_some(fiber);
        return publish(fiber, has_brief_topic_ && rng_.one_in(3) ? BRIEF_TOPIC : Archive::TOPIC);
    }

    Result<TopicId> create(Fiber& fiber, const char* topic, std::uint16_t partition_count) {
        const client::TopicInfo created = MORTAR_TRY(
            client::create_topic(fiber, env_, link_, topic, partition_count, after(patience())));
        MORTAR_TRY(configure(fiber, topic, draw_local_limits()));
        return created.topic_id;
    }

    Result<void> create_quiet_topic(Fiber& fiber) {
        MORTAR_TRY(client::create_topic(fiber, env_, link_, QUIET_TOPIC, 1, after(patience())));
        return configure(fiber, QUIET_TOPIC,
                         {{"remote.storage.enable", "true"},
                          {"local.retention.ms", std::to_string(QUIET_LOCAL_AGE.to_ms())}});
    }

    Result<void> trickle(Fiber& fiber) {
        trickled_at_ = state_.world.now();
        return producer_.send_async(fiber, QUIET_TOPIC, {"", next_value()},
                                    [](const Result<client::Published>&) {});
    }

    bool has_object_to_purge() const {
        const auto& partitions = state_.tier->objects().partitions();
        const auto found = partitions.find(purged_log_);
        return found != partitions.end() && found->second.state.uploaded_through > purged_through_;
    }

    // No group holds this topic, so its objects expire early enough to be deleted while the faults last.
    Result<void> purge_and_refill(Fiber& fiber) {
        purged_through_ =
            state_.tier->objects().partitions().at(purged_log_).state.uploaded_through;
        MORTAR_TRY(client::manage(fiber, env_, link_, PURGED_TOPIC, {wire::ManageAction::PURGE},
                                  after(patience())));
        return publish(fiber, PURGED_TOPIC);
    }

    Result<void> create_or_delete_brief_topic(Fiber& fiber) {
        if (std::exchange(has_brief_topic_, !has_brief_topic_))
            return delete_topic(fiber, BRIEF_TOPIC);
        MORTAR_TRY(create(fiber, BRIEF_TOPIC, 1));
        return {};
    }

    Result<void> publish(Fiber& fiber, const char* topic) {
        const auto ignore = [](const Result<client::Published>&) {};
        for (std::int64_t left = rng_.between(1, 8); left > 0; --left) {
            const Result<void> sent =
                producer_.send_async(fiber, topic, {"", archive_->draw_value(rng_)}, ignore);
            // The producer may still know the brief topic's predecessor.
            if (!sent.is(ErrorCode::UNKNOWN_TOPIC)) MORTAR_TRY(sent);
        }
        return producer_.flush(fiber);
    }

    // A local limit must not exceed the topic's own one.
    TopicSettings draw_local_limits(std::uint64_t limit_max = 600) {
        const bool is_by_age = rng_.one_in(2);
        const std::string limit = std::to_string(rng_.below(limit_max + 1));
        return {{"remote.storage.enable", "true"},
                {"remote.log.copy.disable", "false"},
                {"remote.log.delete.on.disable", "false"},
                {"local.retention.ms", is_by_age ? limit : "-2"},
                {"local.retention.bytes", is_by_age ? "-2" : limit}};
    }

    TopicSettings draw_settings() {
        TopicSettings settings = draw_local_limits();
        if (rng_.one_in(2)) {
            settings["local.retention.ms"] = rng_.one_in(2) ? "2000" : "-2";
            settings["local.retention.bytes"] = rng_.one_in(2) ? "-2" : "5000";
        } else if (rng_.one_in(3)) {
            settings["remote.log.copy.disable"] = "true";
            settings["local.retention.ms"] = settings["local.retention.bytes"] = "-2";
        } else if (removes_ && rng_.one_in(2)) {
            settings["remote.storage.enable"] = "false";
            settings["remote.log.delete.on.disable"] = "true";
        }
        return settings;
    }

    Result<void> configure(Fiber& fiber, const std::string& topic, const TopicSettings& settings) {
        return client::configure(fiber, env_, link_, topic, std::nullopt, settings,
                                 after(patience()));
    }

    Result<void> remove_some(Fiber& fiber) {
        wire::Manage request{wire::ManageAction::ALTER, UINT8_MAX};
        request.policy.drops_unsettled = !rng_.one_in(3);
        if (rng_.one_in(4)) {
            request = {wire::ManageAction::PURGE, 0, request.policy};
        } else if (rng_.one_in(2)) {
            request.policy.max_age_ms = 2'000 + rng_.below(8'000);
        } else if (!rng_.one_in(4)) {
            request.policy.max_bytes = 16'000 + rng_.below(48'000);
        }
        MORTAR_TRY(client::manage(fiber, env_, link_, Archive::TOPIC, request, after(patience())));
        return {};
    }

    // Random outages seldom meet a proof, because they mostly stop the uploads too. This one comes while the leader works.
    void cut_off_a_follower() {
        BrokerNode& broker = *state_.brokers[rng_.below(state_.brokers.size())];
        SimStore& store = *broker.node().store();
        const MonoTime until = state_.world.now() + milliseconds(rng_.between(1'000, 3'000));
        if (!state_.is_cluster() || broker.replica_view().is_leader ||
            store.outage() != StoreOutage::NONE || until >= state_.faults_end)
            return;
        store.set_outage(StoreOutage::REFUSES);
        state_.world.at(until, [&store] {
            if (store.outage() == StoreOutage::REFUSES) store.set_outage(StoreOutage::NONE);
        });
    }

    // It leaves a disk alone that a fault has made smaller.
    static void set_short_of_space(BrokerNode& broker, bool is_short) {
        // More than producers need, and less than the three reserves of 256 MiB that uploaded messages must leave.
        constexpr std::uint64_t SHORT_DISK_BYTES = std::uint64_t{600} << 20;
        std::uint64_t& capacity_bytes = broker.node().disk().faults().capacity_bytes;
        if (capacity_bytes >= SHORT_DISK_BYTES)
            capacity_bytes = is_short ? SHORT_DISK_BYTES : DiskFaults{}.capacity_bytes;
    }

    // Without any local limit, the shortage of one member makes all of the topic's messages leave the disks.
    Result<void> expect_space_to_be_freed(Fiber& fiber) {
        TopicSettings settings = draw_local_limits();
        settings["local.retention.ms"] = settings["local.retention.bytes"] = "-2";
        MORTAR_TRY(configure(fiber, Archive::TOPIC, settings));
        MORTAR_TRY(publish(fiber, Archive::TOPIC));
        const auto ends =
            MORTAR_TRY(client::locate(fiber, {env_, link_, after(patience())}, Archive::TOPIC, {}));
        const auto are_all_freed = [&] {
            for (std::uint16_t i = 0; i < archive_->partition_count; ++i) {
                const PartitionKey log{archive_->topic_id, PartitionIndex(i)};
                if (state_.view.freed_through(log) < ends.at(i).last_seq) return false;
            }
            return true;
        };
        const std::size_t drawn = rng_.below(state_.brokers.size());
        for (const MonoTime deadline = after(patience()); !are_all_freed();) {
            if (node_.clock().now() > deadline)
                return make_error(ErrorCode::TIMED_OUT,
                                  "messages stay on disks that are short of space");
            for (const auto& broker : state_.brokers)
                set_short_of_space(*broker, state_.changes_members() || broker->index() == drawn);
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        }
        for (const auto& broker : state_.brokers)
            set_short_of_space(*broker, false);
        return {};
    }

    // The copy has stopped, and no request of the faults can still arrive.
    Result<void> adopt_objects(Fiber& fiber) {
        const MonoTime quiet_at = state_.faults_end + STORE_LATENESS_MAX + seconds(1);
        MORTAR_TRY(sleep(fiber, std::max(quiet_at - state_.world.now(), Duration{})));
        MORTAR_TRY(client::manage(fiber, env_, link_, "", {wire::ManageAction::ADOPT_OBJECTS},
                                  after(patience())));
        return {};
    }

    // Such a topic may be deleted at any time, or have settings that rule object storage out.
    Result<void> move_another_topic(Fiber& fiber) {
        const std::optional<std::pair<TopicId, std::string>> topic = find_local_topic();
        if (!topic) return {};
        moved_.insert(topic->first);
        const Result<void> moved = configure(fiber, topic->second, draw_local_limits(0));
        return moved.is(ErrorCode::UNKNOWN_TOPIC) || moved.is(ErrorCode::INVALID_TOPIC) ||
                       moved.is(ErrorCode::INVALID_ARGUMENT)
                   ? Result<void>()
                   : moved;
    }

    std::optional<std::pair<TopicId, std::string>> find_local_topic() const {
        for (const auto& broker : state_.brokers) {
            if (!broker->replica_view().is_leader) continue;
            for (const auto& [topic_id, topic] : broker->broker()->catalog().topics()) {
                if (!moved_.contains(topic_id) && may_move(topic)) return {{topic_id, topic.name}};
            }
        }
        return std::nullopt;
    }

    // A compacted topic stays local, and some are compacted only after their creation.
    static bool may_move(const Topic& topic) {
        if (topic.is_twin() || topic.is_internal() || topic.name.starts_with(Archive::TOPIC))
            return false;
        // A mirror takes no settings until it is promoted.
        if (topic.settings.contains(SETTING_MIRROR_SOURCE)) return false;
        if (topic.name == JobQueue::TOPIC) return !topic.settings.empty();
        return topic.name != "table" && !topic.name.starts_with("idle");
    }

    std::shared_ptr<Archive> archive_;
    client::Link link_;
    client::Producer producer_;
    bool removes_;
    bool lacks_space_ = rng_.one_in(3);
    bool has_brief_topic_ = false;
    MonoTime trickled_at_;
    PartitionKey purged_log_;
    Sequence purged_through_;
    std::set<TopicId> moved_;
};

}  // namespace

std::vector<std::unique_ptr<Episode>> make_archive_episodes(RunState& state) {
    const auto archive = std::make_shared<Archive>();
    std::vector<std::unique_ptr<Episode>> episodes;
    episodes.push_back(std::make_unique<ArchiveEpisode>(state, archive));
    episodes.push_back(make_archive_reader(state, archive));
    episodes.push_back(make_archive_group(state, archive));
    if (!has_kafka(state.params)) return episodes;
    episodes.push_back(make_archive_fetcher(state, archive));
    ++archive->client_count;
    episodes.push_back(
        make_kafka_feed(state, "archive-producer",
                        {Archive::TOPIC, [archive] { return archive->partition_count; },
                         [archive](Rng& rng, const Clock&) {
                             return KafkaFeed::Message{"key", archive->draw_value(rng)};
                         },
                         [archive] { --archive->client_count; }, true}));
    return episodes;
}

}  // namespace mortar::sim
