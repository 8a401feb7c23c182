#include "tools/programs/migrate/migration.h"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <iostream>
#include <numeric>

#include "core/base/text_input.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/meta/tier_policy.h"
#include "core/service/setting_definitions.h"
#include "tools/programs/cli/text.h"

namespace mortar::migrate {
namespace {

// With the longest metadata, they fit in one commit.
constexpr std::size_t OFFSETS_PER_COMMIT = 1024;
constexpr const char* ORPHAN_PROBLEM = "it was deleted at the source, or may not be seen there";

bool matches_pattern(const std::string& pattern, const std::string& name) {
    return fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
}

// The cluster has refused something about this topic, and would again.
bool concerns_one_topic(const Error& error) {
    using enum ErrorCode;
    return std::ranges::count(std::array{INVALID_TOPIC, UNKNOWN_TOPIC, TOPIC_EXISTS_MISMATCH,
                                         NOT_AUTHORIZED, QUOTA_EXCEEDED, DIVERGENT_COMMITTED},
                              error.code) > 0;
}

Error changed_meanwhile(const TopicPair& topic) {
    return make_error(
        ErrorCode::TOPIC_EXISTS_MISMATCH,
        fmt::format("topic {} was promoted, deleted or created here meanwhile", topic.name));
}

// Empty if the offsets fit.
std::string find_conflict(const TopicPair& topic, const std::string& cluster_id) {
    const wire::MirrorState& mirror = topic.mirror();
    if (mirror.source.empty())
        return "a topic of that name exists here, and is not a mirror: delete it, or use --exclude";
    if (mirror.source != cluster_id)
        return fmt::format("it was copied from cluster {}, and the source is {}", mirror.source,
                           cluster_id);
    if (mirror.promotion.is_rehearsal)
        return "it was promoted for a rehearsal: run undo, and copy again";
    if (!mirror.is_mirror) return topic.find_change_since_promotion();
    if (!mirror.fault.empty()) return mirror.fault;
    if (topic.partitions.size() < mirror.ends.size())
        return "it has fewer partitions than its copy, so it was re-created";
    for (std::uint16_t i = 0; i < topic.shared_count(); ++i) {
        if (topic.partitions[i].end < mirror.ends[i])
            return fmt::format(
                "partition {} ends at offset {}, and its copy at {}: the source was truncated or "
                "re-created",
                i, topic.partitions[i].end, mirror.ends[i]);
    }
    return "";
}

Result<void> add_orphans(Target& target, std::vector<SourceTopic>& topics) {
    const std::vector<std::string> mirrors = MORTAR_TRY(list_mirrors(target));
    const std::size_t count = topics.size();
    for (const std::string& name : mirrors) {
        if (!std::ranges::binary_search(std::span(topics).first(count), name, {},
                                        &SourceTopic::name))
            topics.push_back({.name = name, .problem = ORPHAN_PROBLEM});
    }
    std::ranges::sort(topics, {}, &SourceTopic::name);
    return {};
}

// For each group, the healthy mirrors in which it has copied offsets.
using CopiedGroups = std::map<std::string, std::vector<const TopicPair*>>;

Result<CopiedGroups> list_copied_groups(Target& target, const std::vector<TopicPair>& topics) {
    std::map<TopicId, const TopicPair*> mirrors;
    for (const TopicPair& topic : topics) {
        if (topic.is_healthy_mirror()) mirrors[topic.mirror().topic_id] = &topic;
    }
    CopiedGroups copied;
    if (mirrors.empty()) return copied;
    wire::MirrorGroupList page;
    do {
        const ByteVector result = MORTAR_TRY(target.ask(wire::ListMirrorGroups{page.next_after}));
        page = MORTAR_TRY(wire::decode_mirror_groups(result));
        for (const wire::MirrorGroup& group : page.groups) {
            for (const TopicId topic_id : group.topic_ids) {
                if (mirrors.contains(topic_id)) copied[group.name].push_back(mirrors.at(topic_id));
            }
        }
    } while (!page.next_after.empty());
    return copied;
}

void note_absent(SourceGroup& group, const TopicPair& topic) {
    for (std::uint16_t i = 0; i < topic.shared_count(); ++i) {
        if (!group.offsets.contains({topic.name, i})) group.absent.emplace_back(topic.name, i);
    }
}

// Each part fits in one commit.
std::vector<std::vector<wire::MirrorOffset>> offsets_in_parts(
    const SourceGroup& group, const std::vector<TopicPair>& topics) {
    std::vector<std::vector<wire::MirrorOffset>> parts;
    for (const auto& [key, committed] : group.offsets) {
        if (parts.empty() || parts.back().size() == OFFSETS_PER_COMMIT) parts.emplace_back();
        // A longer one is refused all the same, and this bounds the request.
        parts.back().push_back(
            {find_pair(topics, key.first)->key(key.second), committed.offset,
             committed.metadata.substr(0, wire::IMPORTED_METADATA_BYTES_MAX + 1)});
    }
    return parts;
}

Result<void> change_group(Target& target, const std::string& name, wire::ImportRequest request) {
    const Result<ByteVector> changed = target.ask(std::move(request));
    if (changed.ok()) return {};
    return make_error(
        changed.error().code,
        fmt::format("cannot set the offsets of group {} here: {}", name, changed.error().detail));
}

}  // namespace

std::uint64_t now_unix_ms() {
    return static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch() /
                                      std::chrono::milliseconds(1));
}

void print_result(std::string_view line) {
    std::puts(cli::displayable(line).c_str());
    std::fflush(stdout);
}

void print_note(std::string_view line) {
    cli::print_stderr("mortarmq-migrate: {}\n", cli::displayable(line));
}

bool matches_any(const std::vector<std::string>& patterns, const std::string& name) {
    return std::ranges::any_of(
        patterns, [&name](const std::string& pattern) { return matches_pattern(pattern, name); });
}

bool Options::selects(const std::string& topic) const {
    return (topics.empty() || matches_any(topics, topic)) && !matches_any(excluded, topic);
}

Result<void> Options::check_patterns(const std::vector<std::string>& names) const {
    for (const std::string& pattern : topics) {
        if (std::ranges::none_of(names, std::bind_front(matches_pattern, pattern)))
            return make_error(
                ErrorCode::INVALID_ARGUMENT,
                fmt::format("--topic {} matches no topic; * stands for any text", pattern));
    }
    return {};
}

kafka::Compression Options::codec_for(kafka::Compression of_source) const {
    if (compression.empty()) return of_source;
    const auto& names = kafka::COMPRESSION_NAMES;
    return static_cast<kafka::Compression>(std::ranges::find(names, compression) - names.begin());
}

bool confirm(const Options& options, std::string_view question) {
    if (options.is_confirmed) return true;
    cli::print_stderr("{} [y/N] ", question);
    std::string answer;
    std::getline(std::cin, answer);
    return equals_ignoring_case(trim_blanks(answer), "y") ||
           equals_ignoring_case(trim_blanks(answer), "yes");
}

CopiedSettings copied_settings(const SourceTopic& topic) {
    CopiedSettings copied;
    for (const auto& [name, value, is_own] : topic.settings) {
        const SettingDefinition* setting = find_setting(name);
        const bool matters = is_own || (setting != nullptr && !setting->effect.empty() &&
                                        setting->default_value.value_or(value) != value);
        // These name brokers of the source.
        if (!matters || name.ends_with(".throttled.replicas")) continue;
        if (setting == nullptr) {
            copied.dropped.push_back(name + " is unknown here");
        } else if (const Result<std::string> valid = canonical_value(*setting, value); valid.ok()) {
            copied.kept[name] = *valid;
        } else {
            copied.dropped.push_back(valid.error().detail);
        }
    }
    return copied;
}

bool TopicPair::is_same_here(const std::optional<wire::MirrorState>& later) const {
    if (!here || !later) return !here && !later;
    return here->topic_id == later->topic_id && here->is_mirror == later->is_mirror;
}

std::uint16_t TopicPair::shared_count() const {
    return static_cast<std::uint16_t>(here ? std::min(partitions.size(), here->ends.size()) : 0);
}

std::string TopicPair::find_missing() const {
    if (!here) return "it is missing here: run copy";
    if (partitions.size() != here->ends.size())
        return fmt::format("it has {} partitions at the source, and {} here", partitions.size(),
                           here->ends.size());
    for (std::size_t i = 0; i < partitions.size(); ++i) {
        if (here->ends[i] < partitions[i].stable_end)
            return fmt::format("partition {}: offsets {} to {} are missing here", i, here->ends[i],
                               partitions[i].stable_end - 1);
    }
    return "";
}

std::string TopicPair::find_change_since_promotion() const {
    const wire::Promotion& promotion = mirror().promotion;
    // Without a record, it is only known that the topic ended no later than it does now.
    const std::vector<std::uint64_t>& ends = promotion.is_recorded ? promotion.ends : mirror().ends;
    std::uint64_t sum = 0;
    std::string where;
    for (std::size_t i = 0; i < partitions.size(); ++i) {
        sum += partitions[i].end;
        const std::uint64_t end = i < ends.size() ? ends[i] : 0;
        if (where.empty() && !ends.empty() && partitions[i].end > end)
            where = fmt::format(", such as offsets {} to {} of partition {}", end,
                                partitions[i].end - 1, i);
    }
    const bool is_same_sum = !promotion.is_recorded || sum == promotion.end_sum;
    if (is_same_sum && where.empty()) return "";
    if (promotion.is_recorded && sum <= promotion.end_sum)
        return "the source was truncated or re-created after the promotion: after a rehearsal, run "
               "undo and copy again; otherwise use --exclude";
    return fmt::format(
        "the source has grown{} since the promotion, and those records are missing here{}. After a "
        "rehearsal, run undo "
        "and copy again; otherwise stop the producer at the source, send its records again, and "
        "use --exclude",
        promotion.is_recorded ? " by " + cli::counted(sum - promotion.end_sum, "offset") : "",
        where);
}

std::uint64_t TopicPair::offsets_written_here() const {
    const wire::MirrorState& state = mirror();
    if (!state.promotion.is_recorded) return 0;
    return std::reduce(state.ends.begin(), state.ends.end()) - state.promotion.end_sum;
}

SourceGroup within_mirrors(SourceGroup group, const std::vector<TopicPair>& topics) {
    std::erase_if(group.offsets, [&topics](const auto& each) {
        const TopicPair* topic = find_pair(topics, each.first.first);
        return topic == nullptr || !topic->is_healthy_mirror() ||
               each.first.second >= topic->shared_count();
    });
    for (auto& [key, committed] : group.offsets)
        committed.offset =
            std::min(committed.offset, find_pair(topics, key.first)->mirror().ends[key.second]);
    return group;
}

std::vector<SourceGroup> groups_within_mirrors(std::vector<SourceGroup> groups,
                                               const std::vector<TopicPair>& topics) {
    for (SourceGroup& group : groups)
        group = within_mirrors(std::move(group), topics);
    std::erase_if(groups, [](const SourceGroup& group) {
        return group.offsets.empty() && group.absent.empty();
    });
    return groups;
}

const TopicPair* find_pair(const std::vector<TopicPair>& topics, const std::string& name) {
    const auto found = std::ranges::lower_bound(topics, name, {}, &TopicPair::name);
    return found != topics.end() && found->name == name ? &*found : nullptr;
}

Result<std::vector<std::string>> list_mirrors(Target& target) {
    std::vector<std::string> names = MORTAR_TRY(target.list()).topics;
    for (std::string& name : names)
        name = kafka::kafka_topic_name(name).value_or(name);
    return names;
}

std::size_t print_problems(const std::vector<TopicPair>& topics) {
    std::size_t count = 0;
    for (const TopicPair& topic : topics) {
        if (topic.problem.empty()) continue;
        print_result(fmt::format("topic {}: {}", topic.name, topic.problem));
        ++count;
    }
    return count;
}

Result<std::vector<TopicPair>> Migration::survey(bool asks_target) const {
    std::optional<std::vector<TopicPair>> topics;
    const Result<void> done = source.retry([&]() -> Result<void> {
        topics = MORTAR_TRY(survey_at_once(asks_target));
        if (std::ranges::none_of(*topics, &SourceTopic::lacks_leader)) return {};
        return make_error(ErrorCode::TIMED_OUT);
    });
    // If a partition stays without a leader, that is its topic's problem.
    if (topics) return std::move(*topics);
    return done.error();
}

Result<std::vector<TopicPair>> Migration::survey_at_once(bool asks_target) const {
    std::vector<SourceTopic> topics = MORTAR_TRY(source.list_topics());
    if (asks_target) MORTAR_TRY(add_orphans(target, topics));
    std::vector<std::string> names;
    std::ranges::transform(topics, std::back_inserter(names), &SourceTopic::name);
    MORTAR_TRY(options.check_patterns(names));
    std::erase_if(topics,
                  [this](const SourceTopic& topic) { return !options.selects(topic.name); });
    // The mirrors come first: a running copy could otherwise take them beyond the source's ends as known here.
    std::vector<std::optional<wire::MirrorState>> mirrors(topics.size());
    for (std::size_t i = 0; asks_target && i < topics.size(); ++i) {
        Result<std::optional<wire::MirrorState>> mirror = target.describe(topics[i].name);
        if (!mirror.ok() && concerns_one_topic(mirror.error())) {
            topics[i].problem = mirror.error().to_string();
        } else {
            mirrors[i] = MORTAR_TRY(std::move(mirror));
        }
    }
    MORTAR_TRY(source.fill_settings(topics));
    MORTAR_TRY(source.fill_offsets(topics));
    std::vector<TopicPair> pairs;
    for (std::size_t i = 0; i < topics.size(); ++i) {
        TopicPair pair{std::move(topics[i]), std::move(mirrors[i])};
        if (pair.here && pair.problem.empty()) {
            pair.has_promotion = !pair.here->is_mirror && pair.here->source == source.cluster_id();
            pair.problem = find_conflict(pair, source.cluster_id());
        }
        // It was promoted or deleted after the mirrors were listed.
        if (pair.problem == ORPHAN_PROBLEM && !(pair.here && pair.here->is_mirror)) continue;
        // The mirror of another cluster, which a second migration is filling.
        const bool is_foreign = pair.here && pair.partitions.empty() && pair.here->is_mirror &&
                                pair.here->source != source.cluster_id();
        if (!is_foreign || !options.topics.empty()) pairs.push_back(std::move(pair));
    }
    return pairs;
}

Result<void> Migration::confirm_survey(const TopicPair& topic) const {
    const Result<std::optional<wire::MirrorState>> later = target.describe(topic.name);
    // Such a refusal is a problem of the topic, whatever has become of it.
    if (!later.ok() && concerns_one_topic(later.error())) return {};
    if (!later.ok()) return later.error();
    if (topic.is_same_here(*later)) return {};
    return changed_meanwhile(topic);
}

Result<void> Migration::declare(TopicPair& topic) const {
    wire::DeclareMirror request{kafka::native_topic_name(topic.name).value_or(""),
                                topic.here ? topic.here->topic_id : TopicId(0), source.cluster_id(),
                                static_cast<std::uint16_t>(topic.partitions.size()),
                                copied_settings(topic).kept};
    if (settings_bytes(request.settings) > TOPIC_SETTINGS_BYTES_MAX) {
        topic.problem = "its settings take more than 4 KiB";
        return {};
    }
    Result<ByteVector> declared = target.ask(request);
    // A cluster without an object store keeps all of a tiered topic on its disks.
    if (!declared.ok() && declared.error().detail.starts_with(SETTING_REMOTE_ENABLE) &&
        request.settings.erase(SETTING_REMOTE_ENABLE) > 0) {
        const std::string reason = declared.error().detail;
        declared = target.ask(request);
        if (declared.ok() && !topic.here)
            print_note(fmt::format("topic {}: a setting is left out: {}", topic.name, reason));
    }
    if (declared.is(ErrorCode::UNKNOWN_TOPIC)) return changed_meanwhile(topic);
    if (declared.ok()) {
        // The response describes whatever has the name after the declaration.
        wire::MirrorState state = MORTAR_TRY(wire::decode_mirror_state(*declared));
        if (topic.here ? !topic.is_same_here(state)
                       : !state.is_mirror || state.source != request.source)
            return changed_meanwhile(topic);
        topic.here = std::move(state);
    } else if (concerns_one_topic(declared.error())) {
        topic.problem = declared.error().to_string();
    } else {
        return declared.error();
    }
    return {};
}

Result<void> Migration::trim(const TopicPair& topic) const {
    const wire::MirrorState& mirror = topic.mirror();
    wire::TrimMirror request{mirror.topic_id, mirror.starts};
    for (std::uint16_t i = 0; i < topic.shared_count(); ++i) {
        // If the source is ahead of the copy, the topic may be about to stop, and then keeps all that it has.
        if (topic.partitions[i].start <= mirror.ends[i])
            request.starts[i] = std::max(topic.partitions[i].start, mirror.starts[i]);
    }
    if (request.starts != mirror.starts) MORTAR_TRY(target.ask(request));
    return {};
}

Result<void> Migration::stop(TopicPair& topic, const std::string& difference) const {
    topic.problem = difference;
    if (topic.mirror().is_mirror)
        MORTAR_TRY(target.ask(wire::StopMirror{topic.mirror().topic_id,
                                               difference.substr(0, wire::MIRROR_TEXT_BYTES_MAX)}));
    return {};
}

Result<std::vector<SourceGroup>> Migration::list_groups(
    const std::vector<TopicPair>& topics) const {
    CopiedGroups copied = MORTAR_TRY(list_copied_groups(target, topics));
    std::vector<std::string> names;
    std::ranges::transform(copied, std::back_inserter(names), &CopiedGroups::value_type::first);
    std::vector<SourceGroup> groups = MORTAR_TRY(source.list_groups(names));
    for (SourceGroup& group : groups) {
        for (const TopicPair* topic : copied[group.name])
            note_absent(group, *topic);
    }
    return groups;
}

Result<std::vector<SourceGroup>> Migration::groups_of(const std::vector<TopicPair>& topics) const {
    return groups_within_mirrors(MORTAR_TRY(list_groups(topics)), topics);
}

Result<void> Migration::replace(const SourceGroup& group,
                                const std::vector<TopicPair>& topics) const {
    for (std::vector<wire::MirrorOffset>& offsets : offsets_in_parts(group, topics))
        MORTAR_TRY(change_group(target, group.name,
                                wire::ReplaceMirrorOffsets{group.name, std::move(offsets)}));
    return {};
}

Result<void> Migration::commit(const SourceGroup& group, const std::vector<TopicPair>& topics,
                               bool may_rewind) const {
    for (std::vector<wire::MirrorOffset>& offsets : offsets_in_parts(group, topics))
        MORTAR_TRY(
            change_group(target, group.name,
                         wire::CommitMirrorOffsets{group.name, may_rewind, std::move(offsets)}));
    for (auto next = group.absent.begin(); may_rewind && next != group.absent.end();) {
        wire::DeleteMirrorOffsets request{group.name};
        for (; next != group.absent.end() && request.keys.size() < OFFSETS_PER_COMMIT; ++next)
            request.keys.push_back(find_pair(topics, next->first)->key(next->second));
        MORTAR_TRY(change_group(target, group.name, std::move(request)));
    }
    return {};
}

}  // namespace mortar::migrate
