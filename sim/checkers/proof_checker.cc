// 157: no last good copy is freed. The mutation that lets records leave the disks is written only after a majority of the voters has
//      read the intact end of their object, each through its own store, and the leader all its blocks. Only recent reads of that
//      leader's term count. A voter confirms an object only if it has read its end since it was asked.
#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "core/base/assert.h"
#include "sim/checkers/store_checker.h"
#include "sim/checkers/subjects.h"
#include "sim/image/metadata_reader.h"

namespace mortar::sim {
namespace {

class ProvedFirst final : public StoreChecker {
  public:
    explicit ProvedFirst(const StoreScene& scene) : StoreChecker(157, scene) {}

    void on_request(const StoreEvent& event) override {
        if (event.op != StoreEvent::Op::GET || event.stage != StoreEvent::Stage::ANSWERED ||
            event.error || !event.range || !is_own(event))
            return;
        const ObjectBytes written = scene_.bucket.last_put(event.name);
        if (written == nullptr) return;
        const auto reader = std::ranges::find_if(
            scene_.brokers, [&event](const auto& each) { return &each->node() == event.node; });
        if (reader == scene_.brokers.end()) return;
        Reads& reads = reads_[{event.name, (*reader)->index()}];
        const std::uint64_t start = event.range->offset;
        const std::uint64_t size_bytes = event.range->size_bytes;
        reads.intact[{start, start + (event.is_garbled ? event.intact_bytes : size_bytes)}] =
            scene_.world.now();
        // No reader of records depends on the footer, which follows the entry.
        if (start + size_bytes == written->size() &&
            (!event.is_garbled || event.intact_bytes + FOOTER_BYTES >= size_bytes))
            reads.end_at = scene_.world.now();
    }

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::PREPARE) {
            began_at_.try_emplace(frame.as<peer::Prepare>().leader_epoch, frame.now);
        } else if (frame.op == peer::Op::INSTALL) {
            leaders_[frame.as<peer::Install>().leader_epoch] = frame.from;
        } else if (frame.op == peer::Op::PROVE) {
            const auto question = frame.as<peer::Prove>();
            questions_[{frame.from, frame.to, question.number}] = {
                std::string(as_string_view(question.name)), frame.now};
        } else if (frame.op == peer::Op::PROVE_REPLY) {
            judge_reply(frame, frame.as<peer::ProveReply>());
        }
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (done.op != DiskOp::WRITE || !done.path.ends_with(".mml")) return;
        const ByteVector written =
            broker.cached_image().read(std::string(done.path), done.file_offset, done.bytes);
        for (const SeenTierStep& step : read_tier_steps(written)) {
            Sequence& judged = judged_[step.source];
            if (step.local_after <= judged || scene_.view.may_be_deleted(step.source.topic_id))
                continue;
            // Before any INSTALL, only the leader can write it.
            const std::size_t leader =
                leaders_.try_emplace(step.leader_epoch, broker.index()).first->second;
            const Sequence after = std::max(judged, scene_.view.freed_through(step.source));
            if (step.local_after > after) judge_step(step, leader, after);
            judged = step.local_after;
        }
        const MutationId last = last_intact_mutation(written);
        if (written_at_.empty() || last > written_at_.rbegin()->first)
            written_at_.emplace(last, scene_.world.now());
    }

  private:
    static constexpr std::size_t FOOTER_BYTES = 12;
    // Two of the simulator's request timeouts, on the slowest clock.
    static constexpr Duration PROOF_LIFETIME = milliseconds(4'250);

    // Of one object by one broker, with the time of the latest.
    struct Reads {
        std::map<std::pair<std::uint64_t, std::uint64_t>, MonoTime> intact;  // from and to
        std::optional<MonoTime> end_at;
    };
    struct Question {
        std::string name;
        MonoTime asked_at;
    };

    void judge_reply(const PeerFrameSent& frame, const peer::ProveReply& reply) {
        const auto asked = questions_.extract({frame.to, frame.from, reply.number});
        MORTAR_SOMETIMES(reply.outcome == peer::ProofOutcome::FAILED,
                         "objects: a voter's store fails while the leader's works");
        if (asked.empty() || reply.outcome != peer::ProofOutcome::PROVED) return;
        const Question& question = asked.mapped();
        judge(reads_[{question.name, frame.from}].end_at >= question.asked_at,
              "a voter confirms an object only if it has read its end since it was asked", [&] {
                  return Seen{fmt::format("broker{} confirms {}", frame.from + 1, question.name)};
              });
    }

    // A slow disk delays the write, but the leader makes a step only after the mutation before it was written.
    MonoTime oldest_valid_proof(const SeenTierStep& step) {
        const MonoTime began_at = began_at_[step.leader_epoch];
        const auto before = written_at_.lower_bound(MutationId(step.mutation.value - 1));
        if (before == written_at_.end() || !scene_.view.clocks_keep_margin) return began_at;
        return std::max(began_at, before->second - PROOF_LIFETIME);
    }

    void judge_step(const SeenTierStep& step, std::size_t leader, Sequence after) {
        const BrokerSet voters = scene_.view.voters_in(step.leader_epoch);
        const MonoTime began_at = began_at_[step.leader_epoch];
        const MonoTime oldest = oldest_valid_proof(step);
        for (Sequence place = step.index_last; place > step.index_expired; --place.value) {
            const SeenEntry* entry = scene_.objects.entry_at(step.source, place);
            if (entry == nullptr || entry->last <= after.value)
                return;  // checker 151 reports the first
            if (entry->first > step.local_after.value) continue;
            const MonoTime first_step_at =
                first_steps_.try_emplace({entry->name, step.leader_epoch}, scene_.world.now())
                    .first->second;
            MORTAR_SOMETIMES(
                first_step_at < oldest,
                "objects: more records of one leave after its first proof has expired");
            BrokerSet readers;
            std::size_t reader_count = 0;  // at any time
            for (std::size_t broker = 0; broker < scene_.brokers.size(); ++broker) {
                const std::optional<MonoTime> read_at = reads_[{entry->name, broker}].end_at;
                // The leader reads first, and a pause may follow before it asks the others.
                readers[broker] = read_at >= (broker == leader ? began_at : oldest);
                if (read_at) ++reader_count;
            }
            MORTAR_SOMETIMES(
                reader_count < scene_.view.present_voters().count(),
                "objects: records leave the disks although a voter has not read theirs");
            judge(readers[leader] && is_majority_of(readers, voters),
                  "records leave the disks only after a majority has just read their object's end",
                  [&] {
                      return Seen{fmt::format("only {} of the voters have read the end of {}",
                                              (readers & voters).count(), entry->name),
                                  about(step.source, entry->first)};
                  });
            if (entry->first > after.value)
                judge_blocks(step.source, *entry, reads_[{entry->name, leader}], began_at);
        }
    }

    void judge_blocks(PartitionKey source, const SeenEntry& entry, const Reads& reads,
                      MonoTime since) {
        const auto was_read = [&](const SeenEntry::Block& block) {
            return std::ranges::any_of(reads.intact, [&](const auto& read) {
                const auto [start, end] = read.first;
                return read.second >= since && start <= block.offset &&
                       block.offset + block.size_bytes <= end;
            });
        };
        judge(std::ranges::all_of(entry.blocks, was_read),
              "records leave the disks only after the leader has read every block of their object",
              [&] {
                  return Seen{"it has not read all of " + entry.name, about(source, entry.first)};
              });
    }

    std::map<std::pair<std::string, std::size_t>, Reads> reads_;  // by object and broker
    // By leader, voter and number.
    std::map<std::tuple<std::size_t, std::size_t, std::uint64_t>, Question> questions_;
    std::map<LeaderEpoch, MonoTime> began_at_;  // of its election; a sole voter's is not seen
    std::map<LeaderEpoch, std::size_t> leaders_;
    std::map<std::pair<std::string, LeaderEpoch>, MonoTime> first_steps_;  // by object and term
    std::map<MutationId, MonoTime> written_at_;  // when any metadata log first reached it
    std::map<PartitionKey, Sequence> judged_;    // local starts, by source
};

}  // namespace

std::unique_ptr<StoreChecker> make_proof_checker(const StoreScene& scene) {
    return std::make_unique<ProvedFirst>(scene);
}

}  // namespace mortar::sim
