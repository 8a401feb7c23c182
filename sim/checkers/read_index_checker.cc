// 163: a leader confirms a follower's fetch only under its lease, only to a follower that is in sync, and only behind every commit
// position that it had when it read the request. A wrong confirmation harms a consumer only if a new leader or a purge comes just then.
#include <fmt/format.h>

#include "core/base/assert.h"
#include "sim/checkers/follower_checkers.h"
#include "sim/observe/follower_standing.h"

namespace mortar::sim {
namespace {

class ConfirmationsSound final : public Checker {
  public:
    ConfirmationsSound(const WorldView& world, std::shared_ptr<FollowerStanding> standing,
                       Violations& violations)
        : Checker(READ_CONFIRMATIONS_CHECKER, violations),
          world_(world),
          standing_(std::move(standing)) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        standing_->on_sent(frame);
        if (frame.op == peer::Op::READ_INDEX_REPLY) {
            judge_reply(frame, frame.as<peer::ReadIndexReply>());
        } else if (frame.op == peer::Op::INSTALL) {
            const auto install = frame.as<peer::Install>();
            for (const peer::InstallBase& base : install.base)
                terms_[install.leader_epoch].highest.try_emplace(base.log, base.end.last);
        } else if (frame.op == peer::Op::INSTALLED) {
            terms_[frame.as<peer::Installed>().leader_epoch].links[frame.conn].refused.clear();
        } else if (frame.op == peer::Op::LOG_GAP) {
            const auto gap = frame.as<peer::LogGap>();
            Link& link = terms_[gap.leader_epoch].links[frame.conn];
            if (gap.end != peer::TAKES_NOTHING) {
                link.refused.erase(gap.log);
            } else if (gap.log == METADATA_LOG || link.told.contains(gap.log)) {
                link.refused.insert(gap.log);
            }
        } else if (frame.op == peer::Op::READ_INDEX) {
            const auto request = frame.as<peer::ReadIndexRequest>();
            Link& link = terms_[request.leader_epoch].links[frame.conn];
            if (!link.refused.empty()) link.refused_before[request.number] = link.refused;
        }
    }

    void on_append(const PeerFrameSent& frame, const AppendHead& append) override {
        standing_->on_append(frame, append);
        Term& term = terms_[append.leader_epoch];
        term.metadata_commit_seq = std::max(term.metadata_commit_seq, append.metadata_commit_seq);
        std::map<PartitionKey, Sequence>& told = term.links[frame.conn].told;
        for (const AppendHead::Section& section : append.sections) {
            if (section.log == METADATA_LOG) continue;
            Sequence& position = told[section.log];
            position = std::max(position, section.commit_seq);
            term.note_commit(section.log, section.commit_seq);
        }
    }

    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        const auto term = terms_.find(result.leader_epoch);
        if (term != terms_.end() && request.asked.partition != ANY_PARTITION)
            term->second.note_commit(request.asked, result.sequence);
    }

    void on_peer_frame_read(const PeerFrameSent& frame) override {
        standing_->on_read(frame);
        if (frame.op != peer::Op::READ_INDEX) return;
        const auto request = frame.as<peer::ReadIndexRequest>();
        Term& term = terms_[request.leader_epoch];
        term.links[frame.conn].requests[request.number] = {frame.now, term.commits.size(),
                                                           term.metadata_commit_seq};
    }

  private:
    // The leader's state when it read the request.
    struct Request {
        MonoTime read_at;
        std::size_t commit_count = 0;
        Sequence metadata_commit_seq;
    };
    struct Link {
        std::map<std::uint64_t, Request> requests;  // by number
        std::map<PartitionKey, Sequence> told;
        std::size_t judged_count = 0;  // of the term's commits
        // The logs of which the follower has said that it takes nothing: now, and ahead of each request.
        std::set<PartitionKey> refused;
        std::map<std::uint64_t, std::set<PartitionKey>> refused_before;
    };
    struct Term {
        // Beyond what the leader began with, in the order in which anybody heard of them.
        std::vector<std::pair<PartitionKey, Sequence>> commits;
        std::map<PartitionKey, Sequence> highest;
        Sequence metadata_commit_seq;
        std::map<ConnId, Link> links;

        void note_commit(PartitionKey log, Sequence commit_seq) {
            Sequence& known = highest[log];
            if (commit_seq > known) commits.emplace_back(log, known = commit_seq);
        }
    };

    void judge_reply(const PeerFrameSent& frame, const peer::ReadIndexReply& reply) {
        Term& term = terms_[reply.leader_epoch];
        Link& link = term.links[frame.conn];
        const auto found = link.requests.find(reply.number);
        // The request may have come on a connection that has since been replaced.
        if (found == link.requests.end()) return;
        const Request request = found->second;
        link.requests.erase(link.requests.begin(), std::next(found));
        const auto refusal = link.refused_before.extract(reply.number);
        // A leader forgets the refusals of a log that it has deleted, or has closed after a fault.
        const auto is_forgotten = [&](PartitionKey log) {
            return world_.has_deleted(frame.from, log) || world_.has_disk_error(frame.from) ||
                   world_.corruptions.affects(frame.from, log);
        };
        const bool refuses_log =
            !refusal.empty() && !std::ranges::all_of(refusal.mapped(), is_forgotten);
        MORTAR_SOMETIMES(refuses_log, "follower fetch: a follower that refuses a log asks");
        const bool is_behind = world_.clocks_keep_margin &&
                               standing_->is_behind(reply.leader_epoch, frame.to, request.read_at);
        MORTAR_SOMETIMES(is_behind, "follower fetch: a follower that is far behind asks");
        if (!reply.is_confirmed) return;
        const auto seen = [&] {
            return Seen{fmt::format("broker{} confirms request {} of broker{} in leader_epoch {}",
                                    frame.from + 1, reply.number, frame.to + 1,
                                    reply.leader_epoch.value)};
        };
        judge(!world_.clocks_keep_margin ||
                  !standing_->lacks_lease(reply.leader_epoch, request.read_at),
              "a leader confirms a fetch only under its lease", seen);
        judge(!is_behind, "a leader confirms a fetch only to a follower that is in sync", seen);
        judge(!refuses_log, "a leader confirms no fetch to a follower that refuses a log", seen);
        judge(reply.metadata_commit_seq >= request.metadata_commit_seq,
              "a confirmation names every mutation that was committed before its request", seen);
        for (; link.judged_count < request.commit_count; ++link.judged_count) {
            const auto [log, commit_seq] = term.commits[link.judged_count];
            judge(link.told[log] >= commit_seq || world_.has_deleted(frame.from, log),
                  "a confirmation follows every commit position from before its request", [&] {
                      return Seen{fmt::format("{} without {}:{}", seen().text, log_name(log),
                                              commit_seq.value),
                                  {log, commit_seq.value, {}}};
                  });
        }
    }

    const WorldView& world_;
    std::shared_ptr<FollowerStanding> standing_;
    std::map<LeaderEpoch, Term> terms_;
};

}  // namespace

std::unique_ptr<Checker> make_read_index_checker(const WorldView& world,
                                                 std::shared_ptr<FollowerStanding> standing,
                                                 Violations& violations) {
    return std::make_unique<ConfirmationsSound>(world, std::move(standing), violations);
}

}  // namespace mortar::sim
