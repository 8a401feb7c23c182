// An application fetches from every follower and learner, whatever the leader says, on several connections at once. It does so right
// after its producer has got an acknowledgement, while its operator changes the topic, and at odd offsets of the other workloads' topics.
// It returns to the leader at once whenever that redirects it. Checkers 72, 91, 160, 161 and 163 judge most of what it gets.
// After the faults, every voter must serve it, and the leader must redirect it.
#include <array>
#include <deque>

#include "core/base/assert.h"
#include "core/client/admin.h"
#include "core/fiber/group.h"
#include "sim/base/fetch_plan.h"
#include "sim/workload/archive.h"
#include "sim/workload/fetch_probe.h"
#include "sim/workload/job_queue.h"
#include "sim/workload/kafka_episode.h"
#include "sim/workload/table_client.h"
#include "sim/workload/transaction_pipeline.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

class EveryFollowerEpisode final : public Episode {
  public:
    explicit EveryFollowerEpisode(RunState& state)
        : Episode(state, "every-follower"),
          link_(env_, link_options()),
          fibers_(node_.scheduler()) {
        for (std::size_t i = 0; i < state.brokers.size() * LANES_PER_BROKER; ++i)
            lanes_.emplace_back(
                FetchProbe(node_, rng_, kafka_address(i / LANES_PER_BROKER, state.brokers.size())));
    }

  private:
    static constexpr const char* TOPIC = "probed";
    // Under `spread`, at least one of them belongs to a follower.
    static constexpr std::uint16_t PARTITION_COUNT = 3;
    static constexpr std::size_t LANES_PER_BROKER = 3;
    static constexpr Duration OPERATOR_PATIENCE = milliseconds(500);
    using Question = FetchProbe::Question;

    struct Lane {
        FetchProbe probe;
        bool is_busy = false;
    };

    Result<void> run(Fiber& fiber) override {
        link_.start();
        topic_id_ = MORTAR_TRY(client::create_topic(fiber, env_, link_, TOPIC, PARTITION_COUNT,
                                                    after(patience())))
                        .topic_id;
        while (faults_on()) {
            MORTAR_TRY(run_round(fiber));
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 400))));
        }
        MORTAR_TRY(fibers_.join(fiber));
        MORTAR_TRY(try_calm_cluster(fiber));
        for (Lane& lane : lanes_)
            lane.probe.close();
        link_.close(fiber);
        return delete_topic(fiber, TOPIC);
    }

    Result<void> run_round(Fiber& fiber) {
        if (stalls_left_ > 0 && rng_.one_in(15)) stall_a_follower();
        if (rng_.one_in(4)) visit_leader();
        if (rng_.one_in(8)) return wait_across_changes(fiber);
        if (rng_.one_in(3)) {
            ask_followers([this](BrokerNode& follower) { return draw_question(follower); });
        } else {
            race_acknowledgement(fiber);
        }
        return {};
    }

    // --- rounds

    void race_acknowledgement(Fiber& fiber) {
        if (is_held_ || rng_.one_in(5)) change_topic(fiber);
        const std::uint16_t partition = draw_partition();
        const auto at = [this, partition](std::int64_t offset) {
            return [this, partition, offset](BrokerNode& follower) {
                Question question = draw_manner(follower);
                add(question, TOPIC, partition, offset + (rng_.one_in(3) ? 1 : 0));
                return question;
            };
        };
        // These arrive while the record is being synced.
        if (rng_.one_in(3)) ask_followers(at(ends_[partition]));
        if (!publish(fiber, partition).ok()) return;
        const std::size_t count = ask_followers(at(ends_[partition] - 1));
        MORTAR_SOMETIMES(count > 0, "follower fetch: a fetch races an acknowledgement");
    }

    // This client sends nothing else meanwhile, because the confirmation of any other fetch would also cover these.
    Result<void> wait_across_changes(Fiber& fiber) {
        const std::uint16_t partition = draw_partition();
        for (BrokerNode* follower : followers()) {
            Question question = plain_question(*follower);
            question.request.wait_ms_max = static_cast<std::int32_t>(rng_.between(300, 1'800));
            question.request.bytes_min = rng_.one_in(3) ? 1 << 20 : 1;
            add(question, TOPIC, partition, ends_[partition]);
            ask(*follower, std::move(question));
        }
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(5, rng_.one_in(2) ? 100 : 1'200))));
        const bool has_failed_log = may_fail_metadata_ && rng_.one_in(2) && fail_a_metadata_log();
        for (std::uint64_t left = has_failed_log ? 2 : rng_.below(3); left > 0; --left) {
            if (has_failed_log) {
                (void)alter(fiber, is_held_, after(OPERATOR_PATIENCE));
            } else {
                change_topic(fiber);
            }
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(10, 50))));
        }
        const bool is_published = publish(fiber, partition).ok();
        MORTAR_SOMETIMES(has_failed_log && is_published,
                         "follower fetch: a record passes a follower's failed metadata log");
        return {};
    }

    // A connection that has come back is not redirected for a minute, so only the first one stays open.
    // A fetch at the leader holds messages, which the other workloads do not expect.
    void visit_leader() {
        BrokerNode* leading = leader();
        if (leading == nullptr) return;
        const std::size_t number = rng_.below(2);
        Lane& lane = lanes_[leading->index() * LANES_PER_BROKER + number];
        if (lane.is_busy) return;
        Question question = for_last_records(*state_.brokers[rng_.below(state_.brokers.size())]);
        if (number > 0) {
            lane.probe.close();
            add_drawn(question, *leading, Archive::TOPIC);
        }
        start(lane, [&lane, question](Fiber& own) { (void)ask_and_return(own, lane, question); });
    }

    // Returns whether it was redirected.
    static bool ask_and_return(Fiber& fiber, Lane& lane, const Question& question) {
        const Result<FetchProbe::Outcome> outcome = lane.probe.fetch(fiber, question);
        if (!outcome.ok() || outcome->sent_away == 0) return false;
        (void)lane.probe.fetch(fiber, question);
        return true;
    }

    // --- after the faults

    Result<void> try_calm_cluster(Fiber& fiber) {
        MORTAR_TRY(alter(fiber, false, after(patience())));
        MORTAR_TRY(repeat(fiber, "it cannot publish", [] { return true; }));
        for (const auto& broker : state_.brokers) {
            MORTAR_TRY(repeat(fiber, broker->name() + " serves no fetch on a calm cluster", [&] {
                return !is_voting_follower(*broker) || serves(fiber, *broker);
            }));
        }
        MORTAR_TRY(repeat(fiber, "the leader of a calm cluster redirects no new connection",
                          [&] { return ask_leader(fiber, true).value_or(false); }));
        // Checker 161 watches how long it may stay. All of that minute is too dear for every run.
        const MonoTime leaves_at = after(seconds(rng_.one_in(8) ? 56 : 13));
        while (node_.clock().now() < leaves_at) {
            MORTAR_TRY(sleep(fiber, seconds(1)));
            (void)ask_leader(fiber, false);
        }
        return {};
    }

    // Each attempt has new records, because followers serve none that another operator's limits have moved to the object store.
    Result<void> repeat(Fiber& fiber, const std::string& failure,
                        const std::function<bool()>& succeeds) {
        const MonoTime deadline = state_.faults_end + seconds(100);
        while (!publish_to_all(fiber).ok() || !succeeds()) {
            if (state_.world.now() > deadline) return make_error(ErrorCode::TIMED_OUT, failure);
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        }
        return {};
    }

    bool serves(Fiber& fiber, BrokerNode& follower) {
        const Result<FetchProbe::Outcome> outcome =
            first_lane(follower).probe.fetch(fiber, for_last_records(follower));
        return outcome.ok() && outcome->with_records == PARTITION_COUNT;
    }

    // Nothing without a leader. Otherwise false if it has kept a client that a follower suits.
    std::optional<bool> ask_leader(Fiber& fiber, bool reconnects) {
        BrokerNode* leading = leader();
        if (leading == nullptr) return std::nullopt;
        for (const auto& broker : state_.brokers) {
            if (!is_voting_follower(*broker) ||
                (fetch_source(state_.params) == FetchFrom::RACK &&
                 rack_of(broker->index()) == rack_of(leading->index())))
                continue;
            if (reconnects) first_lane(*leading).probe.close();
            return ask_and_return(fiber, first_lane(*leading), for_last_records(*broker));
        }
        return true;
    }

    // --- the producer and the operator

    Result<void> publish(Fiber& fiber, std::uint16_t partition) {
        const std::string value = next_value();
        wire::Pub pub;
        pub.topic_id = topic_id_;
        pub.partition = PartitionIndex(partition);
        pub.value = as_byte_span(value);
        const ByteVector stored = MORTAR_TRY(
            link_.request(fiber, wire::Op::PUB, client::encoded(pub), after(OPERATOR_PATIENCE)));
        ends_[partition] =
            static_cast<std::int64_t>(wire::decode_pub_result(stored).value().sequence.value);
        return {};
    }

    Result<void> publish_to_all(Fiber& fiber) {
        for (std::uint16_t partition = 0; partition < PARTITION_COUNT; ++partition)
            MORTAR_TRY(publish(fiber, partition));
        return {};
    }

    // Followers serve nothing of a topic with when_settled, so that is soon turned off again.
    void change_topic(Fiber& fiber) {
        if (is_held_ || !rng_.one_in(3))
            return (void)alter(fiber, !is_held_ && rng_.one_in(2), after(OPERATOR_PATIENCE));
        wire::Manage purge{wire::ManageAction::PURGE};
        for (const std::int64_t end : ends_)
            purge.through.emplace_back(static_cast<std::uint64_t>(end));
        (void)client::manage(fiber, env_, link_, TOPIC, purge, after(OPERATOR_PATIENCE));
    }

    // Each call is a mutation, because it sets another age limit that no run reaches.
    Result<void> alter(Fiber& fiber, bool holds, MonoTime deadline) {
        constexpr std::uint64_t YEAR_MS = std::uint64_t{365} * 24 * 3'600'000;
        wire::Manage request{wire::ManageAction::ALTER, UINT8_MAX};
        request.policy.when_settled = holds;
        request.policy.max_age_ms = YEAR_MS + ++alter_count_;
        is_held_ = is_held_ || holds;
        MORTAR_TRY(client::manage(fiber, env_, link_, TOPIC, request, deadline));
        is_held_ = holds;
        return {};
    }

    // --- aimed faults

    // For long enough that the leader must notice, while the follower still asks for confirmations.
    void stall_a_follower() {
        BrokerNode* follower = draw_victim();
        const MonoTime until = state_.world.now() + milliseconds(rng_.between(2'500, 3'500));
        if (follower == nullptr || until >= state_.faults_end) return;
        --stalls_left_;
        MonoTime& stalled_until = follower->node().disk().faults().stalled_until;
        stalled_until = std::max(stalled_until, until);
    }

    // A follower applies a mutation before it has synced it, so its catalog falls behind its records only once that log has failed.
    bool fail_a_metadata_log() {
        BrokerNode* follower = draw_victim();
        const MonoTime until = state_.world.now() + milliseconds(300);
        const bool may_disks_fail =
            std::ranges::any_of(state_.report.schedule, [](const Fault& fault) {
                return fault.family == "file-fail" || fault.family == "fsync-fail";
            });
        if (follower == nullptr || until >= state_.faults_end || !may_disks_fail) return false;
        may_fail_metadata_ = false;
        SimDisk& disk = follower->node().disk();
        disk.faults().failing_files = {.prefix = "metadata", .error_per_mille = 1'000};
        state_.world.at(until, [&disk] { disk.faults().failing_files = {}; });
        return true;
    }

    BrokerNode* draw_victim() {
        std::vector<BrokerNode*> voters = followers();
        std::erase_if(voters, [this](BrokerNode* each) { return !is_voting_follower(*each); });
        return voters.empty() || leader() == nullptr ? nullptr : voters[rng_.below(voters.size())];
    }

    // --- requests

    Question plain_question(const BrokerNode& suited) const {
        Question question;
        question.request.rack = rack_of(suited.index());
        question.request.bytes_min = 1;
        return question;
    }

    Question for_last_records(const BrokerNode& suited) const {
        Question question = plain_question(suited);
        for (std::uint16_t partition = 0; partition < PARTITION_COUNT; ++partition)
            add(question, TOPIC, partition, ends_[partition] - 1);
        return question;
    }

    // Now and then with a version or a rack that a follower must refuse.
    Question draw_manner(const BrokerNode& follower) {
        Question question = plain_question(follower);
        question.version = static_cast<std::int16_t>(rng_.one_in(30) ? 10 : rng_.between(11, 12));
        if (rng_.one_in(20))
            question.request.rack = rng_.one_in(2) ? "" : rack_of(follower.index() + 1);
        question.request.isolation_level = static_cast<std::int8_t>(rng_.below(2));
        question.request.bytes_max = static_cast<std::int32_t>(rng_.between(1, 2'000));
        if (rng_.one_in(3))
            question.request.wait_ms_max = static_cast<std::int32_t>(rng_.between(1, 100));
        return question;
    }

    Question draw_question(BrokerNode& follower) {
        std::vector<std::string_view> topics = topics_;
        std::erase_if(topics, [&](std::string_view each) { return !find_topic(follower, each); });
        Question question = draw_manner(follower);
        while (!topics.empty() && (question.request.topics.empty() || rng_.one_in(2))) {
            const std::string_view topic = topics[rng_.below(topics.size())];
            std::erase(topics, topic);
            add_drawn(question, follower, topic);
        }
        return question;
    }

    static void add(Question& question, std::string_view topic, std::int32_t partition,
                    std::int64_t offset) {
        auto& topics = question.request.topics;
        if (topics.empty() || topics.back().name != topic) topics.push_back({std::string(topic)});
        topics.back().partitions.push_back({partition, std::max<std::int64_t>(offset, 0), 1 << 20});
    }

    void add_drawn(Question& question, BrokerNode& broker, std::string_view name) {
        const Topic* topic = find_topic(broker, name);
        if (topic == nullptr) return;
        const auto partition = static_cast<std::uint16_t>(rng_.below(topic->partition_count));
        add(question, name, partition,
            draw_offset(broker, {topic->topic_id, PartitionIndex(partition)}));
        BrokerNode* leading = leader();
        if (leading == nullptr || rng_.one_in(2)) return;
        // Kafka's epochs count from 0. Like a real client, it has read no record of a later epoch than the one that it names.
        auto& asked = question.request.topics.back().partitions.back();
        const auto current =
            static_cast<std::int64_t>(leading->replica_view().leader_epoch.value) - 1;
        const std::int64_t named = current + (rng_.one_in(5) ? rng_.between(-1, 1) : 0);
        asked.leader_epoch = static_cast<std::int32_t>(named);
        asked.last_fetched_epoch =
            static_cast<std::int32_t>(std::max<std::int64_t>(named - rng_.between(0, 3), -1));
    }

    // The end of a broker's log may not be committed yet.
    std::int64_t draw_offset(BrokerNode& broker, PartitionKey log) {
        const PartitionLog* stored = broker.broker()->partition_log(log);
        const auto start = static_cast<std::int64_t>(state_.view.trimmed_through(log).value);
        const std::int64_t end = std::max(
            start, stored == nullptr ? 0 : static_cast<std::int64_t>(stored->end().last.value));
        const std::array landmarks{start,
                                   static_cast<std::int64_t>(state_.view.freed_through(log).value),
                                   rng_.between(start, end),
                                   end,
                                   end,
                                   rng_.one_in(2) ? end + 1'000 : end - 3};
        const auto landmark = landmarks.at(rng_.below(landmarks.size()));
        return landmark + rng_.between(-2, 1);
    }

    std::uint16_t draw_partition() {
        return static_cast<std::uint16_t>(rng_.below(PARTITION_COUNT));
    }

    // --- brokers and connections

    // Up to three fetches to each, less than a round trip apart. Returns how many are sent.
    std::size_t ask_followers(const std::function<Question(BrokerNode&)>& question_for) {
        std::size_t count = 0;
        for (BrokerNode* follower : followers()) {
            Duration delay;
            do {
                if (!ask(*follower, question_for(*follower), delay)) break;
                ++count;
                delay = delay + microseconds(rng_.between(0, 500));
            } while (rng_.one_in(2));
        }
        return count;
    }

    // False if all connections to that broker are busy.
    bool ask(const BrokerNode& broker, Question question, Duration delay = {}) {
        for (std::size_t number = 0; number < LANES_PER_BROKER; ++number) {
            Lane& lane = lanes_[broker.index() * LANES_PER_BROKER + number];
            if (lane.is_busy) continue;
            start(lane, [this, &lane, question = std::move(question), delay](Fiber& own) {
                if (sleep(own, delay).ok()) (void)lane.probe.fetch(own, question);
            });
            return true;
        }
        return false;
    }

    void start(Lane& lane, std::function<void(Fiber&)> body) {
        lane.is_busy = true;
        fibers_.spawn("app.every-follower.fetch", [&lane, body = std::move(body)](Fiber& own) {
            body(own);
            lane.is_busy = false;
        });
    }

    Lane& first_lane(const BrokerNode& broker) { return lanes_[broker.index() * LANES_PER_BROKER]; }

    static const Topic* find_topic(BrokerNode& broker, std::string_view name) {
        return broker.is_ready() ? broker.broker()->catalog().find_topic(name) : nullptr;
    }

    BrokerNode* leader() const {
        for (const auto& broker : state_.brokers) {
            if (broker->replica_view().is_leader) return broker.get();
        }
        return nullptr;
    }

    // With learners, and with removed brokers that still run. A spare one knows no topic until it is added.
    std::vector<BrokerNode*> followers() const {
        std::vector<BrokerNode*> found = present_brokers(state_.brokers);
        std::erase_if(found, [](BrokerNode* each) {
            return each->replica_view().is_leader || find_topic(*each, TOPIC) == nullptr;
        });
        return found;
    }

    bool is_voting_follower(const BrokerNode& broker) const {
        return state_.view.present_voters()[broker.index()] && !broker.replica_view().is_leader;
    }

    client::Link link_;
    std::deque<Lane> lanes_;
    Group fibers_;
    TopicId topic_id_;
    std::array<std::int64_t, PARTITION_COUNT> ends_ =
        {};                 // the offsets after the acknowledged records
    bool is_held_ = false;  // the topic may have when_settled
    std::uint64_t alter_count_ = 0;
    int stalls_left_ = state_.has_faults() ? 2 : 0;
    bool may_fail_metadata_ = true;
    const std::string first_topic_ = topic_name(0);
    // None is deleted and created again, after which the checkers could not tell which one a response is about.
    const std::vector<std::string_view> topics_ = {
        TOPIC,           first_topic_,       KAFKA_TOPIC,      Archive::TOPIC,
        JobQueue::TOPIC, TableClient::TOPIC, Pipeline::OUTPUT, Pipeline::TABLE,
        Pipeline::BRIEF};
};

}  // namespace

std::unique_ptr<Episode> make_every_follower_episode(RunState& state) {
    return std::make_unique<EveryFollowerEpisode>(state);
}

}  // namespace mortar::sim
