// 74: a generation of a Kafka group has one assignment, and once a member has received it, older generations cannot commit.
// The new group protocol has no such generations, so checker 78 takes over once a member has used it.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class KafkaGenerationsFence final : public KafkaChecker {
  public:
    explicit KafkaGenerationsFence(Violations& violations)
        : KafkaChecker(KAFKA_GENERATIONS_CHECKER, violations) {}

    void on_call_arrived(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<MemberCall>(&any);
        if (call != nullptr && call->kind == MemberCall::Kind::MODERN_HEARTBEAT)
            modern_groups_.insert(call->member.group);
    }

    // A group without members and offsets may be forgotten, and then counts from the start.
    void on_joined(const std::string& group, std::int32_t generation) override {
        if (const Deletions& deletions = deletions_[group];
            deletions.open_count > 0 || deletions.done_at) {
            // These may belong to the group that was deleted.
            for (auto at = groups_[group].lower_bound(generation); at != groups_[group].end(); ++at)
                at->second.synced_at = NOT_YET;
        }
        if (generation != 1 || with_offsets_.contains(group)) return;
        // Or a member returns to the generation that it had, and gets its assignment again.
        Generation first{.proposals = std::move(groups_[group][1].proposals)};
        groups_[group] = {{1, std::move(first)}};
    }

    void on_sync_sent(const kafka_wire::SyncGroupRequest& request) override {
        Generation& generation = groups_[request.claim.group][request.claim.generation];
        if (!request.assignments.empty() && generation.synced_at == NOT_YET)
            generation.proposals.push_back(request.assignments);
    }

    void on_synced(KafkaTicks ticks, const kafka_wire::MemberClaim& member,
                   const ByteVector& assignment) override {
        const auto found = groups_[member.group].find(member.generation);
        if (found == groups_[member.group].end() || modern_groups_.contains(member.group)) return;
        Generation& generation = found->second;
        generation.synced_at = std::min(generation.synced_at, ticks.answered);
        if (assignment.empty()) return;
        // A static member that returns takes its assignment along to a new member id.
        const auto is_given = [&](const kafka_wire::NamedBytes& given) {
            return given.bytes == assignment &&
                   (member.member.instance_id || given.name == member.member.member_id);
        };
        std::erase_if(generation.proposals, [&](const auto& proposal) {
            return std::ranges::none_of(proposal, is_given);
        });
        judge(!generation.proposals.empty(), "a generation has one assignment", [&] {
            return Seen{fmt::format("{}: member {} gets another in generation {}", member.group,
                                    member.member.member_id, member.generation)};
        });
    }

    void on_commit_answered(KafkaTicks ticks, const KafkaOffset& offset, std::int32_t generation,
                            kafka_wire::Code error) override {
        if (error == kafka_wire::NO_ERROR) with_offsets_.insert(offset.group);
        if (generation < 0) return;
        std::optional<std::uint64_t>& deleted_at = deletions_[offset.group].done_at;
        if (error == kafka_wire::NO_ERROR && deleted_at < ticks.asked) deleted_at.reset();
        judge_commit(ticks, offset.group, generation, error == kafka_wire::NO_ERROR);
    }
    void on_transaction_offsets(KafkaTicks ticks, const kafka_wire::MemberClaim& member,
                                bool are_accepted) override {
        if (member.generation >= 0)
            judge_commit(ticks, member.group, member.generation, are_accepted);
    }

    void on_deletion_sent(std::uint64_t, const KafkaDeletion& deletion) override {
        if (deletion.group) ++deletions_[*deletion.group].open_count;
    }
    void on_deletion_answered(KafkaTicks ticks, const KafkaDeletion& deletion,
                              KafkaDeletion::Outcome outcome) override {
        Deletions& deletions = deletions_[deletion.group.value()];
        --deletions.open_count;
        if (outcome == KafkaDeletion::Outcome::DONE) deletions.done_at = ticks.answered;
    }

  private:
    static constexpr std::uint64_t NOT_YET = UINT64_MAX;
    // Of a group or of some of its offsets. Either can make it count its generations from the start.
    struct Deletions {
        std::size_t open_count = 0;
        std::optional<std::uint64_t> done_at;  // the tick of the last, until a member commits again
    };
    struct Generation {
        std::uint64_t synced_at = NOT_YET;  // the tick of its first successful SyncGroup
        // What group leaders have sent, as far as it agrees with what members have received.
        std::vector<std::vector<kafka_wire::NamedBytes>> proposals;
    };

    void judge_commit(KafkaTicks ticks, const std::string& group, std::int32_t generation,
                      bool is_accepted) {
        if (modern_groups_.contains(group)) return;
        const std::map<std::int32_t, Generation>& generations = groups_[group];
        const auto newer =
            std::find_if(generations.upper_bound(generation), generations.end(),
                         [&](const auto& each) { return each.second.synced_at < ticks.asked; });
        MORTAR_SOMETIMES(newer != generations.end(), "kafka checker: a stale generation commits");
        if (newer == generations.end()) return;
        judge(!is_accepted, "the commit of a stale generation is refused", [&] {
            return Seen{fmt::format("{}: generation {} commits after {} began", group, generation,
                                    newer->first)};
        });
    }

    std::map<std::string, std::map<std::int32_t, Generation>> groups_;
    std::set<std::string> with_offsets_;
    std::set<std::string> modern_groups_;
    std::map<std::string, Deletions> deletions_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_generation_checker(Violations& violations) {
    return std::make_unique<KafkaGenerationsFence>(violations);
}

}  // namespace mortar::sim
