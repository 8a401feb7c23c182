// `verify` compares all that the source had committed when it began.
#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "tools/programs/cli/text.h"
#include "tools/programs/migrate/comparer.h"
#include "tools/programs/migrate/native_state.h"

namespace mortar::migrate {
namespace {

// Only up to its promotion, because it has got records of its own since.
Result<std::uint64_t> verify_promoted(Comparer& comparer, TopicPair& topic) {
    const std::string change = topic.find_change_since_promotion();
    wire::MirrorState& here = topic.here.value();
    if (!here.promotion.ends.empty()) {
        here.ends = here.promotion.ends;
    } else if (change.empty()) {
        here.ends.resize(topic.shared_count());
        for (std::size_t i = 0; i < here.ends.size(); ++i)
            here.ends[i] = topic.partitions[i].end;
    } else {
        topic.problem = change;
        return std::uint64_t{0};
    }
    topic.problem.clear();
    const std::uint64_t equal_count = MORTAR_TRY(comparer.compare(topic));
    // The source's producers go on during a rehearsal.
    if (topic.problem.empty() && !here.promotion.is_rehearsal) topic.problem = change;
    return equal_count;
}

// A running copy has until the deadline to bring what is missing.
Result<std::uint64_t> verify_as_surveyed(Target& target, Comparer& comparer, TopicPair& topic,
                                         SteadyClock::time_point deadline) {
    if (topic.has_promotion) return verify_promoted(comparer, topic);
    for (bool may_wait = true;
         may_wait && topic.is_healthy_mirror() && !topic.find_missing().empty();) {
        may_wait = SteadyClock::now() < deadline;
        if (may_wait) std::this_thread::sleep_for(std::chrono::milliseconds(100));
        std::optional<wire::MirrorState> later = MORTAR_TRY(target.describe(topic.name));
        if (!topic.is_same_here(later)) break;
        topic.here = std::move(later);
    }
    const std::uint64_t equal_count = MORTAR_TRY(comparer.compare(topic));
    if (topic.problem.empty()) topic.problem = topic.find_missing();
    return equal_count;
}

// Nothing if it is neither at the source nor a mirror.
Result<std::optional<TopicPair>> survey_one(const Migration& migration, const std::string& name) {
    Options options = migration.options;
    options.topics = {name};  // No character of a topic's name is special in a pattern.
    Result<std::vector<TopicPair>> topics =
        Migration{options, migration.source, migration.target}.survey();
    if (!topics.ok() && !topics.is(ErrorCode::INVALID_ARGUMENT)) return topics.error();
    if (!topics.ok() || topics->empty()) return std::optional<TopicPair>();
    return std::optional(std::move(topics->front()));
}

Result<std::uint64_t> verify_topic(const Migration& migration, Comparer& comparer, TopicPair& topic,
                                   SteadyClock::time_point deadline) {
    while (true) {
        Result<std::uint64_t> verified =
            verify_as_surveyed(migration.target, comparer, topic, deadline);
        if (verified.is(ErrorCode::TIMED_OUT) || (verified.ok() && topic.problem.empty()))
            return verified;
        const Result<void> confirmed = migration.confirm_survey(topic);
        if (confirmed.ok()) return verified;
        if (!confirmed.is(ErrorCode::TOPIC_EXISTS_MISMATCH)) return confirmed.error();
        std::optional<TopicPair> current = MORTAR_TRY(survey_one(migration, topic.name));
        if (!current) return verified;
        topic = std::move(*current);
    }
}

}  // namespace

Result<int> run_verify(const Migration& migration) {
    constexpr std::chrono::seconds RUNNING_COPY_PATIENCE(5);
    constexpr std::chrono::seconds NOTE_INTERVAL(10);
    std::vector<TopicPair> topics = MORTAR_TRY(migration.survey());
    // A running copy gets the most time if the topics that it has yet to complete come last.
    std::stable_partition(topics.begin(), topics.end(),
                          [](const TopicPair& topic) { return topic.find_missing().empty(); });
    const SteadyClock::time_point began = SteadyClock::now();
    SteadyClock::time_point noted_at = began;
    Comparer comparer(migration);
    std::uint64_t equal_count = 0;
    for (TopicPair& topic : topics) {
        equal_count +=
            MORTAR_TRY(verify_topic(migration, comparer, topic, began + RUNNING_COPY_PATIENCE));
        if (SteadyClock::now() < noted_at + NOTE_INTERVAL) continue;
        noted_at = SteadyClock::now();
        print_note(
            fmt::format("compared {} of {} topics", &topic - topics.data() + 1, topics.size()));
    }
    MORTAR_TRY(warn_of_native_state(migration));
    const std::size_t differing_count = print_problems(topics);
    print_result(fmt::format("compared {} in {}: {}", cli::counted(equal_count, "record"),
                             cli::counted(topics.size(), "topic"),
                             differing_count == 0
                                 ? "no difference"
                                 : "differences in " + cli::counted(differing_count, "topic")));
    return differing_count == 0 ? cli::EXIT_DONE : EXIT_PROBLEMS;
}

}  // namespace mortar::migrate
