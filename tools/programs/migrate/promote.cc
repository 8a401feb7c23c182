// `promote` makes the selected mirrors ordinary topics, but only if nothing is missing from any of them.
#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <thread>

#include "core/base/cleanup_policy.h"
#include "core/base/text_input.h"
#include "core/service/setting_definitions.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/migrate/comparer.h"

namespace mortar::migrate {
namespace {

constexpr std::chrono::milliseconds PROMOTION_POLL_INTERVAL(500);
constexpr std::chrono::seconds LAST_RECORDS_PATIENCE(3);
// Clients commit every 5 seconds by default.
constexpr std::chrono::seconds COMMIT_SILENCE(6);
constexpr std::uint64_t AGE_STEP_COUNT = 16;

bool confirm_promotion(const Options& options, std::size_t count) {
    if (options.is_confirmed) return true;
    cli::print_stderr("Promote {}? This ends their copy for good{}. [y/N] ",
                      cli::counted(count, "topic"),
                      options.is_forced ? ", and whatever is missing stays missing" : "");
    std::string answer;
    std::getline(std::cin, answer);
    return equals_ignoring_case(trim_blanks(answer), "y") ||
           equals_ignoring_case(trim_blanks(answer), "yes");
}

int refuse_promotion() {
    print_note("nothing was promoted");
    return EXIT_PROBLEMS;
}

// Empty if the copy is complete.
std::string find_obstacle(const TopicPair& topic) {
    if (std::string missing = topic.find_missing(); !missing.empty()) return missing;
    for (std::uint16_t i = 0; i < topic.shared_count(); ++i) {
        const SourcePartition& source = topic.partitions[i];
        if (source.end > topic.mirror().ends[i])
            return fmt::format(
                "partition {} has an open transaction or new records from offset {} on", i,
                source.stable_end);
        if (source.start < topic.mirror().starts[i])
            return fmt::format("partition {}: offsets {} to {} were removed here", i, source.start,
                               topic.mirror().starts[i] - 1);
    }
    return "";
}

// Leaves out what an earlier run has promoted. A running copy gets a moment to bring the last records.
Result<std::vector<TopicPair>> survey_for_promotion(const Migration& migration) {
    const SteadyClock::time_point deadline = SteadyClock::now() + LAST_RECORDS_PATIENCE;
    while (true) {
        std::vector<TopicPair> topics = MORTAR_TRY(migration.survey());
        std::erase_if(topics, std::mem_fn(&TopicPair::is_promoted));
        bool is_behind = false;
        for (TopicPair& topic : topics) {
            if (!topic.problem.empty()) continue;
            topic.problem = find_obstacle(topic);
            is_behind = is_behind || !topic.problem.empty();
        }
        if (!is_behind || SteadyClock::now() >= deadline) return topics;
        std::this_thread::sleep_for(PROMOTION_POLL_INTERVAL);
    }
}

// A consumer that assigns its own partitions is no member of its group, so only its commits show that it runs.
class CommitWatch {
  public:
    void observe(const std::vector<SourceGroup>& groups) {
        for (const SourceGroup& group : groups) {
            const SourceGroup before = std::exchange(seen_[group.name], group);
            if (is_first_ || before.has_members || group.has_members ||
                before.offsets == group.offsets)
                continue;
            committer_ = group.name;
            silent_since_ = SteadyClock::now();
        }
        is_first_ = false;
    }

    bool is_silent() const { return SteadyClock::now() >= silent_since_ + COMMIT_SILENCE; }
    // The last group that committed without members, or empty.
    const std::string& committer() const { return committer_; }

  private:
    std::map<std::string, SourceGroup> seen_;
    bool is_first_ = true;
    std::string committer_;
    SteadyClock::time_point silent_since_ = SteadyClock::now();
};

bool has_unread_records(const std::vector<TopicPair>& topics, const SourceGroup& group) {
    return std::ranges::any_of(group.offsets, [&topics](const auto& each) {
        return each.second.offset <
               find_pair(topics, each.first.first)->mirror().ends[each.first.second];
    });
}

// False if a group stays in use at the source, and so may commit further offsets.
Result<bool> copy_final_offsets(const Migration& migration, const std::vector<TopicPair>& topics) {
    const auto deadline =
        SteadyClock::now() + std::chrono::milliseconds(migration.options.member_wait.to_ms());
    CommitWatch watch;
    for (std::string noted;; std::this_thread::sleep_for(PROMOTION_POLL_INTERVAL)) {
        std::vector<SourceGroup> groups;
        const auto read_groups = [&]() -> Result<void> {
            groups = MORTAR_TRY(migration.groups_of(topics));
            return {};
        };
        MORTAR_TRY(migration.source.retry(read_groups));
        watch.observe(groups);
        const bool may_advance =
            !watch.is_silent() &&
            std::ranges::any_of(groups, std::bind_front(has_unread_records, std::cref(topics)));
        std::string use;
        if (const auto used = std::ranges::find_if(groups, &SourceGroup::has_members);
            used != groups.end()) {
            use = fmt::format("group {}: it has members at the source", used->name);
        } else if (may_advance && !watch.committer().empty()) {
            use = fmt::format("group {}: its consumers still commit at the source",
                              watch.committer());
        }
        const bool is_late = SteadyClock::now() >= deadline;
        if (use.empty() && (is_late || !may_advance)) {
            for (const SourceGroup& group : groups)
                MORTAR_TRY(migration.commit(group, topics, true));
            return true;
        }
        if (is_late) {
            print_result(use + ": stop them");
            return false;
        }
        if (std::exchange(noted, use) != use && !use.empty()) print_note("waiting for " + use);
    }
}

// Kafka removes whole segments, so it may hold unread records beyond retention.ms. They get one more step here.
Result<std::vector<wire::MirrorAge>> ages_of(Source& source, const TopicPair& topic) {
    const TopicSettings settings = copied_settings(topic).kept;
    const auto limit_ms =
        static_cast<std::uint64_t>(number_setting(settings, SETTING_RETENTION_MS).value_or(-1));
    const std::uint64_t now = now_unix_ms();
    std::vector<wire::MirrorAge> ages;
    if (!cleanup_policy(settings).deletes || limit_ms >= now) return ages;
    // Records without a timestamp are not known to be old.
    const std::vector<std::uint64_t> first_timed = MORTAR_TRY(source.offsets_at(topic, 0));
    std::vector<std::uint64_t> newer = topic.mirror().ends;
    for (std::uint64_t step = 1; step < AGE_STEP_COUNT; ++step) {
        const std::uint64_t age_ms = limit_ms * step / AGE_STEP_COUNT;
        const std::vector<std::uint64_t> found = MORTAR_TRY(source.offsets_at(topic, now - age_ms));
        for (std::size_t i = 0; i < found.size(); ++i)
            newer[i] = found[i] > first_timed[i] ? std::min(found[i], newer[i]) : 0;
        if (std::ranges::max(newer) == 0) break;
        ages.insert(ages.begin(), {age_ms, newer});
    }
    return ages;
}

// Nothing can fence the source's producers, so this is asked just before and just after the promotion.
Result<bool> is_source_unchanged(const Migration& migration, const std::vector<TopicPair>& topics) {
    std::vector<TopicPair> current = MORTAR_TRY(migration.survey());
    for (TopicPair& topic : current) {
        if (!topic.problem.empty()) continue;
        if (const TopicPair* known = find_pair(topics, topic.name)) {
            topic.here = known->here;
            topic.problem = find_obstacle(topic);
        } else if (!topic.is_promoted()) {
            topic.problem = "it was created at the source during the promotion";
        }
    }
    return print_problems(current) == 0;
}

Result<void> compare_for_promotion(const Migration& migration, std::vector<TopicPair>& topics) {
    Comparer comparer(migration);
    MORTAR_TRY(comparer.compare_edges(topics));
    for (TopicPair& topic : topics) {
        // Only this shows a missed tombstone.
        if (cleanup_policy(copied_settings(topic).kept).compacts)
            MORTAR_TRY(comparer.compare(topic));
        if (topic.problem.empty()) MORTAR_TRY(migration.declare(topic));
    }
    return {};
}

}  // namespace

Result<int> run_promote(const Migration& migration) {
    std::vector<TopicPair> topics = MORTAR_TRY(survey_for_promotion(migration));
    if (topics.empty()) {
        print_result("no mirror is left to promote");
        return cli::EXIT_DONE;
    }
    if (print_problems(topics) > 0) return refuse_promotion();
    MORTAR_TRY(compare_for_promotion(migration, topics));
    if (print_problems(topics) > 0 || !confirm_promotion(migration.options, topics.size()))
        return refuse_promotion();
    std::vector<wire::PromoteMirror> requests;
    for (const TopicPair& topic : topics) {
        MORTAR_TRY(migration.trim(topic));
        std::vector<wire::MirrorAge> ages = MORTAR_TRY(ages_of(migration.source, topic));
        requests.push_back({topic.mirror().topic_id, topic.mirror().ends, std::move(ages)});
    }
    if (!MORTAR_TRY(copy_final_offsets(migration, topics))) return refuse_promotion();
    if (!MORTAR_TRY(is_source_unchanged(migration, topics))) return refuse_promotion();
    for (std::size_t i = 0; i < topics.size(); ++i) {
        MORTAR_TRY(migration.target.ask(std::move(requests[i])));
        print_result("promoted " + topics[i].name);
    }
    if (MORTAR_TRY(is_source_unchanged(migration, topics))) return cli::EXIT_DONE;
    print_note(
        "a producer wrote to the source during the promotion: stop it, and send those records "
        "again");
    return EXIT_PROBLEMS;
}

Result<int> run_forced_promotion(const Options& options, Target& target) {
    std::vector<std::string> names = MORTAR_TRY(list_mirrors(target));
    MORTAR_TRY(options.check_patterns(names));
    std::erase_if(names, [&options](const std::string& name) { return !options.selects(name); });
    if (!confirm_promotion(options, names.size())) return refuse_promotion();
    for (const std::string& name : names) {
        const std::optional<wire::MirrorState> mirror = MORTAR_TRY(target.describe(name));
        if (!mirror) continue;
        MORTAR_TRY(target.ask(wire::PromoteMirror{mirror->topic_id, mirror->ends}));
        print_result("promoted " + name);
    }
    return cli::EXIT_DONE;
}

}  // namespace mortar::migrate
