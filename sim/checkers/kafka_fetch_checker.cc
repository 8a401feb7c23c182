// 72: Fetch and ListOffsets never make a consumer skip a record or lose its position.
#include <algorithm>

#include "core/base/assert.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class KafkaFetchesTrue final : public KafkaChecker {
  public:
    KafkaFetchesTrue(const WorldView& world, Violations& violations)
        : KafkaChecker(KAFKA_FETCHES_CHECKER, violations), world_(world) {}

    void on_batch_sent(const kafka_wire::Batch& batch) override {
        has_transactions_ = has_transactions_ || batch.is_transactional;
    }
    void on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset) override {
        note_end(ticks, log, base_offset + static_cast<std::int64_t>(batch.count()));
    }

    void on_fetched(KafkaTicks ticks, const KafkaFetched& fetched) override {
        const PartitionKey log = fetched.log;
        std::int64_t next = fetched.asked_offset;
        if (!fetched.batches.empty()) {
            const std::int64_t first =
                fetched.records.empty() ? next : fetched.records.front().offset;
            expect(fetched.batches.front().end_offset > next,
                   "a fetch begins with the batch that has its offset", log, next,
                   "comes after the first batch");
            expect(first >= known_before(ticks, logs_[log].starts),
                   "a fetch returns no record that was removed before it", log, first,
                   "is returned");
            MORTAR_SOMETIMES(first < next, "batch checker: a fetch starts inside a batch");
            next = std::min(next, first);
        }
        for (const kafka_wire::Record& record : fetched.records) {
            judge_jump(fetched, next, record.offset);
            const Sequence sequence(static_cast<std::uint64_t>(record.offset) + 1);
            expect(!world_.replay_targets.contains(log.topic_id) ||
                       !world_.is_for_one_group(log, sequence),
                   "a fetch skips the replay for one group", log, record.offset, "is returned");
            logs_[log].timestamps[record.offset] = record.timestamp_unix_ms;
            next = record.offset + 1;
        }
        if (!fetched.batches.empty()) {
            judge_jump(fetched, next, fetched.batches.back().end_offset);
            next = fetched.batches.back().end_offset;
        }
        expect(fetched.batches.empty() || next <= fetched.high_watermark,
               "a fetch returns only records below its high watermark", log, next - 1, "is not");
        expect(has_transactions_ || fetched.last_stable_offset == fetched.high_watermark,
               "without transactions, the last stable offset is the high watermark", log,
               fetched.last_stable_offset, "is not");
        expect(fetched.version < 5 || is_deleted(log) ||
                   (fetched.start_offset >= known_before(ticks, logs_[log].starts) &&
                    fetched.start_offset <= start_of(log)),
               "a fetch names the first offset that retention has kept", log, fetched.start_offset,
               "is named");
        note_end(ticks, log, fetched.high_watermark);
        note_start(ticks, log);
    }

    void on_out_of_range(KafkaTicks ticks, PartitionKey log, std::int64_t offset) override {
        MORTAR_SOMETIMES(offset < start_of(log), "kafka checker: retention has overtaken a fetch");
        expect(offset < start_of(log) || offset > end_before(ticks, log) || is_deleted(log),
               "OFFSET_OUT_OF_RANGE is only for an offset that is neither stored nor the next one",
               log, offset, "is refused");
    }

    void on_offset_listed(KafkaTicks ticks, PartitionKey log, std::int64_t time,
                          std::int64_t offset) override {
        if (time == kafka_wire::EARLIEST_TIME) {
            expect(offset >= 0 && (offset <= start_of(log) || is_deleted(log)),
                   "the earliest offset is the first that retention has kept", log, offset,
                   "is given");
            note_start(ticks, log);
        } else if (time == kafka_wire::LATEST_TIME) {
            expect(offset >= end_before(ticks, log),
                   "the latest offset follows all that was acknowledged or fetched before", log,
                   offset, "is given");
            note_end(ticks, log, offset);
        } else if (time >= 0 && !is_deleted(log)) {
            const std::int64_t end = offset < 0 ? end_before(ticks, log) : offset;
            logs_[log].searches.push_back(
                {time, start_of(log), end, offset >= 0, world_.compacted_through(log)});
        }
    }

    // Only fetches show the timestamps, so a search is judged when the consumers are done.
    void on_end(const std::map<PartitionKey, Sequence>&, const std::vector<std::string>&) override {
        constexpr const char* PROMISE = "a search by time finds the first record at or after it";
        for (const auto& [key, log] : logs_) {
            for (const Search& search : log.searches) {
                for (auto at = log.timestamps.lower_bound(search.start);
                     at != log.timestamps.end() && at->first < search.end; ++at)
                    expect(at->second < search.time || was_compacted(key, search, at->first),
                           PROMISE, key, at->first, "was passed over");
                const auto found = log.timestamps.find(search.end);
                if (search.has_found && found != log.timestamps.end())
                    expect(found->second >= search.time, PROMISE, key, search.end, "is earlier");
            }
        }
    }

    void on_topic_delete_sent(TopicId topic_id) override { deleted_.insert(topic_id); }

  private:
    // It says that the records from `start` up to `end` are earlier than `time`.
    struct Search {
        std::int64_t time = 0;
        std::int64_t start = 0;
        std::int64_t end = 0;
        bool has_found = false;  // the record at `end`
        Sequence compacted_through;
    };
    struct KafkaLog {
        std::map<std::uint64_t, std::int64_t> ends = {{0, 0}};    // by the tick that told of it
        std::map<std::uint64_t, std::int64_t> starts = {{0, 0}};  // likewise
        std::map<std::int64_t, std::int64_t> timestamps;          // by offset
        std::vector<Search> searches;
    };

    void judge_jump(const KafkaFetched& fetched, std::int64_t from, std::int64_t to) {
        const ReadIsolation isolation =
            fetched.reads_committed ? ReadIsolation::COMMITTED : ReadIsolation::UNCOMMITTED;
        expect(from == to || (from < to && may_pass(fetched.log, from, to, isolation)),
               "a fetch returns records in order, without gaps", fetched.log, from,
               "is not the next one");
    }
    bool was_compacted(PartitionKey log, const Search& search, std::int64_t offset) const {
        return std::cmp_less(offset, search.compacted_through.value) &&
               (is_deleted(log) || may_pass(log, offset, offset + 1, ReadIsolation::UNCOMMITTED));
    }
    bool may_pass(PartitionKey log, std::int64_t from, std::int64_t to,
                  ReadIsolation isolation) const {
        return world_.may_read_past(log, Sequence(static_cast<std::uint64_t>(from) + 1),
                                    Sequence(static_cast<std::uint64_t>(to)), isolation);
    }

    void note_end(KafkaTicks ticks, PartitionKey log, std::int64_t end) {
        std::map<std::uint64_t, std::int64_t>& ends = logs_[log].ends;
        if (end > ends.rbegin()->second) ends[ticks.answered] = end;
    }
    void note_start(KafkaTicks ticks, PartitionKey log) {
        std::map<std::uint64_t, std::int64_t>& starts = logs_[log].starts;
        if (const std::int64_t start = start_of(log); start > starts.rbegin()->second)
            starts[ticks.answered] = start;
    }

    // A deposed leader that still believes in its lease shows an older state.
    std::int64_t known_before(KafkaTicks ticks,
                              const std::map<std::uint64_t, std::int64_t>& by_tick) const {
        return world_.clocks_keep_margin ? std::prev(by_tick.upper_bound(ticks.asked))->second : 0;
    }

    std::int64_t end_before(KafkaTicks ticks, PartitionKey log) {
        return known_before(ticks, logs_[log].ends);
    }
    // Its last trim may then not have been seen.
    bool is_deleted(PartitionKey log) const {
        return deleted_.contains(log.topic_id) && world_.may_be_deleted(log.topic_id);
    }
    std::int64_t start_of(PartitionKey log) const {
        return static_cast<std::int64_t>(world_.trimmed_through(log).value);
    }

    void expect(bool holds, const char* promise, PartitionKey log, std::int64_t offset,
                const char* otherwise) {
        judge(holds, promise, [&] { return seen_at_offset(log, offset, otherwise); });
    }

    const WorldView& world_;
    std::map<PartitionKey, KafkaLog> logs_;
    std::set<TopicId> deleted_;
    bool has_transactions_ = false;  // checker 91 then covers the stable offset
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_fetch_checker(const WorldView& world,
                                                       Violations& violations) {
    return std::make_unique<KafkaFetchesTrue>(world, violations);
}

}  // namespace mortar::sim
