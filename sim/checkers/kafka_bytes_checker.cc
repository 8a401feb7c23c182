// 75: a log that stores a Kafka batch as one record has the producer's bytes, and Fetch returns these until compaction.
// The batch's checksum stands for the bytes. A topic's codec or timestamp type can change them, and then a fetched
// batch must have that codec. An imported batch may skip offsets, and is then unpacked for a fetch that begins inside it.
#include <algorithm>
#include <array>
#include <unordered_set>

#include "core/base/assert.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class KafkaBytesKept final : public KafkaChecker {
  public:
    KafkaBytesKept(const WorldView& world, Violations& violations)
        : KafkaChecker(KAFKA_BYTES_CHECKER, violations), world_(world) {}

    void on_batch_sent(const kafka_wire::Batch& batch) override { sent_.insert(batch.checksum); }
    void on_batch_ok(KafkaTicks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset) override {
        (void)world_.trimmed_through(log);  // reports the settings
        const Encoding& encoding = encodings_[log.topic_id];
        if (!encoding.has_append_time && encoding.codec.value_or(batch.codec) == batch.codec)
            acknowledged_[log].push_back(static_cast<std::uint64_t>(base_offset) + 1);
    }

    // The workload sets these before its first Kafka batch, and does not change them.
    void on_topic_settings(TopicId topic_id, const TopicSettings& settings, TopicId) override {
        constexpr std::array CODECS = {"uncompressed", "gzip", "snappy", "lz4", "zstd"};
        Encoding& encoding = encodings_[topic_id];
        for (const auto& [name, value] : settings) {
            if (name == "message.timestamp.type") encoding.has_append_time = value != "CreateTime";
            const auto* codec = std::ranges::find(CODECS, value);
            if (name == "compression.type" && codec != CODECS.end())
                encoding.codec = static_cast<kafka_wire::Codec>(codec - CODECS.begin());
        }
    }

    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override {
        const bool reads_zstd = fetched.version >= kafka_wire::FETCH_VERSION_OF_ZSTD;
        for (const kafka_wire::Batch& batch : fetched.batches) {
            judge(reads_zstd || batch.codec != kafka_wire::Codec::ZSTD,
                  "a Fetch below version 10 gets no Zstandard",
                  [&] { return seen_at_offset(fetched.log, batch.base_offset, "has that codec"); });
            if (std::cmp_less(batch.base_offset, world_.compacted_through(fetched.log).value))
                continue;
            fetched_[fetched.log].push_back({static_cast<std::uint64_t>(batch.base_offset) + 1,
                                             world_.trimmed_through(fetched.log).value,
                                             batch.checksum, fetched.bytes_max, reads_zstd,
                                             batch.codec, fetched.asked_offset});
        }
    }

    // Checker 70 reports a record that the view lacks.
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>&) override {
        const auto find_batched = [&log](std::uint64_t sequence) -> const SeenRecord* {
            const auto found = log.find(sequence);
            const bool is_batched =
                found != log.end() && found->second.is_from_kafka && !found->second.is_plain();
            return is_batched ? &found->second : nullptr;
        };
        for (const std::uint64_t sequence : std::exchange(acknowledged_[key], {})) {
            if (const SeenRecord* stored = find_batched(sequence))
                expect(sent_.contains(stored->span.kafka_checksum),
                       "a batch is stored as it was sent", key, *stored);
        }
        for (const FetchedBatch& batch : std::exchange(fetched_[key], {})) {
            if (const SeenRecord* stored = find_batched(batch.sequence))
                judge_fetched(key, batch, *stored, has_gaps(log, stored->span));
        }
    }

  private:
    struct FetchedBatch {
        std::uint64_t sequence = 0;  // the first one
        std::uint64_t trimmed = 0;   // at the time of the response
        std::uint32_t checksum = 0;
        std::int32_t bytes_max = 0;
        bool reads_zstd = false;
        kafka_wire::Codec codec = kafka_wire::Codec::NONE;
        std::int64_t asked_offset = 0;
    };
    struct Encoding {
        std::optional<kafka_wire::Codec> codec;
        bool has_append_time = false;
    };

    static bool has_gaps(const std::map<std::uint64_t, SeenRecord>& log, const SeenSpan& span) {
        return std::any_of(log.lower_bound(span.first), log.upper_bound(span.last),
                           [](const auto& each) { return each.second.is_gap; });
    }

    void judge_fetched(PartitionKey log, const FetchedBatch& batch, const SeenRecord& stored,
                       bool is_sparse) {
        const bool is_partly_removed = stored.span.first <= batch.trimmed;
        const bool is_unreadable = stored.span.is_zstd && !batch.reads_zstd;
        MORTAR_SOMETIMES(is_partly_removed && batch.sequence > stored.span.first,
                         "batch checker: the rest of a trimmed batch is fetched");
        MORTAR_SOMETIMES(is_unreadable, "batch checker: an old Fetch meets Zstandard");
        const bool is_too_large = std::cmp_greater(stored.span.kafka_bytes, batch.bytes_max);
        const bool is_entered = std::cmp_greater_equal(batch.asked_offset, stored.span.first);
        if (is_partly_removed || is_unreadable || is_too_large || (is_sparse && is_entered)) return;
        expect(batch.sequence == stored.span.first && batch.checksum == stored.span.kafka_checksum,
               "a batch is fetched as it is stored", log, stored);
        expect(encodings_[log.topic_id].codec.value_or(batch.codec) == batch.codec,
               "a batch is stored in its topic's codec", log, stored);
    }

    void expect(bool holds, const char* promise, PartitionKey log, const SeenRecord& stored) {
        judge(holds, promise, [&] {
            return seen_at_offset(log, kafka_offset_of(stored), "is in a batch with other bytes");
        });
    }

    const WorldView& world_;
    std::unordered_set<std::uint32_t> sent_;
    std::map<TopicId, Encoding> encodings_;
    // Since the last view of each log.
    std::map<PartitionKey, std::vector<std::uint64_t>> acknowledged_;
    std::map<PartitionKey, std::vector<FetchedBatch>> fetched_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_bytes_checker(const WorldView& world,
                                                       Violations& violations) {
    return std::make_unique<KafkaBytesKept>(world, violations);
}

}  // namespace mortar::sim
