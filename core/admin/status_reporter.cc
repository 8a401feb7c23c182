#include "core/admin/status_reporter.h"

#include <algorithm>

#include "core/admin/object_store_survey.h"
#include "core/admin/voting_state.h"
#include "core/base/shown_name.h"
#include "core/node/addresses.h"
#include "core/retention/companions.h"
#include "core/service/queue_watch.h"

namespace mortar {

const Delivery* StatusReporter::delivery() const {
    return sources_.office == nullptr ? nullptr : sources_.office->delivery();
}

namespace {

// An index of objects and a companion have only a partition's old messages, so it takes new ones without them.
bool serves_only_readers(const StatusSources& sources, PartitionKey key) {
    const Topic* topic = sources.metadata->catalog().find_topic(key.topic_id);
    return topic != nullptr && topic->served_topic() != TopicId(0);
}

bool has_log_that_refuses_messages(const StatusSources& sources, QuorumState quorum_state) {
    const bool may_lack_quorum = quorum_state == QuorumState::SOFT;
    if (!may_lack_quorum && sources.partitions->unserved_count() == 0) return false;
    return std::ranges::any_of(sources.partitions->keys(), [&](PartitionKey key) {
        const Partition& log = *sources.partitions->find(key);
        const bool refuses = log.is_quarantined() || log.is_closed() ||
                             (may_lack_quorum && !sources.replica->check_append(log).ok());
        return refuses && !serves_only_readers(sources, key);
    });
}

std::vector<NodeStatus::QuarantinedPartition> quarantined_partitions(const StatusSources& sources) {
    constexpr std::size_t NAMED_COUNT_MAX = 100;
    std::vector<NodeStatus::QuarantinedPartition> named;
    for (const PartitionKey key : sources.partitions->quarantined(NAMED_COUNT_MAX)) {
        const Topic* topic = sources.metadata->catalog().find_topic(key.topic_id);
        named.push_back({topic == nullptr ? "" : sources.metadata->catalog().owner_of(*topic).name,
                         key.partition, partition_folder(key),
                         sources.partitions->find(key)->is_offline()});
    }
    return named;
}

// The configuration has only the voters, but the dashboard also asks the learners.
std::vector<PeerConfig> peers_and_learners(const Config& config, const NodeStatus& status) {
    std::vector<PeerConfig> peers = config.peers;
    if (!status.members) return peers;
    for (const ClusterMember& member : status.members->membership.members) {
        if (std::ranges::count(peers, member.node_id, &PeerConfig::node_id) == 0)
            peers.push_back({member.node_id, member.addr, {}});
    }
    return peers;
}

std::string reported_name(const ConsumerGroup& group) {
    if (!group.is_share_queue()) return group.name;
    return kafka::shown_name(group.share_group).append(KAFKA_GROUP_SUFFIX);
}

VotingState voting_state_of(const ReplicaStatus& replica, const NodeStatus& node) {
    if (replica.is_removed) return VotingState::REMOVED;
    if (replica.waits_to_join) return VotingState::JOINING;
    const ClusterMember* self =
        node.members ? node.members->membership.find(node.node_id) : nullptr;
    return self != nullptr && !self->is_voter ? VotingState::LEARNER : VotingState::VOTER;
}

}  // namespace

NodeStatus StatusReporter::node_status() const {
    NodeStatus status;
    status.node_id = sources_.config.node_id;
    status.uptime_ms =
        static_cast<std::uint64_t>((sources_.clock.now() - sources_.started_at).to_ms());
    status.version = MORTAR_VERSION;
    const ReplicaStatus replica =
        sources_.replica == nullptr ? ReplicaStatus{} : sources_.replica->status();
    status.leader_id = replica.leader;
    status.leader_epoch = replica.leader_epoch;
    status.quorum_state = static_cast<std::uint8_t>(replica.quorum_state);
    status.role = role_name(replica.role);
    status.trouble = replica.trouble;
    status.needs_repair = replica.needs_repair;
    status.not_ready = replica.not_ready;
    if (sources_.replica != nullptr && sources_.replica->membership()) {
        const Result<MembershipReport> report = sources_.replica->report_members();
        status.members = report.ok() ? *report : MembershipReport{*sources_.replica->membership()};
    }
    status.voting_state = voting_state_of(replica, status);
    const bool is_outside = is_outside_cluster(status.voting_state);
    if (is_outside) status.members.reset();  // they are out of date
    for (const FollowerStatus& follower : replica.followers) {
        status.followers.push_back(
            {follower.node_id, follower.is_connected, follower.is_installed, follower.is_in_sync,
             sources_.replica->lacking_count(follower.node_id), follower.needs_repair});
    }
    for (const PeerConfig& peer : peers_and_learners(sources_.config, status)) {
        std::string bound = peer.node_id == sources_.config.node_id ? sources_.admin_address : "";
        if (bound.empty() && sources_.links != nullptr) {
            const peer::Identity* identity = sources_.links->identity_of(peer.node_id);
            if (identity != nullptr) bound = identity->listen_admin;
        }
        status.admins.push_back({peer.node_id, admin_address_of(peer, bound)});
    }
    if (sources_.office != nullptr) {
        status.producers_held_to = sources_.office->pace().held_to();
        status.is_disk_full = sources_.office->is_disk_full();
        status.refused_topic_count = sources_.office->refused_topic_count();
        status.holding_groups = sources_.office->holding_groups();
        if (const CompactionStatus* compaction = sources_.office->compaction())
            status.compaction = compaction->stats();
    }
    if (sources_.memory != nullptr) status.memory = *sources_.memory;
    if (sources_.disk != nullptr && sources_.disk->space()) {
        const peer::DiskReport disk = sources_.disk->report();
        // A leader reports the sample by which it refuses PUBs, so that the two never disagree.
        if (sources_.office == nullptr || sources_.office->publisher() == nullptr)
            status.is_disk_full = disk.is_full;
        status.storage = {sources_.metadata->catalog().format(),
                          sources_.disk->space()->free_bytes,
                          sources_.disk->space()->total_bytes,
                          disk.is_failing,
                          disk.sync_ms,
                          sources_.journal->stats().live_bytes,
                          sources_.journal->stats().round_count};
        const JournalStats& journal = sources_.journal->stats();
        status.stages = {{"journal_wait", journal.round_waits},
                         {"journal_sync", journal.round_syncs},
                         {"segment_sync", journal.segment_syncs}};
    }
    if (sources_.office != nullptr && sources_.office->publisher() != nullptr)
        status.stages.push_back({"commit", sources_.office->publisher()->commit_times()});
    status.connection_count = sources_.server != nullptr ? sources_.server->connection_count() : 0;
    if (sources_.metadata != nullptr && !sources_.is_ready) {
        for (const auto& [topic_id, topic] : sources_.metadata->catalog().topics()) {
            status.recovering_count += topic.partition_count;
        }
    }
    if (sources_.replica != nullptr) {
        const CareStats& care = sources_.replica->care();
        status.scrubbed_record_count = care.scrubbed_record_count;
        status.scrubbed_bytes = care.scrubbed_bytes;
        status.scrub_walk_count = care.scrub_walk_count;
        status.damaged_count = care.damaged_count;
        status.repaired_count = care.repaired_count;
    }
    if (sources_.partitions != nullptr) {
        status.recovered_count = sources_.partitions->opened_count();
        status.unserved_partition_count = sources_.partitions->unserved_count();
        if (status.unserved_partition_count > 0)
            status.closed_partition_count = sources_.partitions->closed_count();
        status.quarantined_partitions = quarantined_partitions(sources_);
        for (const PartitionKey key : sources_.partitions->quarantined(SIZE_MAX)) {
            if (sources_.partitions->find(key)->is_offline()) ++status.offline_partition_count;
        }
    }
    if (sources_.trimmer != nullptr) {
        status.is_trim_overdue = sources_.trimmer->is_overdue();
        status.oversized_topic_count =
            static_cast<std::uint32_t>(sources_.trimmer->oversized_topic_count());
    }
    status.is_ledger_read = delivery() == nullptr || delivery()->is_loaded();
    status.knows_groups = delivery() != nullptr && delivery()->is_loaded();
    bool is_delivery_impaired = false;
    if (delivery() != nullptr) {
        for (const auto& [group_id, error] : delivery()->unavailable_groups()) {
            if (const ConsumerGroup* group = sources_.metadata->catalog().find_group(group_id))
                status.unavailable_groups.push_back({reported_name(*group), error.detail});
        }
        is_delivery_impaired =
            delivery()->is_ledger_unavailable() || !status.unavailable_groups.empty();
    }
    const bool quarantined = sources_.metadata != nullptr && sources_.metadata->is_quarantined();
    if (replica.is_in_office) {
        const bool is_impaired = quarantined || replica.quorum_state == QuorumState::READ_ONLY;
        status.is_publishing_stopped =
            is_impaired || status.is_disk_full ||
            has_log_that_refuses_messages(sources_, replica.quorum_state);
        status.is_consuming_stopped = is_impaired || status.unserved_partition_count > 0 ||
                                      is_delivery_impaired || sources_.metadata->is_read_only();
    }
    if (!sources_.is_ready) {
        status.health = HealthStatus::RECOVERING;
    } else if (quarantined) {
        status.health = HealthStatus::QUARANTINED;
    } else if (is_outside || (!replica.leader && !replica.has_lost_majority)) {
        status.health = HealthStatus::ELECTING;
    } else if (sources_.metadata->is_read_only() ||
               replica.quorum_state == QuorumState::READ_ONLY) {
        status.health = HealthStatus::READ_ONLY;
    } else if (status.unserved_partition_count > 0 || status.is_disk_full || is_delivery_impaired ||
               status.refused_topic_count > 0 || status.is_trim_overdue ||
               replica.quorum_state == QuorumState::SOFT) {
        status.health = HealthStatus::SOFT;
    }
    return status;
}

namespace {

// Consumer state is the leader's alone, once it has read the ledger.
bool knows_groups(const StatusSources& sources) {
    const Delivery* delivery = sources.office->delivery();
    return delivery != nullptr && delivery->is_loaded();
}

std::vector<Delivery::PartitionState> group_states(const StatusSources& sources, GroupId group_id) {
    const Delivery* delivery = sources.office->delivery();
    return delivery == nullptr ? std::vector<Delivery::PartitionState>{}
                               : delivery->group_state(group_id);
}

SlowestFloors slowest_floors(const StatusSources& sources, const Topic& topic) {
    SlowestFloors floors;
    for (const GroupId group_id : sources.metadata->catalog().groups_of(topic.topic_id)) {
        for (const Delivery::PartitionState& state : group_states(sources, group_id))
            floors.add(state.partition, state.ack_floor);
    }
    return floors;
}

TopicStatus topic_summary(const StatusSources& sources, const Topic& topic) {
    TopicStatus status;
    status.topic_id = topic.topic_id;
    status.name = topic.name;
    status.partition_count = topic.partition_count;
    status.created_epoch = topic.created_epoch;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const Partition* partition = sources.partitions->find({topic.topic_id, PartitionIndex(i)});
        if (partition == nullptr || !partition->is_end_known()) {
            status.committed.reset();
        } else if (status.committed) {
            *status.committed += partition->used_between({}, partition->commit_seq());
        }
        for (const Partition* log :
             {partition, find_companion(*sources.partitions, topic, PartitionIndex(i)),
              find_index_log(*sources.partitions, topic, PartitionIndex(i))}) {
            if (log == nullptr) continue;
            if (log->is_quarantined()) status.is_quarantined = true;
            status.size_bytes += log->log().stats().size_bytes;
        }
        const Sequence trimmed = topic.retention.trimmed_through(i);
        status.removed +=
            partition == nullptr ? trimmed.value : partition->used_between({}, trimmed);
    }
    status.retention = topic.retention.policy;
    status.is_compacted = topic.cleanup.compacts;
    status.remote = survey_remote(sources, topic);
    status.mirror = sources.office->mirror_status(topic);
    if (sources.office->delivery() != nullptr) {
        const RetentionHold hold = sources.office->retention_hold(topic.topic_id);
        if (!hold.group.empty()) status.held_by = hold.group;
        status.hold_reason = hold.reason();
    }
    return status;
}

std::vector<PartitionStatus> partition_states(const StatusSources& sources, const Topic& topic) {
    std::vector<PartitionStatus> states;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const Partition* partition = sources.partitions->find({topic.topic_id, PartitionIndex(i)});
        if (partition == nullptr) continue;  // being opened
        PartitionStatus state;
        state.partition = PartitionIndex(i);
        if (partition->is_end_known()) {
            state.last_seq = partition->log().last_sequence();
            state.commit_seq = partition->commit_seq();
        }
        const LogStats log = partition->log().stats();
        state.write_count = log.write_count;
        state.sync_count = log.sync_count;
        state.size_bytes = log.size_bytes;
        state.first_seq = topic.retention.trimmed_through(i).next();
        state.jumps = partition->jumps();
        state.is_quarantined = partition->is_quarantined();
        state.is_closed = partition->is_closed();
        state.message_bytes = partition->arrivals().message_bytes();
        state.non_idempotent_count = partition->non_idempotent_count();
        state.progress = sources.office->progress_of(topic, *partition);
        for (const Partition* companion :
             {find_companion(*sources.partitions, topic, state.partition),
              find_index_log(*sources.partitions, topic, state.partition)}) {
            if (companion == nullptr) continue;
            state.size_bytes += companion->log().stats().size_bytes;
            if (companion->is_quarantined()) state.is_quarantined = true;
            if (companion->is_closed()) state.is_closed = true;
        }
        states.push_back(std::move(state));
    }
    return states;
}

GroupState group_state_of(const StatusSources& sources, const ConsumerGroup& group) {
    if (group.members.empty()) return GroupState::EMPTY;
    if (group.is_shared()) return GroupState::STABLE;
    const bool is_settled =
        std::all_of(group.ownership.begin(), group.ownership.end(), [](const Ownership& ownership) {
            return ownership.owner != MemberId{} && ownership.owner == ownership.target;
        });
    const Delivery* delivery = sources.office->delivery();
    const bool is_told = delivery == nullptr || !delivery->is_rebalancing(group.group_id);
    return is_settled && is_told ? GroupState::STABLE : GroupState::REBALANCING;
}

GroupStatus group_summary(const StatusSources& sources, const ConsumerGroup& group,
                          QueueWatch::Detail detail = QueueWatch::Detail::COUNTS) {
    GroupStatus status;
    status.group_id = group.group_id;
    status.name = group.name;
    status.is_share_queue = group.is_share_queue();
    status.state = group_state_of(sources, group);
    status.is_known = knows_groups(sources);
    status.membership_epoch = group.membership_epoch;
    status.assignment_epoch = group.assignment_epoch;
    if (const Topic* topic = sources.metadata->catalog().find_topic(group.topic_id))
        status.topic_name = topic->name;
    status.topic_id = group.topic_id;
    for (const auto& [member_id, member] : group.members)
        status.members.push_back(member_id);
    if (const Delivery* delivery = sources.office->delivery()) {
        if (delivery->unavailable_groups().contains(group.group_id)) {
            status.is_known = false;
            status.lag.reset();
            return status;
        }
        const GroupTotals totals = delivery->group_totals(group.group_id);
        status.acknowledged = totals.acknowledged;
        status.dropped = totals.dropped;
        status.dead = totals.dead;
        status.parked = totals.parked;
        status.expired = totals.expired;
        status.skipped = totals.skipped;
        status.not_yet_settled = totals.not_yet_settled;
        status.retries = totals.retries;
        status.is_stalled = delivery->is_stalled(group.group_id);
        status.queue = sources.office->queue_watch()->report(group, detail);
    }
    for (const Delivery::PartitionState& state : group_states(sources, group.group_id)) {
        GroupPartitionStatus partition;
        partition.partition = state.partition;
        partition.ack_floor = state.ack_floor;
        const Sequence last = state.last_known();
        if (state.last_seq)
            partition.lag =
                sequence_distance(std::min(last, state.ack_floor), last) - state.jumped_above_floor;
        if (state.last_seq && status.queue && status.queue->is_out_of_order())
            partition.lag = status.queue->due_counts.at(state.partition.value);
        partition.in_flight = state.in_flight;
        partition.parked = state.parked;
        const Ownership& ownership = group.ownership.at(state.partition.value);
        partition.owner = ownership.owner;
        partition.ownership_epoch = ownership.ownership_epoch;
        // The one that nobody knows may be the largest.
        status.lag =
            status.lag && partition.lag ? std::max(status.lag, partition.lag) : std::nullopt;
        status.in_flight += state.in_flight;
        status.waiting_retry += state.waiting_retry;
        status.partitions.push_back(partition);
    }
    if (!status.lag) status.not_yet_settled.reset();
    return status;
}

}  // namespace

std::optional<TopicStatus> StatusReporter::topic(const std::string& name) const {
    if (!sources_.is_ready) return std::nullopt;
    const Topic* topic = sources_.metadata->catalog().find_topic(name);
    if (topic == nullptr || (topic->is_internal() && !name.starts_with(KAFKA_OFFSETS_TOPIC)))
        return std::nullopt;
    TopicStatus status = topic_summary(sources_, *topic);
    status.partitions = partition_states(sources_, *topic);
    status.settings = topic->settings;
    if (!knows_groups(sources_)) return status;
    const SlowestFloors floors = slowest_floors(sources_, *topic);
    for (PartitionStatus& partition : status.partitions) {
        if (partition.last_seq)
            partition.depth = partition.count_after(floors.floor_of(partition.partition));
    }
    return status;
}

std::vector<TopicStatus> StatusReporter::topics(TopicId after, std::size_t limit) const {
    std::vector<TopicStatus> page;
    if (!sources_.is_ready) return page;
    const std::map<TopicId, Topic>& topics = sources_.metadata->catalog().topics();
    for (auto next = topics.upper_bound(after); next != topics.end() && page.size() < limit;
         ++next) {
        if (!next->second.is_internal()) page.push_back(topic_summary(sources_, next->second));
    }
    return page;
}

std::optional<GroupStatus> StatusReporter::group(const std::string& name) const {
    if (!sources_.is_ready) return std::nullopt;
    const ConsumerGroup* group = sources_.metadata->catalog().find_group(name);
    if (group == nullptr || group->is_share_queue()) return std::nullopt;
    GroupStatus status = group_summary(sources_, *group, QueueWatch::Detail::HOLDERS);
    if (const Delivery* delivery = sources_.office->delivery()) {
        for (const Delivery::ParkedMessage& message :
             delivery->parked_messages(group->group_id, PARKED_LISTED_MAX))
            status.parked_messages.push_back(
                {message.partition, message.sequence, std::string(message.reason)});
    }
    return status;
}

std::vector<GroupStatus> StatusReporter::groups(GroupId after, std::size_t limit) const {
    std::vector<GroupStatus> page;
    if (!sources_.is_ready) return page;
    const std::map<GroupId, ConsumerGroup>& groups = sources_.metadata->catalog().groups();
    for (auto next = groups.upper_bound(after); next != groups.end() && page.size() < limit;
         ++next) {
        if (next->second.is_share_queue()) continue;
        page.push_back(group_summary(sources_, next->second));
        page.back().partitions.clear();
    }
    return page;
}

// While the lease is not held another node may speak for the topics.
std::optional<CountsBase> StatusReporter::counts_base() const {
    if (!sources_.is_ready) return std::nullopt;
    const std::optional<OfficeHeld> office = sources_.replica->office_held();
    if (!office || !knows_groups(sources_) || !sources_.replica->check_lease().ok())
        return std::nullopt;
    return CountsBase{office->leader_epoch, delivery()->tally().deleted_group_count};
}

std::optional<TopicStatus> StatusReporter::next_topic(TopicId after) const {
    const std::map<TopicId, Topic>& topics = sources_.metadata->catalog().topics();
    const auto next = std::find_if(topics.upper_bound(after), topics.end(),
                                   [](const auto& each) { return !each.second.is_internal(); });
    if (next == topics.end()) return std::nullopt;
    TopicStatus status = topic_summary(sources_, next->second);
    status.partitions = partition_states(sources_, next->second);
    if (delivery() == nullptr) return status;
    const std::map<TopicId, GroupTotals>& deleted = delivery()->tally().deleted_groups;
    const auto found = deleted.find(next->first);
    if (found != deleted.end()) status.deleted_groups = found->second;
    return status;
}

std::optional<GroupStatus> StatusReporter::next_group(GroupId after) const {
    const std::map<GroupId, ConsumerGroup>& groups = sources_.metadata->catalog().groups();
    const auto next = groups.upper_bound(after);
    if (next == groups.end()) return std::nullopt;
    return group_summary(sources_, next->second);
}

Histogram StatusReporter::latencies() const {
    return delivery() == nullptr ? Histogram()
                                 : delivery()->tally().latencies.last_minute(sources_.clock.now());
}

}  // namespace mortar
