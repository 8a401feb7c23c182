// 21, 22: the rules that the safety of leases and elections is argued from (docs/replication.md), judged by what brokers say to
// each other. One broken rule seldom gives two leaders or loses a record: mostly another rule, or luck, covers for it.
#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "core/base/assert.h"
#include "core/replica/timing.h"
#include "sim/checkers/checkers.h"

namespace mortar::sim {
namespace {

// 21: a lease lasts no longer than a follower has promised it, and that follower keeps its word, over restarts too.
class LeaseBacked : public Checker {
  public:
    LeaseBacked(const WorldView& world, Violations& violations)
        : Checker(21, violations), world_(world) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        switch (frame.op) {
            case peer::Op::HEARTBEAT:
                return on_heartbeat(frame, frame.as<peer::Heartbeat>());
            case peer::Op::HEARTBEAT_OK:
                return on_heard(frame, frame.as<peer::HeartbeatOk>());
            case peer::Op::RELEASE:
                released_ = std::max(released_, frame.as<peer::Release>().leader_epoch);
                return;
            case peer::Op::PREPARE:
                return judge_vote(frame, frame.as<peer::Prepare>().leader_epoch);
            case peer::Op::PROMISE:
                return judge_vote(frame, frame.as<peer::PromiseGiven>().leader_epoch);
            default:
                return;
        }
    }
    void on_replica_views(const std::vector<ReplicaView>& views) override {
        for (const ReplicaView& view : views) {
            if (!world_.clocks_keep_margin || !view.is_leader || view.lease_until <= view.now)
                continue;
            if (world_.voters_in(view.leader_epoch).count() == 1) continue;
            const Duration beyond = view.lease_until - backed_until(view);
            judge(beyond <= Duration{}, "a lease ends before the promise of a follower does", [&] {
                return Seen{fmt::format("the lease of broker{} in leader_epoch {} is {} us longer",
                                        view.broker + 1, view.leader_epoch.value, beyond.to_us())};
            });
        }
    }
    // From the first look after its end on, and of first deliveries: a MSG on the wire may have waited for its connection.
    void on_group_view(const GroupView& view) override {
        if (!view.lease_ended_at) return;
        std::uint64_t sent = 0;
        // Expiry and gaps also move next_first, and need no lease. An added partition starts at 1.
        for (const Delivery::PartitionState& state : view.partitions)
            sent += state.next_first.value - 1 - state.expired - state.skipped;
        const std::uint64_t before =
            sent_.try_emplace({view.leader_epoch, *view.lease_ended_at, view.group_id}, sent)
                .first->second;
        judge(sent <= before, "a leader without a lease delivers nothing", [&] {
            return Seen{fmt::format("{}: {} more messages in leader_epoch {}", view.group,
                                    sent - before, view.leader_epoch.value),
                        {{}, 0, view.group}};
        });
    }

  private:
    struct Heard {
        LeaderEpoch leader_epoch;
        MonoTime at;
    };
    void on_heartbeat(const PeerFrameSent& frame, const peer::Heartbeat& heartbeat) {
        heartbeats_[frame.conn].try_emplace({heartbeat.leader_epoch, heartbeat.sent_at}, frame.now);
    }
    // A promise counts from when the heartbeat left. Its response may leave long after the follower has heard it, as after a pause.
    void on_heard(const PeerFrameSent& frame, const peer::HeartbeatOk& response) {
        constexpr std::int64_t MILLION = 1'000'000;
        auto& heartbeats = heartbeats_[frame.conn];
        const auto answered = heartbeats.find({response.leader_epoch, response.sent_at});
        const MonoTime left_at = answered == heartbeats.end() ? frame.now : answered->second;
        if (answered != heartbeats.end()) heartbeats.erase(heartbeats.begin(), answered);
        Heard& heard = heard_[frame.from];
        if (heard.leader_epoch != response.leader_epoch || heard.at < left_at)
            heard = {response.leader_epoch, left_at};
        MonoTime& until = promised_until_[response.leader_epoch][frame.from];
        until = std::max(until, left_at + LEASE * MILLION / (MILLION + frame.drift_ppm));
    }
    // As long as the promises of enough followers for a majority last.
    MonoTime backed_until(const ReplicaView& leader) {
        const BrokerSet voters = world_.voters_in(leader.leader_epoch);
        std::vector<MonoTime> ends(world_.durable.size());
        for (const auto& [follower, until] : promised_until_[leader.leader_epoch]) {
            if (voters[follower]) ends[follower] = until;
        }
        std::ranges::sort(ends, std::greater<>());
        return ends[voters.count() / 2 - 1];
    }
    void judge_vote(const PeerFrameSent& frame, LeaderEpoch leader_epoch) {
        const Heard& heard = heard_[frame.from];
        if (!world_.clocks_keep_margin || leader_epoch <= heard.leader_epoch) return;
        // Whatever its clock did meanwhile, it has not gained the whole margin.
        judge(heard.leader_epoch <= released_ || frame.now >= heard.at + LEASE_HELD,
              "a broker that answered a heartbeat votes for nobody until that lease is over", [&] {
                  return Seen{fmt::format(
                      "broker{} votes in leader_epoch {}, {} ms after a heartbeat of {}",
                      frame.from + 1, leader_epoch.value, (frame.now - heard.at).to_ms(),
                      heard.leader_epoch.value)};
              });
    }

    const WorldView& world_;
    // When each one left in true time, by its leader_epoch and its sent_at.
    std::map<ConnId, std::map<std::pair<LeaderEpoch, MonoTime>, MonoTime>> heartbeats_;
    std::map<std::size_t, Heard> heard_;  // by follower: the last heartbeat that it answered
    std::map<LeaderEpoch, std::map<std::size_t, MonoTime>> promised_until_;  // by follower
    LeaderEpoch released_;
    std::map<std::tuple<LeaderEpoch, MonoTime, GroupId>, std::uint64_t>
        sent_;  // by the end of a lease
};

// 22: a vote is given once, tells the truth and ends the older epochs; a leader has the votes and the followers of a majority.
class ElectionSound : public Checker {
  public:
    ElectionSound(const WorldView& world, Violations& violations)
        : Checker(22, violations), world_(world), voters_(world.durable.size()) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.to == STRANGER) return;
        switch (frame.op) {
            case peer::Op::PREPARE:
                return on_prepare(frame, frame.as<peer::Prepare>().leader_epoch);
            case peer::Op::PROMISE:
                return on_promise(frame, frame.as<peer::PromiseGiven>());
            case peer::Op::INSTALL:
                return on_install(frame, frame.as<peer::Install>());
            case peer::Op::INSTALLED:
                return on_installed(frame, frame.as<peer::Installed>().leader_epoch);
            case peer::Op::FLUSHED:
                return on_flushed(frame.from, frame.as<peer::Flushed>());
            case peer::Op::PROBE:
                return on_probe(frame);
            case peer::Op::PROBE_REPLY:
                return on_probe_reply(frame);
            case peer::Op::FETCH:
                return on_read(frame, frame.as<peer::Fetch>());
            case peer::Op::EPOCH_END:
                return on_read(frame, frame.as<peer::EpochEnd>());
            case peer::Op::FETCHED:
                return judge_read(frame, frame.as<peer::Fetched>().request_id);
            case peer::Op::EPOCH_END_REPLY:
                return judge_read(frame, frame.as<peer::EpochEndReply>().request_id);
            default:
                return;
        }
    }
    void on_replica_views(const std::vector<ReplicaView>& views) override {
        for (const ReplicaView& view : views) {
            voters_[view.broker].life = view.life;
            if (!view.is_leader) continue;
            Election& election = elections_[{view.leader_epoch, view.broker}];
            election.has_served = true;
            judge(is_majority_of(BrokerSet(election.followers).set(view.broker),
                                 world_.voters_in(view.leader_epoch)),
                  "a leader takes office only when a majority is installed", [&] {
                      return Seen{
                          fmt::format("broker{} serves in leader_epoch {} with too few followers",
                                      view.broker + 1, view.leader_epoch.value)};
                  });
        }
    }
    void on_disk_replaced(std::size_t broker) override {
        voters_[broker] = {};
        for (auto& [whose, election] : elections_) {
            election.wiped_since.insert(broker);
            election.bound_voters.erase(broker);
        }
    }

  private:
    struct Voter {
        std::uint64_t life = 0;
        std::map<LeaderEpoch, std::size_t> candidates;  // whom it voted for, itself too
        std::map<LeaderEpoch, std::uint64_t> led_in;    // which life
        peer::PromiseGiven promise;                     // the last one
        LeaderEpoch stood_in;                           // the last one
        LeaderEpoch may_cut_for;                        // the newest that may change its logs
        std::map<PartitionKey, Sequence> confirmed;     // since then
    };
    struct Election {
        // Those that are not blank, and still know of their votes, with the epochs in which they are installed.
        std::map<std::size_t, LeaderEpoch> bound_voters;
        std::size_t vote_count = 0;  // the most of them at one moment
        // The installed epochs of whose voters a majority was bound at one moment, without a later installation.
        std::set<LeaderEpoch> bases;
        std::set<std::size_t> wiped_since;
        std::map<std::size_t, ConnId> vote_connections;
        BrokerSet probed;  // on that connection, after a majority had voted
        BrokerSet confirmed;
        BrokerSet blank_voters;
        BrokerSet followers;
        bool has_served = false;
    };

    void on_prepare(const PeerFrameSent& frame, LeaderEpoch leader_epoch) {
        may_cut(frame.from, leader_epoch);
        voters_[frame.from].stood_in = std::max(voters_[frame.from].stood_in, leader_epoch);
        if (const std::optional<SeenState> state = read_state(world_.durable[frame.from]))
            judge_once(frame.from, state->installed_epoch, leader_epoch, frame.from);
    }
    void on_promise(const PeerFrameSent& frame, const peer::PromiseGiven& promise) {
        if (promise.is_blank) {
            elections_[{promise.leader_epoch, frame.to}].blank_voters.set(frame.from);
            return;
        }
        judge_once(frame.from, promise.installed_epoch, promise.leader_epoch, frame.to);
        voters_[frame.from].promise = promise;
        elections_[{promise.leader_epoch, frame.to}].vote_connections[frame.from] = frame.conn;
        for (const auto& [log, confirmed] : voters_[frame.from].confirmed)
            judge_told(frame.from, log, confirmed);
    }
    void count_vote(Election& election, std::size_t voter, LeaderEpoch installed_epoch) const {
        election.bound_voters[voter] = installed_epoch;
        election.vote_count = std::max(election.vote_count, election.bound_voters.size());
        for (const auto& highest : election.bound_voters) {
            BrokerSet votes;
            for (const auto& [broker, installed] : election.bound_voters)
                votes[broker] = installed <= highest.second;
            if (is_majority_of(votes, world_.voters_in(highest.second)))
                election.bases.insert(highest.second);
        }
    }
    void judge_once(std::size_t voter, LeaderEpoch installed_epoch, LeaderEpoch leader_epoch,
                    std::size_t candidate) {
        const auto vote = voters_[voter].candidates.try_emplace(leader_epoch, candidate);
        if (vote.second) count_vote(elections_[{leader_epoch, candidate}], voter, installed_epoch);
        const std::size_t first = vote.first->second;
        judge(first == candidate, "a leader_epoch is promised to one candidate", [&] {
            return Seen{fmt::format("broker{} promises {} to broker{} and to broker{}", voter + 1,
                                    leader_epoch.value, first + 1, candidate + 1)};
        });
    }

    // The candidate's latest election, if this frame is on the connection that carried the voter's vote in it.
    Election* election_on(ConnId conn, std::size_t candidate, std::size_t voter) {
        const auto found = elections_.find({voters_[candidate].stood_in, candidate});
        if (found == elections_.end()) return nullptr;
        const auto vote = found->second.vote_connections.find(voter);
        const bool is_same = vote != found->second.vote_connections.end() && vote->second == conn;
        return is_same ? &found->second : nullptr;
    }
    void on_probe(const PeerFrameSent& frame) {
        Election* election = election_on(frame.conn, frame.from, frame.to);
        if (election != nullptr && !election->bases.empty()) election->probed.set(frame.to);
    }
    void on_probe_reply(const PeerFrameSent& frame) {
        Election* election = election_on(frame.conn, frame.to, frame.from);
        if (election != nullptr && election->probed[frame.from])
            election->confirmed.set(frame.from);
    }
    void judge_confirmed(std::size_t leader, const Election& election, LeaderEpoch leader_epoch) {
        const auto is_confirmed = [&](LeaderEpoch base) {
            const BrokerSet voters = world_.voters_in(base);
            const bool has_changed = world_.members && world_.members->epochs().contains(base) &&
                                     world_.members->epochs().at(base).membership;
            return (voters.count() <= 3 && !has_changed) ||
                   is_majority_of(BrokerSet(election.confirmed).set(leader), voters);
        };
        judge(
            std::ranges::any_of(election.bases, is_confirmed),
            "with five nodes or changed members, a majority confirms its votes after the last one",
            [&] {
                return Seen{fmt::format("broker{} leads in leader_epoch {} with {} confirmations",
                                        leader + 1, leader_epoch.value,
                                        election.confirmed.count())};
            });
    }

    void on_install(const PeerFrameSent& frame, const peer::Install& install) {
        may_cut(frame.to, install.leader_epoch);
        if (!voters_[frame.from].led_in.try_emplace(install.leader_epoch, frame.life).second)
            return;
        Election& election = elections_[{install.leader_epoch, frame.from}];
        if (world_.members) count_sole_vote(election, frame.from, install.leader_epoch);
        // Blank nodes found a cluster, when nobody holds anything.
        judge(!election.bases.empty() || (install.base.empty() && !was_confirmed_) ||
                  is_won_by_force(election, frame.from),
              "a leader has the votes of a majority of brokers that are not blank", [&] {
                  return Seen{fmt::format("broker{} leads in leader_epoch {} with {} of them",
                                          frame.from + 1, install.leader_epoch.value,
                                          election.vote_count)};
              });
        if (election.bases.empty()) return;
        // A forced candidate need not wait for the vote that completes this majority.
        if (election.blank_voters.none() || !is_won_by_force(election, frame.from))
            judge_confirmed(frame.from, election, install.leader_epoch);
        if (world_.members) judge_voters(frame.from, election, install);
    }
    // Blank voters count only for the node on which the operator has forced an election.
    bool is_won_by_force(const Election& election, std::size_t leader) const {
        if (!world_.forced || world_.forced->removes_others || world_.forced->survivor != leader)
            return false;
        BrokerSet votes = election.blank_voters;
        for (const auto& [voter, installed_epoch] : election.bound_voters)
            votes.set(voter);
        return is_majority_of(votes, world_.present_voters());
    }
    // A sole voter sends no PREPARE.
    void count_sole_vote(Election& election, std::size_t leader, LeaderEpoch leader_epoch) const {
        const auto& epochs = world_.members->epochs();
        const auto last = std::find_if(
            std::make_reverse_iterator(epochs.lower_bound(leader_epoch)), epochs.rend(),
            [leader](const auto& each) { return each.second.installed[leader]; });
        if (last != epochs.rend() && last->second.voters.count() == 1)
            count_vote(election, leader, last->first);
    }
    void judge_voters(std::size_t leader, const Election& election, const peer::Install& install) {
        const BrokerSet voters = world_.members->voters_of(install.membership);
        const auto may_follow = [&](LeaderEpoch base) {
            const auto earlier = elections_.find({base, leader});
            return voters == world_.voters_in(base) ||
                   (earlier != elections_.end() && earlier->second.has_served);
        };
        judge(std::ranges::any_of(election.bases, may_follow),
              "only the leader that has served in the highest installed epoch changes its voters",
              [&] {
                  return Seen{fmt::format("broker{} does so in leader_epoch {}", leader + 1,
                                          install.leader_epoch.value)};
              });
    }
    void on_installed(const PeerFrameSent& frame, LeaderEpoch leader_epoch) {
        const std::size_t follower = frame.from;
        Election& election = elections_[{leader_epoch, frame.to}];
        election.followers.set(follower);
        MORTAR_SOMETIMES(had_wiped_candidate(leader_epoch, frame.to),
                         "checker: an epoch had another candidate, whose disk was wiped");
        judge(!election.wiped_since.contains(follower),
              "a broker with a new disk follows only a leader that was elected after it came", [&] {
                  return Seen{fmt::format("broker{} is installed in leader_epoch {}", follower + 1,
                                          leader_epoch.value)};
              });
    }

    bool had_wiped_candidate(LeaderEpoch leader_epoch, std::size_t leader) const {
        for (std::size_t broker = 0; broker < voters_.size(); ++broker) {
            const auto election = elections_.find({leader_epoch, broker});
            if (broker != leader && election != elections_.end() &&
                election->second.wiped_since.contains(broker))
                return true;
        }
        return false;
    }

    void may_cut(std::size_t broker, LeaderEpoch leader_epoch) {
        Voter& voter = voters_[broker];
        if (leader_epoch <= voter.may_cut_for) return;
        voter.may_cut_for = leader_epoch;
        voter.confirmed.clear();
    }
    void on_flushed(std::size_t follower, const peer::Flushed& flushed) {
        was_confirmed_ = true;
        Voter& voter = voters_[follower];
        if (flushed.leader_epoch < voter.may_cut_for) return;
        for (const peer::FlushedLog& each : flushed.logs) {
            Sequence& confirmed = voter.confirmed[each.log];
            confirmed = std::max(confirmed, each.flushed);
            judge_told(follower, each.log, each.flushed);
        }
    }
    // The old leader may commit by what is confirmed, and the new one chooses by what is told: whichever is said first.
    void judge_told(std::size_t broker, PartitionKey log, Sequence confirmed) {
        const peer::PromiseGiven& promise = voters_[broker].promise;
        if (promise.leader_epoch <= voters_[broker].may_cut_for) return;
        const auto named = std::find_if(promise.copies.begin(), promise.copies.end(),
                                        [log](const auto& each) { return each.log == log; });
        const bool is_named = named != promise.copies.end();
        if (!is_named && log != METADATA_LOG) return;  // checker 25 knows which may be left out
        const peer::CopyReport copy = is_named ? *named : peer::CopyReport{};
        judge(
            copy.end.last >= confirmed || peer::is_uncertain(copy.state),
            "a vote names all that was confirmed to the leader before, or says that an end is lost",
            [&] {
                return Seen{
                    fmt::format("broker{} confirms {}:{}, and in leader_epoch {} tells of {}",
                                broker + 1, log_name(log), confirmed.value,
                                promise.leader_epoch.value, copy.end.last.value),
                    {log, confirmed.value, {}}};
            });
    }

    template <class Question>
    void on_read(const PeerFrameSent& frame, const Question& question) {
        const Voter& asked = voters_[frame.to];
        const auto led = asked.led_in.find(question.leader_epoch);
        const bool is_over =
            asked.candidates.upper_bound(question.leader_epoch) != asked.candidates.end() ||
            (led != asked.led_in.end() && led->second < asked.life);
        if (is_over) stale_reads_.insert({frame.conn, question.request_id});
    }
    void judge_read(const PeerFrameSent& frame, std::uint32_t request_id) {
        judge(!stale_reads_.contains({frame.conn, request_id}),
              "a broker lets nobody read its logs in a leader_epoch that is over for it", [&] {
                  return Seen{fmt::format("broker{} sends {} to broker{}", frame.from + 1,
                                          peer::op_name(frame.op), frame.to + 1)};
              });
    }

    const WorldView& world_;
    std::vector<Voter> voters_;  // by broker, since its disk is new
    std::map<std::pair<LeaderEpoch, std::size_t>, Election> elections_;  // with the candidate
    bool was_confirmed_ = false;                                         // anything, ever
    std::set<std::pair<ConnId, std::uint32_t>> stale_reads_;             // with request_id
};

}  // namespace

std::vector<std::unique_ptr<Checker>> make_election_checkers(const WorldView& world,
                                                             Violations& violations) {
    std::vector<std::unique_ptr<Checker>> checkers;
    checkers.push_back(std::make_unique<LeaseBacked>(world, violations));
    checkers.push_back(std::make_unique<ElectionSound>(world, violations));
    checkers.push_back(make_commit_checker(world, violations));
    return checkers;
}

}  // namespace mortar::sim
