#include "core/broker.h"

#include <algorithm>
#include <utility>

#include "core/admin/server.h"
#include "core/deliver/delivery.h"
#include "core/fiber/deadline.h"
#include "core/fiber/group.h"
#include "core/meta/metadata_log.h"
#include "core/node/data_folder.h"
#include "core/node/format_check.h"
#include "core/partition/leftovers.h"
#include "core/partition/node_logs.h"
#include "core/partition/topic_keeper.h"
#include "core/peer/peer_link.h"
#include "core/replica/node.h"
#include "core/replica/promise.h"
#include "core/session/leader_office.h"
#include "core/session/server.h"
#include "core/web/websocket.h"

namespace mortar {
namespace {

constexpr const char* METADATA_FOLDER = "metadata";
// A leader hands over in less; what else the node is at is cut short after this.
constexpr Duration STOP_PLAYING_TIMEOUT = seconds(2);
// What a start itself may write: the epoch, a metadata snapshot, checkpoints.
constexpr std::uint64_t START_FREE_BYTES_MIN = 1u << 20;

std::string bound_address(const std::string& asked, std::uint16_t port) {
    return asked.substr(0, asked.rfind(':') + 1) + std::to_string(port);
}

Result<void> first_error(Result<void> earlier, Result<void> later) {
    return earlier.ok() ? std::move(later) : std::move(earlier);
}

// Others reach a listener on all addresses at the host at which they reach the node.
std::string reached_at(const std::string& peer_addr, const std::string& bound) {
    const Result<ListenAddress> listen = parse_address(bound);
    if (!listen.ok() || !is_wildcard_host(listen->host)) return bound;
    return peer_addr.substr(0, peer_addr.rfind(':')) + bound.substr(bound.rfind(':'));
}

// Where clients are sent who ask another node for the leader (contract R3).
std::string advertised_address(const Config& config, const std::string& bound) {
    for (const PeerConfig& peer : config.peers) {
        if (peer.node_id != config.node_id) continue;
        return peer.client_addr.empty() ? reached_at(peer.addr, bound) : peer.client_addr;
    }
    return bound;
}

// Empty when the admin server listens on its own machine only, and that is not the machine of all nodes.
std::string admin_address_of(const PeerConfig& peer, const std::string& bound) {
    const Result<ListenAddress> listen = parse_address(bound);
    const Result<ListenAddress> node = parse_address(peer.addr);
    if (!listen.ok() || !node.ok()) return {};
    if (is_loopback_host(listen->host) && !is_loopback_host(node->host)) return {};
    return reached_at(peer.addr, bound);
}

// A start that fails half way through its repairs would leave another folder than it found.
Result<void> check_space_to_start(Fiber& fiber, Disk& disk, const std::string& data_dir) {
    const DiskSpace space = MORTAR_TRY(disk.space(fiber));
    if (space.free_bytes >= START_FREE_BYTES_MIN) return {};
    return make_error(ErrorCode::NO_SPACE,
                      "data_dir " + data_dir + ": " + std::to_string(space.free_bytes) +
                          " bytes are free, no space left to start: at least " +
                          std::to_string(START_FREE_BYTES_MIN) + " are needed");
}

}  // namespace

// In the order in which they are built; each uses only those before it.
struct BrokerParts {
    explicit BrokerParts(Scheduler& scheduler)
        : accepting(scheduler), keeping(scheduler), playing(scheduler) {}

    std::unique_ptr<Listener> client_listener;
    std::unique_ptr<Listener> peer_listener;  // in a cluster of more than one
    std::unique_ptr<Listener> ws_listener;    // for browsers, when it is on
    std::unique_ptr<HttpServer> admin;
    std::unique_ptr<DataFolder> folder;
    ClientAuth auth;
    SecretKey peer_key{};
    std::unique_ptr<PromiseStore> promises;
    std::unique_ptr<MetadataLog> metadata;
    std::unique_ptr<PartitionTable> partitions;
    std::unique_ptr<TopicKeeper> keeper;
    std::unique_ptr<NodeLogs> logs;
    std::unique_ptr<LeaderOffice> office;
    std::unique_ptr<peer::PeerLinks> links;  // in a cluster of more than one
    std::unique_ptr<ReplicaNode> replica;
    wire::FrameBudget frame_budget;
    std::unique_ptr<SessionServer> server;
    Group accepting;
    Group keeping;
    Group playing;                       // its part in the cluster
    std::optional<Result<void>> played;  // how that ended
};

Broker::Broker(Env env, BrokerOptions options)
    : env_(env),
      options_(std::move(options)),
      started_at_(env.clock.now()),
      parts_(std::make_unique<BrokerParts>(env.scheduler)) {}

Broker::~Broker() = default;

Result<void> Broker::run(Fiber& fiber) {
    Result<void> served = start(fiber);
    while (served.ok() && !stopping_) {
        served = stop_asked_.wait(fiber);
        // A node that cannot play its part any more is of no use to anybody.
        if (served.ok() && parts_->played) served = *parts_->played;
    }
    ready_ = false;
    if (parts_->server != nullptr) {
        env_.log.info("stopping",
                      {{"clients", std::to_string(parts_->server->connection_count())}});
    }
    Result<void> ended = shut_down(fiber);
    return first_error(std::move(served), std::move(ended));
}

void Broker::stop() {
    stopping_ = true;
    stop_asked_.notify_all();
}

Result<void> Broker::start(Fiber& fiber) {
    // A port that is taken, a missing token file: found out before anything on disk changes.
    MORTAR_TRY(listen());
    FolderSecrets secrets = MORTAR_TRY(check_folder(fiber, env_.disk, options_.config));
    parts_->auth.token_digests = std::move(secrets.token_digests);
    parts_->peer_key = secrets.peer_key;
    MORTAR_TRY(env_.disk.make_folders(fiber, ""));
    MORTAR_TRY(check_space_to_start(fiber, env_.disk, options_.config.data_dir));
    parts_->folder = MORTAR_TRY(DataFolder::open(fiber, env_, options_.config, options_.is_dev));
    // Recovery repairs one part after the other: what would refuse the last must be found first.
    MORTAR_TRY(refuse_newer_formats(fiber, env_.disk));
    MORTAR_TRY(recover(fiber));
    MORTAR_TRY(parts_->folder->sign(fiber));
    return serve(fiber);
}

Result<void> Broker::listen() {
    const Config& config = options_.config;
    parts_->client_listener = MORTAR_TRY(env_.net.listen(config.listen_client));
    if (is_cluster()) parts_->peer_listener = MORTAR_TRY(env_.net.listen(config.listen_peer));
    if (!config.listen_ws.empty()) {
        parts_->ws_listener = std::make_unique<web::WebSocketListener>(
            web::WebSocketContext{env_.clock, env_.log, config.ws_origins},
            MORTAR_TRY(env_.net.listen(config.listen_ws)));
    }
    parts_->admin = MORTAR_TRY(start_admin_server(env_, *this, config.listen_admin));
    client_address_ = bound_address(config.listen_client, parts_->client_listener->port());
    admin_address_ = bound_address(config.listen_admin, parts_->admin->port());
    const ListenAddress admin = MORTAR_TRY(parse_address(config.listen_admin));
    if (!is_loopback_host(admin.host)) {
        env_.log.warn("admin_is_open",
                      {{"addr", admin_address_}, {"advice", "it has no authentication"}});
    }
    return {};
}

Result<void> Broker::recover(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    const Config& config = options_.config;
    parts.promises = MORTAR_TRY(PromiseStore::open(
        fiber, env_.disk, config.node_id, static_cast<std::uint16_t>(config.peers.size())));
    // Others may count on what this copy has lost. A blank node's copy counts for nothing anyway.
    const auto mark_metadata = [this](Fiber& own, Sequence faulty_from) -> Result<void> {
        if (!is_cluster() || parts_->promises->is_blank()) return {};
        return parts_->promises->mark(own, {LogMark{METADATA_LOG, true, faulty_from}});
    };
    const auto mark_torn = [&](Fiber& own) { return mark_metadata(own, Sequence(0)); };
    parts.metadata = MORTAR_TRY(MetadataLog::open(fiber, env_, METADATA_FOLDER,
                                                  config.metadata_snapshot_records, mark_torn));
    if (parts.metadata->is_quarantined()) {
        env_.log.error("metadata_quarantined", {{"runbook", "RB-2"}});
        // Refilled half-way it would look sound.
        MORTAR_TRY(mark_metadata(fiber, Sequence(1)));
    }
    // The first promise is saved before the first mutation. To begin again at 1 would give delivery ids a second time.
    // In a cluster others know the epoch: there such a node is blank.
    if (!is_cluster() && parts.promises->is_blank() && parts.metadata->end().last > Sequence(0)) {
        return make_error(ErrorCode::DAMAGED,
                          "replica/state is missing, but metadata/ is not new: the leader epoch is "
                          "unknown; restore "
                          "replica/state, or the whole data_dir, from a backup");
    }
    LogOptions log_options;
    log_options.segment_max_bytes = config.segment_max_bytes;
    log_options.checkpoint_every_bytes = options_.checkpoint_every_bytes;
    parts.partitions = std::make_unique<PartitionTable>(env_, log_options);
    parts.keeper = std::make_unique<TopicKeeper>(env_, *parts.metadata, *parts.partitions);
    parts.logs = std::make_unique<NodeLogs>(*parts.metadata, *parts.partitions, *parts.keeper);
    build_replica();
    parts.metadata->set_observer(parts.replica.get());
    parts.partitions->set_replication(parts.replica.get());
    parts.partitions->set_before_repair(
        [&promises = *parts.promises](Fiber& own, PartitionKey key) {
            // A blank node's copy counts for nothing anyway.
            if (promises.is_blank()) return Result<void>();
            return promises.mark(own, {LogMark{key, true, {}}});
        });
    // A node that forgot a deletion's commit would offer that log as an empty one. Alone, all that it has synced is committed.
    parts.partitions->set_before_removal([this](Fiber& own) -> Result<void> {
        if (!is_cluster()) return {};
        Result<void> saved = parts_->metadata->save_commit(own);
        if (saved.ok() || saved.is(ErrorCode::CANCELLED)) return saved;
        MORTAR_SOMETIMES(true, "broker: the commit of a deletion could not be saved");
        if (!saved.is(ErrorCode::NO_SPACE))
            return make_error(ErrorCode::METADATA_READ_ONLY, saved.error().to_string());
        env_.log.warn("deletion_not_saved",
                      {{"reason", "the disk is full: the files go first, to make room"}});
        return {};
    });
    MORTAR_TRY(parts.keeper->open_all(fiber));
    // The vote of a blank node counts for nothing.
    return is_cluster() && !parts.promises->is_blank() ? find_orphans(fiber) : Result<void>();
}

Result<void> Broker::find_orphans(Fiber& fiber) {
    std::set<PartitionKey> orphans = MORTAR_TRY(find_orphan_logs(fiber, env_, *parts_->metadata));
    if (orphans.empty()) return {};
    MORTAR_SOMETIMES(!parts_->metadata->is_quarantined(), "broker: a log has lost its creation");
    env_.log.warn("orphan_logs",
                  {{"count", std::to_string(orphans.size())},
                   {"first", log_name(*orphans.begin())},
                   {"reason",
                    "the metadata of this node does not create these logs; its votes report them "
                    "as unknown until it has fetched the metadata from a peer"}});
    parts_->logs->set_orphans(std::move(orphans));
    return {};
}

void Broker::build_replica() {
    BrokerParts& parts = *parts_;
    const Config& config = options_.config;
    LeaderOffice::Options office;
    office.delivery.delivery_max_attempts = config.delivery_max_attempts;
    office.delivery.delivery_lease = milliseconds(config.delivery_lease_ms);
    office.delivery.poll_max_wait = milliseconds(config.poll_max_wait_ms);
    office.delivery.credit_initial_count = config.credit_initial_count;
    office.delivery.ledger_bytes_min = options_.ledger_bytes_min;
    office.partition_default_count = config.partition_default_count;
    parts.office = std::make_unique<LeaderOffice>(env_, *parts.metadata, *parts.partitions,
                                                  *parts.keeper, office);
    ReplicaOptions replica;
    replica.self = config.node_id;
    replica.new_cluster_id = parts.folder->identity().cluster_id;
    replica.incarnation = env_.rng.stream("broker.incarnation").next();
    replica.priority = config.leader_priority;
    replica.care = options_.care;
    peer::PeerLinksOptions links;
    links.key = parts.peer_key;
    links.identity.node_id = config.node_id;
    links.identity.incarnation = replica.incarnation;
    links.identity.version_max = options_.peer_version_max;
    if (holds_metadata(*parts.logs)) links.identity.cluster_id = parts.promises->cluster_id();
    links.identity.listen_client = advertised_address(config, client_address_);
    links.identity.listen_admin = admin_address_;
    for (const PeerConfig& peer : config.peers) {
        replica.nodes.push_back(peer.node_id);
        links.peers.push_back({peer.node_id, peer.addr});
    }
    std::sort(replica.nodes.begin(), replica.nodes.end());
    if (is_cluster()) {
        parts.links = std::make_unique<peer::PeerLinks>(env_, std::move(links));
        replica.on_joined = [&joined = *parts.links](const peer::ClusterId& cluster_id) {
            joined.set_cluster_id(cluster_id);
        };
    }
    parts.replica = std::make_unique<ReplicaNode>(env_, std::move(replica), *parts.promises,
                                                  *parts.logs, parts.links.get(), *parts.office);
    parts.office->set_replica(parts.replica.get());
}

Result<void> Broker::serve(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    parts.keeping.spawn("broker.topics",
                        [&keeper = *parts.keeper](Fiber& own) { keeper.run(own); });
    if (parts.links != nullptr) parts.links->start(std::move(parts.peer_listener), *parts.replica);
    parts.playing.spawn("broker.replica", [this](Fiber& own) {
        parts_->played = parts_->replica->run(own);
        stop_asked_.notify_all();
        parts_->replica->changed().notify_all();
    });
    // Alone it leads at once, or says why it cannot.
    while (!is_cluster() && !parts.replica->status().is_in_office) {
        if (parts.played) return *parts.played;
        MORTAR_TRY(parts.replica->changed().wait(fiber));
    }
    parts.server = std::make_unique<SessionServer>(
        SessionContext{env_, *parts.office, parts.auth, parts.frame_budget},
        std::move(parts.client_listener));
    parts.accepting.spawn("broker.accept",
                          [&server = *parts.server](Fiber& own) { server.serve(own); });
    if (parts.ws_listener != nullptr) {
        parts.accepting.spawn("broker.accept_ws", [&parts](Fiber& own) {
            parts.server->serve(own, *parts.ws_listener);
        });
        const std::string address =
            bound_address(options_.config.listen_ws, parts.ws_listener->port());
        env_.log.info("websocket", {{"page", "http://" + address + "/"}});
    }
    ready_ = true;
    env_.log.info("ready",
                  {{"client", client_address_},
                   {"admin", admin_address_},
                   {"data", options_.config.data_dir},
                   {"version", MORTAR_VERSION},
                   {"leader_epoch", std::to_string(parts.promises->promised_epoch().value)}});
    if (options_.on_ready) options_.on_ready();
    return {};
}

// From the outside in: what still runs may use everything that is not closed yet.
Result<void> Broker::shut_down(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    Result<void> result;
    // In a cluster another node goes on serving: what comes from now on is told so.
    if (is_cluster()) stop_playing(fiber);
    if (parts.ws_listener != nullptr) parts.ws_listener->close();
    if (parts.server != nullptr) {
        parts.server->stop_accepting();
        parts.accepting.cancel_and_join(fiber);
        parts.server->drain(fiber);
    }
    stop_playing(fiber);
    if (parts.keeper != nullptr) parts.keeper->stop();
    const Result<void> kept = parts.keeping.join(fiber);
    if (!kept.ok()) parts.keeping.cancel_and_join(fiber);
    if (parts.partitions != nullptr)
        result = first_error(std::move(result), parts.partitions->close(fiber));
    if (parts.metadata != nullptr)
        result = first_error(std::move(result), parts.metadata->close(fiber));
    if (parts.admin != nullptr) parts.admin->stop(fiber);
    if (parts.client_listener != nullptr) parts.client_listener->close();
    parts.folder.reset();
    if (parts.server != nullptr) env_.log.info("stopped");
    return result;
}

void Broker::stop_playing(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    if (parts.replica == nullptr) return;
    parts.replica->stop();
    // It may be at something that takes long, or for ever: an election without peers, records to fetch.
    const MonoTime deadline = deadline_after(env_.clock, STOP_PLAYING_TIMEOUT);
    while (!parts.played && parts.playing.size() > 0) {
        if (!stop_asked_.wait(fiber, deadline).ok()) break;
    }
    parts.playing.cancel_and_join(fiber);
    if (parts.links != nullptr) parts.links->stop(fiber);
}

const Catalog& Broker::catalog() const {
    return parts_->metadata->catalog();
}

const Delivery* Broker::delivery() const {
    return parts_->office == nullptr ? nullptr : parts_->office->delivery();
}

ReplicaStatus Broker::replica_status() const {
    return parts_->replica == nullptr ? ReplicaStatus{} : parts_->replica->status();
}

std::optional<OfficeHeld> Broker::office_held() const {
    return parts_->replica == nullptr ? std::nullopt : parts_->replica->office_held();
}

NodeStatus Broker::node_status() const {
    const BrokerParts& parts = *parts_;
    NodeStatus status;
    status.node_id = options_.config.node_id;
    status.uptime_ms = static_cast<std::uint64_t>((env_.clock.now() - started_at_).to_ms());
    status.version = MORTAR_VERSION;
    const ReplicaStatus replica = replica_status();
    status.leader_id = replica.leader;
    status.leader_epoch = replica.leader_epoch;
    status.quorum_state = static_cast<std::uint8_t>(replica.quorum_state);
    status.role = role_name(replica.role);
    status.trouble = replica.trouble;
    for (const FollowerStatus& follower : replica.followers) {
        status.followers.push_back({follower.node_id, follower.is_connected, follower.is_installed,
                                    follower.is_in_sync, follower.lag_records});
    }
    for (const PeerConfig& peer : options_.config.peers) {
        std::string bound = peer.node_id == options_.config.node_id ? admin_address_ : "";
        if (bound.empty() && parts.links != nullptr) {
            const peer::Identity* identity = parts.links->identity_of(peer.node_id);
            if (identity != nullptr) bound = identity->listen_admin;
        }
        status.admins.push_back({peer.node_id, admin_address_of(peer, bound)});
    }
    if (parts.office != nullptr) {
        status.producers_held_to = parts.office->pace().held_to();
        status.is_disk_full = parts.office->is_disk_full();
    }
    status.connection_count = parts.server != nullptr ? parts.server->connection_count() : 0;
    if (parts.metadata != nullptr) {
        for (const auto& [topic_id, topic] : parts.metadata->catalog().topics()) {
            status.recovering_count += topic.partition_count;
        }
    }
    if (parts.replica != nullptr) {
        const CareStats& care = parts.replica->care();
        status.scrubbed_record_count = care.scrubbed_record_count;
        status.scrubbed_bytes = care.scrubbed_bytes;
        status.scrub_walk_count = care.scrub_walk_count;
        status.damaged_count = care.damaged_count;
        status.repaired_count = care.repaired_count;
    }
    if (parts.partitions != nullptr) {
        status.recovered_count = parts.partitions->opened_count();
        status.unserved_partition_count = parts.partitions->unserved_count();
        status.closed_partition_count = parts.partitions->closed_count();
    }
    status.is_ledger_read = delivery() == nullptr || delivery()->is_loaded();
    status.knows_groups = delivery() != nullptr && delivery()->is_loaded();
    bool is_delivery_impaired = false;
    if (delivery() != nullptr) {
        for (const auto& [group_id, error] : delivery()->unavailable_groups()) {
            if (const ConsumerGroup* group = parts.metadata->catalog().find_group(group_id))
                status.unavailable_groups.push_back({group->name, error.detail});
        }
        is_delivery_impaired =
            delivery()->is_ledger_unavailable() || !status.unavailable_groups.empty();
    }
    const bool quarantined = parts.metadata != nullptr && parts.metadata->is_quarantined();
    if (!ready_) {
        status.health = HealthStatus::RECOVERING;
    } else if (quarantined) {
        status.health = HealthStatus::QUARANTINED;
    } else if (!replica.leader) {
        status.health = HealthStatus::ELECTING;
    } else if (parts.metadata->is_read_only() || replica.quorum_state == QuorumState::READ_ONLY) {
        status.health = HealthStatus::READ_ONLY;
    } else if (status.unserved_partition_count > 0 || status.is_disk_full || is_delivery_impaired ||
               replica.quorum_state == QuorumState::SOFT) {
        status.health = HealthStatus::SOFT;
    }
    return status;
}

namespace {

// Consumer state is the leader's alone, once it has read the ledger.
bool knows_groups(const BrokerParts& parts) {
    const Delivery* delivery = parts.office->delivery();
    return delivery != nullptr && delivery->is_loaded();
}

std::vector<Delivery::PartitionState> group_states(const BrokerParts& parts, GroupId group_id) {
    const Delivery* delivery = parts.office->delivery();
    return delivery == nullptr ? std::vector<Delivery::PartitionState>{}
                               : delivery->group_state(group_id);
}

SlowestFloors slowest_floors(const BrokerParts& parts, const Topic& topic) {
    SlowestFloors floors;
    for (const auto& [group_id, group] : parts.metadata->catalog().groups()) {
        if (group.topic_id != topic.topic_id) continue;
        for (const Delivery::PartitionState& state : group_states(parts, group_id))
            floors.add(state.partition, state.ack_floor);
    }
    return floors;
}

TopicStatus topic_summary(const BrokerParts& parts, const Topic& topic) {
    TopicStatus status;
    status.topic_id = topic.topic_id;
    status.name = topic.name;
    status.partition_count = topic.partition_count;
    status.created_epoch = topic.created_epoch;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const Partition* partition = parts.partitions->find({topic.topic_id, PartitionIndex(i)});
        if (partition == nullptr || !partition->is_end_known()) {
            status.committed.reset();
        } else if (status.committed) {
            *status.committed += partition->commit_seq().value;
        }
        if (partition != nullptr && partition->is_quarantined()) status.is_quarantined = true;
    }
    return status;
}

std::vector<PartitionStatus> partition_states(const BrokerParts& parts, const Topic& topic) {
    std::vector<PartitionStatus> states;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const Partition* partition = parts.partitions->find({topic.topic_id, PartitionIndex(i)});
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
        state.is_quarantined = partition->is_quarantined();
        state.is_closed = partition->is_closed();
        state.message_bytes = partition->arrivals().message_bytes();
        state.non_idempotent_count = partition->non_idempotent_count();
        states.push_back(state);
    }
    return states;
}

GroupState group_state_of(const BrokerParts& parts, const ConsumerGroup& group) {
    if (group.members.empty()) return GroupState::EMPTY;
    const bool is_settled =
        std::all_of(group.ownership.begin(), group.ownership.end(), [](const Ownership& ownership) {
            return ownership.owner != MemberId{} && ownership.owner == ownership.target;
        });
    const Delivery* delivery = parts.office->delivery();
    const bool is_told = delivery == nullptr || !delivery->is_rebalancing(group.group_id);
    return is_settled && is_told ? GroupState::STABLE : GroupState::REBALANCING;
}

GroupStatus group_summary(const BrokerParts& parts, const ConsumerGroup& group) {
    GroupStatus status;
    status.group_id = group.group_id;
    status.name = group.name;
    status.state = group_state_of(parts, group);
    status.is_known = knows_groups(parts);
    status.membership_epoch = group.membership_epoch;
    status.assignment_epoch = group.assignment_epoch;
    if (const Topic* topic = parts.metadata->catalog().find_topic(group.topic_id))
        status.topic_name = topic->name;
    status.topic_id = group.topic_id;
    for (const auto& [member_id, member] : group.members)
        status.members.push_back(member_id);
    if (const Delivery* delivery = parts.office->delivery()) {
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
        status.not_yet_settled = totals.not_yet_settled;
        status.retries = totals.retries;
        status.is_stalled = delivery->is_stalled(group.group_id);
    }
    for (const Delivery::PartitionState& state : group_states(parts, group.group_id)) {
        GroupPartitionStatus partition;
        partition.partition = state.partition;
        partition.ack_floor = state.ack_floor;
        if (state.last_seq)
            partition.lag =
                sequence_distance(std::min(*state.last_seq, state.ack_floor), *state.last_seq);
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

std::optional<TopicStatus> Broker::topic(const std::string& name) const {
    if (!ready_) return std::nullopt;
    const Topic* topic = parts_->metadata->catalog().find_topic(name);
    if (topic == nullptr) return std::nullopt;
    TopicStatus status = topic_summary(*parts_, *topic);
    status.partitions = partition_states(*parts_, *topic);
    if (!knows_groups(*parts_)) return status;
    const SlowestFloors floors = slowest_floors(*parts_, *topic);
    for (PartitionStatus& partition : status.partitions) {
        if (partition.last_seq)
            partition.depth = floors.depth(partition.partition, *partition.last_seq);
    }
    return status;
}

std::vector<TopicStatus> Broker::topics(TopicId after, std::size_t limit) const {
    std::vector<TopicStatus> page;
    if (!ready_) return page;
    const std::map<TopicId, Topic>& topics = parts_->metadata->catalog().topics();
    for (auto next = topics.upper_bound(after); next != topics.end() && page.size() < limit;
         ++next) {
        page.push_back(topic_summary(*parts_, next->second));
    }
    return page;
}

std::optional<GroupStatus> Broker::group(const std::string& name) const {
    if (!ready_) return std::nullopt;
    const ConsumerGroup* group = parts_->metadata->catalog().find_group(name);
    if (group == nullptr) return std::nullopt;
    GroupStatus status = group_summary(*parts_, *group);
    if (const Delivery* delivery = parts_->office->delivery()) {
        for (const Delivery::ParkedMessage& message :
             delivery->parked_messages(group->group_id, PARKED_LISTED_MAX))
            status.parked_messages.push_back(
                {message.partition, message.sequence, std::string(message.reason)});
    }
    return status;
}

std::vector<GroupStatus> Broker::groups(GroupId after, std::size_t limit) const {
    std::vector<GroupStatus> page;
    if (!ready_) return page;
    const std::map<GroupId, ConsumerGroup>& groups = parts_->metadata->catalog().groups();
    for (auto next = groups.upper_bound(after); next != groups.end() && page.size() < limit;
         ++next) {
        page.push_back(group_summary(*parts_, next->second));
        page.back().partitions.clear();
    }
    return page;
}

// While the lease is not held another node may speak for the topics.
std::optional<CountsBase> Broker::counts_base() const {
    const std::optional<OfficeHeld> office = office_held();
    if (!ready_ || !office || !knows_groups(*parts_) || !parts_->replica->check_lease().ok())
        return std::nullopt;
    return CountsBase{office->leader_epoch, delivery()->tally().deleted_group_count};
}

std::optional<TopicStatus> Broker::next_topic(TopicId after) const {
    const std::map<TopicId, Topic>& topics = parts_->metadata->catalog().topics();
    const auto next = topics.upper_bound(after);
    if (next == topics.end()) return std::nullopt;
    TopicStatus status = topic_summary(*parts_, next->second);
    status.partitions = partition_states(*parts_, next->second);
    if (delivery() == nullptr) return status;
    const std::map<TopicId, GroupTotals>& deleted = delivery()->tally().deleted_groups;
    const auto found = deleted.find(next->first);
    if (found != deleted.end()) status.deleted_groups = found->second;
    return status;
}

std::optional<GroupStatus> Broker::next_group(GroupId after) const {
    const std::map<GroupId, ConsumerGroup>& groups = parts_->metadata->catalog().groups();
    const auto next = groups.upper_bound(after);
    if (next == groups.end()) return std::nullopt;
    return group_summary(*parts_, next->second);
}

Histogram Broker::latencies() const {
    return delivery() == nullptr ? Histogram()
                                 : delivery()->tally().latencies.last_minute(env_.clock.now());
}

}  // namespace mortar
