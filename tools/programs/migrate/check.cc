// `check` reports what would not work here, and estimates the disk space. It changes neither side.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/cleanup_policy.h"
#include "core/base/quantity.h"
#include "core/meta/catalog.h"
#include "core/service/setting_definitions.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/migrate/migration.h"
#include "tools/programs/migrate/range_builder.h"
#include "tools/programs/migrate/source_reader.h"

namespace mortar::migrate {
namespace {

// Several, because a compacted partition is sparse at its start and dense at its end.
constexpr std::uint64_t SAMPLES_PER_TOPIC = 4;
// Of a stored record, beyond its batch.
constexpr std::size_t RANGE_OVERHEAD_BYTES = 80;

std::uint64_t offset_count(const SourcePartition& partition) {
    return partition.stable_end - partition.start;
}

// librdkafka cannot ask for a log's size, so samples of the longest partition are encoded as `copy` would encode them.
class SizeEstimator {
  public:
    SizeEstimator(const Options& options, std::unique_ptr<SourceReader> reader)
        : options_(options), reader_(std::move(reader)) {}

    Result<std::uint64_t> estimate(SourceTopic& topic) {
        const auto longest = std::ranges::max_element(topic.partitions, {}, offset_count);
        const auto index = static_cast<std::uint16_t>(longest - topic.partitions.begin());
        const std::uint64_t step = offset_count(*longest) / SAMPLES_PER_TOPIC + 1;
        double bytes = 0;
        for (std::uint64_t from = longest->start; from < longest->stable_end; from += step) {
            MORTAR_TRY(reader_->start(topic, index, from));
            bytes +=
                MORTAR_TRY(sample(topic, index, from, std::min(from + step, longest->stable_end)));
            reader_->stop_all();
        }
        double total_count = 0;
        for (const SourcePartition& partition : topic.partitions)
            total_count += static_cast<double>(offset_count(partition));
        return static_cast<std::uint64_t>(
            bytes * total_count / std::max(static_cast<double>(offset_count(*longest)), 1.0));
    }

  private:
    Result<double> sample(SourceTopic& topic, std::uint16_t partition, std::uint64_t from,
                          std::uint64_t end) {
        RangeBuilder builder({{}, PartitionIndex(partition)}, from);
        while (builder.end() < end) {
            const SourceEvent& event = *MORTAR_TRY(reader_->next());
            if (event.kind == SourceEvent::Kind::FAILURE) topic.problem = event.failure;
            if (event.kind != SourceEvent::Kind::RECORD || event.offset >= end ||
                event.offset < builder.end()) {
                builder.skip_to(end);
            } else if (!builder.add(event.offset, event.message)) {
                break;
            }
        }
        const Result<std::vector<wire::MirrorRange>> ranges =
            builder.finish(codecs_, options_.codec_for(reader_->codec_of(topic.name)));
        if (!ranges.ok()) {
            topic.problem = ranges.error().detail;
            return 0.0;
        }
        double bytes = 0;
        for (const wire::MirrorRange& range : *ranges)
            bytes += static_cast<double>(RANGE_OVERHEAD_BYTES + range.batch.size());
        return bytes * static_cast<double>(end - from) / static_cast<double>(builder.end() - from);
    }

    const Options& options_;
    std::unique_ptr<SourceReader> reader_;
    kafka::CodecPool codecs_;
};

void print_warnings(const SourceTopic& topic) {
    const auto warn = [&topic](const std::string& text) {
        print_result(fmt::format("warning: topic {}: {}", topic.name, text));
    };
    const CopiedSettings copied = copied_settings(topic);
    for (const std::string& reason : copied.dropped)
        warn("a setting will be left out: " + reason);
    TopicSettings all;
    for (const SourceSetting& setting : topic.settings)
        all[setting.name] = setting.value;
    if (std::cmp_greater(number_setting(all, SETTING_BATCH_BYTES).value_or(0),
                         wire::IMPORTED_BATCH_BYTES_MAX))
        warn("max.message.bytes is " + all[SETTING_BATCH_BYTES] +
             ", but a record above 15.75 MiB would stop its copy");
    const std::uint64_t tombstone_ms = compaction_settings(all).delete_retention_ms;
    if (cleanup_policy(all).compacts && tombstone_ms < CompactionSettings().delete_retention_ms)
        warn(fmt::format(
            "delete.retention.ms is {}, and a copy that lags by more can miss a tombstone",
            tombstone_ms));
    if (std::ranges::any_of(topic.partitions,
                            [](const SourcePartition& each) { return each.stable_end < each.end; }))
        warn("it has an open transaction or a running producer, which must end before promote");
}

// Returns the number of problems.
Result<std::size_t> check_groups(const Migration& migration) {
    std::vector<SourceGroup> groups;
    const auto list_groups = [&]() -> Result<void> {
        groups = MORTAR_TRY(migration.source.list_groups());
        return {};
    };
    MORTAR_TRY(migration.source.retry(list_groups));
    std::size_t problem_count = 0;
    for (const SourceGroup& group : groups) {
        const auto is_too_long = [&](const auto& each) {
            return migration.options.selects(each.first.first) &&
                   each.second.metadata.size() > wire::IMPORTED_METADATA_BYTES_MAX;
        };
        if (std::ranges::any_of(group.offsets, is_too_long)) {
            print_result(fmt::format("group {}: an offset has more than 4096 bytes of metadata",
                                     group.name));
            ++problem_count;
        }
        if (group.has_unknown_protocol)
            print_result(
                fmt::format("warning: group {}: it is a share group or uses "
                            "group.protocol=streams, and MortarMQ serves neither",
                            group.name));
    }
    print_result(fmt::format("{}, {} with members", cli::counted(groups.size(), "group"),
                             std::ranges::count_if(groups, &SourceGroup::has_members)));
    return problem_count;
}

}  // namespace

Result<int> run_check(const Migration& migration, bool has_target) {
    std::vector<TopicPair> topics = MORTAR_TRY(migration.survey(has_target));
    SizeEstimator sizes(migration.options, MORTAR_TRY(SourceReader::open(
                                               migration.source, SourceReader::Use::SAMPLE)));
    std::uint64_t needed_bytes = 0;
    for (TopicPair& topic : topics) {
        if (!topic.problem.empty()) continue;
        for (std::uint16_t i = 0; i < topic.shared_count(); ++i) {
            SourcePartition& partition = topic.partitions[i];
            partition.start =
                std::clamp(topic.mirror().ends[i], partition.start, partition.stable_end);
        }
        const std::uint64_t bytes = MORTAR_TRY(sizes.estimate(topic));
        needed_bytes += bytes;
        print_result(
            fmt::format("{}: {}{}, about {} to copy", topic.name,
                        cli::counted(topic.partitions.size(), "partition"),
                        cleanup_policy(copied_settings(topic).kept).compacts ? ", compacted" : "",
                        rounded_size_text(bytes)));
    }
    std::size_t problem_count = MORTAR_TRY(check_groups(migration));
    std::ranges::for_each(topics, print_warnings);
    if (const std::size_t count = migration.source.count_acls(); count > 0)
        print_result(fmt::format("warning: the source has {}; ACLs and users are not copied",
                                 cli::counted(count, "ACL")));
    problem_count += print_problems(topics);
    if (topics.size() >= TOPIC_PAIR_COUNT_MAX) {
        print_result(fmt::format("a cluster with Kafka groups has at most {} topics",
                                 TOPIC_PAIR_COUNT_MAX - 1));
        ++problem_count;
    }
    std::string room = "--addr checks a cluster too";
    if (has_target) {
        const ByteVector listed = MORTAR_TRY(migration.target.ask(wire::ListMirrors{}));
        const std::uint64_t free_bytes = MORTAR_TRY(wire::decode_mirror_list(listed)).free_bytes;
        room = fmt::format("the leader has room for {}{}", free_bytes < needed_bytes ? "only " : "",
                           rounded_size_text(free_bytes));
        if (free_bytes < needed_bytes) ++problem_count;
    }
    print_result(fmt::format("disk needed on each node: about {}; {}",
                             rounded_size_text(needed_bytes), room));
    print_result(fmt::format("{}, {}", cli::counted(topics.size(), "topic"),
                             cli::counted(problem_count, "problem")));
    return problem_count == 0 ? cli::EXIT_DONE : EXIT_PROBLEMS;
}

}  // namespace mortar::migrate
