#include "sim/trace/trace_probe.h"

#include <algorithm>

#include "sim/observe/log_views.h"

namespace mortar::sim {
namespace {

constexpr std::int64_t ROUND_EVERY_US = 5'000;

}  // namespace

bool TraceProbe::is_broker(const std::string& node) const {
    const std::vector<std::string>& brokers = trace_.head.brokers;
    return std::find(brokers.begin(), brokers.end(), node) != brokers.end();
}

TraceWay TraceProbe::way_of(const SendInfo& send) const {
    static const std::string PEER = ":" + std::to_string(PEER_PORT);
    const std::string to = send.peer_address.substr(0, send.peer_address.rfind(':'));
    const bool is_from_broker = is_broker(send.node->name());
    return {send.conn_id,
            send.node->name(),
            to,
            send.local_address,
            is_from_broker && is_broker(to) &&
                (send.local_address.ends_with(PEER) || send.peer_address.ends_with(PEER)),
            is_from_broker,
            is_of_kafka_port(send)};
}

void TraceProbe::on_send(const SendInfo& send, ByteSpan bytes) {
    recorder_.on_sent(way_of(send), bytes, now_us());
    for (const auto& broker : brokers_) {
        if (&broker->node() == send.node) changed_.insert(broker->index());
    }
}

void TraceProbe::on_receive(const SendInfo& receive, std::size_t bytes) {
    recorder_.on_received(receive.conn_id, receive.peer_address, bytes, now_us());
    for (const auto& broker : brokers_) {
        if (&broker->node() == receive.node) changed_.insert(broker->index());
    }
}

TraceEvent TraceProbe::event_of(TraceKind kind, const std::string& node) const {
    TraceEvent event;
    event.kind = kind;
    event.at_us = now_us();
    event.node = node;
    return event;
}

void TraceProbe::on_story(const std::string& event) {
    const std::size_t space = event.find(' ');
    const std::string first = event.substr(0, space);
    const bool names_node = space != std::string::npos && world_.find_node(first) != nullptr;
    TraceEvent told = event_of(TraceKind::NODE, names_node ? first : std::string());
    told.what = names_node ? event.substr(space + 1) : event;
    trace_.add(told);
    if (told.what != "down") return;
    for (const auto& broker : brokers_) {
        if (broker->name() == first) seen_.erase(broker->index());
    }
    std::erase_if(synced_, [&](const auto& entry) { return entry.first.first == first; });
}

void TraceProbe::on_synced(const std::string& broker, const Image& durable,
                           const std::string& path) {
    std::optional<PartitionKey> key = log_of_path(path);
    if (!key) key = log_of_folder(path);
    if (key) return on_log_synced(broker, durable, *key);
    if (path.find(".jnl") == std::string::npos) return;
    durable.journal->refresh(durable);
    for (const PartitionKey log : durable.journal->logs())
        on_log_synced(broker, durable, log);
}

void TraceProbe::on_log_synced(const std::string& broker, const Image& durable, PartitionKey log) {
    const auto place = std::pair(broker, log);
    auto found = synced_.find(place);
    if (found == synced_.end()) {
        LogFollower follower(partition_folder(log.topic_id.value, log.partition.value));
        found = synced_.emplace(place, Synced{std::move(follower)}).first;
    }
    Synced& synced = found->second;
    (void)synced.log.advance(durable);
    const auto& records = synced.log.records();
    const std::uint64_t through = records.empty() ? 0 : records.rbegin()->first;
    if (through == synced.through) return;
    synced.through = through;
    TraceEvent event = event_of(TraceKind::SYNC, broker);
    event.logs.push_back({log, 0, through, 0});
    trace_.add(event);
}

void TraceProbe::on_rewritten(const std::string& broker, PartitionKey log, std::uint64_t base) {
    const auto found = synced_.find({broker, log});
    if (found != synced_.end()) found->second.log.forget_from(base);
}

void TraceProbe::look() {
    if (world_.network().path_changes() != path_changes_) look_at_paths();
    // Some things change by the clock alone.
    const bool is_due = now_us() >= next_round_us_;
    if (is_due) next_round_us_ = now_us() + ROUND_EVERY_US;
    for (const auto& broker : brokers_) {
        if (is_due || changed_.contains(broker->index())) look_at(*broker);
    }
    changed_.clear();
}

void TraceProbe::look_at(BrokerNode& broker) {
    if (!broker.is_ready()) return;
    Seen& seen = seen_[broker.index()];
    const ReplicaStatus status = broker.broker()->replica_status();
    const std::string role =
        status.is_in_office ? "in office" : std::string(role_name(status.role));
    const bool follows = status.role == Role::FOLLOWER && status.leader && brokers_.size() > 1;
    const std::string leader =
        follows ? broker_name(status.leader->value - 1u, brokers_.size()) : std::string();
    if (role != seen.role || leader != seen.leader ||
        status.leader_epoch.value != seen.leader_epoch) {
        seen.role = role;
        seen.leader = leader;
        seen.leader_epoch = status.leader_epoch.value;
        TraceEvent event = event_of(TraceKind::ROLE, broker.name());
        event.what = role;
        event.to = leader;
        event.leader_epoch = seen.leader_epoch;
        trace_.add(event);
    }
    if (!status.is_in_office) return;
    const bool is_alone = brokers_.size() == 1;  // its lease has no end
    const std::int64_t until_us =
        is_alone ? 0 : (broker.node().clock().to_true(status.lease_until) - MonoTime{}).to_us();
    if (until_us != seen.lease_until_us && until_us > now_us()) {
        seen.lease_until_us = until_us;
        TraceEvent event = event_of(TraceKind::LEASE, broker.name());
        event.until_us = until_us;
        event.leader_epoch = seen.leader_epoch;
        trace_.add(event);
    }
    look_at_commits(broker, seen);
}

void TraceProbe::look_at_commits(BrokerNode& broker, Seen& seen) {
    TraceEvent event = event_of(TraceKind::COMMIT, broker.name());
    event.leader_epoch = seen.leader_epoch;
    for (const auto& [topic_id, topic] : broker.broker()->catalog().topics()) {
        const std::optional<TopicStatus> status = broker.broker()->topic(topic.name);
        if (!status) continue;
        for (const PartitionStatus& partition : status->partitions) {
            const PartitionKey log{topic_id, partition.partition};
            Sequence& committed = seen.committed[log];
            if (!partition.commit_seq || *partition.commit_seq == committed) continue;
            event.logs.push_back({log, committed.value + 1, partition.commit_seq->value, 0});
            committed = *partition.commit_seq;
        }
    }
    if (!event.logs.empty()) trace_.add(event);
    for (const auto& [group_id, group] : broker.broker()->catalog().groups())
        recorder_.name_group(group_id, group.name, group.topic_id);
}

void TraceProbe::look_at_paths() {
    path_changes_ = world_.network().path_changes();
    for (const auto& from : world_.nodes()) {
        for (const auto& to : world_.nodes()) {
            if (from == to) continue;
            const std::pair path(from->name(), to->name());
            const bool is_blocked = world_.network().is_blocked(*from, *to);
            if (is_blocked == blocked_.contains(path)) continue;
            if (is_blocked) {
                blocked_.insert(path);
            } else {
                blocked_.erase(path);
            }
            TraceEvent event = event_of(TraceKind::PATH, from->name());
            event.to = to->name();
            event.what = is_blocked ? "blocked" : "open";
            trace_.add(event);
        }
    }
}

void TraceProbe::finish(const std::vector<Fault>& faults,
                        const std::vector<Violation>& violations) {
    recorder_.finish();
    for (const auto& node : world_.nodes()) {
        if (!is_broker(node->name())) trace_.head.clients.push_back(node->name());
    }
    for (const Fault& fault : faults) {
        TraceEvent event;
        event.kind = TraceKind::FAULT;
        event.at_us = (fault.at - MonoTime{}).to_us();
        event.until_us = event.at_us + fault.duration.to_us();
        event.node = fault.node;
        event.what = fault.family;
        trace_.add(event);
    }
    for (const Violation& violation : violations) {
        TraceEvent event;
        event.kind = TraceKind::VIOLATION;
        event.at_us = (violation.time - MonoTime{}).to_us();
        event.what = violation.promise;
        event.text = violation.seen;
        event.checker = violation.checker;
        const Subject& subject = violation.subject;
        event.group = subject.group;
        if (subject.log)
            event.logs.push_back({*subject.log, subject.sequence, subject.sequence, 0});
        trace_.add(event);
    }
    trace_.sort();
}

}  // namespace mortar::sim
