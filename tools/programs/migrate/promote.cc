// `promote` makes the selected mirrors ordinary topics, but only if nothing is missing from any of them, and every risk is accepted.
#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "core/base/cleanup_policy.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/migrate/assessment.h"
#include "tools/programs/migrate/comparer.h"
#include "tools/programs/migrate/mirror_cursor.h"
#include "tools/programs/migrate/native_state.h"
#include "tools/programs/migrate/retention_risk.h"

namespace mortar::migrate {
namespace {

constexpr std::chrono::milliseconds PROMOTION_POLL_INTERVAL(500);
constexpr std::chrono::seconds LAST_RECORDS_PATIENCE(3);
// Clients commit every 5 seconds by default.
constexpr std::chrono::seconds COMMIT_SILENCE(6);
constexpr std::uint64_t AGE_STEP_COUNT = 16;
constexpr int PROMOTION_ATTEMPTS_MAX = 10;

bool confirm_promotion(const Options& options, std::size_t count) {
    return confirm(
        options,
        fmt::format("Promote {}? This ends their copy for good{}.", cli::counted(count, "topic"),
                    options.is_forced ? ", and whatever is missing stays missing" : ""));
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

// A running copy gets a moment to bring the last records.
Result<std::vector<TopicPair>> survey_for_promotion(const Migration& migration) {
    const SteadyClock::time_point deadline = SteadyClock::now() + LAST_RECORDS_PATIENCE;
    while (true) {
        std::vector<TopicPair> topics = MORTAR_TRY(migration.survey());
        bool is_behind = false;
        for (TopicPair& topic : topics) {
            if (!topic.problem.empty() || topic.is_promoted()) continue;
            // A rehearsal takes the mirrors as they are, because the source's producers go on.
            if (!migration.options.is_rehearsal || !topic.here)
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

Result<std::vector<SourceGroup>> read_source_groups(const Migration& migration,
                                                    const std::vector<TopicPair>& topics) {
    std::vector<SourceGroup> groups;
    const auto read = [&]() -> Result<void> {
        groups = MORTAR_TRY(migration.list_groups(topics));
        return {};
    };
    MORTAR_TRY(migration.source.retry(read));
    return groups;
}

// Nothing if a group stays in use at the source, and so may commit further offsets.
Result<std::optional<std::vector<SourceGroup>>> await_final_offsets(
    const Migration& migration, const std::vector<TopicPair>& topics) {
    const auto deadline =
        SteadyClock::now() + std::chrono::milliseconds(migration.options.member_wait.to_ms());
    CommitWatch watch;
    for (std::string noted;; std::this_thread::sleep_for(PROMOTION_POLL_INTERVAL)) {
        std::vector<SourceGroup> all = MORTAR_TRY(read_source_groups(migration, topics));
        const std::vector<SourceGroup> groups = groups_within_mirrors(all, topics);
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
        if (migration.options.is_rehearsal || (use.empty() && (is_late || !may_advance)))
            return std::optional(std::move(all));
        if (is_late) {
            print_result(use + ": stop them");
            return std::optional<std::vector<SourceGroup>>();
        }
        if (std::exchange(noted, use) != use && !use.empty()) print_note("waiting for " + use);
    }
}

// Kafka removes whole segments, so it may hold unread records beyond retention.ms. They get one more step here.
Result<std::vector<wire::MirrorAge>> ages_of(Source& source, const TopicPair& topic) {
    const std::optional<std::uint64_t> limit_ms = limit_of(topic, SETTING_RETENTION_MS);
    std::vector<wire::MirrorAge> ages;
    if (!limit_ms || *limit_ms >= now_unix_ms()) return ages;
    AgeSearch search(source, topic);
    std::vector<std::uint64_t> newer = topic.mirror().ends;
    for (std::uint64_t step = 1; step < AGE_STEP_COUNT; ++step) {
        const std::uint64_t age_ms = *limit_ms * step / AGE_STEP_COUNT;
        const std::vector<std::uint64_t> found = MORTAR_TRY(search.ends_older_than(age_ms));
        for (std::size_t i = 0; i < std::min(found.size(), newer.size()); ++i)
            newer[i] = std::min(found[i], newer[i]);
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
        if (const TopicPair* known = find_pair(topics, topic.name);
            known != nullptr && known->is_healthy_mirror()) {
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
        if (topic.is_promoted()) continue;
        // Only this shows a missed tombstone.
        if (cleanup_policy(copied_settings(topic).kept).compacts)
            MORTAR_TRY(comparer.compare(topic));
        if (topic.problem.empty()) MORTAR_TRY(migration.declare(topic));
    }
    return {};
}

// source: null if it is not asked.
Result<void> assess_retention(Target& target, Source* source, const TopicPair& topic,
                              const std::vector<GroupPlan>& plans, Findings& findings) {
    std::vector<std::uint64_t> starts = MORTAR_TRY(preview_starts(target, topic));
    if (source != nullptr) MORTAR_TRY(raise_past_expired(*source, topic, starts));
    const auto has_record = [&](std::uint16_t partition, std::uint64_t offset,
                                std::uint64_t end) -> Result<bool> {
        MirrorCursor cursor(target, topic.key(partition), offset, end);
        const Result<void> read = cursor.next();
        // A running copy has just removed what the source has.
        if (read.is(ErrorCode::OUT_OF_RANGE)) return true;
        MORTAR_TRY(read);
        return !cursor.is_at_end();
    };
    return find_unread(topic, starts, plans, has_record, findings);
}

Result<std::vector<GroupPlan>> assess_promotion(const Migration& migration,
                                                const std::vector<TopicPair>& topics,
                                                const std::vector<SourceGroup>& groups,
                                                Findings& findings) {
    const HeldGroups held = MORTAR_TRY(list_held_groups(migration.target, topics, false));
    std::vector<GroupPlan> plans = plan_groups(migration.options, topics, groups, held, findings);
    for (const TopicPair& topic : topics) {
        if (!topic.is_promoted())
            MORTAR_TRY(
                assess_retention(migration.target, &migration.source, topic, plans, findings));
    }
    MORTAR_TRY(assess_remainder(migration, topics, true, findings));
    return plans;
}

// The assessment and the question take time, in which a consumer may have started again.
Result<bool> are_groups_unchanged(const Migration& migration, const std::vector<TopicPair>& topics,
                                  const std::vector<SourceGroup>& assessed) {
    std::map<std::string, SourceGroup::Offsets> before;
    for (SourceGroup& group : groups_within_mirrors(assessed, topics))
        before[group.name] = std::move(group.offsets);
    const auto has_moved = [&before](const SourceGroup& group) {
        const auto offset = [](const auto& each) {
            return std::pair(each.first, each.second.offset);
        };
        return group.has_members ||
               !std::ranges::equal(group.offsets, before[group.name], {}, offset, offset);
    };
    const std::vector<SourceGroup> groups =
        groups_within_mirrors(MORTAR_TRY(read_source_groups(migration, topics)), topics);
    const auto moved = std::ranges::find_if(groups, has_moved);
    if (moved == groups.end()) return true;
    print_result(
        fmt::format("group {}: it was used at the source during the promotion: stop its consumers",
                    moved->name));
    return false;
}

// A running copy may have made the mirror longer.
Result<void> promote_as_it_is(Target& target, const TopicPair& topic, wire::PromoteMirror request,
                              bool is_rehearsal) {
    for (int attempt = 1;; ++attempt) {
        const Result<ByteVector> promoted =
            is_rehearsal ? target.ask(wire::RehearsePromotion{request}) : target.ask(request);
        if (promoted.ok()) return {};
        if (!promoted.is(ErrorCode::OUT_OF_RANGE)) return promoted.error();
        const std::optional<wire::MirrorState> now = MORTAR_TRY(target.describe(topic.name));
        if (!now || attempt == PROMOTION_ATTEMPTS_MAX)
            return make_error(ErrorCode::OUT_OF_RANGE,
                              fmt::format("topic {} keeps changing: stop its copy", topic.name));
        request.ends = now->ends;
    }
}

using PromotionRequests = std::vector<std::pair<const TopicPair*, wire::PromoteMirror>>;

Result<PromotionRequests> prepare_promotions(const Migration& migration,
                                             const std::vector<TopicPair>& topics) {
    PromotionRequests requests;
    for (const TopicPair& topic : topics) {
        if (topic.is_promoted()) continue;
        MORTAR_TRY(migration.trim(topic));
        std::vector<wire::MirrorAge> ages = MORTAR_TRY(ages_of(migration.source, topic));
        requests.push_back(
            {&topic, {topic.mirror().topic_id, topic.mirror().ends, std::move(ages)}});
    }
    return requests;
}

Result<void> commit_plans(const Migration& migration, const std::vector<TopicPair>& topics,
                          const std::vector<GroupPlan>& plans) {
    for (const GroupPlan& plan : plans) {
        MORTAR_TRY(migration.replace(within_mirrors(plan.replaced, topics), topics));
        MORTAR_TRY(migration.commit(within_mirrors(plan.followed, topics), topics, true));
    }
    return {};
}

Result<int> finish_rehearsal(Target& target, const PromotionRequests& requests,
                             std::size_t risk_count) {
    for (const auto& [topic, request] : requests) {
        MORTAR_TRY(promote_as_it_is(target, *topic, request, true));
        print_result(fmt::format("promoted {} for a rehearsal", topic->name));
    }
    if (risk_count > 0)
        print_note(
            fmt::format("the real promotion would refuse {}", cli::counted(risk_count, "risk")));
    return cli::EXIT_DONE;
}

// Only the promotion fences a copy, so one that has stalled can replace the final offsets by those that it read earlier.
Result<bool> are_offsets_as_planned(Target& target, const std::vector<TopicPair>& topics,
                                    const std::vector<GroupPlan>& plans) {
    HeldGroups held = MORTAR_TRY(list_held_groups(target, topics, false));
    bool is_as_planned = true;
    for (const GroupPlan& plan : plans) {
        for (const SourceGroup* part : {&plan.followed, &plan.replaced}) {
            const SourceGroup planned = within_mirrors(*part, topics);
            const auto& here = held[planned.name].offsets;
            for (const auto& [key, committed] : planned.offsets) {
                const auto found = here.find(key);
                if (found == here.end() || !found->second.origin.is_imported() ||
                    found->second.offset == committed.offset)
                    continue;
                print_result(fmt::format(
                    "group {}: a copy moved partition {} of {} to {} during the promotion: set it "
                    "to {} before you start its consumers",
                    planned.name, key.second, key.first, found->second.offset, committed.offset));
                is_as_planned = false;
            }
        }
    }
    return is_as_planned;
}

Result<int> finish_promotion(const Migration& migration, const std::vector<TopicPair>& topics,
                             const PromotionRequests& requests,
                             const std::vector<GroupPlan>& plans) {
    if (!MORTAR_TRY(is_source_unchanged(migration, topics))) return refuse_promotion();
    for (const auto& [topic, request] : requests) {
        MORTAR_TRY(migration.target.ask(request));
        print_result("promoted " + topic->name);
    }
    const bool is_as_planned = MORTAR_TRY(are_offsets_as_planned(migration.target, topics, plans));
    if (MORTAR_TRY(is_source_unchanged(migration, topics)))
        return is_as_planned ? cli::EXIT_DONE : EXIT_PROBLEMS;
    print_note(
        "a producer wrote to the source during the promotion: stop it, and send those records "
        "again");
    return EXIT_PROBLEMS;
}

// As if each source were like its mirror.
Result<std::vector<TopicPair>> survey_without_source(const Options& options, Target& target) {
    std::vector<std::string> names = MORTAR_TRY(list_mirrors(target));
    MORTAR_TRY(options.check_patterns(names));
    std::ranges::sort(names);
    std::vector<TopicPair> topics;
    for (const std::string& name : names) {
        if (!options.selects(name)) continue;
        TopicPair topic{{name}, MORTAR_TRY(target.describe(name))};
        if (!topic.is_healthy_mirror()) continue;
        const wire::MirrorState& mirror = topic.mirror();
        for (std::size_t i = 0; i < mirror.ends.size(); ++i)
            topic.partitions.push_back({-1, mirror.starts[i], mirror.ends[i], mirror.ends[i]});
        topics.push_back(std::move(topic));
    }
    return topics;
}

}  // namespace

Result<int> run_promote(const Migration& migration) {
    const Options& options = migration.options;
    std::vector<TopicPair> topics = MORTAR_TRY(survey_for_promotion(migration));
    if (print_problems(topics) > 0) return refuse_promotion();
    MORTAR_TRY(compare_for_promotion(migration, topics));
    if (print_problems(topics) > 0) return refuse_promotion();
    const PromotionRequests requests = MORTAR_TRY(prepare_promotions(migration, topics));
    const auto groups = MORTAR_TRY(await_final_offsets(migration, topics));
    if (!groups) return refuse_promotion();
    Findings findings(options.accepted);
    const std::vector<GroupPlan> plans =
        MORTAR_TRY(assess_promotion(migration, topics, *groups, findings));
    const std::size_t risk_count = findings.print(print_note);
    if (risk_count > 0 && !options.is_rehearsal) return refuse_promotion();
    if (requests.empty()) {
        print_result("no mirror is left to promote");
        return cli::EXIT_DONE;
    }
    if (!confirm_promotion(options, requests.size())) return refuse_promotion();
    if (!options.is_rehearsal && !MORTAR_TRY(are_groups_unchanged(migration, topics, *groups)))
        return refuse_promotion();
    MORTAR_TRY(commit_plans(migration, topics, plans));
    if (options.is_rehearsal) return finish_rehearsal(migration.target, requests, risk_count);
    return finish_promotion(migration, topics, requests, plans);
}

Result<int> run_forced_promotion(const Options& options, Target& target) {
    const std::vector<TopicPair> topics = MORTAR_TRY(survey_without_source(options, target));
    Findings findings(options.accepted);
    findings.warn(
        "the source is not asked, so the records and offsets that it got since the last copy stay "
        "behind");
    const HeldGroups held = MORTAR_TRY(list_held_groups(target, topics, false));
    const std::vector<GroupPlan> plans = plan_groups(options, topics, {}, held, findings);
    for (const TopicPair& topic : topics) {
        if (!topic.mirror().fault.empty())
            findings.warn(fmt::format("topic {}: {}", topic.name, topic.mirror().fault));
        MORTAR_TRY(assess_retention(target, nullptr, topic, plans, findings));
    }
    if (std::ranges::any_of(
            topics, [](const TopicPair& each) { return is_mortarmq(each.mirror().source); }))
        findings.warn(
            "the source is a MortarMQ cluster, whose native groups, named tokens, dead "
            "letters and topic options were not copied: create them here");
    if (findings.print(print_note) > 0 || !confirm_promotion(options, topics.size()))
        return refuse_promotion();
    for (const TopicPair& topic : topics) {
        MORTAR_TRY(
            promote_as_it_is(target, topic, {topic.mirror().topic_id, topic.mirror().ends}, false));
        print_result("promoted " + topic.name);
    }
    return cli::EXIT_DONE;
}

}  // namespace mortar::migrate
