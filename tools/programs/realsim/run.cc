#include "tools/programs/realsim/run.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstdio>
#include <optional>

#include "io-sim/stack_pool.h"
#include "nemesis/nemesis.h"
#include "sim/base/broker_node.h"
#include "sim/base/phases.h"
#include "sim/checkers/checkers.h"
#include "sim/observe/log_views.h"
#include "sim/trace/explain.h"
#include "sim/trace/trace_probe.h"
#include "sim/workload/workload.h"
#include "tools/programs/bench/disk_probe.h"
#include "tools/programs/bench/http.h"
#include "tools/programs/realsim/cluster_stats.h"
#include "tools/programs/realsim/last_look.h"
#include "tools/programs/realsim/real_broker.h"

namespace mortar::realsim {
namespace {

using sim::SimNode;

// The simulated network adds at most so much to each way.
constexpr Duration POLL = microseconds(200);
constexpr Duration LOOK_EVERY = milliseconds(10);
constexpr Duration PROGRESS_EVERY = milliseconds(500);
constexpr Duration ASK_EVERY = milliseconds(100);
constexpr Duration UP_WITHIN = seconds(30);
constexpr std::uint64_t LEASE_MS_MAX = 2000;
constexpr std::uint64_t DURATION_S = 10;

// Real time is dear: three brokers, ten seconds, and no waiting for a long lease, unless somebody pins them.
std::map<std::string, std::uint64_t> with_defaults(const RealOptions& options) {
    std::map<std::string, std::uint64_t> pins = options.pins;
    const sim::Params drawn(options.seed, pins);
    pins.try_emplace("nodes", 3);
    pins.try_emplace("duration_s", DURATION_S);
    pins.try_emplace("lease_ms", std::min(drawn["lease_ms"], LEASE_MS_MAX));
    pins.try_emplace("segment_max_bytes",
                     std::max<std::uint64_t>(drawn["segment_max_bytes"], 1u << 20));
    pins.try_emplace("metadata_snapshot_records", 64);
    // They are there for the delivery model, which needs to see inside the brokers.
    pins.try_emplace("raw_consumers", 0);
    pins.try_emplace("jobs", 0);
    pins.try_emplace("producer_crowd", 0);
    pins.try_emplace("backlog_ms", 0);
    pins["latest_groups"] = 0;
    pins["long_ids"] = 0;
    return pins;
}

std::vector<const sim::Nemesis*> choose_families(const RealOptions& options,
                                                 std::uint64_t node_count) {
    const std::vector<std::string> known = real_nemeses(node_count);
    if (options.nemesis != "swarm" && options.nemesis != "all")
        return sim::parse_families(options.nemesis, options.seed).value();
    Rng rng(sim::stream_seed(options.seed, "realsim", "swarm"));
    const std::uint64_t chosen = options.nemesis == "all"
                                     ? UINT64_MAX
                                     : 1 + rng.below((std::uint64_t{1} << known.size()) - 1);
    std::vector<const sim::Nemesis*> families;
    for (std::size_t i = 0; i < known.size(); ++i) {
        if ((chosen >> i & 1) != 0) families.push_back(sim::find_nemesis(known[i]));
    }
    return families;
}

// Who answers PUBs with OK leads; tells whoever must know when that changes.
class OfficeWatch : public sim::Checker {
  public:
    using OnOk = std::function<void(sim::ConnId, LeaderEpoch)>;
    OfficeWatch(sim::Violations& violations, OnOk on_ok)
        : Checker(7, violations), on_ok_(std::move(on_ok)) {}
    void on_pub_ok(const sim::PubRequest& request, const wire::PubResult& result) override {
        on_ok_(request.conn, result.leader_epoch);
    }

  private:
    OnOk on_ok_;
};

class Run {
  public:
    Run(const RealOptions& options, sim::Trace& trace)
        : options_(options),
          trace_(trace),
          params_(options.seed, with_defaults(options)),
          violations_([this] { return world_.now(); }),
          tap_(checkers_),
          clients_{tap_, view_, {}},
          world_(options.seed, stacks_),
          probe_(world_, none_to_look_into_, trace) {}
    ~Run() {
        // Fibers first: they borrow everything else.
        workload_.reset();
        for (const auto& broker : brokers_) {
            broker->process().kill();
            if (broker->node().alive()) broker->node().kill();
        }
        if (options_.network != nullptr) options_.network->stop();
    }

    RealReport go() {
        const Result<void> up = set_up();
        if (!up.ok()) harness_fault_ = up.error().detail;
        if (goes_on()) {
            strain();
            heal_and_drain();
        }
        if (goes_on()) judge_level();
        if (goes_on()) stop_all();
        if (goes_on()) judge_the_data();
        return verdict();
    }

  private:
    bool goes_on() const { return harness_fault_.empty() && !violations_.any(); }

    // --- before the first client
    Result<void> set_up() {
        workspace_ = MORTAR_TRY(bench::Workspace::create(options_.base_folder, "realsim"));
        if (options_.network != nullptr) options_.network->start();
        const auto count = static_cast<std::size_t>(params_["nodes"]);
        for (std::size_t i = 0; i < count; ++i) {
            SimNode& node = world_.add_node(sim::broker_name(i, count));
            trace_.head.brokers.push_back(node.name());
            brokers_.push_back(
                MORTAR_TRY(RealBroker::create(node, i, options_, *workspace_, poller_, clients_)));
            admin_addresses_.push_back(brokers_.back()->process().admin_address());
            view_.durable.push_back(brokers_.back()->disk().durable_image());
        }
        faults_ = std::make_unique<sim::FaultRunner>(world_, fault_control());
        make_the_checkers();
        record();
        for (const auto& broker : brokers_) {
            MORTAR_TRY(broker->install());
            MORTAR_TRY(broker->launch(brokers_, params_));
            tell(broker->name(), "starts");
        }
        run_while([this] { return !are_up(); }, world_.now() + UP_WITHIN);
        if (!goes_on()) return {};
        if (!are_up()) {
            return make_error(ErrorCode::TIMED_OUT,
                              "the brokers do not serve within 30 s; the first says:\n" +
                                  brokers_.front()->process().log_tail());
        }
        return check_the_watch();
    }

    // Else what was not synced counts as durable, and checker 1 is too kind.
    Result<void> check_the_watch() const {
        for (const auto& broker : brokers_) {
            const Result<void> watched = broker->disk().check_watch();
            if (!watched.ok())
                return make_error(watched.error().code,
                                  broker->name() + ": " + watched.error().detail);
        }
        return {};
    }

    void make_the_checkers() {
        checkers_ = sim::make_checkers(view_, violations_);
        if (brokers_.size() > 1) {
            for (auto& checker : sim::make_replica_checkers(view_, violations_))
                checkers_.push_back(std::move(checker));
        }
        checkers_.push_back(std::make_unique<OfficeWatch>(
            violations_, [this](sim::ConnId conn, LeaderEpoch leader_epoch) {
                on_office(clients_.broker_of.at(conn), leader_epoch);
            }));
    }

    void record() {
        world_.network().set_send_hook([this](const sim::SendInfo& send, ByteSpan bytes) {
            // What the broker synced before it said this.
            if (RealBroker* broker = broker_of(*send.node)) record_syncs(*broker);
            probe_.on_send(send, bytes);
        });
        world_.network().set_receive_hook([this](const sim::SendInfo& receive, std::size_t bytes) {
            probe_.on_receive(receive, bytes);
        });
    }
    void record_syncs(RealBroker& broker) {
        for (const auto& [path, is_cut] : broker.disk().take_changed_logs()) {
            const std::optional<PartitionKey> log = sim::log_of_path(path);
            // Later segments may be gone too, and nobody told of that.
            if (is_cut && log) probe_.on_rewritten(broker.name(), *log, 0);
            probe_.on_synced(broker.name(), broker.disk().durable_image(), path);
        }
    }

    // --- real time
    template <class While>
    void run_while(While condition, MonoTime limit) {
        while (goes_on() && world_.now() < limit && condition()) {
            poller_.wait(POLL);
            world_.run_until(MonoTime{} + Duration{bench::now_ns() - began_ns_});
            probe_.look();
            mirror();
            show_progress();
        }
    }

    void mirror() {
        if (options_.network != nullptr) spoil_the_network();
        const bool looks_for_ends = world_.now() >= next_look_;
        if (looks_for_ends) next_look_ = world_.now() + LOOK_EVERY;
        for (const auto& broker : brokers_) {
            broker->mirror(world_.now());
            if (!looks_for_ends) continue;
            if (const std::optional<int> status = broker->take_end())
                on_process_end(*broker, *status);
        }
    }

    // The simulated ways between brokers carry nothing then; what is wrong with them is wrong with the real ones.
    void spoil_the_network() {
        for (const auto& from : brokers_) {
            for (const auto& to : brokers_) {
                if (from == to) continue;
                sim::PathFault fault = world_.network().path(from->node(), to->node());
                fault.is_blocked =
                    fault.is_blocked || !from->node().powered() || !to->node().powered();
                options_.network->set_fault(from->index(), to->index(), fault);
            }
        }
    }

    void show_progress() {
        if (!options_.shows_progress || world_.now() < next_progress_) return;
        next_progress_ = world_.now() + PROGRESS_EVERY;
        fmt::print(stderr, "\r\033[Kseed {}: {} s, {} PUBs acknowledged, {} faults", options_.seed,
                   (world_.now() - MonoTime{}).to_ms() / 1000, tap_.acked_pubs(),
                   faults_->fired_count());
    }

    // --- faults
    sim::FaultControl fault_control() {
        sim::FaultControl control;
        control.on_down = [this](SimNode& node) { on_down(node); };
        control.on_up = [this](SimNode& node) { on_up(node); };
        control.leader = [this] { return leader_ ? &brokers_[*leader_]->node() : nullptr; };
        control.restart = [this](SimNode& node) {
            RealBroker& broker = *broker_of(node);
            if (!node.alive() || broker.comes_back) return;
            tell(node.name(), "is asked to restart");
            broker.ask_to_restart();
        };
        control.on_wiped = [this](SimNode& node) {
            RealBroker& broker = *broker_of(node);
            broker.disk().wipe();
            const Result<void> installed = broker.install();
            if (!installed.ok()) harness_fault_ = installed.error().detail;
            for (auto& checker : checkers_)
                checker->on_disk_replaced(broker.index());
        };
        for (const auto& broker : brokers_)
            control.brokers.push_back(&broker->node());
        return control;
    }

    // Under load, with faults.
    void strain() {
        const Duration duration = seconds(static_cast<std::int64_t>(params_["duration_s"]));
        const MonoTime end = world_.now() + duration;
        workload_ = std::make_unique<sim::Workload>(world_, params_, end);
        workload_->set_on_death([this](SimNode& node, Duration back_after) {
            on_down(node);
            faults_->bring_back(node, back_after);
        });
        workload_->start();
        plan_the_faults(end);
        run_while([] { return true; }, end);
        if (goes_on()) tell("", "faults end");
    }

    void plan_the_faults(MonoTime end) {
        sim::FaultParameters parameters;
        parameters.begin = world_.now() + sim::FIRST_FAULT_AFTER;
        parameters.end = end;
        for (const auto& broker : brokers_)
            parameters.brokers.push_back(broker->name());
        for (const SimNode* node : workload_->nodes())
            parameters.clients.push_back(node->name());
        Rng rng = world_.stream("run", "victim");
        parameters.victim = brokers_[static_cast<std::size_t>(rng.below(brokers_.size()))]->name();
        const std::vector<const sim::Nemesis*> families =
            choose_families(options_, params_["nodes"]);
        wants_faults_ = !families.empty();
        for (const sim::Fault& fault : sim::plan_faults(families, options_.seed, parameters))
            world_.at(fault.at, [this, fault] { strike(fault); });
    }

    void strike(const sim::Fault& fault) {
        SimNode* node = fault.node == sim::LEADER_TARGET
                            ? (leader_ ? &brokers_[*leader_]->node() : nullptr)
                            : world_.find_node(fault.node);
        if (node == nullptr) return;
        RealBroker* broker = broker_of(*node);
        const bool loses_power = fault.family == "power" || fault.family == "wipe";
        // Before its proxy closes: it must not hear that from the network.
        if (broker != nullptr && node->alive() && (loses_power || fault.family == "kill")) {
            broker->kill();
            if (loses_power) {
                const BrokerDisk::Lost lost = broker->disk().lose_unsynced();
                tell(node->name(), fmt::format("loses {} bytes and {} names that were not synced",
                                               lost.bytes, lost.names));
            }
        }
        faults_->apply(fault);
    }

    bool has_disk_failed(RealBroker& broker) const {
        return std::ranges::any_of(faults_->history(), [&](const sim::Fault& fault) {
            return fault.node == broker.name() &&
                   (fault.family == "fsync-fail" || fault.family == "disk-full");
        });
    }

    RealBroker* broker_of(const SimNode& node) const {
        for (const auto& broker : brokers_) {
            if (&broker->node() == &node) return broker.get();
        }
        return nullptr;
    }

    void on_down(SimNode& node) {
        tell(node.name(), "down");
        RealBroker* broker = broker_of(node);
        if (broker == nullptr) return workload_->on_node_down(node);
        if (leader_ == broker->index()) leader_.reset();
        for (auto& checker : checkers_)
            checker->on_broker_down();
    }
    void on_up(SimNode& node) {
        tell(node.name(), "up");
        RealBroker* broker = broker_of(node);
        if (broker == nullptr) return workload_->on_node_up(node);
        const Result<void> started = broker->start_again();
        if (!started.ok()) harness_fault_ = started.error().detail;
    }

    void on_process_end(RealBroker& broker, int status) {
        const bool is_orderly = WIFEXITED(status) && WEXITSTATUS(status) == 0;
        const std::string how = WIFEXITED(status) ? fmt::format("exit {}", WEXITSTATUS(status))
                                                  : fmt::format("signal {}", WTERMSIG(status));
        tell(broker.name(), "ends: " + how);
        if (broker.is_asked_to_stop) {
            broker.ended = status;
            return judge(13, is_orderly, "a broker that is asked to stop ends in order", how);
        }
        if (workload_ == nullptr && WIFEXITED(status)) {
            harness_fault_ = broker.name() + " does not start: " + how + "; it says:\n" +
                             broker.process().log_tail();
            return;
        }
        // After a failure of its disk a broker may give up; a supervisor starts it again.
        if (!(broker.comes_back && is_orderly) && !(has_disk_failed(broker) && WIFEXITED(status))) {
            return judge(13, false, "the broker serves after every honest crash",
                         fmt::format("{}: {}; it says:\n{}", broker.name(), how,
                                     broker.process().log_tail()));
        }
        broker.node().kill();
        on_down(broker.node());
        faults_->bring_back(broker.node(),
                            broker.comes_back ? milliseconds(5) : sim::SUPERVISOR_WAITS);
    }

    // --- who leads, as answers to PUBs tell
    void on_office(std::size_t index, LeaderEpoch leader_epoch) {
        RealBroker& broker = *brokers_[index];
        sim::ReplicaView view;
        view.broker = index;
        view.life = broker.node().life();
        view.now = view.lease_until = world_.now();  // nobody outside knows its lease
        view.is_leader = true;
        view.leader_epoch = leader_epoch;
        for (auto& checker : checkers_) {
            if (checker->number() == 7) checker->on_replica_views({view});
        }
        if (leader_epoch <= leader_epoch_) return;
        leader_epoch_ = leader_epoch;
        leader_ = index;
        ++leader_count_;
        record_office(broker);
        // What the one before had under way may be forgotten, as if it had died.
        for (auto& checker : checkers_)
            checker->on_broker_down();
    }

    void record_office(const RealBroker& leader) {
        sim::TraceEvent role;
        role.kind = sim::TraceKind::ROLE;
        role.leader_epoch = leader_epoch_.value;
        // It leads since a first follower told it to have installed the epoch, if that could be heard.
        const auto installed = std::find_if(
            trace_.events.begin(), trace_.events.end(), [&](const sim::TraceEvent& event) {
                return event.is_message("INSTALLED") && event.to == leader.name() &&
                       event.leader_epoch == role.leader_epoch && event.until_us != sim::NEVER_US;
            });
        role.at_us = installed == trace_.events.end() ? (world_.now() - MonoTime{}).to_us()
                                                      : installed->until_us;
        for (const auto& broker : brokers_) {
            if (!broker->node().alive()) continue;
            const bool leads = broker.get() == &leader;
            role.node = broker->name();
            role.what = leads ? "in office" : "follower";
            role.to = leads ? std::string() : leader.name();
            trace_.add(role);
        }
    }

    // --- the end
    // Asks at most each ASK_EVERY; between, the last answer counts.
    const ClusterStats* stats() {
        if (world_.now() < next_question_) return stats_ ? &*stats_ : nullptr;
        next_question_ = world_.now() + ASK_EVERY;
        stats_.reset();
        for (const auto& broker : brokers_) {
            if (!broker->can_answer()) return nullptr;
            const Result<cli::HttpAnswer> health =
                bench::http_get(broker->process().admin_address(), "/healthz");
            if (!health.ok() || health->status != 200) return nullptr;
        }
        Result<ClusterStats> read = read_cluster_stats(admin_addresses_);
        if (read.ok()) stats_ = std::move(*read);
        return stats_ ? &*stats_ : nullptr;
    }
    bool are_up() { return stats() != nullptr; }
    bool is_drained() {
        return workload_->all_groups_joined() && stats() != nullptr && stats()->unsettled.empty();
    }

    void heal_and_drain() {
        run_while([this] { return !are_up(); }, world_.now() + sim::HEALED_SERVICE_WITHIN);
        if (!goes_on()) return;
        judge(13, are_up(), "all brokers serve within 30 s of the last fault", "they do not");
        const MonoTime limit = world_.now() + sim::DRAIN_WITHIN;
        run_while([this] { return !workload_->producers_done(); }, limit);
        if (!goes_on()) return;
        judge(13, workload_->producers_done(), "after the last fault every PUB is decided",
              "producers still wait");
        run_while([this] { return !is_drained(); }, limit);
        if (!goes_on()) return;
        judge(13, is_drained(), "after the last fault groups settle everything",
              stats_ ? stats_->unsettled : "nobody leads, or not all groups have joined");
        if (!goes_on()) return;
        drained_ = *stats_;
        for (const std::string& failure : workload_->failures())
            judge(13, false, "clients get through after every honest crash", failure);
        workload_->finish_consumers();
        run_while([this] { return !workload_->consumers_done(); },
                  world_.now() + sim::LEAVE_WITHIN);
        if (!goes_on()) return;
        judge(13, workload_->consumers_done(), "consumers leave within 30 s", "they do not");
    }

    void judge_level() {
        const auto is_level = [this] { return stats() != nullptr && stats()->behind.empty(); };
        run_while([&] { return !is_level(); }, world_.now() + sim::CATCH_UP_WITHIN);
        if (!goes_on()) return;
        judge(13, is_level(), "after the last fault every broker catches up",
              stats_ ? stats_->behind : "nobody leads");
    }

    void stop_all() {
        for (const auto& broker : brokers_) {
            tell(broker->name(), "is asked to stop");
            broker->ask_to_stop();
        }
        const auto have_ended = [this] {
            return std::all_of(brokers_.begin(), brokers_.end(),
                               [](const auto& broker) { return broker->ended.has_value(); });
        };
        run_while([&] { return !have_ended(); }, world_.now() + sim::STOP_WITHIN);
        if (!goes_on()) return;
        judge(13, have_ended(), "a broker that is asked to stop ends", "it does not");
    }

    // Everything is synced now.
    void judge_the_data() {
        look_at_the_data(brokers_, drained_, workload_->groups(), checkers_);
        std::map<GroupId, std::uint64_t> letters = count_letters(*brokers_.front(), drained_);
        for (const GroupStats& group : drained_.groups) {
            const std::uint64_t found = letters[group.view.group_id];
            judge(19, found == group.dead_letters, "every dead message has its letter",
                  fmt::format("{}: {} dead, {} letters", group.view.group, group.dead_letters,
                              found));
        }
    }

    void judge(int checker, bool is_kept, const char* promise, const std::string& seen) {
        ++report_.checks[checker];
        if (!is_kept) violations_.report(checker, promise, seen);
    }

    void tell(const std::string& node, const std::string& event) {
        probe_.on_story(node.empty() ? event : node + " " + event);
    }

    std::map<std::string, std::uint64_t> parameters() const {
        std::map<std::string, std::uint64_t> shown;
        for (const auto& [name, meaning] : real_parameters())
            shown[name] = params_[name];
        return shown;
    }

    // The ledger of deliveries speaks of groups by number; the leader knows their names.
    bool name_the_groups() {
        if (drained_.groups.empty()) {
            Result<ClusterStats> now = read_cluster_stats(admin_addresses_);
            if (now.ok()) drained_ = std::move(*now);
        }
        for (const GroupStats& group : drained_.groups)
            probe_.name_group(group.view.group_id, group.view.group, group.view.topic_id);
        return !drained_.groups.empty() || tap_.acked_messages() == 0;
    }
    void fill_trace() {
        trace_.head.seed = options_.seed;
        trace_.head.parameters = report_.parameters;
        trace_.head.repeat = options_.repeat;
        // Without what brokers say to each other, or whose ACK the ledger means, an explanation would accuse the innocent.
        const bool knows_all =
            violations_.any() && options_.network == nullptr && name_the_groups();
        probe_.finish(faults_ == nullptr ? std::vector<sim::Fault>() : faults_->history(),
                      report_.violations);
        if (knows_all) trace_.head.because = sim::explain(trace_);
    }

    RealReport verdict() {
        if (options_.shows_progress) fmt::print(stderr, "\r\033[K");
        report_.seed = options_.seed;
        report_.simulated_ms = (world_.now() - MonoTime{}).to_ms();
        report_.acked_pubs = tap_.acked_pubs();
        report_.acked_messages = tap_.acked_messages();
        if (faults_ != nullptr) report_.faults = faults_->fired();
        report_.parameters = parameters();
        report_.rare[sim::ELECTED_AGAIN] = leader_count_ > 0 ? leader_count_ - 1 : 0;
        for (const auto& checker : checkers_) {
            if (checker->checks() > 0) report_.checks[checker->number()] += checker->checks();
        }
        report_.violations = violations_.all();
        fill_trace();
        if (const Result<void> watched = check_the_watch(); goes_on() && !watched.ok())
            harness_fault_ = watched.error().detail;
        if (!harness_fault_.empty()) {
            report_.exit_code = sim::EXIT_HARNESS;
            report_.violations.push_back({0, "a run can be made", harness_fault_, world_.now()});
        } else if (violations_.any()) {
            report_.exit_code = sim::EXIT_VIOLATION;
        } else if (report_.acked_pubs == 0 ||
                   (params_["groups"] > 0 && report_.acked_messages == 0) ||
                   (wants_faults_ && faults_->fired_count() == 0)) {
            report_.exit_code = sim::EXIT_VACUOUS;
        }
        RealReport report{report_, {}};
        if (workspace_ != nullptr && (options_.keeps_data || report_.exit_code != 0)) {
            workspace_->keep();
            report.kept_folder = workspace_->path();
        }
        return report;
    }

    const RealOptions& options_;
    sim::Trace& trace_;
    sim::Params params_;
    sim::RunReport report_;
    std::int64_t began_ns_ = bench::now_ns();
    sim::HeapStackPool stacks_;
    std::unique_ptr<bench::Workspace> workspace_;
    Poller poller_;
    sim::Violations violations_;
    sim::WorldView view_;
    std::vector<std::unique_ptr<sim::Checker>> checkers_;
    sim::Tap tap_;
    ClientConnections clients_;
    sim::SimWorld world_;
    const sim::TraceProbe::Brokers none_to_look_into_;
    sim::TraceProbe probe_;
    std::vector<std::unique_ptr<RealBroker>> brokers_;
    std::vector<std::string> admin_addresses_;
    std::unique_ptr<sim::Workload> workload_;
    std::unique_ptr<sim::FaultRunner> faults_;
    std::optional<std::size_t>
        leader_;  // who answered a PUB in the newest leader_epoch, while it lives
    LeaderEpoch leader_epoch_;
    std::uint64_t leader_count_ = 0;
    std::optional<ClusterStats> stats_;
    ClusterStats drained_;  // when every group had settled everything
    bool wants_faults_ = false;
    MonoTime next_look_;
    MonoTime next_question_;
    MonoTime next_progress_;
    std::string harness_fault_;
};

}  // namespace

RealReport run_real(const RealOptions& options, sim::Trace& trace) {
    return Run(options, trace).go();
}

}  // namespace mortar::realsim
