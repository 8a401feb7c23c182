#include "sim/availability/trials.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "core/replica/leader_role.h"
#include "sim/availability/member_trial.h"
#include "sim/availability/store_trial.h"
#include "sim/availability/watched_cluster.h"
#include "sim/base/fetch_plan.h"
#include "sim/base/script_names.h"
#include "sim/drill/site.h"
#include "sim/image/replica_marks.h"

namespace mortar::sim {
namespace {

// Links, loads and the replication window have about a hundredth of their real sizes.
constexpr std::uint64_t TRIAL_WINDOW_BYTES = 128u << 10;
constexpr std::size_t TRIAL_LARGE_VALUE_BYTES = 16u << 10;
constexpr PathFault TRIAL_CUT{.is_blocked = true, .latency = {}};

class AvailabilityTrial {
  public:
    explicit AvailabilityTrial(DrillCluster& cluster)
        : cluster_(cluster), rng_(cluster.rng()), watched_(cluster) {}

    Result<std::uint64_t> run(std::uint64_t number) {
        constexpr std::array FAULTS = {&AvailabilityTrial::lose_node,
                                       &AvailabilityTrial::silence_node,
                                       &AvailabilityTrial::cut_peers,
                                       &AvailabilityTrial::slow_down_link,
                                       &AvailabilityTrial::spoil_disk,
                                       &AvailabilityTrial::kill_leader_during_catch_up,
                                       &AvailabilityTrial::strike_during_catch_up,
                                       &AvailabilityTrial::crash_repeatedly,
                                       &AvailabilityTrial::cut_peers_repeatedly,
                                       &AvailabilityTrial::change_members};
        static_assert(FAULTS.size() == AVAILABILITY_NAMES.size());
        using enum ClientProtocol;
        const Traffic* native = MORTAR_TRY(watched_.add_traffic({"native", NATIVE, NATIVE}));
        const Traffic* kafka = MORTAR_TRY(watched_.add_traffic({"kafka", KAFKA, KAFKA}));
        if (cluster_.brokers().front()->node().store() != nullptr)
            MORTAR_TRY(hang_store_under(watched_, {native, kafka}));
        MORTAR_TRY(watch_between(0, 1'000));
        if (cluster_.brokers().size() > 3 && number != AVAILABILITY_MEMBER_CHANGE)
            MORTAR_TRY(lose_another_node(FAULTS.at(number - 1)));
        MORTAR_TRY((this->*FAULTS.at(number - 1))());
        // A broker that is preferred but still useless must not get the leadership back.
        const Duration extra = rng_.one_in(8) ? PREFERRED_LEADER_WAIT + PAUSE_MAX : seconds(1);
        MORTAR_TRY(watched_.watch(PAUSE_MAX + extra));
        MORTAR_TRY(watched_.finish());
        const AvailabilityChecker& checker = watched_.checker();
        cluster_.tell(fmt::format("the longest wait was {} ms", checker.longest_wait().to_ms()));
        MORTAR_TRY(cluster_.expect(Got(checker.checks_during_faults()) > 0,
                                   "the checker judges while the fault lasts"));
        return checker.checks_during_faults();
    }

  private:
    using Direction = WatchedCluster::Direction;

    // Five brokers must bear two faults. A cut can also strike two brokers at once.
    Result<void> lose_another_node(Result<void> (AvailabilityTrial::*next_fault)()) {
        cuts_off_two_ = next_fault == &AvailabilityTrial::cut_peers && rng_.one_in(2);
        if (cuts_off_two_) return {};
        BrokerNode& lost = cluster_.draw_other(*MORTAR_TRY(leader()));
        cluster_.write_off(lost);
        if (rng_.one_in(2)) {
            watched_.kill(lost);
        } else {
            watched_.cut_power(lost);
        }
        return watch_between(0, 2'000);
    }

    Result<void> lose_node() {
        watched_.kill(*MORTAR_TRY(draw_victim()));
        return {};
    }

    Result<void> silence_node() {
        BrokerNode& victim = *MORTAR_TRY(draw_victim());
        if (rng_.one_in(2)) {
            watched_.freeze(victim);
        } else {
            watched_.cut_power(victim);
        }
        return {};
    }

    // The clients still reach every broker.
    Result<void> cut_peers() {
        BrokerNode& victim = *MORTAR_TRY(draw_victim());
        const Direction direction = draw_direction();
        if (cuts_off_two_) {
            BrokerNode& companion = cluster_.draw_other(victim);
            for (BrokerNode* other : cluster_.others_of(victim)) {
                if (other == &companion) continue;
                watched_.break_link(victim, *other, direction, TRIAL_CUT);
                watched_.break_link(companion, *other, direction, TRIAL_CUT);
            }
        } else if (rng_.one_in(5)) {
            watched_.break_link(victim, cluster_.draw_other(victim), direction, TRIAL_CUT);
        } else {
            watched_.break_peer_links(victim, direction, TRIAL_CUT);
        }
        return {};
    }

    // The link carries a quarter to an eighth of the load, or so little that what waits for it needs longer than the trial.
    Result<void> slow_down_link() {
        const Traffic& bulk = *MORTAR_TRY(watched_.add_traffic(
            {"bulk", draw_protocol(), draw_protocol(), milliseconds(40), TRIAL_LARGE_VALUE_BYTES}));
        MORTAR_TRY(watch_between(0, 1'000));
        if (rng_.one_in(3)) MORTAR_TRY(congest_all_links(bulk));
        BrokerNode& victim = *MORTAR_TRY(draw_victim());
        const std::int64_t divisor = rng_.one_in(2) ? rng_.between(4, 8) : rng_.between(20, 60);
        const PathFault slow{
            .latency = {},
            .bytes_per_ms = std::max<std::int64_t>(bulk.bytes_per_second() / 1000 / divisor, 1)};
        if (rng_.one_in(2)) {
            watched_.break_peer_links(victim, Direction::BOTH, slow);
        } else {
            watched_.break_peer_links(victim, Direction::OUTGOING, slow);
            watched_.break_links_to_clients(victim, slow);
        }
        // Waits grow more slowly than after a total failure.
        return watched_.watch(seconds(2));
    }

    // No other leader would do better. What the brokers measure meanwhile must not decide about a later fault.
    Result<void> congest_all_links(const Traffic& bulk) {
        constexpr Duration CALM_TIME = seconds(10);
        const PathFault slow{.latency = {}, .bytes_per_ms = bulk.bytes_per_second() / 1000 / 3};
        BrokerNode& first = *MORTAR_TRY(leader());
        BrokerNode& second = cluster_.draw_other(first);
        watched_.break_peer_links(first, Direction::BOTH, slow);
        std::vector<BrokerNode*> followers = cluster_.others_of(first);
        std::iter_swap(followers.begin(), std::ranges::find(followers, &second));
        for (std::size_t i = 0; i < followers.size(); ++i) {
            for (std::size_t k = i + 1; k < followers.size(); ++k)
                watched_.break_link(*followers[i], *followers[k], Direction::BOTH, slow);
        }
        MORTAR_TRY(watched_.watch(seconds(4)));
        MORTAR_TRY(cluster_.expect(cluster_.leader() == &first,
                                   "a leader stays while all links are equally slow"));
        watched_.heal_links();
        return watched_.watch(CALM_TIME);
    }

    Result<void> spoil_disk() {
        BrokerNode& victim = *MORTAR_TRY(draw_victim(2));
        const bool is_follower = &victim != cluster_.leader();
        // The leader trusts only a follower that has kept up for some time.
        if (is_follower) MORTAR_TRY(watched_.watch(PAUSE_MAX));
        if (rng_.one_in(2)) {
            watched_.hang_disk(victim);
        } else {
            watched_.slow_down_disk(victim, milliseconds(rng_.between(300, 4'000)));
        }
        return is_follower ? transfer_to(victim) : Result<void>();
    }

    // An operator hands the leadership to a follower whose fault the leader may not have noticed yet.
    Result<void> transfer_to(BrokerNode& follower) {
        MORTAR_TRY(watch_between(250, 400));
        const Result<void> asked =
            cluster_.manage("", {.action = wire::ManageAction::TRANSFER_LEADERSHIP,
                                 .fields = 1,
                                 .successor = follower.options().config.node_id});
        cluster_.tell("the transfer to " + follower.name() +
                      (asked.ok() ? " begins" : " is refused"));
        return {};
    }

    Result<void> change_members() { return change_members_under_watch(watched_); }

    Result<void> crash_repeatedly() {
        return flap([this](BrokerNode& victim, std::int64_t) { return restart(victim); });
    }

    Result<void> cut_peers_repeatedly() {
        return flap([this](BrokerNode& victim, std::int64_t period_ms_max) -> Result<void> {
            watched_.break_peer_links(victim, draw_direction(), TRIAL_CUT);
            MORTAR_TRY(watch_between(50, period_ms_max));
            watched_.heal_links();
            return {};
        });
    }

    // One broker keeps failing and returning. Nothing that it does may keep the others from serving.
    Result<void> flap(const std::function<Result<void>(BrokerNode&, std::int64_t)>& fail_once) {
        BrokerNode& victim = *MORTAR_TRY(draw_victim());
        const std::int64_t period_ms_max = rng_.between(500, 3'000);
        const MonoTime end = cluster_.world().now() + PAUSE_MAX * 3;
        while (cluster_.world().now() < end) {
            MORTAR_TRY(fail_once(victim, period_ms_max));
            MORTAR_TRY(watch_between(0, period_ms_max));
        }
        return {};
    }

    Result<void> kill_leader_during_catch_up() {
        BrokerNode& behind = *MORTAR_TRY(begin_catch_up());
        if (rng_.one_in(2)) MORTAR_TRY(interrupt_installation(behind));
        watched_.kill(*MORTAR_TRY(leader()));
        return {};
    }

    // The follower loses its connections while a new leader installs it, and the other two brokers go on.
    Result<void> interrupt_installation(BrokerNode& follower) {
        BrokerNode& first = *MORTAR_TRY(leader());
        watched_.kill(first);
        cluster_.start(first);
        MORTAR_TRY(leader());
        MORTAR_TRY(watch_between(0, 250));
        cluster_.reset_connections(follower);
        // The pauses after two faults must not add up.
        return watched_.watch(PAUSE_MAX);
    }

    Result<void> strike_during_catch_up() {
        if (rng_.one_in(3)) return strike_after_failed_installations();
        BrokerNode& behind = *MORTAR_TRY(begin_catch_up());
        BrokerNode& first = *MORTAR_TRY(leader());
        BrokerNode& level =
            &first == &behind ? cluster_.draw_other(behind) : cluster_.third(first, behind);
        switch (rng_.below(5)) {
            case 0:
                watched_.kill(level);
                return {};
            case 1:
                watched_.freeze(first);
                return {};
            case 2:
                watched_.break_peer_links(first, Direction::BOTH, TRIAL_CUT);
                return {};
            case 3:
                // The catch-up begins again while it is needed for the majority.
                watched_.kill(first);
                MORTAR_TRY(watch_between(0, 4'000));
                return restart(behind);
            default:
                // So does the term.
                watched_.kill(level);
                MORTAR_TRY(watch_between(0, 4'000));
                return restart(first);
        }
    }

    // A follower misses an election, and so little of one topic that it fetches that before it is installed. Its connections break at
    // random points of that installation. What the failed attempts leave behind must not matter when the follower is needed.
    Result<void> strike_after_failed_installations() {
        constexpr std::size_t MISSED_BYTES = TRIAL_WINDOW_BYTES * 3 / 4;
        constexpr int RESET_COUNT = 6;
        Traffic& bulk =
            *MORTAR_TRY(watched_.add_traffic({"bulk", draw_protocol(), draw_protocol()}));
        BrokerNode& first = *MORTAR_TRY(leader());
        BrokerNode& behind = cluster_.draw_other(first);
        watched_.kill(behind);
        bulk.add_burst(MISSED_BYTES / TRIAL_LARGE_VALUE_BYTES, TRIAL_LARGE_VALUE_BYTES);
        MORTAR_TRY(watched_.watch(bulk.plan().interval));
        MORTAR_TRY(watched_.watch_until_caught_up());
        watched_.break_peer_links(first, Direction::BOTH, TRIAL_CUT);
        MORTAR_TRY(watched_.watch(PAUSE_MAX));
        watched_.heal_links();
        MORTAR_TRY(watched_.watch_until_caught_up());
        watched_.break_peer_links(behind, Direction::BOTH,
                                  {.latency = {}, .bytes_per_ms = rng_.between(150, 250)});
        cluster_.start(behind);
        for (int i = 0; i < RESET_COUNT; ++i) {
            MORTAR_TRY(watch_between(100, 500));
            cluster_.reset_connections(behind);
        }
        MORTAR_TRY(watch_between(0, 2'000));
        BrokerNode& current = *MORTAR_TRY(leader());
        watched_.kill(&current == &behind ? cluster_.draw_other(behind)
                                          : cluster_.third(current, behind));
        return {};
    }

    // A follower misses a backlog in one topic, and returns behind a link that needs 12 s for it. Returns that follower.
    Result<BrokerNode*> begin_catch_up() {
        constexpr std::int64_t CATCH_UP_MS = 12'000;
        Traffic& bulk =
            *MORTAR_TRY(watched_.add_traffic({"bulk", draw_protocol(), draw_protocol()}));
        BrokerNode& behind = cluster_.draw_other(*MORTAR_TRY(leader()));
        watched_.kill(behind);
        const PathFault slow{.latency = {}, .bytes_per_ms = rng_.between(150, 250)};
        bulk.add_burst(
            static_cast<std::size_t>(slow.bytes_per_ms * CATCH_UP_MS) / TRIAL_LARGE_VALUE_BYTES,
            TRIAL_LARGE_VALUE_BYTES);
        MORTAR_TRY(watched_.watch(bulk.plan().interval));
        MORTAR_TRY(watched_.watch_until_caught_up());
        watched_.break_peer_links(behind, Direction::BOTH, slow);
        cluster_.start(behind);
        MORTAR_TRY(watch_between(0, 3'000));
        MORTAR_TRY(expect_trusted_soon(behind));
        return &behind;
    }

    // A follower whose last write was torn must not wait for its whole backlog before it can vote again.
    Result<void> expect_trusted_soon(BrokerNode& follower) {
        const MonoTime deadline = cluster_.world().now() + PAUSE_MAX;
        while (read_marks(follower.durable_image()).has_lost_end) {
            MORTAR_TRY(cluster_.expect(Got(cluster_.world().now()) < deadline,
                                       "a torn tail is replaced before the backlog has arrived"));
            MORTAR_TRY(watched_.watch(milliseconds(50)));
        }
        return {};
    }

    Result<void> restart(BrokerNode& broker) {
        watched_.kill(broker);
        MORTAR_TRY(watch_between(50, 1'000));
        cluster_.start(broker);
        return {};
    }

    Result<BrokerNode*> leader() { return cluster_.await_leader(PAUSE_MAX); }

    // It is a follower in one of this many trials.
    Result<BrokerNode*> draw_victim(std::uint64_t one_in = 4) {
        BrokerNode* found = MORTAR_TRY(leader());
        return rng_.one_in(one_in) ? &cluster_.draw_other(*found) : found;
    }

    Direction draw_direction() {
        if (rng_.one_in(2)) return Direction::BOTH;
        return rng_.one_in(2) ? Direction::OUTGOING : Direction::INCOMING;
    }

    ClientProtocol draw_protocol() {
        return rng_.one_in(2) ? ClientProtocol::NATIVE : ClientProtocol::KAFKA;
    }

    Result<void> watch_between(std::int64_t low_ms, std::int64_t high_ms) {
        return watched_.watch(milliseconds(rng_.between(low_ms, high_ms)));
    }

    DrillCluster& cluster_;
    Rng& rng_;
    WatchedCluster watched_;
    bool cuts_off_two_ = false;
};

// The disks and the network are as varied as the run's. No message expires or fails.
Params trial_params(std::uint64_t number, const Params& of_run) {
    std::map<std::string, std::uint64_t> pins = {
        {"upgrade", 0},
        {"spare_nodes", number == AVAILABILITY_MEMBER_CHANGE ? MEMBER_TRIAL_SPARE_COUNT : 0},
        {"member_step_ms", MEMBER_STEP_INTERVAL.to_ms()},
        {"kafka", 1},
        {"kafka_join_delay_ms", 0},
        // Its consumers have no rack.
        {"follower_fetch", of_run["follower_fetch"] == 0 ? 0 : static_cast<int>(FetchFrom::SPREAD)},
        {"replication_window_bytes", TRIAL_WINDOW_BYTES},
        {"segment_max_bytes", 1u << 20},
        {"checkpoint_every_bytes", 512u << 10},
        {"checkpoint_budget_bytes", 4u << 20},
        {"journal_file_bytes", 1u << 20},
        {"lease_ms", 30'000},
        {"max_attempts", 1'000},
        {"unsettled_max", 1'024},
        {"scrub_pause_ms", 600'000}};
    pins.insert(of_run.all().begin(), of_run.all().end());
    return {0, pins};
}

Result<std::uint64_t> run_trial_on(Site& site, std::uint64_t number) {
    MORTAR_TRY(site.restart_all());
    // The leader is then not the preferred node.
    if (site.cluster().rng().one_in(3)) MORTAR_TRY(site.fail_over());
    return std::make_unique<AvailabilityTrial>(site.cluster())->run(number);
}

}  // namespace

Result<std::uint64_t> run_availability_trial(std::uint64_t number, const DrillScene& scene) {
    MORTAR_SOMETIMES(true, "run: an availability trial follows");
    const Params params = trial_params(number, scene.params);
    const auto site = std::make_unique<Site>(
        DrillScene{scene.cluster, params, scene.stacks, nullptr}, fetch_source(params));
    if (params["tiering"] != 0) site->add_store();
    Result<std::uint64_t> checks = run_trial_on(*site, number);
    MORTAR_TRY(site->finish({}));
    return checks;
}

}  // namespace mortar::sim
