// 36: a leader announces a commit only after a majority of its epoch's voters has confirmed it, and sends records only to followers that
// are installed. Checker 20 compares each confirmation with its disk. This one covers every log, also where no client gets a response.
#include <fmt/format.h>

#include <array>

#include "sim/checkers/checkers.h"

namespace mortar::sim {
namespace {

class CommitsBacked final : public Checker {
  public:
    CommitsBacked(const WorldView& world, Violations& violations)
        : Checker(36, violations), world_(world) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::INSTALL) {
            const auto install = frame.as<peer::Install>();
            const auto [term, is_new] = terms_.try_emplace(install.leader_epoch);
            if (!is_new) return;
            term->second.voters = world_.voters_in(install.leader_epoch);
            for (const peer::InstallBase& base : install.base)
                term->second.logs[base.log].judged = base.end.last;
        } else if (frame.op == peer::Op::INSTALLED) {
            const auto term = terms_.find(frame.as<peer::Installed>().leader_epoch);
            if (term != terms_.end()) term->second.installed.set(frame.from);
        } else if (frame.op == peer::Op::FLUSHED) {
            const auto flushed = frame.as<peer::Flushed>();
            const auto term = terms_.find(flushed.leader_epoch);
            if (term == terms_.end()) return;
            for (const peer::FlushedLog& each : flushed.logs) {
                Sequence& confirmed = term->second.logs[each.log].confirmed[frame.from];
                confirmed = std::max(confirmed, each.flushed);
            }
        }
    }

    void on_append(const PeerFrameSent& frame, const AppendHead& append) override {
        const auto term = terms_.find(append.leader_epoch);
        if (term == terms_.end() || frame.to == STRANGER) return;
        judge(term->second.installed[frame.to], "a leader appends only to installed followers",
              [&] {
                  return Seen{fmt::format("broker{} is not installed in leader_epoch {}",
                                          frame.to + 1, append.leader_epoch.value)};
              });
        judge_commit(term->second, frame.from, METADATA_LOG, append.metadata_commit_seq);
        for (const AppendHead::Section& section : append.sections)
            judge_commit(term->second, frame.from, section.log, section.commit_seq);
    }

  private:
    struct Log {
        Sequence judged;  // an earlier leader may have committed what this one began with
        std::array<Sequence, BrokerSet().size()> confirmed = {};
    };
    struct Term {
        BrokerSet voters;
        BrokerSet installed;
        std::map<PartitionKey, Log> logs;
    };

    // The leader's own sync has no message. Checker 1 looks at its disk.
    void judge_commit(Term& term, std::size_t leader, PartitionKey key, Sequence commit_seq) {
        Log& log = term.logs[key];
        if (commit_seq <= log.judged) return;
        log.judged = commit_seq;
        BrokerSet holders;
        for (std::size_t broker = 0; broker < world_.durable.size(); ++broker)
            holders[broker] = broker == leader || log.confirmed[broker] >= commit_seq;
        judge(is_majority_of(holders, term.voters),
              "a leader announces a commit only after a majority of its voters has confirmed it",
              [&] {
                  return Seen{fmt::format("broker{} commits {}:{} with {} of {} voters", leader + 1,
                                          log_name(key), commit_seq.value,
                                          (holders & term.voters).count(), term.voters.count()),
                              {key, commit_seq.value, {}}};
              });
    }

    const WorldView& world_;
    std::map<LeaderEpoch, Term> terms_;
};

}  // namespace

std::unique_ptr<Checker> make_commit_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<CommitsBacked>(world, violations);
}

}  // namespace mortar::sim
