#include "core/broker.h"

#include <algorithm>
#include <utility>

#include "core/admin/server.h"
#include "core/broker/parts.h"
#include "core/fiber/deadline.h"
#include "core/log/kept_space.h"
#include "core/node/addresses.h"
#include "core/node/format_check.h"
#include "core/web/websocket.h"

namespace mortar {
namespace {

// A leader hands over in less; what else the node is at is cut short after this.
constexpr Duration STOP_PLAYING_TIMEOUT = seconds(2);
// What a start itself may write: the epoch, a metadata snapshot, checkpoints.
constexpr std::uint64_t START_FREE_BYTES_MIN = 1u << 20;

Result<void> first_error(Result<void> earlier, Result<void> later) {
    return earlier.ok() ? std::move(later) : std::move(earlier);
}

// A start that fails half way through its repairs would leave another folder than it found.
Result<void> check_space_to_start(Fiber& fiber, Disk& disk, const SpareFiles& spares,
                                  const BrokerOptions& options) {
    DiskSpace space = MORTAR_TRY(disk.space(fiber));
    if (space.free_bytes < START_FREE_BYTES_MIN && disk.remove(fiber, RESERVE_PATH).ok()) {
        // XFS reports the space of a removed file only a moment later.
        space.free_bytes =
            std::max(MORTAR_TRY(disk.space(fiber)).free_bytes, options.reserve_bytes / 2);
    }
    if (space.free_bytes >= START_FREE_BYTES_MIN ||
        spares.largest_bytes(SpareFiles::Priority::ESSENTIAL) > 0)
        return {};
    return make_error(ErrorCode::NO_SPACE,
                      "data_dir " + options.config.data_dir + ": " +
                          std::to_string(space.free_bytes) +
                          " bytes are free, no space left to start: at least " +
                          std::to_string(START_FREE_BYTES_MIN) + " are needed");
}

}  // namespace

Broker::Broker(Env env, BrokerOptions options)
    : env_(env),
      admin_env_(with_net(env, options.nets.admin)),
      options_(std::move(options)),
      started_at_(env.clock.now()),
      parts_(std::make_unique<BrokerParts>(env_, options_)) {}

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
    if (parts_->server != nullptr) parts_->server->dismiss_connections();
    stop_asked_.notify_all();
}

Result<void> Broker::start(Fiber& fiber) {
    // A port that is taken, a missing token file: found out before anything on disk changes.
    MORTAR_TRY(listen());
    FolderSecrets secrets =
        MORTAR_TRY(check_folder(fiber, env_.disk, options_.config, options_.read_secret_file));
    parts_->first_tokens = std::move(secrets.token_digests);
    // Until the catalog says which of them hold, the admin port accepts none.
    parts_->auth.set_file_tokens({}, !parts_->first_tokens.empty());
    if (options_.config.needs_founding_permit) MORTAR_TRY(parts_->permit.load(fiber, env_));
    parts_->auth.allows_anonymous = options_.config.allows_anonymous;
    parts_->peer_key = secrets.peer_key;
    MORTAR_TRY(env_.disk.make_folders(fiber, ""));
    if (parts_->reserving_disk.is_enabled()) parts_->disk.spares().load(fiber);
    MORTAR_TRY(check_space_to_start(fiber, env_.disk, parts_->disk.spares(), options_));
    parts_->folder = MORTAR_TRY(DataFolder::open(fiber, env_, options_.config, options_.is_dev));
    // Recovery repairs one part after the other: what would refuse the last must be found first.
    MORTAR_TRY(refuse_newer_formats(fiber, env_.disk));
    MORTAR_TRY(recover(fiber));
    // The process id in the lock file is only for people.
    if (Result<void> noted = parts_->folder->sign(fiber); !noted.is(ErrorCode::NO_SPACE))
        MORTAR_TRY(noted);
    if (options_.run_marker != nullptr) unclean_end_ = options_.run_marker->begin_run(fiber);
    return serve(fiber);
}

Result<void> Broker::listen() {
    const Config& config = options_.config;
    const auto listen_on = [this](Net* net, const std::string& address) {
        return with_net(env_, net).net.listen(address);
    };
    const BrokerOptions::Nets& nets = options_.nets;
    parts_->client_listener = MORTAR_TRY(listen_on(nets.client, config.listen_client));
    if (is_cluster()) parts_->peer_listener = MORTAR_TRY(listen_on(nets.peer, config.listen_peer));
    if (!config.listen_ws.empty()) {
        parts_->ws_listener = std::make_unique<web::WebSocketListener>(
            web::WebSocketContext{env_.clock, env_.log, config.ws_origins, options_.client_script},
            MORTAR_TRY(listen_on(nets.websocket, config.listen_ws)));
    }
    for (const KafkaListenerConfig& each : all_kafka_listeners(config)) {
        Net* const net = nets.kafka.contains(each.name) ? nets.kafka.at(each.name) : nullptr;
        std::unique_ptr<Listener> listener = MORTAR_TRY(listen_on(net, each.listen));
        const std::string bound = bound_address(each.listen, listener->port());
        parts_->kafka_ports.push_back(
            {each.name, advertised_kafka_address(config, each, bound), std::move(listener)});
    }
    ConsoleSources console;
    console.scripts = options_.console_scripts;
    if (config.admin_console) {
        parts_->console = std::make_unique<web::ConsoleListener>(
            web::WebSocketContext{env_.clock, env_.log, config.ws_origins});
        console.upgrade = std::bind_front(&web::ConsoleListener::upgrade, parts_->console.get());
        console.clients = [this](const ClientFilter& filter) {
            if (!ready_) return std::vector<ClientStatus>();
            std::vector<ClientStatus> page = parts_->server->clients(filter);
            if (parts_->kafka_server != nullptr) parts_->kafka_server->add_clients(filter, page);
            return page;
        };
    }
    const auto group_source = [this] {
        return ready_ && parts_->kafka_node != nullptr ? &parts_->office->groups() : nullptr;
    };
    const auto is_removed = [this] {
        return parts_->replica != nullptr && parts_->replica->is_removed();
    };
    parts_->admin = MORTAR_TRY(start_admin_server(admin_env_, *this, config.listen_admin,
                                                  AdminGate(config, parts_->auth, is_removed),
                                                  console, group_source));
    client_address_ = bound_address(config.listen_client, parts_->client_listener->port());
    admin_address_ = bound_address(config.listen_admin, parts_->admin->port());
    if (is_admin_port_exposed(config) && !config.admin_requires_token) {
        env_.log.warn("admin_is_open",
                      {{"addr", admin_address_}, {"advice", "set admin_requires_token"}});
    }
    return {};
}

void Broker::start_maintenance() {
    BrokerParts& parts = *parts_;
    parts.maintaining.spawn("broker.trim", [&parts](Fiber& fiber) { parts.trimmer->run(fiber); });
    const auto connection_count = [&parts] {
        return parts.server == nullptr ? 0 : parts.server->budgets().connection_count;
    };
    parts.sweeper = std::make_unique<StateSweeper>(
        env_, *parts.storage.metadata(), *parts.storage.partitions(),
        StateSweeper::Options{milliseconds(options_.config.kafka_producer_id_expiration_ms),
                              parts.account, connection_count});
    parts.maintaining.spawn("broker.sweep", [&parts](Fiber& fiber) { parts.sweeper->run(fiber); });
    parts.maintaining.spawn("broker.arrivals",
                            [&parts](Fiber& fiber) { parts.arrivals->run(fiber); });
    parts.maintaining.spawn("broker.tier", [&parts](Fiber& fiber) { parts.tier->run(fiber); });
    if (parts.links != nullptr)
        parts.maintaining.spawn("broker.witness",
                                [&parts](Fiber& fiber) { parts.tier->witness().run(fiber); });
    if (env_.objects != nullptr)
        parts.maintaining.spawn("broker.cold", [&parts](Fiber& fiber) { parts.cold->run(fiber); });
    parts.maintaining.spawn("broker.progress",
                            [&parts](Fiber& fiber) { parts.storage.record_progress(fiber); });
    parts.maintaining.spawn("broker.disk", [&parts](Fiber& fiber) { parts.monitor->run(fiber); });
    if (parts.reserving_disk.is_enabled())
        parts.maintaining.spawn("broker.spares",
                                [&parts](Fiber& fiber) { parts.keep_spare_files(fiber); });
}

Result<void> Broker::serve(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    parts.keeping.spawn("broker.topics",
                        [&keeper = *parts.storage.keeper()](Fiber& own) { keeper.run(own); });
    start_maintenance();
    if (format_max() == STORAGE_FORMAT_MAX)
        parts.maintaining.spawn("broker.settings",
                                [&parts](Fiber& own) { parts.sharer->run(own); });
    if (parts.permit.is_held()) {
        parts.maintaining.spawn("broker.permit", [this, &parts](Fiber& own) {
            parts.permit.use_up(own, env_, *parts.storage.promises());
        });
    }
    parts.replica->announce_members();
    if (is_cluster()) {
        parts.links->start(std::move(parts.peer_listener), *parts.guard);
        parts.maintaining.spawn("broker.stamps", [&parts](Fiber& own) { parts.guard->run(own); });
        parts.maintaining.spawn("broker.terms", [&parts](Fiber& own) { parts.forks->run(own); });
    }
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
        SessionContext{env_, *parts.native_terms, parts.auth, parts.frame_budget,
                       parts.traffic_quota(parts.memory.reserved_frame_bytes),
                       parts.memory.outbox_bytes, parts.memory.full_read_count, parts.account},
        std::move(parts.client_listener), options_.connection_count_max);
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
    if (parts.console != nullptr) {
        parts.accepting.spawn("broker.accept_console",
                              [&parts](Fiber& own) { parts.server->serve(own, *parts.console); });
    }
    if (parts.kafka_node != nullptr) {
        const SessionContext& native = parts.server->context();
        parts.kafka_server = std::make_unique<kafka::Server>(
            *parts.kafka_node,
            kafka::SharedWithNative{native.auth, native.frame_budget, native.frame_reserve,
                                    parts.server->budgets()});
        for (const BrokerParts::KafkaPort& port : parts.kafka_ports) {
            parts.accepting.spawn("broker.accept_kafka", [&parts, &port](Fiber& own) {
                parts.kafka_server->serve(own, *port.listener, port.name);
            });
        }
    }
    ready_ = true;
    env_.log.info("ready", {{"client", client_address_},
                            {"admin", admin_address_},
                            {"data", options_.config.data_dir},
                            {"version", MORTAR_VERSION},
                            {"leader_epoch",
                             std::to_string(parts.storage.promises()->promised_epoch().value)}});
    if (options_.on_ready) options_.on_ready();
    return {};
}

// From the outside in: what still runs may use everything that is not closed yet.
Result<void> Broker::shut_down(Fiber& fiber) {
    BrokerParts& parts = *parts_;
    // In a cluster another node goes on serving: what comes from now on is told so.
    if (is_cluster()) stop_playing(fiber);
    if (parts.ws_listener != nullptr) parts.ws_listener->close();
    if (parts.console != nullptr) parts.console->close();
    for (const BrokerParts::KafkaPort& port : parts.kafka_ports)
        port.listener->close();
    if (parts.server != nullptr) {
        parts.server->stop_accepting();
        parts.accepting.cancel_and_join(fiber);
        if (parts.kafka_server != nullptr) parts.kafka_server->drain(fiber);
        parts.server->drain(fiber);
    }
    if (parts.kafka_node != nullptr) parts.kafka_node->controller.stop(fiber);
    stop_playing(fiber);
    parts.maintaining.cancel_and_join(fiber);
    if (parts.storage.keeper() != nullptr) parts.storage.keeper()->stop();
    const Result<void> kept = parts.keeping.join(fiber);
    if (!kept.ok()) parts.keeping.cancel_and_join(fiber);
    Result<void> result = parts.storage.close(fiber);
    if (parts.guard != nullptr) {
        if (const std::optional<Error> outdated = parts.guard->verdict())
            result = first_error(parts.storage.promises()->become_blank(fiber), *outdated);
    }
    if (parts.admin != nullptr) parts.admin->stop(fiber);
    if (parts.client_listener != nullptr) parts.client_listener->close();
    if (options_.run_marker != nullptr) options_.run_marker->end_run(fiber);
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

void Broker::set_token_digests(const std::vector<FileToken>& tokens) {
    parts_->sharer->set_tokens(tokens);
}

void Broker::end_untrusted_connections() {
    parts_->end_revoked_connections();
}

}  // namespace mortar
