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
#include "sim/image/seen_record.h"
#include "sim/run/cluster_copy.h"
#include "sim/run/ending.h"
#include "sim/run/forced_recovery.h"
#include "sim/run/long_ids.h"
#include "sim/run/low_disks.h"
#include "sim/run/old_images.h"
#include "sim/run/run_drill.h"
#include "sim/run/supervisor.h"
#include "sim/run/work_costs.h"
#include "sim/run/workload_clients.h"
#include "sim/state/cluster_watch.h"
#include "sim/state/fault_plan.h"
#include "sim/workload/member_operator.h"
#include "sim/workload/operator_workload.h"

namespace mortar::sim {
namespace {

bool has_corrupt_batch(const SimDisk& disk, const std::string& path) {
    for (const ByteRange& batch :
         find_spanning_records(disk.durable_read_part(path, 0, UINT32_MAX))) {
        for (const std::uint64_t offset : disk.corrupt_offsets(path)) {
            if (offset >= batch.begin && offset < batch.end) return true;
        }
    }
    return false;
}

constexpr Duration WALL_JUMP_MAX = seconds(24 * 3600);
constexpr Duration FIRST_LEADER_PATIENCE = seconds(15);
constexpr Duration FIRST_LEADER_RESPITE = seconds(5);

// MORTAR_SOMETIMES and MORTAR_ASSERT reach the run through these; one run at a time in a process.
struct Current {
    std::function<void(const char* name)> on_rare;
    const SimWorld* world = nullptr;
    std::uint64_t seed = 0;
    const std::uint64_t* events = nullptr;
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
        if (options.trace != nullptr) {
            for (const auto& broker : state_.brokers)
                options.trace->head.brokers.push_back(broker->name());
            state_.probe.emplace(state_.world, state_.brokers, *options.trace);
        }
        g_current = {[this](const char* name) { on_rare(name); }, &state_.world, options.seed,
                     &state_.report.events};
        set_sometimes_hook(count_rare);
        set_assert_context(assert_context);
        if (!state_.is_cluster()) return;
        state_.view.has_lost_disk = [this](std::size_t broker) {
            return faults_.has_lost_disk(state_.brokers[broker]->node());
        };
    }
    ~Run() {
        copy_.reset();
        for (const auto& broker : state_.brokers) {
            if (broker->node().alive()) broker->node().kill();
            broker->drop_broker();
        }
        state_.world.set_log_sink(nullptr);
        set_sometimes_hook(nullptr);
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
    ClusterWatch::Events watch_events() {
        ClusterWatch::Events events;
        events.on_peer_frame = [this](const PeerFrameSent& frame) {
            faults_.on_moment(state_.brokers[frame.from]->node(), {peer::op_name(frame.op)});
        };
        events.on_disk = [this](BrokerNode& broker, const DiskOperation& done) {
            if (done.op == DiskOp::WRITE || done.op == DiskOp::RENAME || done.op == DiskOp::REMOVE)
                faults_.on_moment(broker.node(), {disk_op_name(done.op), done.path, done.fiber});
        };
        events.on_crashed = [this](SimNode& crashed) {
            on_down(crashed);
            faults_.bring_back(crashed, milliseconds(20));
        };
        return events;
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
        MORTAR_SOMETIMES(path.ends_with(".seg") && has_corrupt_batch(broker.node().disk(), path),
                         "nemesis: a stored batch is corrupted");
        corruptions_.on_corrupted(broker, path);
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
        for (std::size_t i = 0; i < state_.brokers.size(); ++i)
            watch_.disk(i).start(i == state_.options.crash.broker);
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

    void on_down(SimNode& node) {
        state_.tell(node.name() + " down");
        BrokerNode* broker = state_.broker_of(node);
        if (broker == nullptr) return clients_->on_node_down(node);
        ++state_.report.broker_restarts;
        state_.rare_watch.on_down(broker->index(), broker->is_ready());
        if (budget_.damaged() == broker) corruptions_.extend_to_later_records(*broker);
        watch_.on_down(*broker);
        broker->on_down();
        watch_.after_broker_dropped();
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
            watch_.on_idle();
            schedule_view();
        });
    }

    void look() {
        help_the_first_start();
        watch_.look();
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
        state_.report.disk_operations = watch_.disk(state_.options.crash.broker).operation_count();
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
    std::unique_ptr<Clients> clients_;
    FaultRunner faults_;
    ClusterWatch watch_{state_, Watched::RUN, watch_events()};
    LeaderWatch& leaders_ = watch_.leaders();
    WireWatch& traffic_ = watch_.wire();
    CorruptionWatch& corruptions_ = watch_.corruptions();
    Supervisor supervisor_{state_, faults_, [this](SimNode& node) { on_down(node); }};
    OldImages old_images_{state_};
    DamageBudget budget_{state_};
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
