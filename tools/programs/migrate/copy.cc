// `copy` alternates between moving records and rounds, which compare the two sides and bring over everything else.
// It keeps no state: after a failure it starts over from the mirrors' ends, as it does after a kill.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <thread>

#include "core/base/cleanup_policy.h"
#include "core/base/quantity.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/migrate/comparer.h"
#include "tools/programs/migrate/group_plan.h"
#include "tools/programs/migrate/native_state.h"
#include "tools/programs/migrate/record_pump.h"

namespace mortar::migrate {
namespace {

using namespace std::chrono_literals;

// Rounds take a twentieth of the time, within these bounds.
constexpr SteadyClock::duration ROUND_INTERVAL_MIN = 2s;
constexpr SteadyClock::duration ROUND_INTERVAL_MAX = 30s;
constexpr int TIME_PER_ROUND_TIME = 20;
constexpr auto PUMP_SLICE = 250ms;
constexpr auto PROGRESS_INTERVAL = 2s;
constexpr auto RESTART_PAUSE = 500ms;
constexpr auto ONCE_PATIENCE = 120s;
// A mirror counts as idle after the time of this many rounds, plus the grace.
constexpr int MISSED_ROUND_COUNT = 3;
constexpr auto REPORT_GRACE = 5s;
constexpr std::size_t MIRRORS_PER_REPORT = 512;

// The other errors pass, or the next round finds the topic that they concern.
bool ends_copy(const Error& error) {
    using enum ErrorCode;
    return std::ranges::count(
               std::array{AUTH_FAILED, INVALID_ARGUMENT, MALFORMED_PAYLOAD, UPGRADE_REQUIRED},
               error.code) > 0;
}

class Copier {
  public:
    Copier(const Migration& migration, std::unique_ptr<SourceReader> reader)
        : migration_(migration),
          options_(migration.options),
          pump_(migration, std::move(reader)),
          comparer_(migration) {}

    Result<int> run() {
        // A wrong address or token is reported at once.
        MORTAR_TRY(list_mirrors(migration_.target));
        while (true) {
            const Result<void> done = copy_until_done();
            if (done.ok()) break;
            if (ends_copy(done.error()) || is_denied_groups_ || has_lost_patience())
                return done.error();
            note_once("resuming", done.error().detail);
            pump_.reset();
            comparer_.doubt();
            for (auto& [topic_id, history] : histories_)
                history.may_lack_tombstones = true;
            std::this_thread::sleep_for(RESTART_PAUSE);
        }
        const std::size_t stopped_count = print_problems(topics_);
        print_result(progress_text());
        return stopped_count + refused_group_count_ == 0 ? cli::EXIT_DONE : EXIT_PROBLEMS;
    }

  private:
    struct History {
        std::optional<TopicSettings> declared = {};
        std::vector<std::uint64_t> first_ends = {};  // of the source, which --once must reach
        // The mirror has every tombstone that was written before that time.
        std::uint64_t complete_unix_ms = 0;
        // It will have those before this time once it reaches these ends.
        std::uint64_t awaited_unix_ms = 0;
        std::vector<std::uint64_t> awaited_ends = {};
        bool may_lack_tombstones = false;
    };

    Result<void> copy_until_done() {
        while (true) {
            MORTAR_TRY(pump_.flush());
            const SteadyClock::time_point began = SteadyClock::now();
            MORTAR_TRY(run_round());
            if (is_done()) return report_mirrors({});
            const SteadyClock::time_point next_round =
                SteadyClock::now() + std::clamp((SteadyClock::now() - began) * TIME_PER_ROUND_TIME,
                                                ROUND_INTERVAL_MIN, ROUND_INTERVAL_MAX);
            MORTAR_TRY(report_mirrors((next_round - began) * MISSED_ROUND_COUNT + REPORT_GRACE));
            do {
                MORTAR_TRY(pump_.run_until(SteadyClock::now() + PUMP_SLICE));
                show_progress();
                if (has_lost_patience())
                    return make_error(ErrorCode::TIMED_OUT, "nothing was copied for two minutes");
            } while (SteadyClock::now() < next_round && !(options_.once && has_read_first_ends()));
        }
    }

    Result<void> run_round() {
        const std::uint64_t began_unix_ms = now_unix_ms();
        topics_ = MORTAR_TRY(options_.once ? migration_.survey() : migration_.survey_at_once());
        MORTAR_TRY(comparer_.compare_edges(topics_));
        for (TopicPair& topic : topics_) {
            if (topic.here && topic.here->is_mirror &&
                pump_.failures().contains(topic.here->topic_id))
                topic.problem = pump_.failures().at(topic.here->topic_id);
            if (topic.is_healthy_mirror() && !pump_.is_following(topic)) check_start(topic);
            if (topic.problem.empty() && !topic.is_promoted())
                MORTAR_TRY(declare_if_changed(topic));
            if (topic.is_healthy_mirror()) MORTAR_TRY(check_tombstones(topic, began_unix_ms));
            if (topic.is_healthy_mirror()) {
                MORTAR_TRY(migration_.trim(topic));
                MORTAR_TRY(pump_.follow(topic));
            } else {
                pump_.unfollow(topic.name);
            }
            if (!topic.problem.empty() && !topic.has_promotion)
                MORTAR_TRY(migration_.confirm_survey(topic));
            note_once("stopped topic " + topic.name, topic.problem);
        }
        // Records go on while a coordinator of the source is away.
        Result<void> copied = copy_groups();
        if (options_.once && is_done()) {
            is_denied_groups_ = copied.is(ErrorCode::NOT_AUTHORIZED);
            return copied;
        }
        note_once("groups", copied.ok() ? "" : copied.error().detail);
        return {};
    }

    // valid: within which the next report will follow.
    Result<void> report_mirrors(SteadyClock::duration valid) const {
        for (auto next = topics_.begin(); next != topics_.end();) {
            wire::ReportMirrors request{static_cast<std::uint64_t>(valid / 1ms)};
            for (; next != topics_.end() && request.reports.size() < MIRRORS_PER_REPORT; ++next) {
                if (!next->here || !next->here->is_mirror ||
                    next->here->source != migration_.source.cluster_id())
                    continue;
                // The offsets of a topic are read only if its settings could be.
                request.reports.push_back(
                    {next->here->topic_id,
                     next->settings.empty() ? std::vector<std::uint64_t>() : stable_ends(*next),
                     next->problem.substr(0, wire::MIRROR_TEXT_BYTES_MAX)});
            }
            MORTAR_TRY(migration_.target.ask(std::move(request)));
        }
        return {};
    }

    void check_start(TopicPair& topic) const {
        for (std::uint16_t i = 0; i < topic.shared_count() && !options_.accepts_trimmed; ++i) {
            const std::uint64_t end = topic.mirror().ends[i];
            if (end == 0 || end >= topic.partitions[i].start) continue;
            topic.problem = fmt::format(
                "partition {} was trimmed past the copy: the source has removed offsets {} to {}; "
                "--accept-trimmed goes on without them",
                i, end, topic.partitions[i].start - 1);
        }
    }

    Result<void> declare_if_changed(TopicPair& topic) {
        const CopiedSettings settings = copied_settings(topic);
        if (topic.shared_count() == topic.partitions.size() &&
            history_of(topic).declared == settings.kept)
            return {};
        MORTAR_TRY(migration_.declare(topic));
        if (!topic.problem.empty()) return {};
        advanced_at_ = SteadyClock::now();
        History& history = history_of(topic);
        // A new mirror has no offsets, even if a deleted one of its name had them.
        if (!history.declared) copied_offsets_.clear();
        history.declared = settings.kept;
        if (history.first_ends.empty()) history.first_ends = stable_ends(topic);
        for (const std::string& reason : settings.dropped)
            print_note(fmt::format("topic {}: a setting is left out: {}", topic.name, reason));
        return {};
    }

    // The source may remove a tombstone that the copy has not reached within delete.retention.ms, and the key would return here.
    Result<void> check_tombstones(TopicPair& topic, std::uint64_t surveyed_unix_ms) {
        const TopicSettings settings = copied_settings(topic).kept;
        if (!cleanup_policy(settings).compacts) return {};
        History& history = history_of(topic);
        if (RecordPump::Followed* followed = pump_.find(topic.name))
            history.may_lack_tombstones |= std::exchange(followed->has_passed_gap, false);
        if (!reaches(topic.mirror().ends, history.awaited_ends)) return {};
        const std::uint64_t complete_unix_ms =
            std::max(history.complete_unix_ms, topic.mirror().created_unix_ms);
        if (history.may_lack_tombstones &&
            now_unix_ms() > complete_unix_ms + compaction_settings(settings).delete_retention_ms) {
            MORTAR_TRY(comparer_.compare(topic));
            advanced_at_ = SteadyClock::now();
        }
        history.may_lack_tombstones = false;
        history.complete_unix_ms = std::exchange(history.awaited_unix_ms, surveyed_unix_ms);
        history.awaited_ends = stable_ends(topic);
        return {};
    }

    Result<void> copy_groups() {
        refused_group_count_ = 0;
        std::vector<SourceGroup> groups = MORTAR_TRY(migration_.groups_of(topics_));
        const HeldGroups moved = MORTAR_TRY(list_held_groups(migration_.target, topics_, true));
        group_count_ = groups.size();
        for (SourceGroup& group : groups) {
            if (const auto here = moved.find(group.name); here != moved.end())
                leave_moved(group, here->second);
            const auto copied = copied_offsets_.find(group.name);
            if (copied != copied_offsets_.end() && copied->second == group.offsets) continue;
            // A continuous copy runs beside `promote`, and must not replace its offsets by older ones.
            Result<void> committed = migration_.commit(group, topics_, options_.once);
            if (committed.is(ErrorCode::TIMED_OUT)) return committed;
            if (!committed.ok()) MORTAR_TRY(confirm_topics_of(group));
            note_once("group " + group.name, committed.ok() ? "" : committed.error().detail);
            if (committed.ok()) copied_offsets_[group.name] = group.offsets;
            if (!committed.ok()) ++refused_group_count_;
        }
        return {};
    }

    Result<void> confirm_topics_of(const SourceGroup& group) const {
        std::set<std::string> names;
        for (const auto& [key, committed] : group.offsets)
            names.insert(key.first);
        for (const TopicPartition& key : group.absent)
            names.insert(key.first);
        for (const std::string& name : names)
            MORTAR_TRY(migration_.confirm_survey(*find_pair(topics_, name)));
        return {};
    }

    // `promote` decides about the offsets that clients have moved here.
    void leave_moved(SourceGroup& group, const HeldGroup& here) {
        bool is_on_both_sides = false;
        for (const auto& [key, held] : here.offsets) {
            const auto committed = group.offsets.extract(key);
            if (!committed.empty() && committed.mapped().offset != held.offset &&
                held.origin.has_moved_at_source(held.offset, committed.mapped().offset))
                is_on_both_sides = true;
        }
        note_once("offsets of group " + group.name,
                  is_on_both_sides
                      ? "it has moved on both sides, so its offsets here stay until promote decides"
                      : "");
    }

    // After a round.
    bool is_done() {
        // A topic whose source is only unavailable has no settings yet, and may come back.
        const auto goes_on = [this](const TopicPair& topic) {
            if (!options_.once)
                return topic.is_healthy_mirror() ||
                       (!topic.partitions.empty() && topic.settings.empty());
            return topic.is_healthy_mirror() &&
                   !reaches(topic.mirror().ends, history_of(topic).first_ends);
        };
        return std::ranges::none_of(topics_, goes_on) && (options_.once || !topics_.empty());
    }

    bool has_read_first_ends() {
        return std::ranges::all_of(topics_, [this](const TopicPair& topic) {
            const RecordPump::Followed* followed = pump_.find(topic.name);
            return followed == nullptr ||
                   reaches(followed->positions, history_of(topic).first_ends);
        });
    }

    bool has_lost_patience() {
        if (std::exchange(advanced_count_, pump_.committed().record_count) !=
            pump_.committed().record_count)
            advanced_at_ = SteadyClock::now();
        return options_.once && SteadyClock::now() > advanced_at_ + ONCE_PATIENCE;
    }

    void show_progress() {
        if (SteadyClock::now() < shown_at_ + PROGRESS_INTERVAL) return;
        shown_at_ = SteadyClock::now();
        note_once("progress", progress_text());
    }

    std::string progress_text() {
        std::uint64_t lag = 0;
        std::size_t promoted_count = 0;
        std::size_t stopped_count = 0;
        for (const TopicPair& topic : topics_) {
            if (topic.is_promoted()) ++promoted_count;
            if (!topic.problem.empty()) ++stopped_count;
            const RecordPump::Followed* followed = pump_.find(topic.name);
            for (std::uint16_t i = 0; followed != nullptr && i < topic.shared_count(); ++i)
                lag += topic.partitions[i].end -
                       std::min(topic.partitions[i].end, followed->positions[i]);
        }
        return fmt::format("copied {} ({}), lag {}; {}, {} stopped, {} promoted; {}",
                           cli::counted(pump_.committed().record_count, "record"),
                           rounded_size_text(pump_.committed().stored_bytes), lag,
                           cli::counted(topics_.size(), "topic"), stopped_count, promoted_count,
                           cli::counted(group_count_, "group"));
    }

    // Prints it unless it is empty, or was the last note about that subject.
    void note_once(const std::string& subject, const std::string& text) {
        if (std::exchange(notes_[subject], text) != text && !text.empty())
            print_note(subject + ": " + text);
    }

    History& history_of(const TopicPair& topic) { return histories_[topic.mirror().topic_id]; }

    static std::vector<std::uint64_t> stable_ends(const TopicPair& topic) {
        std::vector<std::uint64_t> ends;
        std::ranges::transform(topic.partitions, std::back_inserter(ends),
                               &SourcePartition::stable_end);
        return ends;
    }

    static bool reaches(std::span<const std::uint64_t> ends, std::span<const std::uint64_t> goals) {
        return std::ranges::mismatch(ends, goals, std::greater_equal<>()).in2 == goals.end();
    }

    const Migration& migration_;
    const Options& options_;
    RecordPump pump_;
    Comparer comparer_;
    std::vector<TopicPair> topics_;  // as of the last round
    std::map<TopicId, History> histories_;
    std::map<std::string, SourceGroup::Offsets> copied_offsets_;
    std::size_t group_count_ = 0;
    std::size_t refused_group_count_ = 0;
    bool is_denied_groups_ = false;  // in the last round of --once, so a repetition would not help
    std::map<std::string, std::string> notes_;
    SteadyClock::time_point shown_at_;
    SteadyClock::time_point advanced_at_ = SteadyClock::now();
    std::uint64_t advanced_count_ = 0;
};

}  // namespace

Result<int> run_copy(const Migration& migration) {
    std::unique_ptr<SourceReader> reader =
        MORTAR_TRY(SourceReader::open(migration.source, SourceReader::Use::FOLLOW));
    const int exit_code = MORTAR_TRY(Copier(migration, std::move(reader)).run());
    if (migration.options.once && exit_code == cli::EXIT_DONE)
        MORTAR_TRY(warn_of_native_state(migration));
    return exit_code;
}

}  // namespace mortar::migrate
