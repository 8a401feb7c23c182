// The part of Broker that builds the parts of a node and connects them.
#include <algorithm>
#include <utility>

#include "core/broker/parts.h"
#include "core/kafka/server/controller/group_provider.h"
#include "core/kafka/server/controller/requester.h"
#include "core/node/addresses.h"
#include "core/peer/cluster_id.h"
#include "core/service/group_setting_definitions.h"

namespace mortar {

Result<void> Broker::recover(Fiber& fiber) {
    MORTAR_TRY(parts_->storage.open_metadata(
        fiber, [this](Fiber& own) { return parts_->folder->migrate(own, parts_->storage_env); }));
    build_maintenance();
    build_office();
    build_replica();
    limit_metadata();
    build_native();
    build_kafka();
    parts_->auth.metadata = parts_->storage.metadata();
    build_sharer();
    if (is_cluster()) MORTAR_TRY(build_peer_checks(fiber));
    return parts_->storage.open_partitions(fiber, *parts_->replica);
}

std::uint16_t Broker::format_max() const {
    return options_.peer_version_max >= peer::PEER_VERSION_OF_FORMAT_6 ? STORAGE_FORMAT_MAX
                                                                       : STORAGE_FORMAT_MIN;
}

void Broker::build_maintenance() {
    NodeStorage& storage = parts_->storage;
    parts_->trimmer = std::make_unique<LogTrimmer>(
        env_, *storage.metadata(), *storage.partitions(), storage.journal(),
        options_.retention_interval, [this](PartitionKey key, Sequence sequence) {
            return parts_->replica->is_awaited(key, sequence);
        });
    parts_->arrivals =
        std::make_unique<ArrivalStore>(env_, *storage.metadata(), *storage.partitions(),
                                       *storage.promises(), options_.retention_interval);
    TierNode::Settings tier{options_.tier, parts_->memory.upload_bytes, parts_->account,
                            [&storage] { return storage.promises()->cluster_id(); }};
    const Config& config = options_.config;
    if (options_.find_store_site) tier.site = options_.find_store_site();
    if (tier.options.object_bytes == 0)
        tier.options.object_bytes = config.object_store_object_bytes;
    tier.options.delete_delay = tier.options.delete_delay.value_or(
        milliseconds(static_cast<std::int64_t>(config.object_store_delete_delay_ms)));
    parts_->tier = std::make_unique<TierNode>(env_, *storage.metadata(), parts_->objects.get(),
                                              std::move(tier));
    ColdOptions cold = options_.cold;
    if (cold.cache_bytes == 0) cold.cache_bytes = parts_->memory.object_cache_bytes;
    parts_->cold = std::make_unique<ColdReader>(env_, *storage.metadata(), *storage.partitions(),
                                                cold, parts_->account);
    DiskMonitor::Options monitor;
    monitor.has_peers = is_cluster();
    monitor.reserve_bytes = options_.reserve_bytes;
    monitor.has_failed_log = [&storage, &disk = parts_->bad_block_disk] {
        if (disk.has_failed_read()) return true;
        // On a full disk, a refused round is how the journal moves to a spare file. If that fails too, its logs close.
        if (storage.journal().is_broken() && !storage.journal().is_disk_full()) return true;
        return storage.partitions()->closed_count() > 0 || storage.metadata()->is_closed() ||
               storage.keeper()->keeps_failing();
    };
    monitor.longest_wait = [&disk = parts_->timing_disk] { return disk.longest_wait(); };
    monitor.unwritten_bytes = [&storage] {
        return storage.journal().stats().live_bytes + 2 * storage.partitions()->unflushed_bytes();
    };
    monitor.on_space_sampled = std::bind_front(&BrokerParts::on_space_sampled, parts_.get());
    parts_->monitor = std::make_unique<DiskMonitor>(parts_->storage_env, std::move(monitor));
}

void Broker::build_office() {
    BrokerParts& parts = *parts_;
    const Config& config = options_.config;
    LeaderOffice::Options office;
    office.message_cache_bytes = parts.memory.message_cache_bytes;
    office.is_disk_exhausted = std::bind_front(&BrokerParts::is_disk_exhausted, &parts);
    office.restored_epoch = [&parts] {
        const peer::ClusterId& id = parts.storage.promises()->cluster_id();
        return peer::skips_positions(id) ? peer::archive_epoch(id) : LeaderEpoch();
    };
    office.compaction = options_.compaction;
    office.compaction.memory = parts.account;
    office.compaction.codec_memory = parts.codec_memory;
    if (office.compaction.key_map_bytes == 0) {
        office.compaction.key_map_bytes = config.compaction_memory_bytes > 0
                                              ? config.compaction_memory_bytes
                                              : parts.memory.key_map_bytes;
    }
    office.tier = parts.tier.get();
    office.cold = parts.cold.get();
    office.group_defaults = group_defaults_of(config);
    office.delivery.delivery_max_attempts = config.delivery_max_attempts;
    office.delivery.delivery_lease = milliseconds(config.delivery_lease_ms);
    office.delivery.client_rights = [&parts, &config](std::string_view client, Right right,
                                                      std::string_view topic) {
        return kafka::stored_client_may(*parts.storage.metadata(), config, client, right, topic);
    };
    office.delivery.poll_max_wait = milliseconds(config.poll_max_wait_ms);
    office.delivery.credit_initial_count = config.credit_initial_count;
    office.delivery.group_members_max = config.group_members_max;
    office.delivery.large_message_quota = parts.traffic_quota(parts.memory.large_message_bytes);
    office.delivery.delay_budget =
        std::make_shared<DelayBudget>(parts.memory.state.delayed_message_bytes, parts.account);
    office.delivery.ledger_bytes_min = options_.ledger_bytes_min;
    office.delivery.unsettled_count_max = options_.unsettled_count_max;
    office.delivery.observer = options_.delivery_observer;
    office.partition_default_count = config.partition_default_count;
    office.retention_interval = options_.retention_interval;
    office.idle_group_hold = seconds(std::int64_t{60} * config.idle_group_hold_minutes);
    office.format = {options_.initial_format, format_max()};
    parts.office =
        std::make_unique<LeaderOffice>(env_, *parts.storage.metadata(), *parts.storage.partitions(),
                                       *parts.storage.keeper(), office);
}

void Broker::build_replica() {
    BrokerParts& parts = *parts_;
    const Config& config = options_.config;
    ReplicaOptions replica;
    replica.self = config.node_id;
    replica.new_cluster_id = parts.folder->identity().cluster_id;
    replica.incarnation = env_.rng.stream("broker.incarnation").next();
    replica.priority = config.leader_priority;
    replica.configured = configured_members(config);
    replica.is_clustered = is_cluster();
    replica.may_found_cluster = !config.join;
    if (config.needs_founding_permit && is_cluster()) {
        // With records, it may stand so that the election names what it has lost. That founds nothing.
        replica.has_founding_permit = [&parts] {
            return parts.permit.is_held() || holds_metadata(*parts.storage.logs());
        };
    }
    replica.care = options_.care;
    replica.member_step_interval = options_.member_step_interval;
    replica.flow = options_.flow;
    replica.is_restored = is_restored();
    replica.shares_priority = [&parts](NodeId node) {
        return parts.settings == nullptr || parts.replica->membership() ||
               parts.settings->has_same_priority(node);
    };
    replica.disk = std::bind_front(&DiskMonitor::report, parts.monitor.get());
    replica.space = std::bind_front(&DiskMonitor::space_report, parts.monitor.get());
    replica.sample_space = std::bind_front(&DiskMonitor::sample_soon, parts.monitor.get());
    replica.store_access = std::bind_front(&TierNode::access, parts.tier.get());
    peer::PeerLinksOptions links;
    links.key = parts.peer_key;
    links.identity.node_id = config.node_id;
    links.identity.incarnation = replica.incarnation;
    links.identity.version_max = options_.peer_version_max;
    if (holds_metadata(*parts.storage.logs()) || is_restored())
        links.identity.cluster_id = parts.storage.promises()->cluster_id();
    links.is_unwritten = [&parts] { return parts.replica->lineage().is_unwritten(); };
    links.on_identity = [&parts](const peer::Identity& identity) {
        parts.replica->lineage().on_identity(identity);
        return parts.forks->check_identity(identity);
    };
    links.identity.listen_client = advertised_address(config, client_address_);
    replica.client_address = links.identity.listen_client;
    links.identity.listen_admin = admin_address_;
    for (const PeerConfig& peer : config.peers) {
        replica.nodes.push_back(peer.node_id);
        links.peers.push_back({peer.node_id, peer.addr});
    }
    std::sort(replica.nodes.begin(), replica.nodes.end());
    if (is_cluster()) {
        parts.links =
            std::make_unique<peer::PeerLinks>(with_net(env_, options_.nets.peer), std::move(links));
        replica.on_joined = [&joined = *parts.links](const peer::ClusterId& cluster_id) {
            joined.set_cluster_id(cluster_id);
        };
        replica.on_members = std::bind_front(&Broker::follow_members, this);
        replica.disconnect = std::bind_front(&peer::PeerLinks::disconnect, parts.links.get());
        parts.forks = std::make_unique<ForkGuard>(parts.storage_env, *parts.storage.promises(),
                                                  *parts.links, replica.disconnect);
        replica.forks = parts.forks.get();
    }
    parts.replica =
        std::make_unique<ReplicaNode>(env_, std::move(replica), *parts.storage.promises(),
                                      *parts.storage.logs(), parts.links.get(), *parts.office);
    parts.office->set_replica(parts.replica.get());
}

void Broker::build_native() {
    BrokerParts& parts = *parts_;
    const auto on_rerouted = [&parts](TopicId topic_id) {
        if (parts.server != nullptr) parts.server->end_watching_connections(topic_id);
    };
    parts.native_terms = std::make_unique<NativeTerms>(
        NativeTerms::Parts{env_, *parts.office, *parts.replica, *parts.storage.metadata(),
                           *parts.storage.partitions(), on_rerouted});
    parts.office->add_term_listener(*parts.native_terms);
}

void Broker::limit_metadata() {
    BrokerParts& parts = *parts_;
    parts.storage.metadata()->set_state_limits(
        {parts.memory.topic_bytes, parts.memory.group_bytes,
         std::make_shared<StatePool>(parts.memory.pool_bytes, [&parts]() -> const FairShare& {
             return parts.storage.metadata()->catalog().charges().bytes();
         })});
    // The first of them would lock out the anonymous client that creates it.
    parts.storage.metadata()->set_login_check([&auth = parts.auth]() -> Result<void> {
        if (!lacks_token_file(auth) || !admits_anonymous(auth)) return {};
        return make_error(ErrorCode::NOT_AUTHORIZED,
                          std::string("named tokens, users and ACLs would restrict nobody, because "
                                      "this broker has no token file: ") +
                              TOKEN_FILE_ADVICE);
    });
}

// Whatever describes the cluster to clients reads the configuration, so its peers become the voters.
void Broker::follow_members(const std::vector<ClusterMember>& peers) {
    std::vector<peer::PeerAddress> addresses;
    std::vector<NodeId> ids;
    for (const ClusterMember& peer : peers) {
        addresses.push_back({peer.node_id, peer.addr});
        ids.push_back(peer.node_id);
        const Result<ListenAddress> address = parse_address(peer.addr);
        if (address.ok() && options_.on_peer_host) options_.on_peer_host(address->host);
    }
    parts_->links->set_peers(addresses);
    if (parts_->kafka_brokers != nullptr) parts_->kafka_brokers->set_peers(ids);
    if (parts_->guard != nullptr) parts_->guard->set_peers(std::move(ids));
    // A leader that is still in office has only expected new members, and its step will end the connections.
    if (parts_->server != nullptr && !parts_->replica->office_held())
        parts_->server->end_outdated_connections();
    const std::optional<ClusterMembership>& installed = parts_->replica->membership();
    if (!installed) return;
    Config& config = options_.config;
    config.join = true;
    config.leader_priority = parts_->replica->voters();
    config.peers.clear();
    for (const NodeId voter : installed->voters())
        config.peers.push_back({voter, installed->find(voter)->addr, {}});
}

void Broker::build_kafka() {
    BrokerParts& parts = *parts_;
    const Config& config = options_.config;
    kafka::Brokers::Advertised addresses;
    for (const BrokerParts::KafkaPort& port : parts.kafka_ports)
        addresses[port.name] = port.advertised;
    parts.kafka_brokers = std::make_unique<kafka::Brokers>(
        env_.log, config.node_id, addresses,
        kafka::Brokers::Placement{config.rack, config.kafka_fetch_from != FetchFrom::LEADER},
        parts.links.get(), *parts.replica);
    NodeStorage& storage = parts.storage;
    // A new leader reads the offsets topic before it serves a group, so it is kept smaller than the ledger.
    const kafka::GroupOptions groups{
        config.group_members_max,
        parts.memory.state.kafka_group_bytes / 2,
        options_.ledger_bytes_min / 16,
        seconds(std::int64_t{60} * config.kafka_offsets_retention_minutes),
        milliseconds(config.kafka_initial_rebalance_delay_ms),
        milliseconds(config.kafka_consumer_session_timeout_ms),
        milliseconds(config.kafka_consumer_heartbeat_interval_ms),
        parts.account,
        storage.metadata()->state_limits().pool};
    const kafka::TransactionOptions transactions{
        milliseconds(config.kafka_transaction_timeout_ms_max),
        milliseconds(config.kafka_transactional_id_expiration_ms),
        parts.memory.state.transactional_id_bytes / 2, options_.kafka_producer_epoch_max,
        parts.account};
    const auto node_index = static_cast<std::uint64_t>(std::ranges::count_if(
        config.peers, [&](const PeerConfig& peer) { return peer.node_id < config.node_id; }));
    kafka::TermOptions options{
        groups,        transactions,      node_index, nullptr, parts.memory.kafka_work_bytes,
        parts.account, parts.codec_memory};
    options.message_cache_bytes = parts.memory.message_cache_bytes;
    if (parts.forks != nullptr)
        options.forced_epoch = std::bind_front(&ForkGuard::last_forced_epoch, parts.forks.get());
    const kafka::NodeParts node{env_,
                                *parts.office,
                                *parts.replica,
                                *storage.metadata(),
                                *storage.partitions(),
                                *storage.keeper(),
                                storage.journal(),
                                *storage.promises()};
    parts.office->set_evidence_reader(kafka::read_evidence);
    const auto attach = [&](kafka::Terms& terms) {
        parts.office->add_term_listener(terms);
        parts.office->groups().set_provider(
            GroupKind::KAFKA, std::make_unique<kafka::KafkaGroupProvider>(node, terms));
    };
    if (parts.kafka_ports.empty()) {
        parts.kafka_terms = std::make_unique<kafka::Terms>(node, options, false);
        return attach(*parts.kafka_terms);
    }
    parts.kafka_node = std::make_unique<kafka::Node>(node, config, *parts.kafka_brokers, options);
    parts.kafka_node->controller.set_auth(parts.auth);
    attach(parts.kafka_node->terms);
    for (const auto& [name, address] : addresses)
        env_.log.info("kafka", {{"bootstrap", address}});
}

void Broker::build_sharer() {
    BrokerParts& parts = *parts_;
    const auto on_changed = [this, &parts] {
        const Config& config = options_.config;
        if (!options_.tier.delete_delay) {
            parts.tier->set_delete_delay(
                milliseconds(static_cast<std::int64_t>(config.object_store_delete_delay_ms)));
        }
        if (options_.on_mapping_rules)
            options_.on_mapping_rules(config.kafka_principal_mapping_rules);
        parts.end_revoked_connections();
    };
    parts.sharer = std::make_unique<SettingsSharer>(
        env_,
        SettingsSharer::Parts{*parts.storage.metadata(), *parts.storage.promises(), *parts.replica,
                              parts.links.get(), parts.folder->identity().cluster_id, parts.auth,
                              options_.config, on_changed},
        parts.first_tokens);
}

// The identity file keeps the id that the directory was made with.
bool Broker::is_restored() const {
    return is_cluster() && peer::is_provisional(parts_->folder->identity().cluster_id);
}

Result<void> Broker::build_peer_checks(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    parts.tier->witness().attach(
        options_.config.node_id, [&parts] { return parts.replica->voters(); },
        *parts.kafka_brokers);
    parts.settings = std::make_unique<PeerSettings>(
        env_.log, options_.config, parts.tier->witness(),
        std::bind_front(&SettingsSharer::on_report, parts.sharer.get()));
    ImageGuard::Options guard;
    for (const PeerConfig& peer : options_.config.peers) {
        if (peer.node_id != options_.config.node_id) guard.peers.push_back(peer.node_id);
    }
    guard.working_epoch = [&parts]() -> std::optional<LeaderEpoch> {
        const ReplicaStatus status = parts.replica->status();
        if (status.quorum_state == QuorumState::READ_ONLY) return std::nullopt;
        return status.leader_epoch;
    };
    // The term histories fork with that election, so the peer is also refused after a restart.
    guard.on_copy = [&parts] { parts.replica->request_election(); };
    guard.on_outdated = [this] { stop(); };
    guard.is_restored = is_restored();
    guard.forks = parts.forks.get();
    MORTAR_TRY(parts.forks->load(fiber, holds_metadata(*parts.storage.logs())));
    parts.guard = std::make_unique<ImageGuard>(parts.storage_env, *parts.storage.promises(),
                                               *parts.links, *parts.settings, std::move(guard));
    return parts.guard->load(fiber);
}

}  // namespace mortar
