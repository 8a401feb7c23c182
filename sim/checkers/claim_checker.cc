// 20: a broker claims only what its disk holds, to its peers and in its own files.
// A false claim costs data only when power goes in the next milliseconds and a second broker fails too. Judged when it is made, it
// needs neither.
#include <fmt/format.h>

#include "sim/checkers/checkers.h"
#include "sim/checkers/synced_copies.h"
#include "sim/image/journal_view.h"
#include "sim/image/seen_windows.h"

namespace mortar::sim {
namespace {

class ClaimsDurable : public Checker {
  public:
    ClaimsDurable(const WorldView& world, std::shared_ptr<DurableLogs> logs, Violations& violations)
        : Checker(20, violations), world_(world), logs_(std::move(logs)) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        switch (frame.op) {
            case peer::Op::PREPARE:
                // A blank node promises in memory only, and counts in no majority.
                if (state_of(frame.from))
                    judge_promised(frame.from, frame.as<peer::Prepare>().leader_epoch);
                return;
            case peer::Op::PROMISE:
                if (const auto promise = frame.as<peer::PromiseGiven>(); !promise.is_blank)
                    judge_promised(frame.from, promise.leader_epoch);
                return;
            case peer::Op::INSTALL:
                return on_install(frame.from, frame.as<peer::Install>());
            case peer::Op::INSTALLED:
                return on_installed(frame.from, frame.as<peer::Installed>());
            case peer::Op::FLUSHED:
                return on_flushed(frame.from, frame.as<peer::Flushed>());
            default:
                return;
        }
    }

    void on_log_folder_synced(std::size_t broker, PartitionKey key) override {
        const auto judge_file = [&](const char* file, Sequence through) {
            judge(holds(broker, key, through),
                  "a checkpoint or a saved producer window covers only synced records",
                  [&] { return lacks(broker, file, key, through); });
        };
        const std::string checkpoint =
            partition_folder(key.topic_id.value, key.partition.value) + "/checkpoint.mqc";
        // One that a fault has corrupted claims nothing.
        if (!world_.corruptions.has_file(broker, checkpoint) ||
            !read_checked_file(world_.durable[broker], checkpoint).empty())
            judge_file("has a checkpoint that covers",
                       checkpointed_through(world_.durable[broker], key));
        judge_file("has saved producer windows as of",
                   windows_through(world_.durable[broker], key));
        const std::string start =
            partition_folder(key.topic_id.value, key.partition.value) + "/start.mqs";
        const Sequence last = last_in_start_windows(world_.durable[broker], start);
        judge(last.value <= read_start_file(world_.durable[broker], start).sequence,
              "a start file's producer windows end with the last trimmed record", [&] {
                  return Seen{
                      fmt::format("broker{}: {} names record {}", broker + 1, start, last.value)};
              });
    }

    void on_log_removed(std::size_t broker, PartitionKey key) override {
        removed_.insert({broker, key});
    }

  private:
    std::optional<SeenState> state_of(std::size_t broker) const {
        return read_state(world_.durable[broker]);
    }

    void judge_promised(std::size_t broker, LeaderEpoch leader_epoch) {
        const LeaderEpoch saved = state_of(broker).value_or(SeenState{}).promised_epoch;
        judge(saved >= leader_epoch, "a promise is on disk before anybody hears of it", [&] {
            return Seen{fmt::format("broker{} promises leader_epoch {}, and its disk says {}",
                                    broker + 1, leader_epoch.value, saved.value)};
        });
    }

    void on_install(std::size_t leader, const peer::Install& install) {
        bases_.try_emplace(install.leader_epoch, install.base);
        judge_installed(leader, install.leader_epoch, install.base);
    }
    void on_installed(std::size_t follower, const peer::Installed& installed) {
        std::vector<peer::InstallBase> base = bases_[installed.leader_epoch];
        for (const peer::InstallBase& position : installed.positions) {
            std::erase_if(base, [&](const auto& each) {
                return each.log == position.log && position.end.last < each.end.last;
            });
        }
        judge_installed(follower, installed.leader_epoch, base);
    }
    // The base counts as synced from now on. Without a checkpoint, damage at its end would pass for a torn write.
    void judge_installed(std::size_t broker, LeaderEpoch leader_epoch,
                         const std::vector<peer::InstallBase>& base) {
        static constexpr const char* PROMISE =
            "a broker is installed only when its logs are synced, and checkpoints say so";
        if (!installed_.insert({broker, leader_epoch}).second) return;
        const LeaderEpoch saved = state_of(broker).value_or(SeenState{}).installed_epoch;
        judge(saved >= leader_epoch, PROMISE, [&] {
            return Seen{
                fmt::format("broker{} is installed in leader_epoch {}, and its disk says {}",
                            broker + 1, leader_epoch.value, saved.value)};
        });
        if (has_moved_on(broker, leader_epoch)) return;
        for (const peer::InstallBase& each : base) {
            if (is_beyond_judging(broker, each.log)) continue;
            judge(holds(broker, each.log, each.end.last), PROMISE,
                  [&] { return lacks(broker, "is installed with", each.log, each.end.last); });
            // Its repair takes the checkpoint back, and the next start distrusts every log if the manifest is corrupt.
            if (world_.rotten.contains({broker, each.log}) ||
                (world_.corruptions.has_file(broker, "journal/manifest") &&
                 has_corrupt_manifest(world_.durable[broker])))
                continue;
            const Sequence covered =
                std::max(checkpointed_through(world_.durable[broker], each.log),
                         manifested_through(world_.durable[broker], each.log));
            judge(covered >= each.end.last, PROMISE, [&] {
                return Seen{fmt::format(
                    "broker{} is installed with {}:{}, its checkpoint covers {}", broker + 1,
                    log_name(each.log), each.end.last.value, covered.value)};
            });
        }
    }

    void on_flushed(std::size_t follower, const peer::Flushed& flushed) {
        for (const peer::FlushedLog& each : flushed.logs) {
            judge(holds(follower, each.log, each.flushed) ||
                      has_moved_on(follower, flushed.leader_epoch),
                  "a follower confirms only what it has synced",
                  [&] { return lacks(follower, "confirms", each.log, each.flushed); });
        }
    }

    // A frame may wait for its connection while a later leader has the log cut.
    bool has_moved_on(std::size_t broker, LeaderEpoch leader_epoch) const {
        return state_of(broker).value_or(SeenState{}).promised_epoch > leader_epoch;
    }
    // Its files are removed: those of a deleted topic, of a ledger that has moved.
    bool is_beyond_judging(std::size_t broker, PartitionKey key) const {
        const std::string folder = partition_folder(key.topic_id.value, key.partition.value);
        if (key == METADATA_LOG || !world_.durable[broker].names(folder).empty()) return false;
        // With a journal, a young log has no files either.
        return !has_journal(world_.durable[broker]) || removed_.contains({broker, key}) ||
               !world_.has_deleted || world_.has_deleted(broker, key);
    }
    bool holds(std::size_t broker, PartitionKey key, Sequence sequence) {
        if (key == METADATA_LOG)
            return is_mutation_on_disk(world_, broker, MutationId(sequence.value));
        return sequence == Sequence(0) ||
               synced_.is_on_disk(broker, key, sequence, DurableLogs::Read::ON) ||
               is_beyond_judging(broker, key) ||
               synced_.is_on_disk(broker, key, sequence, DurableLogs::Read::FROM_START);
    }
    static Seen lacks(std::size_t broker, const char* claim, PartitionKey key, Sequence sequence) {
        return {fmt::format("broker{} {} {}:{}, which a loss of power now may take from it",
                            broker + 1, claim, log_name(key), sequence.value),
                {key, sequence.value, {}}};
    }

    const WorldView& world_;
    std::shared_ptr<DurableLogs> logs_;
    SyncedCopies synced_{world_, *logs_};
    std::set<std::pair<std::size_t, PartitionKey>> removed_;
    std::map<LeaderEpoch, std::vector<peer::InstallBase>> bases_;
    std::set<std::pair<std::size_t, LeaderEpoch>> installed_;  // judged when they first said so
};

}  // namespace

std::unique_ptr<Checker> make_claim_checker(const WorldView& world,
                                            std::shared_ptr<DurableLogs> logs,
                                            Violations& violations) {
    return std::make_unique<ClaimsDurable>(world, std::move(logs), violations);
}

}  // namespace mortar::sim
