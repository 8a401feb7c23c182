// 73: a group's committed offset behaves as one register. OffsetFetch returns a commit that was sent, and never one that a
// later commit had replaced before the request. A commit without a response may take effect at any time, or never.
// A deletion counts as a commit of "no offset".
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class KafkaOffsetsKept final : public KafkaChecker {
  public:
    KafkaOffsetsKept(const WorldView& world, Violations& violations)
        : KafkaChecker(KAFKA_OFFSETS_CHECKER, violations), world_(world) {}

    void on_commit_sent(std::uint64_t tick, const KafkaOffset& offset) override {
        commits_of(offset).push_back({tick, offset.offset, offset.metadata});
    }

    void on_commit_answered(KafkaTicks ticks, const KafkaOffset& offset, std::int32_t,
                            kafka_wire::Code error) override {
        std::vector<Commit>& commits = commits_of(offset);
        const auto commit = std::ranges::find(commits, ticks.asked, &Commit::sent_at);
        MORTAR_ASSERT(commit != commits.end());
        if (error == kafka_wire::NO_ERROR) return confirm(commits, *commit, ticks);
        if (error != kafka_wire::ILLEGAL_GENERATION && error != kafka_wire::UNKNOWN_MEMBER_ID &&
            error != kafka_wire::FENCED_INSTANCE_ID)
            return;
        judge(commit->confirmed_at == NOT_YET, "a refused commit has no effect",
              [&] { return seen(offset, "was returned, and then refused"); });
        commits.erase(commit);
    }

    void on_offset_fetched(KafkaTicks ticks, const KafkaOffset& offset) override {
        std::vector<Commit>& commits = commits_of(offset);
        bool was_sent = false;
        std::vector<Commit*> candidates;
        for (Commit& commit : commits) {
            if (commit.offset != offset.offset || commit.metadata != offset.metadata) continue;
            was_sent = true;
            if (commit.replaced_at > ticks.asked) candidates.push_back(&commit);
        }
        judge(was_sent, "OffsetFetch returns only a commit that was sent and not refused",
              [&] { return seen(offset, "is returned"); });
        // A deposed leader that still believes in its lease shows an older state.
        if (!was_sent || !world_.clocks_keep_margin) return;
        judge(!candidates.empty(),
              "a commit that was acknowledged or returned is never rolled back",
              [&] { return seen(offset, "is returned, although a later commit had replaced it"); });
        if (candidates.size() != 1) return;
        MORTAR_SOMETIMES(candidates.front()->confirmed_at == NOT_YET,
                         "kafka checker: an unacknowledged commit is returned");
        confirm(commits, *candidates.front(), ticks);
    }

    void on_deletion_sent(std::uint64_t tick, const KafkaDeletion& deletion) override {
        open_deletions_.emplace(tick, deletion);
        for (auto& [key, commits] : registers_) {
            if (covers(deletion, key)) commits.push_back({tick});
        }
    }

    void on_deletion_answered(KafkaTicks ticks, const KafkaDeletion& deletion,
                              KafkaDeletion::Outcome outcome) override {
        open_deletions_.erase({ticks.asked, deletion});
        for (auto& [key, commits] : registers_) {
            if (!covers(deletion, key)) continue;
            const auto commit = std::ranges::find(commits, ticks.asked, &Commit::sent_at);
            MORTAR_ASSERT(commit != commits.end());
            if (outcome == KafkaDeletion::Outcome::DONE) {
                confirm(commits, *commit, ticks);
                continue;
            }
            judge(commit->confirmed_at == NOT_YET, "a refused deletion has no effect",
                  [&] { return Seen{deletion.group.value_or("a group") + " has lost an offset"}; });
            commits.erase(commit);
        }
    }

  private:
    // Group, topic and partition.
    using Key = std::tuple<std::string, std::string, std::int32_t>;
    static constexpr std::uint64_t NOT_YET = UINT64_MAX;
    // The times are ticks.
    struct Commit {
        std::uint64_t sent_at = 0;
        std::int64_t offset = -1;
        std::string metadata = {};
        std::uint64_t confirmed_at = NOT_YET;  // it had taken effect by then
        std::uint64_t replaced_at = NOT_YET;
    };

    static bool covers(const KafkaDeletion& deletion, const Key& key) {
        const auto& [group, topic, partition] = key;
        return deletion.group.value_or(group) == group && deletion.topic.value_or(topic) == topic &&
               deletion.partition.value_or(partition) == partition;
    }

    std::vector<Commit>& commits_of(const KafkaOffset& offset) {
        const Key key{offset.group, offset.topic, offset.partition};
        std::vector<Commit>& commits = registers_[key];
        if (!commits.empty()) return commits;
        // The state before the first commit.
        commits.push_back({.confirmed_at = 0});
        for (const auto& [tick, deletion] : open_deletions_) {
            if (covers(deletion, key)) commits.push_back({tick});
        }
        return commits;
    }

    // It was in effect at some moment of this exchange, so whatever else took effect before the request is replaced.
    static void confirm(std::vector<Commit>& commits, Commit& current, KafkaTicks ticks) {
        current.confirmed_at = std::min(current.confirmed_at, ticks.answered);
        for (Commit& commit : commits) {
            if (&commit != &current && commit.confirmed_at < ticks.asked)
                commit.replaced_at = std::min(commit.replaced_at, ticks.answered);
        }
    }

    static Seen seen(const KafkaOffset& offset, const char* what) {
        return {fmt::format("{} on {}/{}: offset {} with metadata '{}' {}", offset.group,
                            offset.topic, offset.partition, offset.offset, offset.metadata, what)};
    }

    const WorldView& world_;
    std::map<Key, std::vector<Commit>> registers_;
    std::set<std::pair<std::uint64_t, KafkaDeletion>> open_deletions_;  // with their ticks
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_offset_checker(const WorldView& world,
                                                        Violations& violations) {
    return std::make_unique<KafkaOffsetsKept>(world, violations);
}

}  // namespace mortar::sim
