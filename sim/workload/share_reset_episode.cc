// A share group with drawn settings works off some records of its topic, and an operator resets it, again and again. Its member
// leaves or crashes, and the operator may be too early. Checker 221 judges the resets, and the queue model what follows them.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/client/producer.h"
#include "core/client/queries.h"
#include "sim/base/kafka_codec.h"
#include "sim/base/required_uses.h"
#include "sim/workload/drawn_settings.h"
#include "sim/workload/kafka_episode.h"

namespace mortar::sim {
namespace {

// 221: a share group starts at the offset of its latest reset, which it gets only while it has no member.
class ShareResetChecker final : public Checker {
  public:
    ShareResetChecker(Violations& violations, const WorldView& world)
        : Checker(221, violations), world_(world) {}

    // The request may still arrive at any time.
    void on_outcome_unknown(std::int64_t offset) { unknown_.insert(offset); }
    void on_member_heard(MonoTime member_until) { member_until_ = member_until; }
    void on_member_leaving() { member_until_ = {}; }

    void on_reset(std::int64_t offset, MonoTime now) {
        start_ = offset;
        judge(now >= member_until_ || !world_.clocks_keep_margin,
              "a share group is reset only while it has no member", [&] {
                  return Seen{fmt::format("a session lasts for another {} ms",
                                          (member_until_ - now).to_ms())};
              });
    }

    // No member has joined since the reset.
    void on_described(std::int64_t offset) {
        judge(offset == start_ || unknown_.contains(offset) || !world_.clocks_keep_margin,
              "a share group starts at the offset of its latest reset",
              [&] { return Seen{fmt::format("it starts at {} instead of {}", offset, start_)}; });
    }

  private:
    const WorldView& world_;
    std::int64_t start_ = 0;
    std::set<std::int64_t> unknown_;
    MonoTime member_until_;
};

class ShareResetEpisode final : public KafkaEpisode {
  public:
    explicit ShareResetEpisode(RunState& state)
        : KafkaEpisode(state, "share-resets", nullptr),
          checker_(add_checker<ShareResetChecker>(state.view)),
          link_(env_, link_options()),
          producer_(env_, link_options(), {.delivery_timeout = patience()}) {}

  private:
    static constexpr const char* TOPIC = "rewound";
    static constexpr const char* GROUP = "rewound-share";
    // Fewer than any limit on the locks of a partition, which the queue model does not know.
    static constexpr std::int64_t RECORD_COUNT = 24;
    static constexpr int METADATA_WITH_IDS = 12;  // a version

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(prepare(fiber));
        while (true) {
            const std::int64_t offset = rng_.between(0, RECORD_COUNT);
            MORTAR_TRY(
                repeat(fiber, "reset its share group", [&] { return reset(fiber, offset); }));
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, faults_on() ? 2'000 : 0))));
            MORTAR_TRY(repeat(fiber, "describe its share group", [&] { return describe(fiber); }));
            if (!faults_on()) break;
            // A member that meets an error crashes. The job queue's workers judge the errors.
            if (const Result<void> worked = work(fiber); !worked.ok()) {
                route_.on_error(worked.error());
                disconnect();
            }
        }
        disconnect();
        return delete_topic(fiber, TOPIC);
    }

    Result<void> prepare(Fiber& fiber) {
        MORTAR_TRY(raise_format(fiber));
        link_.start();
        producer_.start();
        MORTAR_TRY(client::create_topic(fiber, env_, link_, TOPIC, 1, after(patience())));
        TopicSettings settings{
            {"share.session.timeout.ms", std::to_string(session_timeout_.to_ms())}};
        settings.merge(draw_group_settings(GroupKind::KAFKA, rng_));
        settings.try_emplace("share.delivery.count.limit", "5");
        MORTAR_TRY(client::ask_directory(fiber, {env_, link_, after(patience())},
                                         {.action = wire::GroupAction::CONFIGURE,
                                          .kind = GroupKind::KAFKA,
                                          .name = GROUP,
                                          .settings = settings}));
        for (const auto& [name, value] : settings)
            note_use(name_of_use(GroupKind::KAFKA, name));
        const auto on_published = [this](const Result<client::Published>& stored) {
            if (!stored.ok()) published_ = stored.error();
        };
        for (std::int64_t i = 0; i < RECORD_COUNT; ++i)
            MORTAR_TRY(producer_.send_async(fiber, TOPIC, {"", next_value()}, on_published));
        MORTAR_TRY(producer_.flush(fiber));
        producer_.close(fiber);
        link_.close(fiber);
        return published_;
    }

    Result<void> connect(Fiber& fiber) {
        if (leader_.is_open()) return {};
        leader_.draw_version(kafka_wire::api::METADATA, METADATA_WITH_IDS, METADATA_WITH_IDS);
        MORTAR_TRY(route_.connect_to_leader(fiber, leader_, TOPIC));
        const auto metadata = MORTAR_TRY(route_.ask_metadata(fiber, leader_, {{TOPIC}}));
        leader_.topic_ids().learn(TOPIC, metadata.topics.at(0).id);
        return check("Metadata", metadata.topics.at(0).code);
    }

    // --- the operator

    Result<bool> reset(Fiber& fiber, std::int64_t offset) {
        MORTAR_TRY(connect(fiber));
        const auto response = leader_.call(
            fiber, kafka_wire::AlterShareGroupOffsetsRequest{GROUP, {{TOPIC, {{0, offset}}}}});
        if (!response.ok()) {
            checker_.on_outcome_unknown(offset);
            return response.error();
        }
        const kafka_wire::Code error = response->status.code != kafka_wire::NO_ERROR
                                           ? response->status.code
                                           : response->topics.at(0).partitions.at(0).status.code;
        if (error == kafka_wire::NON_EMPTY_GROUP) {
            MORTAR_SOMETIMES(true, "share reset: it is refused because of a member");
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(100, 600))));
            return false;
        }
        // After an error, a mutation that was proposed comes before that of the next attempt, or never.
        MORTAR_TRY(check("AlterShareGroupOffsets", error));
        checker_.on_reset(offset, state_.world.now());
        MORTAR_SOMETIMES(has_worked_, "share reset: a group that has worked is moved");
        has_worked_ = false;
        return true;
    }

    Result<bool> describe(Fiber& fiber) {
        MORTAR_TRY(connect(fiber));
        const auto response = MORTAR_TRY(
            leader_.call(fiber, kafka_wire::DescribeShareGroupOffsetsRequest{
                                    {{GROUP, kafka_wire::Topics<std::int32_t>{{TOPIC, {0}}}}}}));
        MORTAR_TRY(check("DescribeShareGroupOffsets", response.groups.at(0).status.code));
        const auto& start = response.groups.at(0).topics.at(0).partitions.at(0);
        MORTAR_TRY(check("DescribeShareGroupOffsets", start.status.code));
        checker_.on_described(start.start_offset);
        return true;
    }

    // --- the member

    Result<void> work(Fiber& fiber) {
        const std::string member = next_value();
        const MonoTime sent_at = state_.world.now();
        const auto joined = MORTAR_TRY(leader_.call(
            fiber,
            kafka_wire::ShareGroupHeartbeatRequest{
                GROUP, member, kafka_wire::JOIN_EPOCH, {}, std::vector<std::string>{TOPIC}}));
        MORTAR_TRY(check("ShareGroupHeartbeat", joined.status.code));
        // The margin is for the drift of the leader's clock.
        if (is_use_recorded()) checker_.on_member_heard(sent_at + session_timeout_ * 3 / 4);
        std::int32_t session_epoch = kafka_wire::OPEN_SESSION_EPOCH;
        for (std::int64_t left = rng_.between(1, 4); left > 0; --left)
            MORTAR_TRY(take_some(fiber, member, session_epoch));
        if (rng_.one_in(4)) return make_error(ErrorCode::QUORUM_LOST, "the member crashes");
        checker_.on_member_leaving();
        MORTAR_TRY(leader_.call(
            fiber, kafka_wire::ShareGroupHeartbeatRequest{GROUP, member, kafka_wire::LEAVE_EPOCH}));
        // That ends its session, with the records that it still holds.
        disconnect();
        return {};
    }

    // A leader that cannot store that the group is in use admits the member all the same. Its successor then awaits no member.
    bool is_use_recorded() const {
        MutationId newest;
        bool is_recorded = false;
        for (const auto& broker : state_.brokers) {
            if (!broker->is_ready() || broker->applied() <= newest) continue;
            newest = broker->applied();
            const auto queues = broker->broker()->catalog().share_queues(GROUP);
            is_recorded =
                !queues.empty() && !queues.front()->settings.contains(SETTING_QUEUE_UNUSED);
        }
        return is_recorded && std::ranges::any_of(state_.brokers, [newest](const auto& broker) {
                   return broker->replica_view().is_leader && broker->applied() == newest;
               });
    }

    Result<void> take_some(Fiber& fiber, const std::string& member, std::int32_t& session_epoch) {
        kafka_wire::ShareFetchRequest fetch{
            {GROUP, member, session_epoch++, false, {{TOPIC, {{0}}}}}};
        fetch.wait_ms_max = 200;
        fetch.bytes_min = 1;
        fetch.bytes_max = 1 << 20;
        fetch.count_max = static_cast<std::int32_t>(rng_.between(1, 8));
        const auto response = MORTAR_TRY(leader_.call(fiber, fetch));
        MORTAR_TRY(check("ShareFetch", response.status.code));
        std::vector<kafka_wire::ShareRequest::Acknowledgement> answers;
        for (const auto& topic : response.topics) {
            for (const kafka_wire::ShareResponse::Partition& fetched : topic.partitions) {
                for (const kafka_wire::ShareResponse::Acquired& range : fetched.acquired) {
                    has_worked_ = true;
                    if (rng_.one_in(5)) continue;  // it keeps them
                    answers.push_back({range.first_offset,
                                       range.last_offset,
                                       {rng_.one_in(5) ? kafka_wire::AcknowledgeType::RELEASE
                                                       : kafka_wire::AcknowledgeType::ACCEPT}});
                }
            }
        }
        if (answers.empty()) return {};
        const kafka_wire::ShareAcknowledgeRequest request{
            {GROUP, member, session_epoch++, false, {{TOPIC, {{0, std::move(answers)}}}}}};
        return check("ShareAcknowledge", MORTAR_TRY(leader_.call(fiber, request)).status.code);
    }

    ShareResetChecker& checker_;
    client::Link link_;
    client::Producer producer_;
    Result<void> published_;
    Duration session_timeout_ = milliseconds(rng_.between(2'000, 4'000));
    bool has_worked_ = false;  // since the last reset
};

}  // namespace

std::unique_ptr<Episode> make_share_reset_episode(RunState& state) {
    return std::make_unique<ShareResetEpisode>(state);
}

}  // namespace mortar::sim
