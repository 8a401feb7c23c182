#include "sim/run/run.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <deque>
#include <memory>
#include <optional>
#include <set>

#include "core/base/assert.h"
#include "nemesis/nemesis.h"
#include "sim/checkers/model_checker.h"
#include "sim/observe/disk_watch.h"
#include "sim/observe/group_views.h"
#include "sim/observe/log_views.h"
#include "sim/observe/metadata_reader.h"
#include "sim/observe/peer_tap.h"
#include "sim/observe/rare_events.h"
#include "sim/observe/rare_watch.h"
#include "sim/observe/tap.h"
#include "sim/run/broker_node.h"
#include "sim/run/fault_plan.h"
#include "sim/run/low_disks.h"
#include "sim/run/params.h"
#include "sim/run/personality.h"
#include "sim/run/phases.h"
#include "sim/trace/trace_probe.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

constexpr Duration VIEW_EVERY = milliseconds(250);
constexpr Duration WALL_JUMP_MAX = seconds(24 * 3600);
constexpr Duration FIRST_LEADER_PATIENCE = seconds(15);
constexpr Duration FIRST_LEADER_RESPITE = seconds(5);
constexpr std::size_t STORY_LINES_MAX = 60;
constexpr std::uint64_t STEPS_MAX =
    20'000'000;  // a broker; a run that never ends is a harness fault

// MORTAR_SOMETIMES, MORTAR_ASSERT and alarms reach the run through these; one run at a time in a process.
struct Current {
    std::function<void(const char* name)> on_rare;
    const SimWorld* world = nullptr;
    std::uint64_t seed = 0;
    const std::uint64_t* events = nullptr;
    std::function<void(const void* log, Alarm, std::string_view detail)> on_alarm = nullptr;
};
Current g_current;

void count_rare(const char* name) {
    if (g_current.on_rare) g_current.on_rare(name);
}
void assert_context(char* text, unsigned long size) {
    std::snprintf(
        text, size, "seed %llu at %lld us", static_cast<unsigned long long>(g_current.seed),
        g_current.world == nullptr ? 0LL
                                   : static_cast<long long>(g_current.world->now().ns / 1000));
}

class Run {
  public:
    Run(const RunOptions& options, StackPool& stacks)
        : options_(options),
          params_(options.seed, options.pins),
          steps_max_(options.steps_max != 0 ? options.steps_max : STEPS_MAX * params_["nodes"]),
          world_(options.seed, stacks),
          faults_end_(MonoTime{} + SETUP + faults_last(params_)),
          violations_([this] { return world_.now(); }),
          brokers_(make_brokers()),
          checkers_(make_checkers(view_, violations_)),
          logs_(view_, brokers_, checkers_),
          tap_(checkers_),
          workload_(world_, params_, faults_end_),
          faults_(world_, fault_control()) {
        if (options.trace != nullptr) {
            for (const auto& broker : brokers_)
                options.trace->head.brokers.push_back(broker->name());
            probe_.emplace(world_, brokers_, *options.trace);
        }
        g_current = {[this](const char* name) { on_rare(name); }, &world_, options.seed,
                     &report_.events};
        g_current.on_alarm = std::bind_front(&Run::on_alarm, this);
        set_sometimes_hook(count_rare);
        set_alarm_hook([](const void* log, Alarm alarm, std::string_view detail) {
            g_current.on_alarm(log, alarm, detail);
        });
        set_assert_context(assert_context);
        checkers_.push_back(workload_.make_handler_checker(
            violations_, options.nemesis != "none" || !options.script.empty()));
        checkers_.push_back(workload_.make_library_checker(violations_, view_));
        checkers_.push_back(make_model_checker(brokers_, params_, view_, violations_));
        if (!is_cluster()) return;
        view_.has_deleted = [this](std::size_t broker, PartitionKey key) {
            return brokers_[broker]->has_deleted(key);
        };
        view_.applied = [this](std::size_t broker) { return brokers_[broker]->applied(); };
        view_.has_lost_disk = [this](std::size_t broker) {
            return faults_.has_lost_disk(brokers_[broker]->node());
        };
        checkers_.push_back(make_vote_checker(view_, violations_));
        for (auto& checker : make_replica_checkers(view_, violations_))
            checkers_.push_back(std::move(checker));
        for (auto& checker : make_election_checkers(view_, violations_))
            checkers_.push_back(std::move(checker));
    }
    ~Run() {
        for (const auto& broker : brokers_) {
            if (broker->node().alive()) broker->node().kill();
            broker->drop_broker();
        }
        world_.set_log_sink(nullptr);
        set_sometimes_hook(nullptr);
        set_alarm_hook(nullptr);
        set_assert_context(nullptr);
        g_current = {};
    }

    RunReport go() {
        prepare();
        for (const auto& broker : brokers_)
            start(*broker);
        workload_.start();
        plan_the_faults();
        run_while([this] { return world_.now() < faults_end_; }, faults_end_);
        tell("faults end");
        heal_and_drain();
        if (is_cluster() && !violations_.any()) judge_replicas();
        if (!violations_.any()) stop_gracefully();
        if (!violations_.any()) look_for_the_last_time();
        return verdict();
    }

  private:
    bool is_cluster() const { return brokers_.size() > 1; }

    // --- the world
    std::vector<std::unique_ptr<BrokerNode>> make_brokers() {
        const auto count = static_cast<std::size_t>(params_["nodes"]);
        std::vector<std::unique_ptr<BrokerNode>> brokers;
        for (std::size_t i = 0; i < count; ++i) {
            SimNode& node = world_.add_node(broker_name(i, count));
            brokers.push_back(std::make_unique<BrokerNode>(
                node, i, params_,
                [this](BrokerNode& broker, const Result<void>& ended) { on_end(broker, ended); }));
            view_.durable.push_back(brokers.back()->durable_image());
            DiskWatchEvents events;
            events.tell = [this](const std::string& event) { tell(event); };
            events.on_crashed = [this](SimNode& crashed) {
                on_down(crashed);
                faults_.bring_back(crashed, milliseconds(20));
            };
            events.on_rewritten = [this, i](const std::string& path) { on_rewritten(i, path); };
            events.on_done = [this, i](const DiskOperation& done) { on_disk(*brokers_[i], done); };
            events.on_truncated = [this, i](const std::string& path) {
                if (log_of_path(path)) rare_watch_.on_truncated(i);
            };
            watches_.push_back(std::make_unique<DiskWatch>(node, options_, report_, violations_,
                                                           std::move(events)));
        }
        return brokers;
    }

    FaultControl fault_control() {
        FaultControl control;
        control.on_down = [this](SimNode& node) { on_down(node); };
        control.on_up = [this](SimNode& node) { on_up(node); };
        control.leader = [this] {
            BrokerNode* leading = leader();
            return leading == nullptr ? nullptr : &leading->node();
        };
        control.restart = [this](SimNode& node) { restart_gracefully(*broker_of(node)); };
        control.install = [this](SimNode& node, std::uint64_t peer_version) {
            tell(fmt::format("{} gets the release of peer protocol {}", node.name(), peer_version));
            broker_of(node)->peer_version = static_cast<std::uint16_t>(peer_version);
        };
        control.on_rot = [this](SimNode& node, const std::string& path) {
            tell(node.name() + " rots: " + path);
            if (const auto key = log_of_path(path))
                view_.rotten.insert({broker_of(node)->index(), *key});
            if (path.starts_with("metadata/"))
                view_.rotten.insert({broker_of(node)->index(), METADATA_LOG});
            for (auto& checker : checkers_)
                checker->on_rot(broker_of(node)->index());
        };
        control.is_blank = [this](SimNode& node) {
            return !read_state(broker_of(node)->durable_image());
        };
        control.on_wiped = [this](SimNode& node) {
            BrokerNode& broker = *broker_of(node);
            broker.on_wiped();
            std::erase_if(view_.rotten,
                          [&broker](const auto& copy) { return copy.first == broker.index(); });
            for (auto& checker : checkers_)
                checker->on_disk_replaced(broker.index());
        };
        for (const auto& broker : brokers_)
            control.brokers.push_back(&broker->node());
        return control;
    }

    BrokerNode* broker_of(const SimNode& node) const {
        for (const auto& broker : brokers_) {
            if (&broker->node() == &node) return broker.get();
        }
        return nullptr;
    }

    void prepare() {
        Rng rng = world_.stream("run", "personality");
        for (const auto& broker : brokers_) {
            broker->node().disk().set_speed(disk_speed(params_, rng));
            broker->node().disk().set_write_backs(params_["write_back_per_mille"]);
        }
        world_.network().set_speed(net_speed(params_));
        if (options_.log) {
            world_.set_log_sink([this](const SimNode& node, LogLevel, std::string_view line) {
                fmt::print(stderr, "{:>10} {} {}\n", world_.now().ns / 1000, node.name(), line);
            });
        }
        world_.network().set_send_hook(
            [this](const SendInfo& send, ByteSpan bytes) { on_send(send, bytes); });
        if (probe_) {
            world_.network().set_receive_hook([this](const SendInfo& receive, std::size_t bytes) {
                probe_->on_receive(receive, bytes);
            });
        }
        for (const auto& broker : brokers_)
            broker->install();
        world_.run_for(SETUP);
        for (std::size_t i = 0; i < watches_.size(); ++i)
            watches_[i]->start(i == options_.crash.broker);
        workload_.set_on_death([this](SimNode& node, Duration back_after) {
            on_down(node);
            faults_.bring_back(node, back_after);
        });
        schedule_view();
        schedule_low_disks(world_, params_, faults_end_);
        Rng jumps = world_.stream("run", "wall_jumps");
        for (std::uint64_t i = 0; i < params_["wall_jumps"]; ++i) {
            const std::int64_t at_ms = jumps.between(SETUP.to_ms(), faults_end_.ns / 1'000'000);
            const Duration offset =
                milliseconds(jumps.between(-WALL_JUMP_MAX.to_ms(), WALL_JUMP_MAX.to_ms()));
            SimNode& node = brokers_[i % brokers_.size()]->node();
            world_.at(MonoTime{} + milliseconds(at_ms), [this, offset, &node] {
                tell("the wall clock of " + node.name() + " jumps");
                node.clock().set_wall_offset(offset);
            });
        }
        Rng restarts = world_.stream("run", "restarts");
        for (std::uint64_t i = 0; i < params_["graceful_restarts"]; ++i) {
            const std::int64_t at_ms =
                restarts.between((SETUP + FIRST_FAULT_AFTER).to_ms(), faults_end_.ns / 1'000'000);
            BrokerNode& broker = *brokers_[i % brokers_.size()];
            world_.at(MonoTime{} + milliseconds(at_ms),
                      [this, &broker] { restart_gracefully(broker); });
        }
    }

    void plan_the_faults() {
        std::vector<std::string> clients;
        for (const SimNode* node : workload_.nodes())
            clients.push_back(node->name());
        FaultPlan plan = plan_run(options_, params_, std::move(clients));
        view_.clocks_keep_margin = plan.clocks_keep_margin;
        disks_fail_ = plan.disks_fail;
        if (is_cluster()) {
            world_.at(faults_end_, [this] {
                for (const auto& broker : brokers_)
                    broker->node().clock().set_drift_ppm(0);
            });
        }
        report_.schedule = std::move(plan.schedule);
        faults_.schedule(report_.schedule);
    }
    // A cluster gets one pause in its faults, should the first start still not have succeeded by the middle of a run.
    void help_the_first_start() {
        if (!is_cluster() || is_followed_ || world_.now() < MonoTime{} + FIRST_LEADER_PATIENCE)
            return;
        if (std::exchange(had_respite_, true) || params_[SCENARIO_VERSION_PARAMETER] == 1) return;
        faults_.skip_until(world_.now() + FIRST_LEADER_RESPITE);
    }

    void on_send(const SendInfo& send, ByteSpan bytes) {
        if (probe_) probe_->on_send(send, bytes);
        ++report_.events;
        const bool is_of_broker = broker_of(*send.node) != nullptr;
        if (is_cluster() && is_of_peer_port(send)) {
            if (is_of_broker) on_peer_bytes(send, bytes);
            return;
        }
        if (is_of_broker) {
            if (is_cluster()) view_replicas();
            view_.broker_of.emplace(send.conn_id, broker_of(*send.node)->index());
            tap_.on_broker_bytes(send.conn_id, bytes);
        } else {
            tap_.on_client_bytes(send.conn_id, bytes);
        }
        open_connections_.insert(send.conn_id);
    }
    static bool is_of_peer_port(const SendInfo& send) {
        static const std::string PORT = ":" + std::to_string(PEER_PORT);
        return send.local_address.ends_with(PORT) || send.peer_address.ends_with(PORT);
    }
    void on_peer_bytes(const SendInfo& send, ByteSpan bytes) {
        std::size_t to = STRANGER;
        for (const auto& broker : brokers_) {
            if (send.peer_address.starts_with(broker->name())) to = broker->index();
        }
        peer_tap_.on_bytes({send.conn_id, broker_of(*send.node)->index(), to, world_.now(),
                            send.node->life(), send.node->clock().drift_ppm()},
                           bytes);
    }
    void on_peer_frame(const PeerFrameSent& frame) {
        for (auto& checker : checkers_)
            checker->on_peer_frame(frame);
        // A leader sends one in the instant in which it takes office.
        if (frame.op == peer::Op::HEARTBEAT) view_replicas();
        faults_.on_moment(brokers_[frame.from]->node(), {peer::op_name(frame.op)});
    }

    void on_alarm(const void* log, Alarm alarm, std::string_view detail) {
        for (const auto& broker : brokers_) {
            if (&broker->node().env().log != log) continue;
            for (auto& checker : checkers_)
                checker->on_alarm(broker->index(), alarm, detail);
        }
    }

    void on_rare(const char* name) {
        ++report_.rare[name];
        if (!is_ambush_moment(name, params_[SCENARIO_VERSION_PARAMETER])) return;
        for (const auto& broker : brokers_) {
            if (broker->node().scheduler().current() != nullptr)
                faults_.on_moment(broker->node(), {name});
        }
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) {
        const bool is_sync = done.op == DiskOp::SYNC_DATA || done.op == DiskOp::SYNC_FOLDER;
        if (probe_ && is_sync)
            probe_->on_synced(broker.name(), broker.durable_image(), std::string(done.path));
        if (done.op == DiskOp::WRITE || done.op == DiskOp::RENAME || done.op == DiskOp::REMOVE)
            faults_.on_moment(broker.node(), {disk_op_name(done.op), done.path, done.fiber});
        if (done.op != DiskOp::SYNC_FOLDER && done.op != DiskOp::RENAME) return;
        const auto key = log_of_folder(done.path);
        if (!key) return;
        for (auto& checker : checkers_) {
            if (done.op == DiskOp::RENAME) {
                checker->on_log_removed(broker.index(), *key);
            } else {
                checker->on_log_folder_synced(broker.index(), *key);
            }
        }
    }
    void on_rewritten(std::size_t broker, const std::string& path) {
        const auto key = log_of_path(path);
        const auto base = base_of_segment(path);
        if (probe_ && key && base) probe_->on_rewritten(brokers_[broker]->name(), *key, *base);
        if (!key || !base) return;
        for (auto& checker : checkers_)
            checker->on_log_rewritten(broker, *key);
    }

    template <class While>
    void run_while(While goes_on, MonoTime limit) {
        while (!violations_.any() && goes_on() && world_.now() < limit) {
            if (!world_.step(limit)) {
                world_.run_until(limit);
                break;
            }
            if (probe_) probe_->look();
            if (world_.step_count() > steps_max_) {
                harness_fault_ = "the run does not end";
                return;
            }
        }
    }

    // --- the brokers' lives
    void start(BrokerNode& broker) {
        tell(broker.name() + " starts");
        rare_watch_.on_start(broker.index());
        MORTAR_SOMETIMES(has_unsynced_metadata_log(broker.cached_image(), broker.durable_image()),
                         "run: a start finds a metadata log whose name is not durable");
        broker.start();
    }

    void on_end(BrokerNode& broker, const Result<void>& ended) {
        if (ended.ok() && broker.stopping && broker.restart_asked)
            return start_again(broker, milliseconds(5));
        const std::string how =
            ended.ok() ? std::string("without an error") : ended.error().to_string();
        const bool may_give_up =
            disks_fail_ || faults_.fired().contains("fsync-fail");  // by an ambush
        if (may_give_up && !(ended.ok() && broker.stopping)) {
            // A supervisor starts again what gave up.
            tell(broker.name() + " stopped: " + how);
            broker.restart_asked = true;
            return start_again(broker, SUPERVISOR_WAITS);
        }
        if (!ended.ok() || !broker.stopping)
            report(13, "the broker serves after every honest crash", "it stopped: " + how);
        broker.stopped = ended;
    }

    // SIGTERM and a new process; nothing when it is down or not up yet.
    void restart_gracefully(BrokerNode& broker) {
        if (!broker.serving || broker.stopping || broker.broker() == nullptr) return;
        tell(broker.name() + " is asked to restart");
        MORTAR_SOMETIMES(true, "graceful restart");
        broker.restart_asked = true;
        broker.stop();
    }
    void start_again(BrokerNode& broker, Duration delay) {
        world_.after(delay, [this, &broker] {
            // A crash may have been faster.
            if (!broker.restart_asked) return;
            broker.node().kill();
            on_down(broker.node());
            faults_.bring_back(broker.node(), milliseconds(5));
        });
    }

    void on_down(SimNode& node) {
        tell(node.name() + " down");
        BrokerNode* broker = broker_of(node);
        if (broker == nullptr) return workload_.on_node_down(node);
        if (office_ && office_->broker == broker) office_.reset();
        went_down_ = true;
        ++report_.broker_restarts;
        rare_watch_.on_down(broker->index(), broker->is_ready());
        broker->on_down();
        watches_[broker->index()]->on_down();
        for (auto& checker : checkers_)
            checker->on_broker_down();
        end_dead_connections();
    }
    void on_up(SimNode& node) {
        tell(node.name() + " up");
        BrokerNode* broker = broker_of(node);
        if (broker == nullptr) return workload_.on_node_up(node);
        start(*broker);
    }

    // A connection is over once no end can say anything on it.
    void end_dead_connections() {
        const std::vector<std::uint64_t> live = world_.network().connections();
        for (auto at = open_connections_.begin(); at != open_connections_.end();) {
            if (std::binary_search(live.begin(), live.end(), *at)) {
                ++at;
            } else {
                tap_.on_end(*at);
                at = open_connections_.erase(at);
            }
        }
    }

    // --- who leads
    struct Office {
        BrokerNode* broker = nullptr;
        LeaderEpoch leader_epoch;
    };
    bool serving() const { return office_.has_value(); }

    // Of several that think so the newest; a broker that is alone does once the run has seen it serve.
    BrokerNode* leader() const {
        BrokerNode* newest = nullptr;
        // Who was deposed may not know it yet.
        LeaderEpoch leader_epoch = newest_epoch_;
        for (const auto& broker : brokers_) {
            if (!broker->serving) continue;
            const ReplicaView view = broker->replica_view();
            if (!view.is_leader || view.leader_epoch < leader_epoch) continue;
            newest = broker.get();
            leader_epoch = view.leader_epoch;
        }
        return newest;
    }

    void view_replicas() {
        replica_views_.clear();
        for (const auto& broker : brokers_) {
            if (broker->is_ready()) replica_views_.push_back(broker->replica_view());
        }
        for (auto& checker : checkers_)
            checker->on_replica_views(replica_views_);
        rare_watch_.on_replica_views(replica_views_);
    }

    // Brokers of two releases serve, and one of them leads.
    bool is_mixed() const {
        std::set<std::uint16_t> versions;
        for (const auto& broker : brokers_) {
            if (broker->serving) versions.insert(broker->running_peer_version());
        }
        return versions.size() > 1;
    }

    // --- views
    void schedule_view() {
        world_.after(VIEW_EVERY, [this] {
            look();
            for (auto& checker : checkers_)
                checker->on_idle();
            schedule_view();
        });
    }

    void look() {
        help_the_first_start();
        end_dead_connections();
        if (is_cluster()) view_replicas();
        for (const auto& broker : brokers_) {
            if (!broker->is_ready() || broker->serving) continue;
            broker->serving = true;
            tell(broker->name() + " serves");
        }
        BrokerNode* leading = leader();
        if (leading == nullptr) {
            if (world_.now() <= faults_end_) report_.leaderless_ms += VIEW_EVERY.to_ms();
            office_.reset();
            return;
        }
        if (!leading->is_ready()) return;  // it is about to stop
        MORTAR_SOMETIMES(is_mixed(), MIXED_CLUSTER);
        const ReplicaView office = leading->replica_view();
        const LeaderEpoch leader_epoch = office.leader_epoch;
        newest_epoch_ = std::max(newest_epoch_, leader_epoch);
        const bool is_new =
            !office_ || office_->broker != leading || office_->leader_epoch != leader_epoch;
        if (is_new) take_office(*leading, leader_epoch);
        for (const GroupView& view : group_views(*leading->broker(), office)) {
            for (auto& checker : checkers_)
                checker->on_group_view(view);
        }
    }

    void take_office(BrokerNode& broker, LeaderEpoch leader_epoch) {
        office_ = Office{&broker, leader_epoch};
        ++report_.leader_terms;
        if (is_cluster()) {
            MORTAR_SOMETIMES(is_followed_, ELECTED_AGAIN);
            is_followed_ = true;
            tell(fmt::format("{} leads in leader_epoch {}", broker.name(), leader_epoch.value));
            // What the one before had under way may be forgotten, as if it had died.
            for (auto& checker : checkers_)
                checker->on_broker_down();
        }
        for (auto& checker : checkers_)
            checker->on_broker_up();
        logs_.note(*broker.broker());
        logs_.show(broker, broker.cached_image());
    }

    // --- the end
    // A broker that ends in good order, to start anew, serves no more: what it shows is not its last word.
    bool is_up() const { return serving() && all_serve() && !office_->broker->restart_asked; }

    void judge_service() {
        run_while([this] { return !is_up(); }, world_.now() + HEALED_SERVICE_WITHIN);
        if (violations_.any()) return;
        judge_liveness(is_up(), "the broker serves within 30 s of the last fault", "it does not");
    }

    void heal_and_drain() {
        MORTAR_SOMETIMES(serving() && office_->broker->restart_asked,
                         "drain: the leader is restarting when the faults end");
        judge_service();
        if (violations_.any()) return;
        const MonoTime limit = world_.now() + DRAIN_WITHIN;
        run_while([this] { return !workload_.producers_done(); }, limit);
        if (violations_.any()) return;
        judge_liveness(workload_.producers_done(), "after the last fault every PUB is decided",
                       "producers still wait: " + all_fiber_names());
        run_while([this] { return !drained(); }, limit);
        if (violations_.any()) return;
        judge_liveness(drained(), "after the last fault groups settle everything", drain_state(),
                       leader() == nullptr ? Subject{} : first_unsettled(*leader()->broker()));
        if (violations_.any()) return;
        // office_ is as old as the last look, and a deposed leader lacks what its successor has acknowledged.
        BrokerNode& leading = *leader();
        MORTAR_SOMETIMES(&leading != office_->broker, "drain: it ends just after a failover");
        // What a closed connection still had on its way may be published after this, when the consumers are gone.
        logs_.note(*leading.broker());
        logs_.show(leading, leading.cached_image());
        drained_ends_ = logs_.last_sequences();
        for (const std::string& failure : workload_.failures()) {
            report(13, "clients get through after every honest crash", failure);
        }
        workload_.finish_consumers();
        run_while([this] { return !workload_.consumers_done(); }, world_.now() + LEAVE_WITHIN);
        if (violations_.any()) return;
        judge_liveness(workload_.consumers_done(), "consumers leave within 30 s", "they do not");
        const auto is_compacting = [this] {
            return leader() == nullptr || is_ledger_moving(*leader()->broker());
        };
        run_while(is_compacting, world_.now() + HEALED_SERVICE_WITHIN);
        if (violations_.any()) return;
        judge_liveness(!is_compacting(), "a compaction of the ledger ends", "its old log stays");
    }

    // Of a group whose first SUB is still to come nothing is known, and nothing would be missing.
    bool drained() {
        BrokerNode* leading = serving() ? leader() : nullptr;
        if (leading == nullptr || !is_drained(*leading->broker())) return false;
        MORTAR_SOMETIMES(!workload_.all_groups_joined(),
                         "drain: all is settled, but a group has not joined yet");
        return workload_.all_groups_joined();
    }
    std::string drain_state() {
        BrokerNode* leading = leader();
        if (leading == nullptr) return "nobody leads";
        return (workload_.all_groups_joined() ? "" : "not all groups have joined; ") +
               describe_groups(*leading->broker());
    }

    // Each broker has its time to catch up; then all copies are compared.
    void judge_replicas() {
        const MonoTime limit = world_.now() + CATCH_UP_WITHIN;
        while (!violations_.any() && world_.now() < limit && !replicas_are_level())
            run_while([] { return true; }, std::min(limit, world_.now() + VIEW_EVERY * 2));
        if (violations_.any()) return;
        judge_liveness(replicas_are_level(), "after the last fault every broker catches up",
                       "it does not: " + logs_.describe() + followers_behind());
        if (violations_.any() || !serving()) return;
        view_.rotten.clear();  // all copies are whole again
        logs_.compare();
    }
    // Leaves the leader's last sequences behind.
    bool replicas_are_level() {
        BrokerNode* leading = leader();
        if (leading == nullptr) return false;
        logs_.note(*leading->broker());
        logs_.show(*leading, leading->cached_image());
        if (!logs_.are_level()) return false;
        MORTAR_SOMETIMES(!std::ranges::all_of(leading->broker()->replica_status().followers,
                                              &FollowerStatus::is_installed),
                         "drain: a follower's logs are long enough, but it is not installed");
        return followers_behind().empty();
    }
    // Whom the leader has not taken in, or who has not confirmed everything. Such a copy may end with records of a term that
    // is over: nobody committed them, they are cut when it is installed, and until then they count as many as the leader's.
    std::string followers_behind() const {
        BrokerNode* leading = leader();
        if (leading == nullptr) return "nobody leads; ";
        std::string text;
        for (const FollowerStatus& follower : leading->broker()->replica_status().followers) {
            if (follower.is_installed && follower.lag_records == 0) continue;
            text += fmt::format("node {} {}; ", follower.node_id.value,
                                follower.is_installed ? "lags" : "is not installed");
        }
        return text;
    }

    // A planned crash may come this late too; then it is asked again in its next life.
    void stop_gracefully() {
        while (!all_stopped() && !violations_.any()) {
            judge_service();
            if (violations_.any()) return;
            look();
            if (!serving()) continue;
            logs_.note(*office_->broker->broker());
            logs_.show(*office_->broker, office_->broker->cached_image());
            for (auto& checker : checkers_)
                checker->on_end(drained_ends_, workload_.groups());
            went_down_ = false;
            for (const auto& broker : brokers_) {
                tell(broker->name() + " is asked to stop");
                broker->stop();
            }
            run_while([this] { return !went_down_ && !all_stopped(); }, world_.now() + STOP_WITHIN);
            if (violations_.any()) continue;
            if (went_down_) {
                // The others come back as well: those that have stopped, and those that are about to.
                for (const auto& broker : brokers_) {
                    if (!broker->node().alive()) continue;
                    broker->restart_asked = true;
                    if (broker->stopped.has_value()) start_again(*broker, milliseconds(5));
                }
                continue;
            }
            judge_liveness(all_stopped(), "a broker that is asked to stop ends", all_fiber_names());
        }
    }
    bool all_stopped() const {
        return std::all_of(brokers_.begin(), brokers_.end(),
                           [](const auto& broker) { return broker->stopped.has_value(); });
    }
    bool all_serve() const {
        return std::all_of(brokers_.begin(), brokers_.end(),
                           [](const auto& broker) { return broker->serving; });
    }

    // Everything is synced now, and nothing is left behind.
    void look_for_the_last_time() {
        for (const auto& broker : brokers_) {
            logs_.show(*broker, broker->durable_image());
            broker->serving = false;
        }
        world_.run_for(seconds(1));
        for (const auto& broker : brokers_) {
            SimNode& node = broker->node();
            const std::size_t sockets = world_.network().open_handles(node);
            judge_bound(node.scheduler().fiber_count() == 0, "fibers " + broker->fiber_names());
            judge_bound(sockets == 0, fmt::format("{} sockets", sockets));
            broker->drop_broker();
            judge_bound(node.disk().open_files() == 0,
                        fmt::format("{} files", node.disk().open_files()));
        }
    }

    std::string all_fiber_names() const {
        std::string text;
        for (const auto& broker : brokers_)
            text += broker->fiber_names();
        return text;
    }

    void judge_liveness(bool kept, const char* promise, const std::string& seen,
                        const Subject& subject = {}) {
        ++report_.checks[13];
        if (!kept) violations_.report(13, promise, seen, subject);
    }
    void judge_bound(bool kept, const std::string& seen) {
        ++report_.checks[12];
        if (!kept) report(12, "a stopped broker leaves nothing behind", seen);
    }
    void report(int checker, const std::string& promise, const std::string& seen) {
        violations_.report(checker, promise, seen);
    }

    void tell(const std::string& event) {
        if (probe_) probe_->on_story(event);
        ++report_.events;
        story_.push_back(fmt::format("{:>12} us  {}\n", world_.now().ns / 1000, event));
        if (story_.size() > STORY_LINES_MAX) story_.pop_front();
    }

    RunReport verdict() {
        report_.seed = options_.seed;
        report_.trace_hash = world_.trace_hash();
        report_.steps = world_.step_count();
        report_.simulated_ms = world_.now().ns / 1'000'000;
        report_.acked_pubs = tap_.acked_pubs();
        report_.acked_messages = tap_.acked_messages();
        report_.disk_operations = watches_[options_.crash.broker]->operation_count();
        report_.faults = faults_.fired();
        report_.parameters = params_.all();
        for (const auto& checker : checkers_)
            report_.checks[checker->number()] += checker->checks();
        report_.violations = violations_.all();
        if (probe_) fill_trace();
        for (const Fault& fault : faults_.history())
            report_.story += "  fault " + format_fault(fault) + "\n";
        for (const std::string& line : story_)
            report_.story += line;
        if (!harness_fault_.empty()) {
            report_.exit_code = EXIT_HARNESS;
            report_.violations.push_back({0, "a run ends", harness_fault_, world_.now()});
        } else if (violations_.any()) {
            report_.exit_code = EXIT_VIOLATION;
        } else if (report_.acked_pubs == 0 ||
                   (params_["groups"] > 0 && report_.acked_messages == 0)) {
            report_.exit_code = EXIT_VACUOUS;
        }
        return report_;
    }

    void fill_trace() {
        TraceHead& head = options_.trace->head;
        head.seed = options_.seed;
        head.parameters = params_.all();
        probe_->finish(faults_.history(), report_.violations);
    }

    const RunOptions& options_;
    Params params_;
    std::uint64_t steps_max_;
    RunReport report_;
    SimWorld world_;
    MonoTime faults_end_;
    Violations violations_;
    WorldView view_;
    std::vector<std::unique_ptr<DiskWatch>> watches_;  // by broker
    std::vector<std::unique_ptr<BrokerNode>> brokers_;
    std::optional<TraceProbe> probe_;
    RareWatch rare_watch_{brokers_.size(),
                          [this](std::size_t i) { return brokers_[i]->node().paused(); }};
    std::vector<std::unique_ptr<Checker>> checkers_;
    LogViews logs_;
    Tap tap_;
    PeerTap peer_tap_{[this](const PeerFrameSent& frame) { on_peer_frame(frame); }};
    Workload workload_;
    FaultRunner faults_;
    std::vector<ReplicaView> replica_views_;  // as they were last; kept for its memory
    std::optional<Office> office_;            // as look() saw it last
    LeaderEpoch newest_epoch_;
    bool disks_fail_ = false;   // a broker may give up, and is started again
    bool is_followed_ = false;  // some broker led already
    bool had_respite_ = false;
    bool went_down_ = false;  // a broker, since this was cleared
    std::set<ConnId> open_connections_;
    std::map<PartitionKey, Sequence> drained_ends_;  // when every group had settled everything
    std::deque<std::string> story_;
    std::string harness_fault_;
};

}  // namespace

RunProgress run_progress() {
    if (g_current.world == nullptr) return {};
    return {g_current.world->step_count(), *g_current.events, g_current.world->now().ns / 1000};
}

RunReport run_seed(const RunOptions& options, StackPool& stacks) {
    return Run(options, stacks).go();
}

}  // namespace mortar::sim
