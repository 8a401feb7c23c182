// 31: a message keeps its headers and its timestamp, and only a subscription that asked for them gets them.
#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>

#include "core/base/assert.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

Seen seen_at(PartitionKey log, std::uint64_t sequence, std::string_view text) {
    return {fmt::format("partition {} sequence {} {}", name_of(log), sequence, text),
            about(log, sequence)};
}

SeenProperties properties_in(const SeenRecord& record) {
    return {record.first_timestamp_unix_ms != 0 ? record.first_timestamp_unix_ms
                                                : record.timestamp_unix_ms,
            record.headers_digest};
}

bool inherits(const SeenRecord& record, const SeenProperties& from) {
    return record.headers_digest == from.headers_digest &&
           record.first_timestamp_unix_ms == from.timestamp_unix_ms;
}

class PropertiesKept : public Checker {
  public:
    explicit PropertiesKept(Violations& violations) : Checker(31, violations) {}

    void on_pub(const PubRequest& request) override {
        std::vector<SeenProperties>& sent = sent_[request.digest];
        if (std::ranges::count(sent, request.properties) == 0) sent.push_back(request.properties);
    }
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        acked_headers_[request.asked][result.sequence.value] = request.properties.headers_digest;
    }

    void on_msg(const MsgSent& msg) override {
        const int tombstone_flag = msg.flags & wire::MSG_FLAG_TOMBSTONE;
        const int due = msg.wants_properties ? wire::MSG_FLAG_PROPERTIES | tombstone_flag : 0;
        judge((msg.flags & ~wire::MSG_FLAGS_DEFINED) == due,
              "a MSG has properties exactly if a version 2 SUB asked for them", [&] {
                  return seen_at(msg.where.key, msg.sequence.value,
                                 fmt::format("is sent with flags {}", msg.flags));
              });
        if (msg.properties)
            on_received(msg.where.key, msg.sequence.value, {*msg.properties, tombstone_flag != 0});
    }
    void on_query_ok(const Query& query, ByteSpan result) override {
        const auto* read = std::get_if<wire::Read>(&query.request);
        if (read == nullptr) return;
        const auto decoded = wire::decode_read_result_with_gaps(result);
        for (const wire::StoredMessage& message : decoded->messages) {
            on_received({read->topic_id, message.partition}, message.sequence.value,
                        {seen_properties(message.properties),
                         (message.flags & wire::MSG_FLAG_TOMBSTONE) != 0});
        }
    }

    // The views of all logs follow. Those of an earlier leader may hold records that it never committed.
    void on_broker_up() override { sources_.clear(); }

    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>&) override {
        if (key.topic_id == LEDGER_TOPIC) return;
        const BySequence& received = received_[key];
        std::vector<Source>& source = sources_[key];
        source.clear();
        for (const auto& entry : log) {
            const SeenRecord& record = entry.second;
            if (record.sequence == source.size() + 1)
                source.push_back({properties_in(record), record.is_from_kafka});
            if (record.is_published) judge_published(key, record);
            if (record.death) judge_letter(key, record, *record.death);
            const auto found = received.find(record.sequence);
            if (found == received.end()) continue;
            judge(found->second == Received{properties_in(record), record.is_tombstone}, UNALTERED,
                  [&] {
                      return seen_at(key, record.sequence, "was sent with others than the log has");
                  });
        }
    }

  private:
    struct Source {
        SeenProperties properties;
        bool is_from_kafka = false;
    };
    struct Received {
        SeenProperties properties;
        bool is_tombstone = false;
        bool operator==(const Received&) const = default;
    };
    using BySequence = std::unordered_map<std::uint64_t, Received>;
    static constexpr const char* UNALTERED = "headers and timestamp reach clients unaltered";

    void on_received(PartitionKey log, std::uint64_t sequence, const Received& received) {
        const SeenProperties& properties = received.properties;
        const Received& first = received_[log].emplace(sequence, received).first->second;
        judge(received == first && properties.timestamp_unix_ms != 0, UNALTERED, [&] {
            return seen_at(log, sequence, "is sent without a time, or differently than before");
        });
        const auto acked = acked_headers_[log].find(sequence);
        if (acked == acked_headers_[log].end()) return;
        judge(acked->second == properties.headers_digest, UNALTERED, [&] {
            return seen_at(log, sequence, "is sent with other headers than its PUB had");
        });
    }

    void judge_published(PartitionKey log, const SeenRecord& record) {
        const auto sent = sent_.find(record.digest);
        if (sent == sent_.end()) return;  // checker 15 reports it
        MORTAR_SOMETIMES(record.first_timestamp_unix_ms != 0 && record.headers_digest != 0,
                         "checker: a replay has headers and an earlier time");
        judge(std::ranges::any_of(
                  sent->second, [&](const SeenProperties& each) { return inherits(record, each); }),
              "a record has the headers of its PUB, and a replay also its timestamp",
              [&] { return seen_at(log, record.sequence, "has others"); });
    }

    void judge_letter(PartitionKey log, const SeenRecord& letter, const SeenDeath& death) {
        const std::vector<Source>& source =
            sources_[{TopicId(death.topic_id), PartitionIndex(death.partition)}];
        if (death.sequence - 1 >= source.size()) return;
        MORTAR_SOMETIMES(letter.headers_digest != 0, "checker: a dead letter has headers");
        MORTAR_SOMETIMES(is_long(log.topic_id), "checker: a dead letter has a long topic id");
        const auto& [expected, is_from_kafka] = source[death.sequence - 1];
        // A share group appends a header for the Kafka fields that a native message cannot hold.
        const bool has_kafka_fields = is_from_kafka &&
                                      letter.inherited_headers_digest == expected.headers_digest &&
                                      letter.first_timestamp_unix_ms == expected.timestamp_unix_ms;
        judge(inherits(letter, expected) || has_kafka_fields,
              "a dead letter has the headers and the timestamp of its message", [&] {
                  return seen_at(log, letter.sequence,
                                 fmt::format("differs from source sequence {}", death.sequence));
              });
    }

    std::unordered_map<std::uint64_t, std::vector<SeenProperties>> sent_;  // by payload digest
    std::map<PartitionKey, std::unordered_map<std::uint64_t, std::uint64_t>> acked_headers_;
    std::map<PartitionKey, BySequence> received_;
    std::map<PartitionKey, std::vector<Source>> sources_;  // from sequence 1 on
};

}  // namespace

std::unique_ptr<Checker> make_properties_checker(Violations& violations) {
    return std::make_unique<PropertiesKept>(violations);
}

}  // namespace mortar::sim
