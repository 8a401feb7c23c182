#include "sim/observe/follower_standing.h"

namespace mortar::sim {
namespace {

// A second, two looks at the followers, and some for heartbeats that leave late.
constexpr std::ptrdiff_t HEARTBEATS_TO_NOTICE = 12;
constexpr Duration TIME_TO_NOTICE = milliseconds(1'500);
// 950 ms on the slowest clock.
constexpr Duration LONGEST_LEASE = milliseconds(1'001);

}  // namespace

std::ptrdiff_t FollowerStanding::Term::heartbeats_between(MonoTime from, MonoTime until) const {
    return std::ranges::lower_bound(heartbeats, until, {}, &Heartbeat::left_at) -
           std::ranges::upper_bound(heartbeats, from, {}, &Heartbeat::left_at);
}

void FollowerStanding::on_sent(const PeerFrameSent& frame) {
    if (frame.op == peer::Op::HEARTBEAT) {
        const auto heartbeat = frame.as<peer::Heartbeat>();
        Term& term = terms_[heartbeat.leader_epoch];
        term.leader = frame.from;
        leaders_.set(frame.from);
        if (term.heartbeats.empty() || heartbeat.sent_at > term.heartbeats.back().stamp)
            term.heartbeats.push_back({heartbeat.sent_at, frame.now});
    } else if (frame.op == peer::Op::INSTALL) {
        terms_[frame.as<peer::Install>().leader_epoch].leader = frame.from;
        leaders_.set(frame.from);
    } else if (frame.op == peer::Op::INSTALLED) {
        Follower& follower = terms_[frame.as<peer::Installed>().leader_epoch].followers[frame.from];
        follower.is_installed = true;
        follower.stalled_since = NEVER;
    } else if (frame.op == peer::Op::FLUSHED) {
        const auto flushed = frame.as<peer::Flushed>();
        Follower& follower = terms_[flushed.leader_epoch].followers[frame.from];
        follower.stalled_since = NEVER;
        for (const peer::FlushedLog& each : flushed.logs)
            follower.confirmed[each.log] = std::max(follower.confirmed[each.log], each.flushed);
    }
}

void FollowerStanding::on_append(const PeerFrameSent& frame, const AppendHead& append) {
    Term& term = terms_[append.leader_epoch];
    Follower& follower = term.followers.at(frame.to);
    for (const AppendHead::Section& section : append.sections) {
        if (!section.has_records) continue;
        term.appended_at[section.log] = frame.now;
        if (follower.stalled_since == NEVER && section.previous >= follower.confirmed[section.log])
            follower.stalled_since = frame.now;
    }
}

void FollowerStanding::on_read(const PeerFrameSent& frame) {
    if (frame.op != peer::Op::HEARTBEAT_OK) return;
    const auto response = frame.as<peer::HeartbeatOk>();
    Term& term = terms_[response.leader_epoch];
    Follower& follower = term.followers[frame.from];
    follower.heard_at = frame.now;
    follower.needs_repair_since =
        response.needs_repair ? std::min(follower.needs_repair_since, frame.now) : NEVER;
    const auto answered =
        std::ranges::lower_bound(term.heartbeats, response.sent_at, {}, &Heartbeat::stamp);
    if (answered != term.heartbeats.end())
        follower.answered = std::max(follower.answered, std::optional(answered->left_at));
}

bool FollowerStanding::lacks_lease(LeaderEpoch leader_epoch, MonoTime since) {
    const Term& term = terms_[leader_epoch];
    BrokerSet backers;
    for (std::size_t broker = 0; broker < world_.durable.size(); ++broker)
        backers[broker] =
            broker == term.leader || term.followers[broker].answered >= since - LONGEST_LEASE;
    return !is_majority_of(backers, world_.voters_in(leader_epoch));
}

bool FollowerStanding::is_behind(LeaderEpoch leader_epoch, std::size_t follower, MonoTime since) {
    const Term& term = terms_[leader_epoch];
    if (!term.followers[follower].is_installed) return true;
    const MonoTime stalled_since = term.followers[follower].stalled_since;
    if (stalled_since > since - TIME_TO_NOTICE ||
        term.heartbeats_between(stalled_since, since) < HEARTBEATS_TO_NOTICE)
        return false;
    // The records of a deleted log count as confirmed.
    return std::ranges::none_of(term.appended_at, [&](const auto& each) {
        return each.second >= stalled_since && world_.has_deleted(term.leader, each.first);
    });
}

const char* FollowerStanding::find_weakness(LeaderEpoch leader_epoch, std::size_t follower,
                                            MonoTime since) {
    if (!world_.voters_in(leader_epoch)[follower]) return "is no voter";
    return find_problem(leader_epoch, follower, since);
}

BrokerSet FollowerStanding::weak_at_end(LeaderEpoch leader_epoch, std::size_t heartbeat_count) {
    const Term& term = terms_[leader_epoch];
    BrokerSet weak;
    if (term.heartbeats.empty()) return weak;
    const std::size_t count = std::min(heartbeat_count, term.heartbeats.size());
    const MonoTime since = term.heartbeats[term.heartbeats.size() - count].left_at;
    for (std::size_t broker = 0; broker < world_.durable.size(); ++broker)
        weak[broker] =
            broker != term.leader && find_problem(leader_epoch, broker, since) != nullptr;
    return weak;
}

const char* FollowerStanding::find_problem(LeaderEpoch leader_epoch, std::size_t follower,
                                           MonoTime since) {
    if (is_behind(leader_epoch, follower, since)) return "is behind";
    const Term& term = terms_[leader_epoch];
    const Follower& known = term.followers[follower];
    if (known.heard_at <= since - TIME_TO_NOTICE &&
        term.heartbeats_between(known.heard_at, since) >= HEARTBEATS_TO_NOTICE)
        return "is silent";
    return term.heartbeats_between(known.needs_repair_since, since) >= 2 ? "needs repair" : nullptr;
}

}  // namespace mortar::sim
