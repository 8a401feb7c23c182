// 91: read_committed and native readers get no record of an aborted or open transaction, and miss no other. The last stable
// offset is the start of the oldest open transaction, never falls, and is not passed by retention.
// A follower may raise it to the start of its log.
// What readers were told is kept until the next view of the log, whose markers are the truth.
#include <utility>

#include "core/base/assert.h"
#include "sim/checkers/transaction_checkers.h"
#include "sim/checkers/transaction_outcomes.h"

namespace mortar::sim {
namespace {

class ReadsCommitted final : public KafkaChecker {
  public:
    ReadsCommitted(const WorldView& world, Violations& violations)
        : KafkaChecker(COMMITTED_READS_CHECKER, violations), world_(world) {}

    void on_batch_sent(const kafka_wire::Batch& batch) override {
        is_in_use_ = is_in_use_ || batch.is_transactional;
    }

    void on_fetch_answered(KafkaTicks, const KafkaFetchAnswer& answer) override {
        is_of_follower_ = answer.responder.leader_epoch == LeaderEpoch();
    }
    void on_fetched(KafkaTicks ticks, const KafkaFetched& fetched) override {
        if (!is_in_use_) return;
        const PartitionKey key = fetched.log;
        const std::int64_t stable = fetched.last_stable_offset;
        note_stable(ticks, key, stable);
        Unjudged& told = logs_[key].unjudged;
        const auto start = static_cast<std::int64_t>(world_.trimmed_through(key).value);
        if (!logs_[key].may_be_purged || stable > start) {
            // A follower can learn that records have left the log before it has the markers that ended their transactions.
            const bool may_be_raised =
                is_of_follower_ && std::cmp_less_equal(stable, world_.freed_through(key).value);
            (may_be_raised ? told.raised_positions : told.positions)
                .emplace(fetched.high_watermark, stable);
            expect(fetched.start_offset <= stable, "retention stops at the last stable offset", key,
                   stable, "is removed");
        }
        if (!fetched.reads_committed) return;
        MORTAR_SOMETIMES(!fetched.dropped.empty(),
                         "transaction checker: a consumer drops aborted records");
        for (const kafka_wire::Record& record : fetched.records) {
            if (record.offset < fetched.asked_offset) continue;
            expect(record.offset < stable, "read_committed stops at the last stable offset", key,
                   record.offset, "is returned");
            (fetched.dropped.contains(record.offset) ? told.dropped : told.read)
                .insert(record.offset);
        }
    }

    void on_stable_offset_listed(KafkaTicks ticks, PartitionKey log, std::int64_t offset) override {
        note_stable(ticks, log, offset);
    }

    void on_msg(const MsgSent& message) override {
        note_native_read(message.where.key, message.sequence);
    }
    void on_query_ok(const Query& query, ByteSpan result) override {
        const auto* read = std::get_if<wire::Read>(&query.request);
        if (!is_in_use_ || read == nullptr || read->peek_bytes) return;
        const wire::ReadResult decoded = wire::decode_read_result_with_gaps(result).value();
        for (const wire::StoredMessage& message : decoded.messages)
            note_native_read({read->topic_id, message.partition}, message.sequence);
    }

    void on_admin(const AdminRequest& admin) override {
        const DeclareRequest* request = admin.managing();
        if (request != nullptr && request->manage->action == wire::ManageAction::PURGE)
            purged_.insert(request->name);
    }
    void on_trim_committed(const std::string& topic, PartitionKey log, Sequence) override {
        if (purged_.contains(topic)) logs_[log].may_be_purged = true;
    }
    void on_topic_delete_sent(TopicId topic_id) override { deleted_.insert(topic_id); }

    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& records,
                     const std::vector<SeenRecord>&) override {
        if (!is_in_use_ || (deleted_.contains(key.topic_id) && world_.may_be_deleted(key.topic_id)))
            return;
        const TransactionOutcomes outcomes(records);
        const auto marker_of = [&outcomes](std::int64_t offset) {
            const TransactionOutcomes::Outcome* outcome = outcomes.find(offset);
            return outcome == nullptr ? SeenMarker::COMMIT : outcome->marker;
        };
        const Unjudged told = std::exchange(logs_[key].unjudged, {});
        for (const std::int64_t offset : told.read)
            expect(marker_of(offset) == SeenMarker::COMMIT,
                   "no record of an aborted or open transaction is read", key, offset, "was read");
        for (const std::int64_t offset : told.dropped)
            expect(marker_of(offset) == SeenMarker::ABORT,
                   "a consumer is told to drop only aborted records", key, offset, "was dropped");
        for (const auto& [high_watermark, stable] : told.positions)
            expect(stable == outcomes.stable_offset(high_watermark),
                   "the last stable offset is the start of the oldest open transaction", key,
                   stable, "was given");
        for (const auto& [high_watermark, stable] : told.raised_positions)
            expect(stable >= outcomes.stable_offset(high_watermark) && stable <= high_watermark,
                   "a follower raises the last stable offset only to the start of its log", key,
                   stable, "was given");
    }

  private:
    struct Unjudged {
        std::set<std::int64_t> read;
        std::set<std::int64_t> dropped;
        std::set<std::pair<std::int64_t, std::int64_t>> positions;  // high watermark and stable
        std::set<std::pair<std::int64_t, std::int64_t>> raised_positions;
    };
    struct ReadLog {
        Unjudged unjudged;
        std::map<std::uint64_t, std::int64_t> stable_offsets = {{0, 0}};  // by the tick that told
        bool may_be_purged = false;  // so its start may be inside an open transaction
    };

    // A deposed leader that still believes in its lease shows an older state.
    void note_stable(KafkaTicks ticks, PartitionKey log, std::int64_t stable) {
        std::map<std::uint64_t, std::int64_t>& told = logs_[log].stable_offsets;
        expect(stable >= std::prev(told.upper_bound(ticks.asked))->second ||
                   !world_.clocks_keep_margin,
               "the last stable offset never falls", log, stable, "is given after a higher one");
        if (stable > told.rbegin()->second) told[ticks.answered] = stable;
    }

    void note_native_read(PartitionKey log, Sequence sequence) {
        if (is_in_use_)
            logs_[log].unjudged.read.insert(static_cast<std::int64_t>(sequence.value) - 1);
    }

    void expect(bool holds, const char* promise, PartitionKey log, std::int64_t offset,
                const char* otherwise) {
        judge(holds, promise, [&] { return seen_at_offset(log, offset, otherwise); });
    }

    const WorldView& world_;
    bool is_of_follower_ = false;  // the response that on_fetched gets next
    bool is_in_use_ = false;       // until then, checker 72 covers the stable offset
    std::map<PartitionKey, ReadLog> logs_;
    std::set<std::string> purged_;
    std::set<TopicId> deleted_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_isolation_checker(const WorldView& world,
                                                     Violations& violations) {
    return std::make_unique<ReadsCommitted>(world, violations);
}

}  // namespace mortar::sim
