#include "sim/checkers/import_checker.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"

namespace mortar::sim {
namespace {

constexpr const char* PROMOTION_IS_FINAL = "no import follows a promotion";

template <class Action>
const Action* import_action(const AdminRequest& admin) {
    return std::get_if<Action>(std::get_if<wire::ImportRequest>(&admin.request));
}

}  // namespace

void ImportChecker::on_admin(const AdminRequest& admin) {
    if (const auto* append = import_action<wire::AppendToMirrors>(admin)) {
        for (const wire::MirrorRange& range : append->ranges) {
            if (!is_watched(range.key)) continue;
            std::uint64_t& sent_end = progress_.at(range.key.partition.value).sent_end;
            sent_end = std::max(sent_end, range.end());
        }
    } else if (const auto* trim = import_action<wire::TrimMirror>(admin)) {
        allow_removal(trim->starts);
    } else if (const auto* promotion = import_action<wire::PromoteMirror>(admin)) {
        is_promotion_sent_ = true;
        // The workload's first age is beyond the topic's limit, and the others are far below it.
        allow_removal(promotion->ages.front().ends);
    }
}

void ImportChecker::allow_removal(std::span<const std::uint64_t> ends) {
    for (std::size_t i = 0; i < ends.size(); ++i)
        progress_.at(i).removable_end = std::max(progress_.at(i).removable_end, ends[i]);
}

void ImportChecker::on_admin_ok(const AdminRequest& admin, ByteSpan result) {
    if (const auto* append = import_action<wire::AppendToMirrors>(admin)) {
        MORTAR_SOMETIMES(true, "import: a range gets its OK");
        for (const wire::MirrorRange& range : append->ranges) {
            expect(is_watched(range.key), "only a mirror takes imports", range.key, range.offset);
            if (is_watched(range.key)) on_acknowledged(range.key, range.end());
        }
    } else if (const auto* commit = import_action<wire::CommitMirrorOffsets>(admin)) {
        for (const wire::MirrorOffset& each : commit->offsets)
            expect(each.offset <= progress_.at(each.key.partition.value).sent_end,
                   "no group offset exceeds the copied end", each.key, each.offset);
    } else if (const auto* promotion = import_action<wire::PromoteMirror>(admin)) {
        for (std::uint16_t i = 0; i < ImportSource::PARTITION_COUNT; ++i) {
            // A delayed copy of a refused request gets OK too, once the topic is promoted.
            if (progress_.at(i).promoted_end != UINT64_MAX) continue;
            progress_.at(i).promoted_end = promotion->ends.at(i);
            on_acknowledged({promotion->topic_id, PartitionIndex(i)}, promotion->ends.at(i));
        }
    } else if (import_action<wire::DescribeMirror>(admin) != nullptr) {
        const wire::MirrorState state = wire::decode_mirror_state(result).value();
        for (std::uint16_t i = 0; state.is_mirror && i < ImportSource::PARTITION_COUNT; ++i)
            on_acknowledged({state.topic_id, PartitionIndex(i)}, state.ends.at(i));
    }
}

void ImportChecker::on_acknowledged(PartitionKey key, std::uint64_t end) {
    Progress& progress = progress_.at(key.partition.value);
    if (end > progress.acknowledged_end && !is_deletion_sent_) {
        progress.acknowledged_end = end;
        expect(synced_.is_on_majority(key, Sequence(end)),
               "an import is confirmed only after a majority has synced it", key, end - 1);
    }
    expect(progress.acknowledged_end <= progress.promoted_end, PROMOTION_IS_FINAL, key,
           progress.promoted_end);
}

void ImportChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    if (is_watched(request.asked))
        expect(is_promotion_sent_, "a mirror refuses producers", request.asked,
               result.sequence.value - 1);
}

void ImportChecker::on_trim_committed(const std::string&, PartitionKey key, Sequence through) {
    if (is_watched(key))
        expect(through.value <= progress_.at(key.partition.value).removable_end,
               "an imported record stays as long as it would at its source", key,
               through.value - 1);
}

void ImportChecker::on_topic_delete_sent(TopicId topic_id) {
    if (world_.imported.contains(topic_id)) is_deletion_sent_ = true;
}

void ImportChecker::on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                                const std::vector<SeenRecord>&) {
    if (!is_watched(key)) return;
    for (const auto& [sequence, record] : log) {
        if (record.is_from_kafka && !record.is_gap)
            judge_imported(key, sequence - 1, record.digest);
    }
}

void ImportChecker::on_read(PartitionKey key, std::uint64_t start,
                            std::span<const client::Message> messages) {
    const Progress& progress = progress_.at(key.partition.value);
    std::set<std::uint64_t> found;
    for (const client::Message& message : messages) {
        const std::uint64_t offset = message.sequence.value - 1;
        found.insert(offset);
        if (offset < progress.promoted_end) {
            judge_imported(key, offset, kafka_wire::Record{message.key, message.value}.digest());
        } else {
            expect(message.value == OWN_VALUE, PROMOTION_IS_FINAL, key, offset);
        }
    }
    for (const auto& [offset, record] : source_.records(key.partition)) {
        if (offset >= start && offset < progress.acknowledged_end)
            expect(found.contains(offset), "no imported record is lost", key, offset);
    }
}

void ImportChecker::judge_imported(PartitionKey key, std::uint64_t offset, std::uint64_t digest) {
    const ImportSource::Records& records = source_.records(key.partition);
    const auto found = records.find(offset);
    expect(found != records.end() && found->second.digest() == digest,
           "an offset holds the source's record or nothing", key, offset);
}

void ImportChecker::expect_equal(const char* promise, std::uint64_t found, std::uint64_t expected) {
    judge(found == expected, promise,
          [&] { return Seen{fmt::format("{} instead of {}", found, expected)}; });
}

void ImportChecker::expect(bool holds, const char* promise, PartitionKey key,
                           std::uint64_t offset) {
    judge(holds, promise, [&] {
        return Seen{fmt::format("offset {} of {}", offset, log_name(key)), {key, offset + 1}};
    });
}

}  // namespace mortar::sim
