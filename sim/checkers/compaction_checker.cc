// 110: compaction alters and revives nothing, and removes only what is superseded, aborted or an expired tombstone.
// When readers are switched to a chunk, it is read from the disks and compared with the history of the range that it replaces.
#include "sim/checkers/compaction_checker.h"

#include <fmt/format.h>

#include <unordered_map>

#include "core/base/assert.h"
#include "sim/base/kafka_checker.h"
#include "sim/checkers/subjects.h"
#include "sim/image/seen_chunk.h"

namespace mortar::sim {
namespace {

class CompactionSound final : public KafkaChecker {
  public:
    CompactionSound(const WorldView& world, const SimWorld& clock, LogHistory& history,
                    Violations& violations)
        : KafkaChecker(110, violations), world_(world), clock_(clock), history_(history) {}

    void on_pub(const PubRequest& request) override { note_sent(request.digest); }
    void on_batch_sent(const kafka_wire::Batch& batch) override {
        for (const kafka_wire::Record& record : batch.records)
            note_sent(record.digest());
    }

    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override {
        for (const kafka_wire::Record& record : fetched.records)
            judge_read(fetched.log, static_cast<std::uint64_t>(record.offset) + 1, fetched.sent_at);
    }
    void on_query(const Query& query) override {
        const auto* read = std::get_if<wire::Read>(&query.request);
        if (read != nullptr && !read->peek_bytes && !removed_at_.empty())
            reads_sent_[query.id] = clock_.now();
    }
    void on_query_ok(const Query& query, ByteSpan result) override {
        const auto sent = reads_sent_.extract(query.id);
        if (sent.empty()) return;
        const TopicId topic_id = std::get<wire::Read>(query.request).topic_id;
        const wire::ReadResult decoded = wire::decode_read_result_with_gaps(result).value();
        for (const wire::StoredMessage& message : decoded.messages)
            judge_read({topic_id, message.partition}, message.sequence.value, sent.mapped());
    }

    void on_topic_settings(TopicId topic_id, const TopicSettings& settings, TopicId) override {
        const auto setting = [&settings](const char* name, const char* by_default) {
            const auto found = settings.find(name);
            return found == settings.end() ? std::string(by_default) : found->second;
        };
        std::vector<Rules>& periods = rules_[topic_id];
        if (!periods.empty()) periods.back().until = std::min(periods.back().until, clock_.now());
        if (setting("cleanup.policy", "delete").find("compact") == std::string::npos ||
            settings.contains("mirror.source"))
            return;
        const Rules rules{std::stoll(setting("min.compaction.lag.ms", "0")),
                          std::stoll(setting("delete.retention.ms", "86400000"))};
        std::erase_if(periods, [&rules](const Rules& earlier) {
            return earlier.lag_ms >= rules.lag_ms && earlier.tombstone_ms >= rules.tombstone_ms;
        });
        periods.push_back(rules);
    }

    void on_compacted(const CompactionSwitch& step) override {
        Table& table = tables_[step.companion];
        table.step = step;
        while (table.chunk < step.last_chunk.value) {
            const std::optional<SeenRecord> record = history_.find(step.companion, ++table.chunk);
            const std::optional<SeenChunk> chunk = record ? parse_chunk(*record) : std::nullopt;
            if (!expect(chunk.has_value(), "the catalog names only stored chunks", step.companion,
                        table.chunk, "is missing or malformed"))
                return;
            // If retention has removed all that was compacted, a step may discard chunks that were never in use.
            if (chunk->last > step.through.value && step.through <= step.trimmed) continue;
            if (!read_history(table, chunk->pass_end)) return;
            judge_chunk(table, *chunk);
        }
        expect(step.through.value <= std::max(table.through, step.trimmed.value), TILES, step.log,
               step.through.value, "has left the main log, and is in no chunk");
    }

    void on_trim_committed(const std::string& topic, PartitionKey log, Sequence through) override {
        if (!topic.starts_with(COMPANION_NAME_START)) return;
        const Table& table = tables_[log];
        const PartitionKey source = table.step.log;
        if (world_.may_be_deleted(source.topic_id)) return;
        for (auto at = table.kept.upper_bound(world_.trimmed_through(source).value);
             at != table.kept.end() && at->first <= table.through; ++at)
            expect(at->second.chunk > through.value, "a chunk is trimmed only after it is replaced",
                   source, at->first, "was only in a trimmed chunk");
    }

  private:
    // Of a period in which the topic was compacted.
    struct Rules {
        std::int64_t lag_ms = INT64_MAX;
        std::int64_t tombstone_ms = INT64_MAX;
        MonoTime until = NEVER;
    };
    struct Kept {
        SeenRecord original;
        bool is_aborted = false;
        std::uint64_t chunk = 0;  // that holds it
        // It has been in the companion, without its key's earlier messages, for no longer than since then.
        MonoTime alone_since = NEVER;
    };
    struct Table {
        CompactionSwitch step;    // the latest
        std::uint64_t chunk = 0;  // the last one that was judged
        std::uint64_t pass = 0;
        std::uint64_t cursor = 0;    // where that chunk ends
        std::uint64_t through = 0;   // the highest cursor
        std::uint64_t pass_end = 0;  // the highest
        std::uint64_t read_through = 0;
        std::map<std::uint64_t, Kept> kept;  // the messages up to there that were not removed
        std::map<std::uint64_t, std::set<std::uint64_t>> by_key;  // those that are not aborted
    };
    static constexpr const char* TILES = "the chunks of a pass cover every sequence once";

    void note_sent(std::uint64_t digest) { first_sent_.try_emplace(digest, clock_.now()); }

    // The record after an earlier pass may not have been committed, and another may have replaced it since.
    static void forget_after(Table& table, std::uint64_t sequence) {
        for (auto at = table.kept.upper_bound(sequence); at != table.kept.end();
             at = table.kept.erase(at))
            table.by_key[at->second.original.key_digest].erase(at->first);
        table.read_through = std::min(table.read_through, sequence);
    }

    // A pass may also know some keys of the record after its end, if that one is stable too.
    bool read_history(Table& table, std::uint64_t pass_end) {
        const PartitionKey log = table.step.log;
        if (pass_end > table.pass_end) forget_after(table, std::exchange(table.pass_end, pass_end));
        table.read_through = std::max(table.read_through, table.step.trimmed.value);
        // Nothing later may be looked up: beyond the log's end, a misdirected write can have left another log's batch.
        const std::optional<SeenRecord> next = history_.find(log, pass_end + 1);
        const std::uint64_t last = next ? std::max(next->sequence, next->span.last) : pass_end;
        while (table.read_through < last) {
            const std::optional<SeenRecord> record = history_.find(log, table.read_through + 1);
            if (!record) break;
            const SeenMarker outcome = history_.outcome_of(log, *record);
            if (outcome == SeenMarker::NONE) break;
            table.read_through = record->sequence;
            if (record->is_gap) continue;
            table.kept[record->sequence] = {*record, outcome == SeenMarker::ABORT};
            if (outcome == SeenMarker::COMMIT)
                table.by_key[record->key_digest].insert(record->sequence);
        }
        return expect(table.read_through >= pass_end, "compaction stops at the stable position",
                      log, table.read_through + 1, "is not stored, or in an open transaction");
    }

    void judge_chunk(Table& table, const SeenChunk& chunk) {
        const PartitionKey log = table.step.log;
        const std::uint64_t start = table.step.trimmed.value;
        if (std::exchange(table.pass, chunk.pass) != chunk.pass) table.cursor = 0;
        expect(chunk.first > table.cursor && chunk.first <= std::max(table.cursor, start) + 1 &&
                   chunk.last <= chunk.pass_end,
               TILES, log, chunk.first, "begins a chunk that does not follow the one before");
        table.cursor = chunk.last;
        table.through = std::max(table.through, chunk.last);
        for (const SeenRecord& survivor : chunk.survivors) {
            if (survivor.sequence > start) judge_survivor(table, survivor);
        }
        for (auto at = table.kept.lower_bound(std::max(chunk.first, start + 1));
             at != table.kept.end() && at->first <= chunk.last;) {
            Kept& message = at->second;
            std::set<std::uint64_t>& of_key = table.by_key[message.original.key_digest];
            of_key.erase(of_key.begin(), of_key.upper_bound(start));
            if (message.chunk == table.chunk) {
                if (of_key.find(at->first) == of_key.begin())
                    message.alone_since = std::min(message.alone_since, table.step.not_before);
                ++at;
                continue;
            }
            judge_removal(log, message, of_key);
            of_key.erase(at->first);
            history_.note_compacted_away(log, at->first);
            removed_at_[{log, at->first}] = clock_.now();
            at = table.kept.erase(at);
        }
    }

    // A deposed leader that still believes in its lease shows an older state.
    void judge_read(PartitionKey log, std::uint64_t sequence, MonoTime sent_at) {
        const auto removed = removed_at_.find({log, sequence});
        if (removed == removed_at_.end() || !world_.clocks_keep_margin) return;
        expect(sent_at <= removed->second, "a removed message is not read again", log, sequence,
               "was removed before the request");
    }

    void judge_survivor(Table& table, const SeenRecord& survivor) {
        const PartitionKey log = table.step.log;
        const auto found = table.kept.find(survivor.sequence);
        if (!expect(found != table.kept.end() && !found->second.is_aborted,
                    "a removed or aborted message never returns", log, survivor.sequence,
                    "is in a new chunk"))
            return;
        found->second.chunk = table.chunk;
        SeenRecord expected = found->second.original;
        if (expected.is_from_kafka && !expected.is_plain()) {
            expected.producer_id = expected.producer_seq = 0;
            expected.is_transactional = false;
        }
        const bool has_same_codec = expected.span.is_zstd == survivor.span.is_zstd;
        expected.span = survivor.span;
        expect(survivor == expected && has_same_codec, "compaction alters no message", log,
               survivor.sequence, "differs from its original");
    }

    void judge_removal(PartitionKey log, const Kept& message,
                       const std::set<std::uint64_t>& of_key) {
        const SeenRecord& original = message.original;
        const std::uint64_t sequence = original.sequence;
        MORTAR_SOMETIMES(message.is_aborted, "compaction checker: an aborted message is removed");
        if (message.is_aborted) return;
        const MonoTime sent_at = first_sent_[original.digest];
        const Rules rules = shortest_since(log.topic_id, sent_at);
        expect(rules.until >= sent_at, "a topic is compacted only while its policy says so", log,
               sequence, "was published after that, and is removed");
        expect(may_have_passed(rules.lag_ms, sent_at),
               "no message is removed before min.compaction.lag.ms", log, sequence, "is younger");
        expect(original.key_digest != 0, "a message without a key stays", log, sequence,
               "is removed");
        if (sequence < *of_key.rbegin() ||
            !expect(original.is_tombstone, "the last value of a key stays", log, sequence,
                    "is removed"))
            return;
        MORTAR_SOMETIMES(true, "compaction checker: a tombstone expires");
        expect(of_key.size() == 1, "a deleted key never returns", log, sequence,
               "is removed before the value that it deletes");
        expect(may_have_passed(rules.tombstone_ms, std::min(message.alone_since, clock_.now())),
               "a tombstone stays for delete.retention.ms after its first compaction", log,
               sequence, "is removed earlier");
    }

    // A pass keeps the settings with which it began, which was after its messages were sent.
    Rules shortest_since(TopicId topic_id, MonoTime since) {
        Rules shortest{.until = {}};
        for (const Rules& each : rules_[topic_id]) {
            if (each.until < since) continue;
            shortest = {std::min(shortest.lag_ms, each.lag_ms),
                        std::min(shortest.tombstone_ms, each.tombstone_ms), each.until};
        }
        return shortest;
    }

    bool may_have_passed(std::int64_t duration_ms, MonoTime since) const {
        return !world_.clocks_keep_margin ||
               on_fastest_clock(clock_.now() - since).to_ms() >= duration_ms;
    }

    bool expect(bool holds, const char* promise, PartitionKey log, std::uint64_t sequence,
                const char* otherwise) {
        judge(holds, promise, [&] {
            return Seen{
                fmt::format("partition {} sequence {} {}", name_of(log), sequence, otherwise),
                about(log, sequence)};
        });
        return holds;
    }

    const WorldView& world_;
    const SimWorld& clock_;
    LogHistory& history_;
    std::map<TopicId, std::vector<Rules>> rules_;
    std::map<PartitionKey, Table> tables_;                    // by companion
    std::unordered_map<std::uint64_t, MonoTime> first_sent_;  // by digest
    std::map<std::pair<PartitionKey, std::uint64_t>, MonoTime> removed_at_;
    std::map<std::uint64_t, MonoTime> reads_sent_;  // by query
};

}  // namespace

std::unique_ptr<Checker> make_compaction_checker(const WorldView& world, const SimWorld& clock,
                                                 LogHistory& history, Violations& violations) {
    return std::make_unique<CompactionSound>(world, clock, history, violations);
}

}  // namespace mortar::sim
