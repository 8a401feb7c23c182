// A member of a Kafka consumer group, with eager rebalancing or in the new group protocol. While the faults last it also leaves, vanishes, stalls beyond its
// session and commits in generations that are over. Every third member is static. It ends when the group has committed all
// that the producers were acknowledged.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/base/fetch_plan.h"
#include "sim/base/kafka_codec.h"
#include "sim/base/phases.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/workload/kafka_episode.h"
#include "sim/workload/modern_member.h"
#include "sim/workload/replica_fetcher.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

class KafkaConsumer final : public KafkaEpisode {
  public:
    KafkaConsumer(RunState& state, std::size_t index, std::shared_ptr<KafkaProgress> progress)
        : KafkaEpisode(state, "kafka-consumer" + std::to_string(index), std::move(progress)) {
        if (state.params["kafka_timeouts"] != 0) {
            session_timeout_ = seconds(rng_.between(2, 8));
            rebalance_timeout_ = seconds(rng_.between(2, 10));
        }
        // The new protocol names topics by their ids.
        if (has_modern_members(state.params))
            leader_.draw_version(kafka_wire::api::METADATA, 10, 13);
        draw_protocol();
        if (index % 3 != 1) return;
        member_.member.instance_id = node_.name();
        coordinator_.use_newest_versions();
    }

  private:
    static constexpr const char* GROUP = KAFKA_WORKLOAD_GROUP;

    using Positions = std::map<KafkaPartition, std::int64_t>;

    Result<void> run(Fiber& fiber) override {
        const auto step_until_drained = [&]() -> Result<bool> {
            if (!progress_->is_drained) MORTAR_TRY(step(fiber));
            return progress_->is_drained;
        };
        MORTAR_TRY(repeat(fiber, "consume to the end", step_until_drained));
        if (coordinator_.is_open()) (void)leave(fiber);
        disconnect();
        return {};
    }

    Result<void> step(Fiber& fiber) {
        if (!progress_->has_topic) return sleep(fiber, milliseconds(100));
        MORTAR_TRY(find_leader(fiber));
        MORTAR_TRY(find_coordinator(fiber));
        if (!is_member_) return modern_ ? join_by_heartbeat(fiber) : join(fiber);
        if (!has_positions_) MORTAR_TRY(load_positions(fiber));
        MORTAR_TRY(fetch(fiber));
        if (positions_ != committed_ && (!faults_on() || !rng_.one_in(3)))
            MORTAR_TRY(commit(fiber));
        if (is_member_ && node_.clock().now() >= next_heartbeat_at_) MORTAR_TRY(heartbeat(fiber));
        if (progress_->producing_count == 0) return look_for_the_end(fiber);
        return faults_on() ? misbehave(fiber) : Result<void>();
    }

    void disconnect() override {
        KafkaEpisode::disconnect();
        coordinator_.close();
        // The moments after a failover are those in which an offset could be missing.
        if (rng_.one_in(2)) has_positions_ = false;
    }

    // As a new process.
    void draw_protocol() {
        constexpr std::uint64_t ONLY_MODERN = 1;  // a value of the parameter
        if (!has_modern_members(state_.params)) return;
        modern_.reset();
        if (state_.params["kafka_protocol"] != ONLY_MODERN && rng_.one_in(2)) return;
        modern_.emplace(std::vector<std::string>{KAFKA_TOPIC, topic_name(0)}, rebalance_timeout_);
        coordinator_.draw_version(kafka_wire::api::CONSUMER_GROUP_HEARTBEAT, 0, 1);
        coordinator_.draw_version(kafka_wire::api::OFFSET_COMMIT, 9, 10);
    }

    void restart() {
        end_membership();
        member_.member.member_id.clear();
        draw_protocol();
    }

    Result<void> find_coordinator(Fiber& fiber) {
        if (has_modern_members(state_.params)) coordinator_.topic_ids() = leader_.topic_ids();
        if (coordinator_.is_open()) return {};
        return route_.connect_to_coordinator(fiber, coordinator_, GROUP);
    }

    Result<void> join(Fiber& fiber) {
        const kafka_wire::Subscription subscription{{KAFKA_TOPIC, topic_name(0)}};
        const kafka_wire::JoinGroupRequest request{
            .group = member_.group,
            .session_timeout_ms = static_cast<std::int32_t>(session_timeout_.to_ms()),
            .rebalance_timeout_ms = static_cast<std::int32_t>(rebalance_timeout_.to_ms()),
            .member = member_.member,
            .protocol_type = "consumer",
            .protocols = {{"roundrobin", kafka_wire::encode(subscription)}}};
        const Duration wait = std::max(session_timeout_, rebalance_timeout_);
        const auto joined = MORTAR_TRY(coordinator_.call(fiber, request, wait));
        if (joined.code == kafka_wire::NO_ERROR || joined.code == kafka_wire::MEMBER_ID_REQUIRED)
            member_.member.member_id = joined.member_id;
        if (joined.code == kafka_wire::MEMBER_ID_REQUIRED) return {};
        if (joined.code != kafka_wire::NO_ERROR) return on_group_error("JoinGroup", joined.code);
        member_.generation = joined.generation;
        kafka_wire::SyncGroupRequest sync{member_, {}, request.protocol_type, joined.protocol};
        if (joined.leader_id == joined.member_id && !joined.skips_assignment)
            sync.assignments = assign(joined.members);
        const auto synced = MORTAR_TRY(coordinator_.call(fiber, sync, wait));
        if (synced.code != kafka_wire::NO_ERROR) return on_group_error("SyncGroup", synced.code);
        const auto assignment = kafka_wire::decode<kafka_wire::Assignment>(synced.assignment);
        if (!assignment) return make_error(ErrorCode::DAMAGED, "SyncGroup gives no assignment");
        assigned_ = assignment->topics;
        is_member_ = true;
        has_positions_ = false;
        return {};
    }

    Result<void> join_by_heartbeat(Fiber& fiber) {
        if (member_.member.member_id.empty()) member_.member.member_id = next_value();
        member_.generation = kafka_wire::JOIN_EPOCH;
        assigned_.clear();
        has_positions_ = false;
        return modern_heartbeat(fiber);
    }

    // It gives up revoked partitions at once, and says so in its next heartbeat.
    Result<void> modern_heartbeat(Fiber& fiber) {
        const auto response =
            MORTAR_TRY(coordinator_.call(fiber, modern_->request(member_, assigned_)));
        // The previous process of a static member keeps its place until its session ends.
        if (response.status.code == kafka_wire::UNRELEASED_INSTANCE_ID)
            return sleep(fiber, KAFKA_HEARTBEAT_INTERVAL);
        if (response.status.code != kafka_wire::NO_ERROR)
            return on_group_error("ConsumerGroupHeartbeat", response.status.code);
        modern_->on_success();
        is_member_ = true;
        if (response.assignment &&
            to_partition_set(response.assignment->topics) != to_partition_set(assigned_)) {
            stale_commit_ = commit_request();
            assigned_ = response.assignment->topics;
            has_positions_ = false;
            next_heartbeat_at_ = {};
        }
        member_.generation = response.member_epoch;
        return {};
    }

    // In turn from a random member on, so that two assignments rarely agree.
    std::vector<kafka_wire::NamedBytes> assign(
        const std::vector<kafka_wire::JoinGroupResponse::Member>& members) {
        if (members.empty()) return {};
        std::vector<kafka_wire::Assignment> shares(members.size());
        std::size_t turn = rng_.below(members.size());
        for (const auto& [topic, index] : partitions_)
            kafka_wire::add_partition(shares[turn++ % shares.size()].topics, topic, index);
        std::vector<kafka_wire::NamedBytes> assignments;
        for (std::size_t i = 0; i < members.size(); ++i)
            assignments.push_back({members[i].member_id, kafka_wire::encode(shares[i])});
        return assignments;
    }

    // An error that calls for a new JoinGroup is no failure.
    Result<void> on_group_error(const char* api, kafka_wire::Code error) {
        const bool is_unknown =
            error == kafka_wire::UNKNOWN_MEMBER_ID || error == kafka_wire::FENCED_INSTANCE_ID;
        // It has missed a response, which its next heartbeat repeats.
        if (error == kafka_wire::STALE_MEMBER_EPOCH) return {};
        if (!is_unknown && error != kafka_wire::ILLEGAL_GENERATION &&
            error != kafka_wire::FENCED_MEMBER_EPOCH && error != kafka_wire::REBALANCE_IN_PROGRESS)
            return check(api, error);
        end_membership();
        if (is_unknown) member_.member.member_id.clear();
        return {};
    }

    void end_membership() {
        if (std::exchange(is_member_, false)) stale_commit_ = commit_request();
    }

    Result<Positions> fetch_offsets(Fiber& fiber, kafka_wire::Topics<std::int32_t> partitions) {
        Positions offsets;
        if (partitions.empty()) return offsets;
        const auto response =
            MORTAR_TRY(coordinator_.call(
                           fiber, kafka_wire::OffsetFetchRequest{{{GROUP, std::move(partitions)}}}))
                .groups.at(0);
        MORTAR_TRY(check("OffsetFetch", response.code));
        for (const auto& topic : response.topics) {
            for (const kafka_wire::OffsetFetchResponse::Partition& committed : topic.partitions) {
                MORTAR_TRY(check("OffsetFetch", committed.code));
                offsets[{topic.name, committed.index}] = committed.offset;
            }
        }
        return offsets;
    }

    Result<Positions> fetch_all_offsets(Fiber& fiber) {
        kafka_wire::Topics<std::int32_t> all;
        for (const auto& [topic, index] : partitions_)
            kafka_wire::add_partition(all, topic, index);
        return fetch_offsets(fiber, std::move(all));
    }

    Result<void> load_positions(Fiber& fiber) {
        committed_ = MORTAR_TRY(fetch_offsets(fiber, assigned_));
        positions_ = committed_;
        for (const auto& [partition, offset] : committed_) {
            if (offset < 0) MORTAR_TRY(reset_to_earliest(fiber, partition));
        }
        has_positions_ = true;
        return {};
    }

    Result<void> reset_to_earliest(Fiber& fiber, const KafkaPartition& partition) {
        const std::int64_t start =
            MORTAR_TRY(list_offset(fiber, partition, kafka_wire::EARLIEST_TIME));
        positions_[partition] = start;
        std::int64_t& consumed = progress_->consumed_ends[partition];
        consumed = std::max(consumed, start);
        return {};
    }

    Result<std::int64_t> list_offset(Fiber& fiber, const KafkaPartition& partition,
                                     std::int64_t time) {
        kafka_wire::ListOffsetsRequest request{.timeout_ms = kafka_wire::LIST_TIMEOUT_MS};
        kafka_wire::add_partition(request.topics, partition.first, {partition.second, time});
        const auto listed = MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).partitions.at(0);
        MORTAR_TRY(check("ListOffsets", listed.code));
        return listed.offset;
    }

    Result<void> fetch(Fiber& fiber) {
        const Duration wait = milliseconds(rng_.between(100, 500));
        if (positions_.empty()) return sleep(fiber, wait);
        const auto draw_limit = [this] {
            return static_cast<std::int32_t>(rng_.one_in(4) ? rng_.between(1, 8'000) : 1 << 20);
        };
        kafka_wire::FetchRequest request{.bytes_min = 1};
        request.wait_ms_max = static_cast<std::int32_t>(wait.to_ms());
        if (rng_.one_in(4)) request.bytes_min = 2'000;
        request.bytes_max = draw_limit();
        request.isolation_level = static_cast<std::int8_t>(rng_.below(2));
        for (const auto& [partition, offset] : positions_)
            kafka_wire::add_partition(request.topics, partition.first,
                                      {partition.second, offset, draw_limit()});
        const auto response = MORTAR_TRY(fetcher_.fetch(fiber, leader_, std::move(request)));
        if (FetchSessionClient::is_lost(response)) return {};
        MORTAR_TRY(check("Fetch", response.code));
        for (const auto& topic : response.topics) {
            for (const kafka_wire::FetchResponse::Partition& fetched : topic.partitions)
                MORTAR_TRY(process(fiber, {topic.name, fetched.index}, fetched));
        }
        return sleep(fiber, milliseconds(rng_.between(0, 150)));
    }

    Result<void> process(Fiber& fiber, const KafkaPartition& partition,
                         const kafka_wire::FetchResponse::Partition& fetched) {
        if (!positions_.contains(partition))
            return make_error(ErrorCode::DAMAGED,
                              "Fetch returns a partition that it was not asked for");
        if (fetched.code == kafka_wire::OFFSET_OUT_OF_RANGE)
            return reset_to_earliest(fiber, partition);
        MORTAR_TRY(check("Fetch", fetched.code));
        const auto batches = kafka_wire::decode_batches(fetched.batches);
        if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "a fetched batch");
        MORTAR_SOMETIMES(!batches->empty(), "kafka: a fetch returns records");
        std::int64_t& consumed = progress_->consumed_ends[partition];
        for (const kafka_wire::Batch& batch : *batches) {
            for (const kafka_wire::Record& record : batch.records) {
                if (record.offset < positions_[partition]) continue;
                if (record.offset > consumed) {
                    state_.violations.report(
                        KAFKA_FETCHES_CHECKER, "a group skips no record",
                        fmt::format("no member got offset {} of {}/{}", consumed, partition.first,
                                    partition.second));
                }
                positions_[partition] = record.offset + 1;
                consumed = std::max(consumed, record.offset + 1);
                // Its next fetch and its next commit then fall inside the batch.
                if (splits_batches_ && faults_on() && rng_.one_in(24)) return {};
            }
        }
        return {};
    }

    // The metadata makes each commit unique.
    kafka_wire::OffsetCommitRequest commit_request() {
        kafka_wire::OffsetCommitRequest request{member_};
        for (const auto& [partition, offset] : positions_) {
            if (offset < 0) continue;
            kafka_wire::add_partition(
                request.topics, partition.first,
                {.index = partition.second, .offset = offset, .metadata = next_value()});
        }
        return request;
    }

    Result<void> commit(Fiber& fiber) {
        const auto response = MORTAR_TRY(coordinator_.call(fiber, commit_request()));
        for (const auto& topic : response.topics) {
            for (const kafka_wire::PartitionCode& result : topic.partitions) {
                if (result.code != kafka_wire::NO_ERROR)
                    return on_group_error("OffsetCommit", result.code);
            }
        }
        committed_ = positions_;
        return {};
    }

    Result<void> heartbeat(Fiber& fiber) {
        next_heartbeat_at_ = after(KAFKA_HEARTBEAT_INTERVAL);
        if (modern_) return modern_heartbeat(fiber);
        const auto response =
            MORTAR_TRY(coordinator_.call(fiber, kafka_wire::HeartbeatRequest{member_}));
        return on_group_error("Heartbeat", response.code);
    }

    Result<void> leave(Fiber& fiber) {
        kafka_wire::MemberClaim leaving = member_;
        const bool was_modern = modern_.has_value();
        restart();
        if (was_modern && !leaving.member.member_id.empty()) {
            using Heartbeat = ModernMember::Heartbeat;
            leaving.generation =
                leaving.member.instance_id ? kafka_wire::AWAY_EPOCH : kafka_wire::LEAVE_EPOCH;
            MORTAR_TRY(coordinator_.call(
                fiber, Heartbeat{leaving.group, leaving.member, leaving.generation}));
        } else if (!leaving.member.instance_id) {
            MORTAR_TRY(coordinator_.call(
                fiber, kafka_wire::LeaveGroupRequest{GROUP, {{leaving.member.member_id}}}));
        }
        return {};
    }

    // The checkers judge the responses.
    Result<void> reread_the_start(Fiber& fiber) {
        constexpr std::uint64_t BY_PURGES = 4;
        const auto [partition, offset] =
            *std::next(committed_.begin(), rng_.between(0, std::ssize(committed_) - 1));
        const auto& [topic, index] = partition;
        if (state_.params["retention"] == BY_PURGES && topic == KAFKA_TOPIC && offset > 1)
            MORTAR_TRY(leader_.call(
                fiber, kafka_wire::DeleteRecordsRequest{{{topic, {{index, offset - 1}}}}}));
        const std::int64_t start =
            MORTAR_TRY(list_offset(fiber, partition, kafka_wire::EARLIEST_TIME));
        kafka_wire::FetchRequest request{.bytes_min = 1, .bytes_max = 1'000};
        kafka_wire::add_partition(request.topics, topic, {index, start, request.bytes_max});
        MORTAR_TRY(leader_.call(fiber, std::move(request)));
        return {};
    }

    Result<void> misbehave(Fiber& fiber) {
        if (splits_batches_ && !committed_.empty() && rng_.one_in(8))
            MORTAR_TRY(reread_the_start(fiber));
        if (rng_.one_in(6)) MORTAR_TRY(fetch_all_offsets(fiber));
        if (rng_.one_in(8)) {
            const KafkaPartition& partition = partitions_[rng_.below(partitions_.size())];
            const auto now_unix_ms = static_cast<std::int64_t>(node_.clock().wall_unix_ms());
            const std::int64_t time =
                rng_.one_in(2) ? kafka_wire::LATEST_TIME : now_unix_ms - rng_.between(0, 5'000);
            MORTAR_TRY(list_offset(fiber, partition, time));
        }
        if (is_member_ && stale_commit_ && rng_.one_in(8)) {
            if (!stale_commit_->topics.empty())
                MORTAR_TRY(coordinator_.call(fiber, *std::exchange(stale_commit_, std::nullopt)));
            // A static member may be back in the same generation, where it was no stale commit.
            committed_.clear();
        }
        if (rng_.one_in(80)) {
            MORTAR_TRY(leave(fiber));
            return sleep(fiber, milliseconds(rng_.between(0, 2'000)));
        }
        if (rng_.one_in(250)) {
            restart();
            return make_error(ErrorCode::CONNECTION_CLOSED, "the consumer crashes");
        }
        return rng_.one_in(250) ? sleep(fiber, KAFKA_SESSION_TIMEOUT + seconds(1)) : Result<void>();
    }

    Result<void> look_for_the_end(Fiber& fiber) {
        Positions offsets = MORTAR_TRY(fetch_all_offsets(fiber));
        // A commit without a response may have taken effect after a later one.
        for (auto& [partition, offset] : committed_)
            offset = offsets[partition];
        const auto is_reached = [&](const auto& end) { return offsets[end.first] >= end.second; };
        if (std::ranges::all_of(progress_->acked_ends, is_reached)) progress_->is_drained = true;
        return {};
    }

    const bool splits_batches_ = state_.params["kafka_batches"] != 0;
    Duration session_timeout_ = KAFKA_SESSION_TIMEOUT;  // in the classic protocol
    Duration rebalance_timeout_ = seconds(3);
    ReplicaFetcher fetcher_{node_,
                            rng_,
                            {.broker_count = state_.brokers.size(),
                             .has_racks = fetch_source(state_.params) != FetchFrom::LEADER,
                             .uses_sessions = state_.params["kafka_sessions"] != 0}};
    std::optional<ModernMember> modern_;
    KafkaConnection coordinator_{node_, rng_};
    kafka_wire::MemberClaim member_{GROUP};
    bool is_member_ = false;  // as far as it knows
    kafka_wire::Topics<std::int32_t> assigned_;
    bool has_positions_ = false;
    Positions positions_;
    Positions committed_;
    std::optional<kafka_wire::OffsetCommitRequest> stale_commit_;  // of its previous generation
    MonoTime next_heartbeat_at_;
};

}  // namespace

std::unique_ptr<Episode> make_kafka_consumer(RunState& state, std::size_t index,
                                             std::shared_ptr<KafkaProgress> progress) {
    return std::make_unique<KafkaConsumer>(state, index, std::move(progress));
}

}  // namespace mortar::sim
