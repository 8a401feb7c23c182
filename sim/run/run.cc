#include "sim/run/run.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <memory>

#include "core/base/assert.h"
#include "nemesis/nemesis.h"
#include "sim/base/personality.h"
#include "sim/base/phases.h"
#include "sim/base/rare_events.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/compaction_checker.h"
#include "sim/checkers/disk_checkers.h"
#include "sim/checkers/model_checker.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/observe/disk_watch.h"
#include "sim/observe/wire_watch.h"
#include "sim/run/cluster_copy.h"
#include "sim/run/corruption_watch.h"
#include "sim/run/ending.h"
#include "sim/run/forced_recovery.h"
#include "sim/run/leader_watch.h"
#include "sim/run/long_ids.h"
#include "sim/run/low_disks.h"
#include "sim/run/old_images.h"
#include "sim/run/run_drill.h"
#include "sim/run/supervisor.h"
#include "sim/run/work_costs.h"
#include "sim/run/workload_clients.h"
#include "sim/state/fault_plan.h"
#include "sim/workload/member_operator.h"
#include "sim/workload/operator_workload.h"

namespace mortar::sim {
namespace {

constexpr Duration WALL_JUMP_MAX = seconds(24 * 3600);
constexpr Duration FIRST_LEADER_PATIENCE = seconds(15);
constexpr Duration FIRST_LEADER_RESPITE = seconds(5);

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
        : state_(options, stacks,
                 [this](BrokerNode& broker, const Result<void>& ended) {
                     supervisor_.on_end(broker, ended);
                 }),
          clients_(options.scenario != nullptr ? options.scenario->make_clients(state_)
                                               : std::make_unique<WorkloadClients>(state_)),
          faults_(state_.world, fault_control()) {
        for (const auto& broker : state_.brokers)
            watch_disk(*broker);
        if (options.trace != nullptr) {
            for (const auto& broker : state_.brokers)
                options.trace->head.brokers.push_back(broker->name());
            state_.probe.emplace(state_.world, state_.brokers, *options.trace);
        }
        g_current = {[this](const char* name) { on_rare(name); }, &state_.world, options.seed,
                     &state_.report.events};
        g_current.on_alarm = std::bind_front(&Run::on_alarm, this);
        set_sometimes_hook(count_rare);
        set_alarm_hook([](const void* log, Alarm alarm, std::string_view detail) {
            g_current.on_alarm(log, alarm, detail);
        });
        set_assert_context(assert_context);
        state_.checkers.push_back(make_model_checker(state_.brokers, state_.params, state_.view,
                                                     *state_.queues, options.scenario != nullptr,
                                                     state_.violations));
        add_disk_checker(make_block_checker(state_.params, state_.violations));
        add_disk_checker(make_order_checker(state_.view, state_.violations));
        add_disk_checker(make_switch_checker(state_.view, state_.durable_logs, state_.violations));
        add_disk_checker(make_snapshot_checker(state_.violations));
        if (!state_.is_cluster()) return;
        add_disk_checker(make_mark_checker(state_.violations));
        add_disk_checker(make_corruption_checker(state_.violations));
        state_.view.has_deleted = [this](std::size_t broker, PartitionKey key) {
            return state_.brokers[broker]->has_deleted(key);
        };
        state_.view.applied = [this](std::size_t broker) {
            return state_.brokers[broker]->applied();
        };
        state_.view.has_lost_disk = [this](std::size_t broker) {
            return faults_.has_lost_disk(state_.brokers[broker]->node());
        };
        state_.checkers.push_back(make_vote_checker(state_.view, state_.violations));
        for (auto& checker : make_replica_checkers(state_.view, state_.violations))
            state_.checkers.push_back(std::move(checker));
        for (auto& checker : make_election_checkers(state_.view, state_.violations))
            state_.checkers.push_back(std::move(checker));
    }
    ~Run() {
        copy_.reset();
        for (const auto& broker : state_.brokers) {
            if (broker->node().alive()) broker->node().kill();
            broker->drop_broker();
        }
        state_.world.set_log_sink(nullptr);
        set_sometimes_hook(nullptr);
        set_alarm_hook(nullptr);
        set_assert_context(nullptr);
        g_current = {};
    }

    RunReport go() {
        prepare();
        if (state_.has_copy()) copy_ = std::make_unique<ClusterCopy>(state_);
        for (const auto& broker : state_.brokers)
            supervisor_.start(*broker);
        clients_->start(run_control());
        if (state_.options.scenario == nullptr) {
            operator_.emplace(state_.world, state_.params, state_.faults_end,
                              [this] { supervisor_.upgrade_all(); });
        }
        if (ForcedRecovery::is_wanted(state_))
            forced_.emplace(state_, faults_, budget_, old_images_,
                            [this](SimNode& node) { on_down(node); });
        if (state_.changes_members()) {
            member_operator_.emplace(state_, std::bind_front(&Run::destroy_disk, this),
                                     [this] { return forced_ && forced_->is_pending(); });
            member_operator_->start(run_control().on_death);
        }
        plan_the_faults();
        state_.run_while([this] { return state_.world.now() < state_.faults_end; },
                         state_.faults_end);
        state_.tell("faults end");
        state_.run_while([this] { return clients_->holds_run_open(); }, NEVER);
        const auto drill = [this] {
            return run_drill(state_, faults_, budget_, [this](SimNode& node) { on_down(node); });
        };
        Ending(
            state_, leaders_, supervisor_, *clients_, [this] { look(); },
            [this] { return member_operator_ && !member_operator_->is_done(); }, drill)
            .run();
        clients_->on_run_ended();
        return verdict();
    }

  private:
    void watch_disk(BrokerNode& broker) {
        DiskWatchEvents events;
        events.tell = [this](const std::string& event) { state_.tell(event); };
        events.on_crashed = [this](SimNode& crashed) {
            on_down(crashed);
            faults_.bring_back(crashed, milliseconds(20));
        };
        events.on_rewritten = [this, &broker](const std::string& path) {
            on_rewritten(broker.index(), path);
        };
        events.on_done = [this, &broker](const DiskOperation& done) { on_disk(broker, done); };
        events.on_truncated = [this, &broker](const std::string& path) {
            if (log_of_path(path)) state_.rare_watch.on_truncated(broker.index());
        };
        watches_.push_back(std::make_unique<DiskWatch>(broker.node(), state_.options, state_.report,
                                                       state_.violations, std::move(events)));
    }

    WireWatch::Events wire_events() {
        return {[this] { leaders_.view_replicas(); },
                [this](const PeerFrameSent& frame) {
                    faults_.on_moment(state_.brokers[frame.from]->node(),
                                      {peer::op_name(frame.op)});
                }};
    }

    RunControl run_control() {
        RunControl control;
        control.on_death = [this](SimNode& node, Duration back_after) {
            on_down(node);
            faults_.bring_back(node, back_after);
        };
        control.stop_faults = [this] {
            had_respite_ = true;
            faults_.skip_until(NEVER);
        };
        return control;
    }

    FaultControl fault_control() {
        FaultControl control;
        control.on_down = [this](SimNode& node) { on_down(node); };
        control.on_up = [this](SimNode& node) { on_up(node); };
        control.leader = [this] {
            BrokerNode* leading = leaders_.leader();
            return leading == nullptr ? nullptr : &leading->node();
        };
        control.restart = [this](SimNode& node) {
            supervisor_.restart_gracefully(*state_.broker_of(node));
        };
        control.install = [this](SimNode& node, bool is_previous) {
            supervisor_.install_release(*state_.broker_of(node), is_previous);
        };
        control.before_journal_rot = [this](SimNode& node) {
            BrokerNode& broker = *state_.broker_of(node);
            for (const Image& image : {broker.cached_image(), broker.durable_image()})
                image.journal->refresh(image);
        };
        control.on_rot = [this](SimNode& node, const std::string& path) {
            on_rot(*state_.broker_of(node), path);
        };
        control.copy_or_roll_back = [this](SimNode& node) {
            return old_images_.copy_or_roll_back(*state_.broker_of(node));
        };
        control.after_wipe = [this](SimNode& node) {
            old_images_.after_wipe(*state_.broker_of(node));
        };
        control.is_blank = [this](SimNode& node) {
            return budget_.is_blank_voter(*state_.broker_of(node));
        };
        control.is_another_damaged = [this](const SimNode& node) {
            return budget_.is_used_by_another(node);
        };
        control.may_lose_second_disk = [this](SimNode& node) {
            return !old_images_.is_rolling_back() &&
                   budget_.may_lose_second_disk(*state_.broker_of(node));
        };
        control.on_disk_lost = [this](SimNode& node) {
            budget_.on_disk_lost(*state_.broker_of(node));
        };
        control.on_wiped = [this](SimNode& node) {
            BrokerNode& broker = *state_.broker_of(node);
            broker.on_wiped();
            corruptions_.before_wipe(broker);
        };
        for (const auto& broker : state_.brokers)
            control.brokers.push_back(&broker->node());
        return control;
    }

    // Unlike a disk that a fault has taken, this one counts for no majority.
    void destroy_disk(BrokerNode& broker) {
        state_.tell("the disk of " + broker.name() + " is destroyed");
        broker.on_wiped();
        corruptions_.before_wipe(broker);
        state_.view.replaced.erase(broker.index());
        broker.node().disk().wipe();
    }

    void on_rot(BrokerNode& broker, const std::string& path) {
        state_.tell(broker.name() + " rots: " + path);
        old_images_.on_rot(broker);
        budget_.on_rot(broker);
        corruptions_.on_corrupted(broker, path);
    }

    // A corrupt head also takes the records that were synced to its file afterwards.
    void extend_journal_corruption(BrokerNode& broker) {
        if (budget_.damaged() != &broker) return;
        const Image image = broker.durable_image();
        for (const PartitionKey log : image.journal->logs_after_corrupt_heads(image))
            state_.view.rotten.insert({broker.index(), log});
    }

    void prepare() {
        // While the disks are still fast, so that it fits into the setup.
        if (state_.params["long_ids"] != 0) restore_cluster_with_long_ids(state_);
        charge_for_work(state_);
        Rng rng = state_.world.stream("run", "personality");
        for (const auto& broker : state_.brokers) {
            broker->node().disk().set_speed(disk_speed(state_.params, rng));
            broker->node().disk().set_write_backs(state_.params["write_back_per_mille"]);
            broker->node().disk().set_padded_writes(state_.params["padded_writes"] != 0);
        }
        state_.world.network().set_speed(net_speed(state_.params));
        if (state_.options.log) {
            // The nodes of a scripted test live in a world of their own, whose time begins at zero.
            state_.world.set_log_sink([](const SimNode& node, LogLevel, std::string_view line) {
                fmt::print(stderr, "{:>10} {} {}\n", node.world().now().ns / 1000, node.name(),
                           line);
            });
        }
        state_.world.network().set_send_hook([this](const SendInfo& send, ByteSpan bytes) {
            if (state_.probe) state_.probe->on_send(send, bytes);
            ++state_.report.events;
            traffic_.on_send(send, bytes);
        });
        state_.world.network().set_receive_hook([this](const SendInfo& receive, std::size_t bytes) {
            if (state_.probe) state_.probe->on_receive(receive, bytes);
            traffic_.on_receive(receive, bytes);
            clients_->on_bytes_read(*receive.node);
        });
        for (const auto& broker : state_.brokers)
            broker->install();
        state_.world.run_until(MonoTime{} + SETUP);
        for (std::size_t i = 0; i < watches_.size(); ++i)
            watches_[i]->start(i == state_.options.crash.broker);
        schedule_view();
        schedule_low_disks(state_.world, state_.params, state_.faults_end);
        Rng jumps = state_.world.stream("run", "wall_jumps");
        for (std::uint64_t i = 0; i < state_.params["wall_jumps"]; ++i) {
            const std::int64_t at_ms =
                jumps.between(SETUP.to_ms(), state_.faults_end.ns / 1'000'000);
            const Duration offset =
                milliseconds(jumps.between(-WALL_JUMP_MAX.to_ms(), WALL_JUMP_MAX.to_ms()));
            SimNode& node = state_.brokers[i % state_.brokers.size()]->node();
            state_.world.at(MonoTime{} + milliseconds(at_ms), [this, offset, &node] {
                state_.tell("the wall clock of " + node.name() + " jumps");
                node.clock().set_wall_offset(offset);
            });
        }
        Rng restarts = state_.world.stream("run", "restarts");
        for (std::uint64_t i = 0; i < state_.params["graceful_restarts"]; ++i) {
            const std::int64_t at_ms = restarts.between((SETUP + FIRST_FAULT_AFTER).to_ms(),
                                                        state_.faults_end.ns / 1'000'000);
            BrokerNode& broker = *state_.brokers[i % state_.brokers.size()];
            state_.world.at(MonoTime{} + milliseconds(at_ms),
                            [this, &broker] { supervisor_.restart_gracefully(broker); });
        }
    }

    void plan_the_faults() {
        std::vector<std::string> clients;
        for (const SimNode* node : clients_->nodes())
            clients.push_back(node->name());
        FaultPlan plan = plan_run(state_.options, state_.params, std::move(clients));
        if (plan.clocks_wild_from != NEVER)
            state_.world.at(std::max(plan.clocks_wild_from, state_.world.now()),
                            [this] { state_.view.clocks_keep_margin = false; });
        supervisor_.expect_failing_disks(plan.disks_fail);
        if (state_.is_cluster()) {
            state_.world.at(state_.faults_end, [this] {
                for (const auto& broker : state_.brokers)
                    broker->node().clock().set_drift_ppm(0);
            });
        }
        state_.report.schedule = std::move(plan.schedule);
        faults_.schedule(state_.report.schedule);
    }
    // A cluster gets one pause in its faults, should the first start still not have succeeded by the middle of a run.
    void help_the_first_start() {
        if (!state_.is_cluster() || leaders_.has_had_leader() ||
            state_.world.now() < MonoTime{} + FIRST_LEADER_PATIENCE)
            return;
        if (std::exchange(had_respite_, true)) return;
        faults_.skip_until(state_.world.now() + FIRST_LEADER_RESPITE);
    }

    void on_alarm(const void* log, Alarm alarm, std::string_view detail) {
        for (const auto& broker : state_.brokers) {
            if (&broker->node().env().log != log) continue;
            if (broker->is_ready()) corruptions_.before_recovery(*broker);
            for (auto& checker : state_.checkers)
                checker->on_alarm(broker->index(), alarm, detail);
        }
    }

    void on_rare(const char* name) {
        ++state_.report.rare[name];
        const bool is_of_copy = copy_ != nullptr && copy_->is_running();
        if (state_.world.now() < state_.faults_end && !is_of_copy &&
            std::ranges::contains(events_under_faults(), name))
            ++state_.report.rare[name_under_faults(name)];
        for (const auto& broker : state_.brokers) {
            if (broker->node().scheduler().current() != nullptr)
                faults_.on_moment(broker->node(), {name});
        }
    }

    void add_disk_checker(std::unique_ptr<DiskChecker> checker) {
        disk_checkers_.push_back(checker.get());
        state_.checkers.push_back(std::move(checker));
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) {
        for (DiskChecker* checker : disk_checkers_)
            checker->on_disk(broker, done);
        if (state_.tier) state_.tier->on_disk(broker, done);
        const bool is_sync = done.op == DiskOp::SYNC_DATA || done.op == DiskOp::SYNC_FOLDER;
        if (state_.probe && is_sync)
            state_.probe->on_synced(broker.name(), broker.durable_image(), std::string(done.path));
        if (done.op == DiskOp::WRITE) state_.trims.on_written(broker, done.path);
        if (done.op == DiskOp::WRITE || done.op == DiskOp::RENAME || done.op == DiskOp::REMOVE)
            faults_.on_moment(broker.node(), {disk_op_name(done.op), done.path, done.fiber});
        if (is_sync && done.path == "replica" && state_.view.members) state_.view.members->look();
        if (done.op == DiskOp::SYNC_FOLDER) OldImages::on_folder_synced(broker, done.path);
        if (done.op != DiskOp::SYNC_FOLDER && done.op != DiskOp::RENAME) return;
        const auto key = log_of_folder(done.path);
        if (!key) return;
        if (done.op == DiskOp::RENAME) state_.trims.on_log_removed(broker);
        for (auto& checker : state_.checkers) {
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
        if (state_.probe && key && base)
            state_.probe->on_rewritten(state_.brokers[broker]->name(), *key, *base);
        if (!key || !base) return;
        corruptions_.on_segment_rewritten(broker, *key, path);
        for (auto& checker : state_.checkers)
            checker->on_log_rewritten(broker, *key);
    }

    void on_down(SimNode& node) {
        state_.tell(node.name() + " down");
        BrokerNode* broker = state_.broker_of(node);
        if (broker == nullptr) return clients_->on_node_down(node);
        leaders_.on_down(*broker);
        state_.trims.look();
        ++state_.report.broker_restarts;
        state_.rare_watch.on_down(broker->index(), broker->is_ready());
        extend_journal_corruption(*broker);
        corruptions_.before_recovery(*broker);
        broker->on_down();
        watches_[broker->index()]->on_down();
        for (auto& checker : state_.checkers)
            checker->on_broker_down();
        traffic_.end_dead_connections();
    }
    void on_up(SimNode& node) {
        state_.tell(node.name() + " up");
        BrokerNode* broker = state_.broker_of(node);
        if (broker == nullptr) return clients_->on_node_up(node);
        if (!broker->is_retired) supervisor_.start(*broker);
    }

    // --- views
    void schedule_view() {
        state_.world.after(VIEW_EVERY, [this] {
            look();
            for (auto& checker : state_.checkers)
                checker->on_idle();
            schedule_view();
        });
    }

    void look() {
        help_the_first_start();
        traffic_.end_dead_connections();
        leaders_.look();
        state_.trims.note_offices();
        budget_.look();
    }

    RunReport verdict() {
        state_.report.seed = state_.options.seed;
        state_.report.trace_hash = state_.world.trace_hash();
        state_.report.steps = state_.world.step_count();
        state_.report.simulated_ms = state_.world.now().ns / 1'000'000;
        state_.report.acked_pubs = traffic_.tap().acked_pubs();
        // The built-in workload is judged by its native producers, whose rate is known.
        if (state_.options.scenario != nullptr)
            state_.report.acked_pubs += traffic_.kafka_tap().acked_records();
        state_.report.acked_messages = traffic_.tap().acked_messages();
        state_.report.disk_operations = watches_[state_.options.crash.broker]->operation_count();
        state_.report.faults = faults_.fired();
        state_.report.parameters = state_.params.all();
        for (const auto& checker : state_.checkers)
            state_.report.checks[checker->number()] += checker->checks();
        state_.report.violations = state_.violations.all();
        if (state_.probe) fill_trace();
        for (const Fault& fault : faults_.history())
            state_.report.story += "  fault " + format_fault(fault) + "\n";
        for (const std::string& line : state_.story)
            state_.report.story += line;
        if (!state_.harness_fault.empty()) {
            state_.report.exit_code = EXIT_HARNESS;
            state_.report.violations.push_back(
                {0, "a run ends", state_.harness_fault, state_.world.now()});
        } else if (state_.violations.any()) {
            state_.report.exit_code = EXIT_VIOLATION;
        } else if (state_.report.acked_pubs == 0 ||
                   (state_.params["groups"] > 0 && state_.report.acked_messages == 0)) {
            state_.report.exit_code = EXIT_VACUOUS;
        }
        return state_.report;
    }

    void fill_trace() {
        TraceHead& head = state_.options.trace->head;
        head.seed = state_.options.seed;
        head.parameters = state_.params.all();
        state_.probe->finish(faults_.history(), state_.report.violations);
    }

    RunState state_;
    std::vector<std::unique_ptr<DiskWatch>> watches_;  // by broker
    LeaderWatch leaders_{state_};
    std::unique_ptr<Clients> clients_;
    FaultRunner faults_;
    WireWatch traffic_{state_.world, state_.brokers, state_.view, state_.checkers, wire_events()};
    Supervisor supervisor_{state_, faults_, [this](SimNode& node) { on_down(node); }};
    OldImages old_images_{state_};
    DamageBudget budget_{state_};
    CorruptionWatch corruptions_{state_};
    std::vector<DiskChecker*> disk_checkers_;
    std::optional<OperatorWorkload> operator_;
    std::optional<ForcedRecovery> forced_;
    std::optional<MemberOperator> member_operator_;
    std::unique_ptr<ClusterCopy> copy_;
    bool had_respite_ = false;
};

}  // namespace

RunProgress run_progress() {
    if (g_current.world == nullptr) return {};
    return {g_current.world->step_count(), *g_current.events, g_current.world->now().ns / 1000};
}

RunReport run_seed(const RunOptions& options, StackPool& stacks) {
    return std::make_unique<Run>(options, stacks)->go();
}

}  // namespace mortar::sim
