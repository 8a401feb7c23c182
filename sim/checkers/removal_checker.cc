#include "sim/checkers/removal_checker.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/checkers/subjects.h"
#include "sim/observe/group_views.h"

namespace mortar::sim {
namespace {

// As docs/retention.md gives them.
constexpr std::uint64_t UNSPLIT_BYTES = 64u << 10;
// A segment ends with a whole batch.
constexpr std::uint64_t OVERSHOOT_BYTES = 16u << 10;

std::uint64_t entry_or_zero(const std::vector<Sequence>& list, std::size_t index) {
    return list.empty() ? 0 : list[index].value;
}

// A batch stays on disk until all its messages are removed.
Sequence last_whole_record(const Image& image, PartitionKey log, Sequence through) {
    LogFollower reader(partition_folder(log.topic_id.value, log.partition.value));
    (void)reader.advance(image);
    const auto found = reader.records().find(through.value);
    if (found == reader.records().end() || found->second.ends_record()) return through;
    return Sequence(found->second.span.first - 1);
}

// UINT64_MAX if it is unknown. A broker reports nothing of a companion.
Sequence end_on(BrokerNode& broker, const Topic& topic, std::uint16_t partition) {
    if (const std::optional<TopicStatus> status = broker.broker()->topic(topic.name))
        return status->partitions.at(partition).last_seq.value_or(Sequence(UINT64_MAX));
    const std::vector<SeenRecord> chunks =
        LogFollower(partition_folder(topic.topic_id.value, partition))
            .advance(broker.cached_image());
    return Sequence(chunks.empty() ? UINT64_MAX : chunks.back().sequence);
}

std::optional<Seen> find_replaced_chunks(const Catalog& catalog, const Topic& source,
                                         std::size_t partition) {
    const PartitionCompaction& state = source.compaction.of(partition);
    if (state.pass == 0 || state.is_pass_running()) return std::nullopt;
    const Topic& companion = *catalog.find_topic(source.compaction.companion);
    const bool is_all_removed = source.retention.trimmed_through(partition) >= state.log_through;
    const Sequence due = is_all_removed ? state.pass_last : state.pass_after;
    if (companion.retention.trimmed_through(partition) >= due) return std::nullopt;
    return Seen{fmt::format("partition {} of {} keeps chunk {}, which nobody can read", partition,
                            source.name, due.value)};
}

}  // namespace

void RemovalChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    payload_bytes_[request.asked][result.sequence] = request.payload_bytes;
}

void RemovalChecker::on_admin(const AdminRequest& admin) {
    const DeclareRequest* request = admin.managing();
    if (request == nullptr) return;
    const wire::Manage& manage = *request->manage;
    if (manage.action == wire::ManageAction::PURGE || manage.policy.max_age_ms > 0 ||
        manage.policy.when_settled)
        not_by_size_.insert(request->name);
}

// Until its first commit, a group holds the whole partition.
RemovalChecker::Commits& RemovalChecker::commits_of(const KafkaOffset& offset) {
    Commits& commits = commits_[offset.topic][offset.group][offset.partition];
    if (commits.empty()) commits[0] = {0, 0};
    return commits;
}

void RemovalChecker::on_commit_sent(std::uint64_t tick, const KafkaOffset& offset) {
    commits_of(offset)[tick] = {std::max<std::int64_t>(offset.offset, 0)};
}

void RemovalChecker::on_commit_answered(KafkaTicks ticks, const KafkaOffset& offset, std::int32_t,
                                        kafka_wire::Code error) {
    Commits& commits = commits_of(offset);
    commits[ticks.asked].answered_at = ticks.answered;
    if (error != kafka_wire::NO_ERROR) return;
    std::erase_if(commits,
                  [ticks](const auto& each) { return each.second.answered_at < ticks.asked; });
}

std::uint64_t RemovalChecker::released_by_kafka(const std::string& topic,
                                                PartitionIndex partition) const {
    std::uint64_t lowest = UINT64_MAX;
    const auto groups = commits_.find(topic);
    if (groups == commits_.end()) return lowest;
    for (const auto& [group, partitions] : groups->second) {
        const auto commits = partitions.find(partition.value);
        if (commits == partitions.end()) return 0;
        for (const auto& [tick, commit] : commits->second)
            lowest = std::min(lowest, static_cast<std::uint64_t>(commit.offset));
    }
    return lowest;
}

BrokerNode* RemovalChecker::leader() const {
    BrokerNode* newest = nullptr;
    LeaderEpoch newest_epoch;
    for (const auto& broker : brokers_) {
        const ReplicaView view = broker->replica_view();
        if (!view.is_leader || view.leader_epoch < newest_epoch) continue;
        newest = broker.get();
        newest_epoch = view.leader_epoch;
    }
    const Delivery* delivery = newest == nullptr ? nullptr : newest->broker()->delivery();
    return delivery != nullptr && delivery->is_loaded() ? newest : nullptr;
}

// The size of a topic still includes a trim that was just committed, or else did so at the previous look.
void RemovalChecker::on_idle() {
    BrokerNode* leading = leader();
    if (leading == nullptr) return samples_.clear();
    const LeaderEpoch leader_epoch = leading->replica_view().leader_epoch;
    if (std::exchange(sampled_epoch_, leader_epoch) != leader_epoch) samples_.clear();
    for (const auto& entry : leading->broker()->catalog().topics()) {
        const Topic& topic = entry.second;
        const RetentionPolicy& policy = topic.retention.policy;
        if (policy.max_bytes == 0 || not_by_size_.contains(topic.name)) continue;
        const TopicStatus status = leading->broker()->topic(topic.name).value();
        Sample now{policy, status.removed, status.size_bytes};
        for (const PartitionTier& tier : topic.tier.partitions)
            now.size_bytes += tier.live_bytes();
        const Sample before = std::exchange(samples_[topic.topic_id], now);
        if (before.policy != policy || before.removed == now.removed) continue;
        judge(std::max(before.size_bytes, now.size_bytes) > policy.max_bytes / 2,
              "a size limit removes no more than it must", [&] {
                  return Seen{fmt::format("{} loses messages at {} bytes, with a limit of {}",
                                          topic.name, before.size_bytes, policy.max_bytes)};
              });
    }
}

void RemovalChecker::judge_removed(const Expectation* expected) {
    const std::optional<Seen> left = find_left(expected);
    judge(!left, "retention and purges remove what they name, from every disk",
          [&] { return *left; });
}

std::optional<Seen> RemovalChecker::find_left(const Expectation* expected) const {
    BrokerNode* leading = leader();
    if (leading == nullptr) return Seen{"nobody leads"};
    Broker& broker = *leading->broker();
    const std::vector<GroupView> groups = group_views(broker, leading->replica_view());
    for (const auto& [topic_id, topic] : broker.catalog().topics()) {
        if (expected != nullptr ? expected->topic != topic.name
                                : topic.retention == TopicRetention{} && !topic.has_log_trims())
            continue;
        std::optional<Seen> left;
        if (!topic.is_companion() && !topic.is_index())
            left = find_in_catalog(broker, topic, groups, expected ? *expected : Expectation{});
        for (std::uint16_t i = 0; i < topic.partition_count && !left; ++i) {
            const Sequence trimmed = topic.log_trimmed_through(i);
            if (trimmed == Sequence(0)) continue;
            const Sequence end = end_on(*leading, topic, i);
            for (BrokerNode* holder : present_brokers(brokers_)) {
                if (!left && holder->is_ready())
                    left = find_on_disk(*holder, {topic_id, PartitionIndex(i)}, trimmed, end);
            }
        }
        if (left) return left;
    }
    return std::nullopt;
}

RemovalChecker::Released RemovalChecker::released(const Topic& topic, std::size_t partition,
                                                  const std::vector<GroupView>& groups,
                                                  const Expectation& expected) {
    const std::uint64_t known_settled = std::max(topic.retention.trimmed_through(partition).value,
                                                 entry_or_zero(expected.settled, partition));
    Released result;
    std::optional<std::uint64_t> by_all;
    bool has_no_gap = false;
    bool has_replay_group = false;
    for (const GroupView& group : groups) {
        if (group.topic_id != topic.topic_id) continue;
        const Delivery::PartitionState& state = group.partitions[partition];
        std::uint64_t through = state.ack_floor.value;
        for (const Delivery::ParkedMessage& parked : group.parked) {
            if (parked.partition == state.partition)
                through = std::min(through, parked.sequence.value - 1);
        }
        by_all = std::min(by_all.value_or(through), through);
        has_no_gap = has_no_gap || group.start_after[partition].value <= known_settled;
        const bool is_idle = state.unsettled == state.ready + state.waiting_retry;
        const std::uint64_t after_expiry = is_idle ? UINT64_MAX : state.ack_floor.value;
        const bool is_replay_group = topic.is_twin() && group.group == topic.name;
        has_replay_group = has_replay_group || is_replay_group;
        const auto lower = [&](std::uint64_t& bound, bool drops) {
            bound = std::min(bound, drops ? after_expiry : through);
        };
        lower(result.to_limit, topic.retention.policy.drops_unsettled || is_replay_group);
        lower(result.to_purge, expected.purge_drops);
    }
    if (topic.is_twin() && !has_replay_group && !expected.purge_drops) result.to_purge = 0;
    if (by_all) result.settled = has_no_gap ? *by_all : std::min(*by_all, known_settled);
    return result;
}

std::optional<Seen> RemovalChecker::find_in_catalog(Broker& leading, const Topic& topic,
                                                    const std::vector<GroupView>& groups,
                                                    const Expectation& expected) const {
    // A group that was created without an OK is not open before its first request, and holds all from its start.
    const auto is_viewed = [&groups](GroupId group_id) {
        return std::ranges::count(groups, group_id, &GroupView::group_id) > 0;
    };
    if (!std::ranges::all_of(leading.catalog().groups_of(topic.topic_id), is_viewed))
        return std::nullopt;
    const RetentionPolicy& policy = topic.retention.policy;
    const TopicStatus status = leading.topic(topic.name).value();
    bool is_held = false;
    for (const PartitionStatus& partition : status.partitions) {
        const std::size_t index = partition.partition.value;
        const PartitionKey log{topic.topic_id, partition.partition};
        const std::uint64_t end = partition.commit_seq.value_or(Sequence()).value;
        Released may_go = released(topic, index, groups, expected);
        const std::uint64_t by_kafka = released_by_kafka(topic.name, partition.partition);
        may_go.settled = std::min(may_go.settled, by_kafka);
        if (!expected.purge_drops) may_go.to_purge = std::min(may_go.to_purge, by_kafka);
        is_held = is_held || may_go.to_limit < end;
        const std::uint64_t due =
            std::max({policy.when_settled ? may_go.settled : 0,
                      policy.max_age_ms > 0 ? std::min(may_go.to_limit, end) : 0,
                      std::min(may_go.to_purge, entry_or_zero(expected.purged, index))});
        const std::uint64_t trimmed = topic.retention.trimmed_through(index).value;
        if (auto left = find_replaced_chunks(leading.catalog(), topic, index)) return left;
        if (trimmed < due) {
            return Seen{fmt::format("{} ({}) is trimmed through {}, and not {}", topic.name,
                                    name_of(log), trimmed, due),
                        about(log, trimmed + 1)};
        }
    }
    const std::uint64_t slack = 2 * std::min(segment_max_bytes_, UNSPLIT_BYTES) + OVERSHOOT_BYTES;
    if (policy.max_bytes == 0 || is_held) return std::nullopt;
    // The limit covers the object store too. Each message takes at least its payload there.
    std::uint64_t cold_bytes = 0;
    for (std::uint16_t i = 0; i < static_cast<std::uint16_t>(topic.tier.partitions.size()); ++i) {
        const auto sizes = payload_bytes_.find({topic.topic_id, PartitionIndex(i)});
        if (sizes == payload_bytes_.end()) continue;
        for (auto at = sizes->second.upper_bound(topic.retention.trimmed_through(i));
             at != sizes->second.end() && at->first <= topic.tier.local_after(i); ++at)
            cold_bytes += at->second;
    }
    const std::uint64_t bytes = limited_bytes(topic, std::max(status.size_bytes, cold_bytes));
    if (bytes <= policy.max_bytes + topic.partition_count * slack) return std::nullopt;
    return Seen{
        fmt::format("{} has {} bytes, with a limit of {}", topic.name, bytes, policy.max_bytes)};
}

// retention.bytes counts batches and no padding. It may miss a sixteenth of them.
std::uint64_t RemovalChecker::limited_bytes(const Topic& topic, std::uint64_t file_bytes) const {
    if (!topic.settings.contains("retention.bytes")) return file_bytes;
    std::uint64_t bytes = 0;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const std::optional<std::uint64_t> kept = world_.kafka_bytes_after(
            {topic.topic_id, PartitionIndex(i)}, topic.retention.trimmed_through(i));
        if (!kept) return file_bytes;
        bytes += *kept;
    }
    return bytes - bytes / 16;
}

std::optional<Seen> RemovalChecker::find_on_disk(BrokerNode& broker, PartitionKey log,
                                                 Sequence trimmed, Sequence end) const {
    const Image image = broker.cached_image();
    const std::string directory = partition_folder(log.topic_id.value, log.partition.value) + "/";
    std::map<std::uint64_t, std::string> segments;  // by first sequence
    for (const std::string& name : image.names(directory.substr(0, directory.size() - 1))) {
        if (const auto base = base_of_segment(directory + name); base && name.ends_with(".seg"))
            segments[*base] = directory + name;
    }
    if (segments.empty() || segments.begin()->first > trimmed.value) return std::nullopt;
    const auto& [first, path] = *segments.begin();
    const std::uint64_t last =
        segments.size() > 1 ? std::next(segments.begin())->first - 1 : end.value;
    const auto is_mostly_removed = [&, &first = first, &path = path](Sequence through) {
        std::uint64_t removed_bytes = 0;
        if (const auto sizes = payload_bytes_.find(log); sizes != payload_bytes_.end()) {
            for (auto at = sizes->second.lower_bound(Sequence(first));
                 at != sizes->second.end() && at->first <= through; ++at)
                removed_bytes += at->second;
        }
        return removed_bytes > std::min(UNSPLIT_BYTES, segment_max_bytes_ / 4) &&
               image.read(path, 4 * removed_bytes, 1).empty();
    };
    if (last > trimmed.value &&
        !(is_mostly_removed(trimmed) && is_mostly_removed(last_whole_record(image, log, trimmed))))
        return std::nullopt;
    return Seen{
        fmt::format("{} still has {}, trimmed through {}", broker.name(), path, trimmed.value),
        about(log, trimmed.value)};
}

}  // namespace mortar::sim
