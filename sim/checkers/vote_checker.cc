// 25: whatever a broker confirms, its next vote names, or says that it cannot know.
// A restart finds a log through the metadata log, and an election takes a log that a vote does not name for empty and intact.
// Losing a record that way needs several crashes at the right moments. This checker needs none: it looks at the durable image when
// a confirmation is sent, and at every vote.
#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/assert.h"
#include "sim/checkers/checkers.h"
#include "sim/image/metadata_reader.h"

namespace mortar::sim {
namespace {

class VotesNameConfirmedLogs final : public Checker {
  public:
    VotesNameConfirmedLogs(const WorldView& world, Violations& violations)
        : Checker(25, violations), world_(world), disks_(world.durable.size()) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::FLUSHED) {
            const auto flushed = frame.as<peer::Flushed>();
            for (const peer::FlushedLog& each : flushed.logs)
                on_confirmed(frame.from, each.log, each.flushed, flushed.leader_epoch);
        } else if (frame.op == peer::Op::INSTALL) {
            const auto install = frame.as<peer::Install>();
            bases_.try_emplace(install.leader_epoch, install.base);
        } else if (frame.op == peer::Op::PROMISE) {
            on_vote(frame.from, frame.as<peer::PromiseGiven>());
        }
    }

    // The leader confirms its own copy without a message, whenever it has synced the record.
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        const auto leader = world_.broker_of.find(request.conn);
        if (leader == world_.broker_of.end() || request.asked.partition == ANY_PARTITION) return;
        const std::size_t broker = leader->second;
        if (disks_[broker].confirmed.contains(request.asked) || has_records(broker, request.asked))
            on_confirmed(broker, request.asked, result.sequence, result.leader_epoch);
    }

    void on_log_removed(std::size_t broker, PartitionKey log) override {
        const auto confirmed = disks_[broker].confirmed.find(log);
        if (confirmed == disks_[broker].confirmed.end()) return;
        const MutationId saved = read_saved_commit(world_.durable[broker]);
        disks_[broker].commit_at_removal[log] = saved;
        judge(saved > confirmed->second,
              "a broker removes a confirmed log only after it has saved the deletion's commit",
              [&] {
                  return Seen{fmt::format("broker{} removes {}, and after a power loss now would "
                                          "take it for empty",
                                          broker + 1, log_name(log)),
                              {log, 0, {}}};
              });
    }

    void on_rot(std::size_t broker) override {
        if (!world_.corruptions.affects(broker, METADATA_LOG)) return;
        for (const auto& confirmed : disks_[broker].confirmed)
            disks_[broker].in_corrupt_metadata.insert(confirmed.first);
    }
    void on_disk_replaced(std::size_t broker) override { disks_[broker] = {}; }

  private:
    struct BrokerDisk {
        CreatedLogs created;  // when it was last read
        // With the last mutation at which the broker is known to have had the log.
        std::map<PartitionKey, MutationId> confirmed;
        std::map<PartitionKey, MutationId> commit_at_removal;  // as saved on disk
        std::map<PartitionKey, LeaderEpoch> confirmed_in;
        std::set<PartitionKey> in_corrupt_metadata;  // and not confirmed since its repair
    };

    void on_confirmed(std::size_t broker, PartitionKey log, Sequence sequence,
                      LeaderEpoch leader_epoch) {
        if (log == METADATA_LOG) return;
        disks_[broker].confirmed_in[log] = std::max(disks_[broker].confirmed_in[log], leader_epoch);
        MutationId& existed_at = disks_[broker].confirmed[log];
        if (!world_.has_deleted(broker, log)) existed_at = world_.applied(broker);
        // Corruption may have destroyed a creation that was synced. Then on_vote still applies.
        if (world_.corruptions.affects(broker, METADATA_LOG)) {
            disks_[broker].in_corrupt_metadata.insert(log);
            return;
        }
        disks_[broker].in_corrupt_metadata.erase(log);
        judge(is_created(broker, log),
              "a broker confirms records only of a log whose creation it has synced", [&] {
                  return Seen{fmt::format("broker{} confirms {}:{}, but would not know that log "
                                          "after a power loss now",
                                          broker + 1, log_name(log), sequence.value),
                              {log, sequence.value, {}}};
              });
    }

    void on_vote(std::size_t broker, const peer::PromiseGiven& vote) {
        const auto named = std::ranges::find(vote.copies, METADATA_LOG, &peer::CopyReport::log);
        const peer::CopyReport metadata = named == vote.copies.end() ? peer::CopyReport{} : *named;
        // With corrupt metadata a vote says of all logs that it cannot know them.
        if (vote.is_blank || peer::is_faulty(metadata.state)) return;
        for (const auto& confirmed : disks_[broker].confirmed) {
            const PartitionKey log = confirmed.first;
            const bool is_named = std::ranges::count(vote.copies, log, &peer::CopyReport::log) > 0;
            judge(is_named || may_leave_out(broker, log, metadata) ||
                      is_installed_as_empty(broker, log, vote.installed_epoch),
                  "a vote names every log of which its broker has confirmed records", [&] {
                      return Seen{
                          fmt::format("broker{} votes in leader_epoch {} as if {} were empty; its "
                                      "disk has {}, and its metadata ends at {} with commit {}",
                                      broker + 1, vote.leader_epoch.value, log_name(log),
                                      has_files(broker, log) ? "records" : "no files",
                                      metadata.end.last.value, metadata.commit_seq.value),
                          {log, 0, {}}};
                  });
        }
    }

    bool may_leave_out(std::size_t broker, PartitionKey log,
                       const peer::CopyReport& metadata) const {
        if (world_.has_deleted(broker, log)) return true;
        // A leader may have had all of its records truncated. That leaves an empty segment.
        // After a removal that is not synced, the durable image has files that the broker no longer sees.
        if (has_files(broker, log) && !disks_[broker].commit_at_removal.contains(log))
            return !has_records(broker, log);
        // The broker removed the files. It may lack the mutation that told it to, but then its vote gives the commit position.
        if (metadata.commit_seq > metadata.end.last ||
            disks_[broker].in_corrupt_metadata.contains(log))
            return true;
        if (has_files(broker, log) && !has_records(broker, log)) return true;
        // Or it has fetched that mutation again, and has not applied it yet.
        const auto removal = disks_[broker].commit_at_removal.find(log);
        const bool tells_the_commit = removal != disks_[broker].commit_at_removal.end() &&
                                      metadata.commit_seq.value >= removal->second.value;
        MORTAR_SOMETIMES(tells_the_commit,
                         "checker: a vote covers a deletion that is not applied again yet");
        return tells_the_commit;
    }

    // A later election found the confirmed records uncommitted. A log that had lost them already needs no truncation, and has no file.
    bool is_installed_as_empty(std::size_t broker, PartitionKey log, LeaderEpoch installed) const {
        const BrokerDisk& disk = disks_[broker];
        const auto base = bases_.find(installed);
        return base != bases_.end() && installed > disk.confirmed_in.at(log) &&
               !disk.commit_at_removal.contains(log) && !has_records(broker, log) &&
               std::ranges::count(base->second, log, &peer::InstallBase::log) == 0;
    }

    bool has_files(std::size_t broker, PartitionKey log) const {
        const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
        return !world_.durable[broker].names(directory).empty();
    }

    bool is_created(std::size_t broker, PartitionKey log) {
        CreatedLogs& created = disks_[broker].created;
        if (!created.contains(log)) created = read_created_logs(world_.durable[broker]);
        return created.contains(log);
    }

    bool has_records(std::size_t broker, PartitionKey log) const {
        LogFollower reader(partition_folder(log.topic_id.value, log.partition.value));
        return !reader.advance(world_.durable[broker]).empty();
    }

    const WorldView& world_;
    std::vector<BrokerDisk> disks_;  // by broker
    std::map<LeaderEpoch, std::vector<peer::InstallBase>> bases_;
};

}  // namespace

std::unique_ptr<Checker> make_vote_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<VotesNameConfirmedLogs>(world, violations);
}

}  // namespace mortar::sim
