// 44: records tile a log's sequences, and the positions that brokers keep fall between records.
// Positions are collected, and judged by the next view of their log. Those of clients may fall inside a batch, and rare events show
// that they do.
#include <fmt/format.h>

#include "core/base/assert.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

class RecordBoundaries final : public Checker {
  public:
    RecordBoundaries(const WorldView& world, Violations& violations)
        : Checker(44, violations), world_(world) {}

    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        note(request.asked, {Kind::COMMIT, result.commit_seq});
        if ((result.result_flags & wire::RESULT_FLAG_DEDUPLICATED) != 0)
            note(request.asked, {Kind::RETRY, result.sequence});
    }
    void on_high_watermark(PartitionKey log, Sequence last) override {
        note(log, {Kind::COMMIT, last});
    }
    void on_stable_offset(PartitionKey log, Sequence last) override {
        note(log, {Kind::STABLE, last});
    }
    void on_log_trimmed(std::size_t, PartitionKey log, Sequence through) override {
        note(log, {Kind::START, through});
    }
    void on_trim_committed(const std::string&, PartitionKey log, Sequence through) override {
        note(log, {Kind::TRIM, through});
        trims_.emplace(log, through);
    }

    void on_query_ok(const Query& query, ByteSpan) override {
        if (const auto* read = std::get_if<wire::Read>(&query.request))
            note_all(Kind::READ, read->topic_id, read->positions);
        if (const auto* seek = std::get_if<wire::Seek>(&query.request))
            note_all(Kind::SEEK, seek->topic_id, seek->positions);
    }

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::FLUSHED) {
            const auto flushed = frame.as<peer::Flushed>();
            for (const peer::FlushedLog& each : flushed.logs)
                note_end(each.log, {each.flushed, flushed.leader_epoch});
        } else if (frame.op == peer::Op::PROMISE) {
            for (const peer::CopyReport& copy : frame.as<peer::PromiseGiven>().copies) {
                note(copy.log, {Kind::COMMIT, copy.commit_seq});
                // A corrupt replica may know only where its last record began.
                if (!peer::is_faulty(copy.state)) note_end(copy.log, copy.end);
            }
        } else if (frame.op == peer::Op::INSTALL) {
            for (const peer::InstallBase& base : frame.as<peer::Install>().base)
                note_end(base.log, base.end);
        } else if (frame.op == peer::Op::INSTALLED) {
            for (const peer::InstallBase& each : frame.as<peer::Installed>().positions)
                note_end(each.log, each.end);
        } else if (frame.op == peer::Op::LOG_GAP) {
            const auto gap = frame.as<peer::LogGap>();
            note_end(gap.log, gap.end);
        }
    }

    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>&) override {
        if (key.topic_id == LEDGER_TOPIC) return;
        judge_tiling(key, log);
        std::erase_if(positions_[key], [&](const Position& position) {
            const auto found = log.find(position.after.value);
            if (found != log.end()) judge_position(key, position, found->second);
            return found != log.end();
        });
    }

  private:
    // The first four are positions of brokers.
    enum class Kind : std::uint8_t { COMMIT, STABLE, START, END, TRIM, READ, SEEK, RETRY };
    struct Position {
        Kind kind = Kind::COMMIT;
        Sequence after;
        // An END may be uncommitted. It says nothing of another leader's record in its place.
        LeaderEpoch leader_epoch = {};
        bool operator==(const Position&) const = default;
    };

    void note(PartitionKey log, const Position& position) {
        if (position.after == Sequence(0) || log == METADATA_LOG || log.topic_id == LEDGER_TOPIC)
            return;
        std::vector<Position>& positions = positions_[log];
        if (positions.empty() || positions.back() != position) positions.push_back(position);
    }

    void note_end(PartitionKey log, const LogEnd& end) {
        note(log, {Kind::END, end.last, end.leader_epoch});
    }

    void note_all(Kind kind, TopicId topic_id, const std::vector<wire::Position>& positions) {
        for (const wire::Position& next : positions)
            note({topic_id, next.partition}, {kind, Sequence(next.sequence.value - 1)});
    }

    void judge_tiling(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log) {
        const SeenRecord* previous = nullptr;
        for (const auto& entry : log) {
            const SeenRecord& message = entry.second;
            const bool follows = previous == nullptr || previous->ends_record()
                                     ? message.is_plain() || message.span.first == message.first()
                                     : message.span == previous->span;
            const bool may_be_gap =
                message.marker != SeenMarker::NONE || world_.imported.contains(key.topic_id);
            expect(follows && (!message.is_gap || may_be_gap),
                   "records tile a log, and each sequence has a message", key, message);
            previous = &message;
        }
        if (previous == nullptr) return;
        expect(previous->ends_record(), ENDS_WHOLE, key, *previous);
    }

    void judge_position(PartitionKey log, const Position& position, const SeenRecord& message) {
        const bool is_inside = !message.ends_record();
        switch (position.kind) {
            case Kind::COMMIT:
                return expect(!is_inside, COMMITS_WHOLE, log, message);
            case Kind::STABLE:
                // The last stable offset is never below the partition's start, which may lie inside a batch.
                return expect(!is_inside || trims_.contains({log, position.after}), COMMITS_WHOLE,
                              log, message);
            case Kind::START:
                return expect(!is_inside, "a log starts with a whole record", log, message);
            case Kind::END:
                if (position.leader_epoch.value == message.leader_epoch)
                    return expect(!is_inside, ENDS_WHOLE, log, message);
                MORTAR_SOMETIMES(is_inside,
                                 "batch checker: a deposed leader's log ends inside a batch");
                return;
            case Kind::TRIM:
                MORTAR_SOMETIMES(is_inside, "batch checker: retention stops inside a batch");
                return;
            case Kind::READ:
                MORTAR_SOMETIMES(is_inside, "batch checker: a READ starts inside a batch");
                return;
            case Kind::SEEK:
                MORTAR_SOMETIMES(is_inside, "batch checker: a SEEK goes inside a batch");
                return;
            case Kind::RETRY:
                MORTAR_SOMETIMES(is_inside, "batch checker: a resent PUB is found inside a batch");
                return;
        }
    }

    void expect(bool holds, const char* promise, PartitionKey log, const SeenRecord& message) {
        judge(holds, promise, [&] {
            return Seen{fmt::format("partition {} sequence {} is in a record from {} to {}",
                                    name_of(log), message.sequence,
                                    message.is_plain() ? message.sequence : message.span.first,
                                    std::max(message.sequence, message.span.last)),
                        about(log, message.sequence)};
        });
    }

    static constexpr const char* COMMITS_WHOLE = "a commit position falls between records";
    static constexpr const char* ENDS_WHOLE = "a log is synced and truncated in whole records";

    const WorldView& world_;
    std::map<PartitionKey, std::vector<Position>> positions_;
    std::set<std::pair<PartitionKey, Sequence>> trims_;
};

}  // namespace

std::unique_ptr<Checker> make_boundary_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<RecordBoundaries>(world, violations);
}

}  // namespace mortar::sim
