#include "tools/programs/migrate/comparer.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <unordered_map>
#include <unordered_set>

#include "core/base/cleanup_policy.h"
#include "tools/programs/migrate/mirror_cursor.h"

namespace mortar::migrate {
namespace {

// About 90 MiB. With more, the partition is read again for each slice of its keys.
constexpr std::size_t UNEXPLAINED_KEY_COUNT_MAX = 2'000'000;
// A scan can fail while its partition moves to another broker.
constexpr int SCAN_ATTEMPTS_MAX = 3;
constexpr std::chrono::seconds SCAN_PAUSE(1);

// Empty if they are equal.
std::string_view differing_field(const kafka::Message& left, const kafka::Message& right) {
    const auto text = [](kafka::NullableBytes bytes) {
        return bytes ? std::optional(as_string_view(*bytes)) : std::nullopt;
    };
    if (text(left.key) != text(right.key)) return "key";
    if (text(left.value) != text(right.value)) return "value";
    if (text(left.headers) != text(right.headers)) return "header";
    if (left.timestamp_unix_ms != right.timestamp_unix_ms) return "timestamp";
    return left.has_append_time == right.has_append_time ? "" : "timestamp type";
}

// One pass over a partition. Compaction explains a record that only one side has if it is a tombstone, has no key, or a later
// record has its key. That goes for a mirror too: Kafka's replicas compact by themselves, so a new leader may have records that
// its predecessor had removed.
// DAMAGED describes a difference; OUT_OF_RANGE: a side was trimmed; LIMIT_REACHED: it needs more slices.
class PartitionScan {
  public:
    PartitionScan(const TopicPair& topic, std::uint16_t partition, std::size_t slice,
                  std::size_t slice_count)
        : key_(topic.key(partition)),
          end_(topic.mirror().ends[partition]),
          compacts_(cleanup_policy(copied_settings(topic).kept).compacts),
          may_lack_any_(!topic.mirror().is_mirror && (compacts_ || topic.mirror().is_compacted)),
          slice_(slice),
          slice_count_(slice_count) {}

    Result<std::uint64_t> run(SourceReader& source, Target& target, std::uint64_t start) {
        MirrorCursor copy(target, key_, start, end_);
        MORTAR_TRY(copy.next());
        while (true) {
            const SourceEvent& event = *MORTAR_TRY(source.next());
            if (event.kind == SourceEvent::Kind::OUT_OF_RANGE ||
                event.kind == SourceEvent::Kind::FAILURE)
                return make_error(ErrorCode::OUT_OF_RANGE, std::string(event.failure));
            while (!copy.is_at_end() && copy.offset() < event.offset) {
                MORTAR_TRY(on_one_side(copy.offset(), copy.message(), "is not at the source"));
                MORTAR_TRY(copy.next());
            }
            if (event.kind == SourceEvent::Kind::END) return finish(target, start, event.offset);
            MORTAR_TRY(on_source_record(event, copy));
            if (event.offset + 1 >= end_ && open_key_count() == 0) return equal_count_;
        }
    }

  private:
    static std::size_t hash_of(ByteSpan key) {
        return std::hash<std::string_view>()(as_string_view(key));
    }

    std::size_t open_key_count() const { return unexplained_.size() + missed_tombstones_.size(); }

    void supersede(std::size_t hash) {
        unexplained_.erase(hash);
        missed_tombstones_.erase(hash);
    }

    Result<void> on_source_record(const SourceEvent& record, MirrorCursor& copy) {
        const kafka::NullableBytes key = record.message.key;
        if (open_key_count() > 0 && key) supersede(hash_of(*key));
        if (record.offset >= end_) return {};
        if (copy.offset() != record.offset) {
            MORTAR_TRY(on_one_side(record.offset, record.message, "is missing here"));
            if (!may_lack_any_ && key && !record.message.value &&
                hash_of(*key) % slice_count_ == slice_)
                missed_tombstones_.insert(hash_of(*key));
            return {};
        }
        const std::string_view field = differing_field(record.message, copy.message());
        if (!field.empty())
            return difference(record.offset, fmt::format("has another {} here", field));
        ++equal_count_;
        return copy.next();
    }

    Result<void> on_one_side(std::uint64_t offset, const kafka::Message& message,
                             std::string_view otherwise) {
        if (may_lack_any_) return {};
        if (!compacts_) return difference(offset, otherwise);
        if (!message.key) return {};
        const std::size_t hash = hash_of(*message.key);
        supersede(hash);
        if (message.value && hash % slice_count_ == slice_) unexplained_[hash] = offset;
        if (open_key_count() > UNEXPLAINED_KEY_COUNT_MAX)
            return make_error(ErrorCode::LIMIT_REACHED);
        return {};
    }

    // A tombstone that only the source has is harmless unless the copy still has a value for its key.
    Result<void> find_undeleted(Target& target, std::uint64_t start) {
        if (missed_tombstones_.empty()) return {};
        for (MirrorCursor copy(target, key_, start, end_);;) {
            MORTAR_TRY(copy.next());
            if (copy.is_at_end()) return {};
            const kafka::NullableBytes key = copy.message().key;
            if (!key || !missed_tombstones_.contains(hash_of(*key))) continue;
            unexplained_.erase(hash_of(*key));
            if (copy.message().value) unexplained_[hash_of(*key)] = copy.offset();
        }
    }

    Result<std::uint64_t> finish(Target& target, std::uint64_t start, std::uint64_t source_end) {
        // A new leader of the source may report less than its predecessor for a moment, so this is no lasting difference.
        if (source_end < end_)
            return make_error(ErrorCode::OUT_OF_RANGE,
                              fmt::format("it ends at offset {} at the source, and at {} here",
                                          source_end, end_));
        MORTAR_TRY(find_undeleted(target, start));
        // A running copy may have brought a tombstone meanwhile that the source has removed already.
        for (MirrorCursor later(target, key_, end_, source_end); !unexplained_.empty();) {
            MORTAR_TRY(later.next());
            if (later.is_at_end()) break;
            if (const kafka::NullableBytes key = later.message().key)
                unexplained_.erase(hash_of(*key));
        }
        if (unexplained_.empty()) return equal_count_;
        const auto first = std::ranges::min_element(unexplained_, {},
                                                    [](const auto& each) { return each.second; });
        return difference(first->second,
                          "was deleted on one side only; a copy misses tombstones if it lags by "
                          "more than delete.retention.ms");
    }

    Error difference(std::uint64_t offset, std::string_view what) const {
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("partition {}: the record at offset {} {}",
                                      key_.partition.value, offset, what));
    }

    PartitionKey key_;
    std::uint64_t end_;
    bool compacts_;
    bool may_lack_any_;  // both sides compact by themselves, and remove their tombstones
    std::size_t slice_;
    std::size_t slice_count_;
    std::unordered_map<std::size_t, std::uint64_t>
        unexplained_;  // offsets, by the hash of their key
    std::unordered_set<std::size_t> missed_tombstones_;
    std::uint64_t equal_count_ = 0;
};

}  // namespace

Result<std::uint64_t> Comparer::compare(TopicPair& topic) {
    if (scanner_ == nullptr)
        scanner_ = MORTAR_TRY(SourceReader::open(migration_.source, SourceReader::Use::SCAN));
    std::uint64_t equal_count = 0;
    int failure_count = 0;
    for (std::uint16_t i = 0; i < topic.shared_count() && topic.problem.empty();) {
        const Result<std::uint64_t> compared = compare_partition(topic, i);
        if (compared.is(ErrorCode::DAMAGED)) {
            MORTAR_TRY(migration_.stop(topic, compared.error().detail));
        } else if (compared.is(ErrorCode::OUT_OF_RANGE)) {
            if (MORTAR_TRY(refresh_start(topic, i))) continue;
            if (++failure_count < SCAN_ATTEMPTS_MAX) {
                std::this_thread::sleep_for(SCAN_PAUSE);
            } else {
                topic.problem = fmt::format("partition {}: {}", i, compared.error().detail);
            }
        } else {
            equal_count += MORTAR_TRY(compared);
            failure_count = 0;
            ++i;
        }
    }
    return equal_count;
}

Result<bool> Comparer::refresh_start(TopicPair& topic, std::uint16_t partition) {
    SourceTopic now = topic;
    Source& source = migration_.source;
    MORTAR_TRY(source.retry([&] { return source.fill_offsets(std::span(&now, 1)); }));
    std::uint64_t start = now.partitions[partition].start;
    if (!topic.mirror().is_mirror) {
        const std::optional<wire::MirrorState> here =
            MORTAR_TRY(migration_.target.describe(topic.name));
        if (here && partition < here->starts.size())
            start = std::max(start, here->starts[partition]);
    }
    if (start <= topic.partitions[partition].start) return false;
    topic.partitions[partition].start = start;
    return true;
}

Result<std::uint64_t> Comparer::compare_partition(TopicPair& topic, std::uint16_t partition) {
    const std::uint64_t start = topic.partitions[partition].start;
    const std::uint64_t end = topic.mirror().ends[partition];
    if (const std::uint64_t kept = topic.mirror().starts[partition]; kept > start)
        return make_error(ErrorCode::OUT_OF_RANGE,
                          fmt::format("offsets {} to {} were removed here", start, kept - 1));
    if (start >= end) return std::uint64_t{0};
    for (std::size_t slice = 0, slice_count = 1;;) {
        MORTAR_TRY(scanner_->start(topic, partition, start));
        Result<std::uint64_t> scanned = PartitionScan(topic, partition, slice, slice_count)
                                            .run(*scanner_, migration_.target, start);
        scanner_->stop_all();
        if (scanned.is(ErrorCode::LIMIT_REACHED) && slice_count < end - start) {
            slice = 0;
            slice_count *= 2;
        } else if (!scanned.ok() || ++slice == slice_count) {
            return scanned;
        }
    }
}

Result<void> Comparer::compare_edges(std::vector<TopicPair>& topics) {
    Probes older;
    Probes newest;
    std::map<PartitionKey, std::uint64_t> ends;
    for (TopicPair& topic : topics) {
        for (std::uint16_t i = 0; topic.is_healthy_mirror() && i < topic.shared_count(); ++i) {
            const PartitionKey key = topic.key(i);
            const std::uint64_t start =
                std::max(topic.partitions[i].start, topic.mirror().starts[i]);
            const std::uint64_t end = ends[key] = topic.mirror().ends[i];
            const std::uint64_t probed_end = std::min(probed_ends_[key], end);
            if (start >= end) continue;
            if (probed_end < end) {
                const std::uint64_t offset =
                    MORTAR_TRY(last_record_offset(migration_.target, key, start, probed_end));
                older[{topic.name, i}] = {&topic, offset};
            }
            if (probed_end == 0 || is_in_doubt_) {
                const std::uint64_t offset =
                    MORTAR_TRY(last_record_offset(migration_.target, key, start, end));
                newest[{topic.name, i}] = {&topic, offset};
            }
        }
    }
    MORTAR_TRY(run_probes(std::move(older)));
    MORTAR_TRY(run_probes(std::move(newest)));
    probed_ends_ = std::move(ends);
    is_in_doubt_ = false;
    return {};
}

Result<void> Comparer::run_probes(Probes probes) {
    if (probes.empty()) return {};
    if (sampler_ == nullptr)
        sampler_ = MORTAR_TRY(SourceReader::open(migration_.source, SourceReader::Use::SAMPLE));
    sampler_->stop_all();
    for (const auto& [partition, probe] : probes)
        MORTAR_TRY(sampler_->start(*probe.topic, partition.second, probe.offset));
    while (!probes.empty()) {
        const SourceEvent& event = *MORTAR_TRY(sampler_->next());
        const auto probe = probes.extract({std::string(event.topic), event.partition});
        if (probe.empty()) continue;
        sampler_->stop(probe.key());
        if (event.kind == SourceEvent::Kind::RECORD)
            MORTAR_TRY(compare_probed(*probe.mapped().topic, event));
    }
    sampler_->stop_all();
    return {};
}

// The source may have compacted the probed record away, but whichever comes next must not differ in the copy.
Result<void> Comparer::compare_probed(TopicPair& topic, const SourceEvent& record) {
    if (!topic.problem.empty() || record.offset >= topic.mirror().ends[record.partition]) return {};
    MirrorCursor copy(migration_.target, topic.key(record.partition), record.offset,
                      record.offset + 1);
    const Result<void> read = copy.next();
    if (read.is(ErrorCode::OUT_OF_RANGE)) return {};
    MORTAR_TRY(read);
    // An earlier leader of the source may have compacted it away.
    if (copy.is_at_end() && cleanup_policy(copied_settings(topic).kept).compacts) return {};
    if (!copy.is_at_end() && differing_field(record.message, copy.message()).empty()) return {};
    return migration_.stop(topic, fmt::format("partition {}: the record at offset {} differs from "
                                              "its copy: the source was truncated or re-created",
                                              record.partition, record.offset));
}

}  // namespace mortar::migrate
