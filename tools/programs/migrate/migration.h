// Migration is what all commands work on: the two clusters, the selected topics, and the steps that make a mirror follow its source.
// Errors: those of Source and Target. What concerns only one topic becomes its `problem` instead.
#pragma once

#include <chrono>

#include "tools/programs/migrate/source.h"
#include "tools/programs/migrate/target.h"

namespace mortar::migrate {

inline constexpr int EXIT_PROBLEMS = 1;

using SteadyClock = std::chrono::steady_clock;
std::uint64_t now_unix_ms();
// One line, with control characters escaped: a result on the standard output, or a note on the standard error.
void print_result(std::string_view line);
void print_note(std::string_view line);

// The patterns are a shell's.
bool matches_any(const std::vector<std::string>& patterns, const std::string& name);

struct Options {
    std::vector<std::string> topics;  // shell patterns; empty: all
    std::vector<std::string> excluded;
    std::vector<std::string> excluded_groups;
    // The groups whose offsets are decided, if they differ between the two sides.
    std::vector<std::string> groups_from_source;
    std::vector<std::string> kept_groups;
    std::vector<std::string> accepted;  // names of risks
    std::string compression;            // empty: the source's
    bool once = false;
    bool accepts_trimmed = false;
    bool is_confirmed = false;
    bool is_forced = false;
    bool is_rehearsal = false;
    Duration member_wait = seconds(50);  // a dead member stays for 45 s by default

    bool selects(const std::string& topic) const;
    bool selects_group(const std::string& group) const {
        return !matches_any(excluded_groups, group);
    }
    // INVALID_ARGUMENT if a pattern matches none of them.
    Result<void> check_patterns(const std::vector<std::string>& names) const;
    kafka::Compression codec_for(kafka::Compression of_source) const;
};

// Asks on the terminal, unless --yes was given.
bool confirm(const Options& options, std::string_view question);

struct CopiedSettings {
    TopicSettings kept;
    std::vector<std::string> dropped;  // the reasons
};
// The topic's own, and those of its broker that would differ here.
CopiedSettings copied_settings(const SourceTopic& topic);

// A topic on both sides.
struct TopicPair : SourceTopic {
    std::optional<wire::MirrorState> here = {};
    bool has_promotion =
        false;  // from this source; a problem then only says that it is out of date

    bool is_promoted() const { return here && !here->is_mirror && problem.empty(); }
    bool is_healthy_mirror() const { return here && here->is_mirror && problem.empty(); }
    // The topic must exist here.
    const wire::MirrorState& mirror() const { return here.value(); }
    PartitionKey key(std::uint16_t partition) const {
        return {mirror().topic_id, PartitionIndex(partition)};
    }
    // False if the topic has been created, deleted or promoted here between the survey and that description.
    bool is_same_here(const std::optional<wire::MirrorState>& later) const;
    // Of those that both sides have.
    std::uint16_t shared_count() const;
    // Empty if all that is committed at the source is copied.
    std::string find_missing() const;
    // Of a promoted topic. Empty if the source ends where it did at the promotion.
    std::string find_change_since_promotion() const;
    // Since a recorded promotion.
    std::uint64_t offsets_written_here() const;
};

// The topics must be sorted by name. Null if none has it.
const TopicPair* find_pair(const std::vector<TopicPair>& topics, const std::string& name);
// Only the offsets in healthy mirrors, each at most at the mirror's end.
SourceGroup within_mirrors(SourceGroup group, const std::vector<TopicPair>& topics);
// The same, without the groups that concern no healthy mirror.
std::vector<SourceGroup> groups_within_mirrors(std::vector<SourceGroup> groups,
                                               const std::vector<TopicPair>& topics);
// By their Kafka names.
Result<std::vector<std::string>> list_mirrors(Target& target);
// Prints the problem of each. Returns their number.
std::size_t print_problems(const std::vector<TopicPair>& topics);

struct Migration {
    const Options& options;
    Source& source;
    Target& target;

    // The selected topics of the source, and the mirrors whose source is gone.
    Result<std::vector<TopicPair>> survey_at_once(bool asks_target = true) const;
    // The same, but it gives the source time to elect leaders.
    Result<std::vector<TopicPair>> survey(bool asks_target = true) const;
    // `promote` and `undo` may run at any moment, so a problem or a refusal counts only if the topic is afterwards still what the survey
    // found. Neither can be reversed, and no topic id is used twice, so it then was that all along. TOPIC_EXISTS_MISMATCH if it is not.
    Result<void> confirm_survey(const TopicPair& topic) const;
    // Creates or updates the mirror.
    Result<void> declare(TopicPair& topic) const;
    Result<void> trim(const TopicPair& topic) const;
    // Stores the difference as the mirror's fault, because a later run might not notice it.
    Result<void> stop(TopicPair& topic, const std::string& difference) const;
    // The selected groups of the source with all their offsets, and those that only remain here as copies.
    Result<std::vector<SourceGroup>> list_groups(const std::vector<TopicPair>& topics) const;
    // Those that concern healthy mirrors, as within_mirrors leaves them.
    Result<std::vector<SourceGroup>> groups_of(const std::vector<TopicPair>& topics) const;
    // may_rewind: offsets may also go back, or be deleted.
    Result<void> commit(const SourceGroup& group, const std::vector<TopicPair>& topics,
                        bool may_rewind) const;
    // Even if clients have moved the offsets here.
    Result<void> replace(const SourceGroup& group, const std::vector<TopicPair>& topics) const;
};

// Each returns its exit code.
Result<int> run_check(const Migration& migration, bool has_target);
Result<int> run_acls(const Migration& migration);
Result<int> run_copy(const Migration& migration);
Result<int> run_verify(const Migration& migration);
Result<int> run_promote(const Migration& migration);
Result<int> run_forced_promotion(const Options& options, Target& target);
Result<int> run_undo(const Migration& migration);

}  // namespace mortar::migrate
