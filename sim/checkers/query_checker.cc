// 32: READ, LOCATE, DESCRIBE and LIST show the committed log, including all that any client had been told of before it asked.
#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>

#include "core/base/assert.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/subjects.h"
#include "sim/checkers/synced_copies.h"

namespace mortar::sim {
namespace {

// An imported record counts as stored at its own timestamp, unlike a dead letter or a replay.
std::uint64_t searched_time(const SeenRecord& record) {
    return record.is_from_kafka && record.first_timestamp_unix_ms != 0
               ? record.first_timestamp_unix_ms
               : record.timestamp_unix_ms;
}

class QueriesTrue : public Checker {
  public:
    QueriesTrue(const WorldView& world, std::shared_ptr<DurableLogs> logs, Violations& violations)
        : Checker(32, violations), world_(world), logs_(std::move(logs)) {}

    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        if (request.asked.partition == ANY_PARTITION) return;
        note_committed(request.asked, result.sequence.value);
        acked_[request.asked][result.sequence.value] = request;
    }
    void on_kafka_record_ok(const PubRequest& record, const wire::PubResult& result) override {
        on_pub_ok(record, result);
    }
    void on_high_watermark(PartitionKey log, Sequence last) override {
        judge_committed(log, last.value);
    }
    void on_msg(const MsgSent& msg) override { note_committed(msg.where.key, msg.sequence.value); }
    void on_topic_delete_sent(TopicId topic_id) override {
        doomed_.insert({topic_id, topic_id.next()});
    }
    void on_topic_deleted(TopicId topic_id) override { known_.deleted.insert(topic_id); }

    // A deposed leader that still believes in its lease shows an older state.
    void on_query(const Query& query) override {
        Known& before = before_[query.id] = world_.clocks_keep_margin ? known_ : Known{};
        const auto note_start = [&](PartitionKey log) {
            if (world_.clocks_keep_margin) before.trimmed[log] = world_.trimmed_through(log).value;
        };
        if (const auto* read = std::get_if<wire::Read>(&query.request);
            read && !read->positions.empty())
            note_start({read->topic_id, read->positions.front().partition});
        if (const auto* locate = std::get_if<wire::Locate>(&query.request))
            note_start({locate->topic_id, locate->partition == ANY_PARTITION ? PartitionIndex(0)
                                                                             : locate->partition});
    }

    void on_query_ok(const Query& query, ByteSpan result) override {
        const Known before = std::move(before_.extract(query.id).mapped());
        if (const auto* read = std::get_if<wire::Read>(&query.request)) {
            judge_read(*read, *wire::decode_read_result_with_gaps(result), before);
        } else if (const auto* locate = std::get_if<wire::Locate>(&query.request)) {
            const auto locations = wire::decode_locate_result(result);
            for (const wire::Location& location : *locations)
                judge_location(*locate, location, before);
        } else if (const auto* list = std::get_if<wire::List>(&query.request)) {
            judge_list(*list, *wire::decode_list_result(result, list->subject), before);
        } else if (const auto* describe = std::get_if<wire::Describe>(&query.request)) {
            if (describe->subject == wire::Subject::TOPIC)
                judge_description(*wire::decode_topic_description(result), before);
        }
    }

    void on_query_error(const Query& query, ErrorCode code) override {
        const Known before = std::move(before_.extract(query.id).mapped());
        if (code != ErrorCode::OUT_OF_RANGE) return;
        if (const auto* read = std::get_if<wire::Read>(&query.request))
            judge_out_of_range(read->topic_id, read->positions, before);
        if (const auto* seek = std::get_if<wire::Seek>(&query.request))
            judge_out_of_range(seek->topic_id, seek->positions, before);
        if (const auto* locate = std::get_if<wire::Locate>(&query.request);
            locate && locate->partition != ANY_PARTITION)
            judge_out_of_range(locate->topic_id, {{locate->partition, Sequence(locate->value)}},
                               before);
    }

    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>&) override {
        for (const auto& entry : read_[key]) {
            const auto stored = log.find(entry.first);
            expect(stored != log.end() && is_stored_as(entry.second, stored->second), AS_STORED,
                   key, entry.first, "was read, and the log has another message or none");
        }
        // Each is judged once, by the first view that has its last message.
        std::erase_if(passed_over_[key], [&](const PassedOver& range) {
            if (find_covering(log, range.last) == nullptr) return false;
            for (auto at = log.lower_bound(range.first); at != log.end() && at->first <= range.last;
                 ++at)
                expect(searched_time(at->second) < range.unix_ms || world_.is_gap(key, at->first),
                       "a search by time misses nothing, whatever the leaders' clocks did", key,
                       at->first, "was passed over");
            return true;
        });
        for (const TimeBound& bound : time_bounds_[key]) {
            auto stored = log.find(bound.sequence);
            if (stored == log.end()) continue;
            // If the first such message is gone, the next one takes its place, even if the clock had stepped back in between.
            while (!bound.is_earlier && searched_time(stored->second) < bound.unix_ms &&
                   stored != log.begin() && world_.is_gap(key, std::prev(stored)->first))
                --stored;
            expect((searched_time(stored->second) < bound.unix_ms) == bound.is_earlier ||
                       world_.is_gap(key, bound.sequence),
                   "LOCATE finds the first message that was stored at or after a time", key,
                   bound.sequence, bound.is_earlier ? "was passed over" : "was stored earlier");
        }
    }

  private:
    // What clients have been told.
    struct Known {
        std::map<PartitionKey, std::uint64_t> ends;
        std::set<TopicId> deleted;
        std::map<PartitionKey, std::uint64_t>
            trimmed;  // of the first partition that the query names

        std::uint64_t end_of(PartitionKey log) const {
            const auto found = ends.find(log);
            return found == ends.end() ? 0 : found->second;
        }
    };
    struct Content {
        std::uint64_t digest = 0;
        std::uint64_t producer_id = 0;
        std::uint64_t producer_seq = 0;
        bool is_replay = false;
        bool may_lack_producer = false;  // compaction takes it from a Kafka record

        bool matches(const Content& other) const {
            return digest == other.digest && is_replay == other.is_replay &&
                   (may_lack_producer || other.may_lack_producer ||
                    (producer_id == other.producer_id && producer_seq == other.producer_seq));
        }
    };
    struct TimeBound {
        std::uint64_t sequence = 0;
        std::uint64_t unix_ms = 0;
        bool is_earlier = false;
    };
    struct PassedOver {
        std::uint64_t first = 0;
        std::uint64_t last = 0;
        std::uint64_t unix_ms = 0;
    };
    static constexpr const char* AS_STORED = "a READ returns messages as they are stored";
    static constexpr const char* UP_TO_DATE =
        "a query includes every message that was acknowledged or delivered before it";

    static bool is_stored_as(Content read, const SeenRecord& record) {
        read.may_lack_producer = read.may_lack_producer && record.is_from_kafka;
        return read.matches({record.original_digest.value_or(record.digest), record.producer_id,
                             record.producer_seq, record.original_digest.has_value()});
    }

    // A native reader stops before an open transaction.
    std::uint64_t stable_end(PartitionKey log, const Known& before) const {
        const Sequence end(before.end_of(log));
        return world_.first_unstable(log, end).value_or(end.next()).value - 1;
    }

    void expect(bool holds, const char* promise, PartitionKey log, std::uint64_t sequence,
                const char* otherwise) {
        judge(holds, promise, [&] {
            return Seen{
                fmt::format("partition {} sequence {} {}", name_of(log), sequence, otherwise),
                about(log, sequence)};
        });
    }

    void note_committed(PartitionKey log, std::uint64_t sequence) {
        std::uint64_t& end = known_.ends[log];
        end = std::max(end, sequence);
    }

    bool is_deleted(TopicId topic_id) const {
        return doomed_.contains(topic_id) && world_.may_be_deleted(topic_id);
    }
    // The trims of a topic that is gone may not have been seen.
    bool may_be_trimmed(PartitionKey log, std::uint64_t sequence) const {
        return sequence == 0 || is_deleted(log.topic_id) ||
               sequence <= world_.trimmed_through(log).value;
    }

    bool may_be_committed(PartitionKey log, std::uint64_t sequence) {
        return sequence <= known_.end_of(log) || may_be_trimmed(log, sequence) ||
               synced_.is_on_majority(log, Sequence(sequence));
    }
    void judge_committed(PartitionKey log, std::uint64_t sequence) {
        expect(may_be_committed(log, sequence), "a query shows only committed messages", log,
               sequence, "is not on a majority");
        note_committed(log, sequence);
    }

    void judge_in_range(PartitionKey log, std::uint64_t sequence, const Known& before) {
        const auto trimmed = before.trimmed.find(log);
        expect(sequence > (trimmed == before.trimmed.end() ? 0 : trimmed->second) &&
                   may_be_committed(log, sequence - 1),
               "a position that is neither stored nor the next one gets OUT_OF_RANGE", log,
               sequence, "is accepted");
    }

    void judge_read(const wire::Read& read, const wire::ReadResult& result, const Known& before) {
        const std::vector<wire::StoredMessage>& messages = result.messages;
        const std::size_t count_max = read.max_msgs == 0 ? wire::READ_COUNT_DEFAULT : read.max_msgs;
        const std::size_t bytes_max = read.max_bytes == 0
                                          ? wire::READ_BYTES_MAX
                                          : std::min(read.max_bytes, wire::READ_BYTES_MAX);
        std::size_t count = 0;
        std::size_t bytes = sizeof(std::uint16_t);
        std::vector<std::pair<PartitionKey, std::uint64_t>> unknown_next;
        for (const wire::Position& position : read.positions) {
            const PartitionKey log{read.topic_id, position.partition};
            std::uint64_t next = position.sequence.value;
            if (&position == &read.positions.front()) judge_in_range(log, next, before);
            for (; count < messages.size() && messages[count].partition == position.partition;
                 ++count, ++next) {
                next = judge_step(read, log, next, messages[count].sequence.value);
                const bool may_be_cut =
                    read.peek_bytes && messages[count].value.size() == *read.peek_bytes;
                if (!may_be_cut) judge_content(log, messages[count]);
                bytes += wire::ReadResultWriter::size_of(messages[count]);
            }
            const auto gap_end =
                std::ranges::find(result.gap_ends, position.partition, &wire::Position::partition);
            if (gap_end != result.gap_ends.end())
                next = judge_step(read, log, next, gap_end->sequence.value);
            if (next > position.sequence.value) judge_committed(log, next - 1);
            const auto left = acked_[log].find(next);
            const std::size_t left_bytes =
                left == acked_[log].end() ? bytes_max : left->second.payload_bytes;
            const bool is_full =
                count == count_max ||
                (count > 0 && bytes + wire::STORED_MESSAGE_FIXED_BYTES + left_bytes > bytes_max);
            if (next > stable_end(log, before)) {
                // A message that was committed after the request can fill the result too.
                if (is_full) unknown_next.emplace_back(log, next);
                continue;
            }
            // Only a READ that has nothing else waits for the object store.
            if (count < count_max && (!messages.empty() || !result.gap_ends.empty()) &&
                next <= world_.local_after(log).value) {
                // The message may as well have been too large, and have ended the result.
                if (is_full) unknown_next.emplace_back(log, next);
                continue;
            }
            // An older reader stops at a gap.
            if (!read.passes_gaps && !messages.empty() && world_.is_gap(log, next)) continue;
            const auto may_have_filled = [this](const auto& each) {
                return may_be_committed(each.first, each.second);
            };
            expect(is_full || std::ranges::any_of(unknown_next, may_have_filled), UP_TO_DATE, log,
                   next, "is left out of a READ that has room");
            break;
        }
        judge(count == messages.size() && count <= count_max && (count <= 1 || bytes <= bytes_max),
              "a READ serves its positions in turn, within its limits", [&] {
                  return Seen{
                      fmt::format("topic {}: {} messages, of which {} with {} bytes are in turn",
                                  read.topic_id.value, messages.size(), count, bytes)};
              });
    }

    // Returns `to`.
    std::uint64_t judge_step(const wire::Read& read, PartitionKey log, std::uint64_t from,
                             std::uint64_t to) {
        expect(to == from || (to > from && read.passes_gaps &&
                              world_.may_read_past(log, Sequence(from), Sequence(to - 1),
                                                   ReadIsolation::COMMITTED)),
               "a READ returns messages in order from its position, and leaves none out", log, from,
               "is not the next one");
        return to;
    }

    void judge_content(PartitionKey log, const wire::StoredMessage& message) {
        const std::uint64_t sequence = message.sequence.value;
        const Content content{payload_digest(message.key.data(), message.key.size(),
                                             message.value.data(), message.value.size()),
                              message.producer_id.value, message.producer_seq.value,
                              (message.flags & wire::MSG_FLAG_REPLAYED) != 0,
                              message.producer_id == ProducerId(0) &&
                                  message.sequence <= world_.compacted_through(log)};
        expect(read_[log].emplace(sequence, content).first->second.matches(content), AS_STORED, log,
               sequence, "differs from an earlier READ");
        const auto acked = acked_[log].find(sequence);
        if (acked == acked_[log].end() || acked->second.is_replay) return;
        expect(acked->second.digest == content.digest, AS_STORED, log, sequence,
               "differs from its PUB");
    }

    void judge_end(PartitionKey log, Sequence last, std::uint64_t known_end) {
        expect(last.value >= known_end, UP_TO_DATE, log, last.value, "is given as the last one");
        judge_committed(log, last.value);
    }

    void judge_location(const wire::Locate& locate, const wire::Location& location,
                        const Known& before) {
        const PartitionKey log{locate.topic_id, location.position.partition};
        const std::uint64_t found = location.position.sequence.value;
        const std::uint64_t last = location.last_seq.value;
        const std::uint64_t end = stable_end(log, before);
        judge_end(log, location.last_seq, end);
        judge_in_range(log, found, before);
        bool is_right = found >= 1 && found <= last + 1;
        const bool may_be_first = may_be_trimmed(log, found - 1);
        switch (locate.origin) {
            case wire::Origin::EARLIEST:
                is_right = is_right && may_be_first;
                break;
            case wire::Origin::LATEST:
                is_right = is_right && found == last + 1;
                break;
            case wire::Origin::SEQUENCE:
                is_right = is_right && found == locate.value;
                break;
            case wire::Origin::LAST: {
                const std::uint64_t count = count_messages(log, found, last + 1);
                // Some may have gone since they were counted.
                const bool may_be_fewer =
                    may_be_first || found <= world_.compacted_through(log).value;
                is_right =
                    is_right && (count == locate.value || (count < locate.value && may_be_fewer));
                break;
            }
            case wire::Origin::TIME:
                // It holds for any order of the timestamps that the neighbors lie on either side.
                if (may_be_first || follows_trim_and_gap(log, found)) break;
                passed_over_[log].push_back(
                    {world_.trimmed_through(log).value + 1, found - 1, locate.value});
                time_bounds_[log].push_back({found - 1, locate.value, true});
                if (found <= end) time_bounds_[log].push_back({found, locate.value, false});
                break;
        }
        expect(is_right, "LOCATE finds the position that its origin names", log, found,
               "is not it");
    }

    bool follows_trim_and_gap(PartitionKey log, std::uint64_t sequence) const {
        const std::uint64_t trimmed = world_.trimmed_through(log).value;
        return trimmed > 0 && world_.is_gap(log, trimmed + 1, sequence - 1);
    }

    // Those that a READ returns.
    std::uint64_t count_messages(PartitionKey log, std::uint64_t next, std::uint64_t end) const {
        std::uint64_t count = 0;
        for (; (next = world_.pass_gap(log, next, end)) < end; ++next)
            if (!world_.is_for_one_group(log, Sequence(next))) ++count;
        return count;
    }

    void judge_description(const wire::TopicDescription& topic, const Known& before) {
        for (std::size_t i = 0; i < topic.partitions.size(); ++i) {
            const wire::PartitionDescription& partition = topic.partitions[i];
            const PartitionKey log{topic.topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
            expect(may_be_trimmed(log, partition.first_seq.value - 1) &&
                       partition.first_seq <= partition.last_seq.next(),
                   "DESCRIBE gives the first message that retention has kept", log,
                   partition.first_seq.value, "is not it");
            if (partition.is_available) judge_end(log, partition.last_seq, before.end_of(log));
        }
    }

    void judge_list(const wire::List& list, const wire::ListResult& page, const Known& before) {
        std::set<TopicId> listed;
        std::uint32_t last_id = list.after_id;
        for (const wire::ListEntry& entry : page.entries) {
            judge(entry.id > last_id, "LIST is in order of id, after the one that was given",
                  [&] { return Seen{fmt::format("{} follows {}", entry.id, last_id)}; });
            last_id = entry.id;
            listed.insert(TopicId(entry.id));
        }
        if (list.subject != wire::Subject::TOPIC) return;
        const auto expect_listed = [&](TopicId topic_id, bool is_due) {
            judge(listed.contains(topic_id) == is_due, "LIST has the topics that exist", [&] {
                return Seen{
                    fmt::format("topic {} is {}", topic_id.value, is_due ? "missing" : "deleted")};
            });
        };
        for (const TopicId topic_id : before.deleted)
            expect_listed(topic_id, false);
        for (const auto& entry : before.ends) {
            const TopicId topic_id = entry.first.topic_id;
            if (topic_id.value > list.after_id && !page.has_more && !is_deleted(topic_id))
                expect_listed(topic_id, true);
        }
    }

    void judge_out_of_range(TopicId topic_id, const std::vector<wire::Position>& positions,
                            const Known& before) {
        const bool is_right = std::ranges::any_of(positions, [&](const wire::Position& position) {
            const PartitionKey log{topic_id, position.partition};
            const bool is_trimmed = may_be_trimmed(log, position.sequence.value);
            MORTAR_SOMETIMES(is_trimmed && position.sequence.value > 0,
                             "checker: retention has overtaken a query");
            return is_trimmed || position.sequence.value > before.end_of(log) + 1;
        });
        judge(is_right,
              "OUT_OF_RANGE is only for a sequence that is neither stored nor the next one",
              [&] { return Seen{fmt::format("topic {} holds all positions", topic_id.value)}; });
    }

    const WorldView& world_;
    std::shared_ptr<DurableLogs> logs_;
    SyncedCopies synced_{world_, *logs_};
    Known known_;
    std::map<std::uint64_t, Known> before_;  // by the id of an unanswered query
    std::set<TopicId> doomed_;               // their deletion was sent
    std::map<PartitionKey, std::unordered_map<std::uint64_t, PubRequest>> acked_;
    std::map<PartitionKey, std::map<std::uint64_t, Content>> read_;
    std::map<PartitionKey, std::vector<TimeBound>> time_bounds_;
    std::map<PartitionKey, std::vector<PassedOver>> passed_over_;
};

}  // namespace

std::unique_ptr<Checker> make_query_checker(const WorldView& world,
                                            std::shared_ptr<DurableLogs> logs,
                                            Violations& violations) {
    return std::make_unique<QueriesTrue>(world, std::move(logs), violations);
}

}  // namespace mortar::sim
