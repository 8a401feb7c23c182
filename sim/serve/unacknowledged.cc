#include "sim/serve/unacknowledged.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/base/kafka_checker.h"

namespace mortar::sim {
namespace {

class UnacknowledgedFinder : public KafkaChecker {
  public:
    UnacknowledgedFinder(RunState& state, const Gateway& gateway)
        : KafkaChecker(BORROWED_NUMBER, state.violations),
          state_(state),
          trace_(*state.options.trace),
          gateway_(gateway) {}

    void on_pub(const PubRequest& pub) override { note_sent(pub.digest); }
    void on_batch_sent(const kafka_wire::Batch& batch) override {
        for (const kafka_wire::Record& record : batch.records)
            note_sent(record.digest());
    }

    // on_broker_frame comes before the contents of a native frame, and after those of a Kafka frame.
    void on_pub_ok(const PubRequest& pub, const wire::PubResult& result) override {
        const std::uint64_t sequence = result.sequence.value;
        const Ack ack{{pub.asked, sequence, sequence}, pub.digest};
        acks_[{pub.conn, frame_counts_[pub.conn]}] = std::vector{ack};
    }
    void on_batch_ok(KafkaTicks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset) override {
        const auto before = static_cast<std::uint64_t>(base_offset);
        kafka_acks_.push_back({{log, before + 1, before + batch.count()}});
    }
    void on_broker_frame(ConnId conn) override {
        const std::uint64_t number = ++frame_counts_[conn];
        if (!kafka_acks_.empty()) acks_[{conn, number}] = std::exchange(kafka_acks_, {});
    }

    // It is called again if a broker crashes during the shutdown.
    void on_end(const std::map<PartitionKey, Sequence>&, const std::vector<std::string>&) override {
        for (const auto& broker : state_.brokers) {
            if (!broker->is_ready() || !broker->broker()->replica_status().is_in_office) continue;
            if (std::exchange(has_ended_, true)) return;
            read_logs(*broker);
            read_trace();
            for (const auto& [key, log] : logs_)
                report(key, log);
        }
    }

  private:
    static constexpr int BORROWED_NUMBER = 30;  // so that reports list no further checker

    struct Ack {
        LogSpan span;
        std::uint64_t digest = 0;  // identifies the partition if the broker chose it
    };
    struct Log {
        std::string topic;
        std::map<std::uint64_t, SeenRecord> unacknowledged;  // by sequence
        std::vector<std::size_t> writes;                     // its APPEND and SYNC events
    };
    using Records = std::vector<SeenRecord>;

    // The trace has just recorded the frames of this write, which share their time and receiver.
    void note_sent(std::uint64_t digest) { sends_[digest].push_back(trace_.events.size() - 1); }

    void read_logs(BrokerNode& leader) {
        const auto& catalog = leader.broker()->catalog();
        for (const auto& [topic_id, topic] : catalog.topics()) {
            if (topic.is_internal()) continue;
            for (std::uint16_t index = 0; index < topic.partition_count; ++index) {
                Log& log = logs_[{topic_id, PartitionIndex(index)}];
                log.topic = topic.name;
                LogFollower reader(partition_folder(topic_id.value, index));
                for (const SeenRecord& record : reader.advance(leader.cached_image())) {
                    // Its transaction decides whether a transactional record counts.
                    if ((record.is_published || record.is_from_kafka) && !record.is_transactional)
                        log.unacknowledged.emplace(record.sequence, record);
                }
            }
        }
    }

    void read_trace() {
        std::map<ConnId, std::uint64_t> frame_counts;
        for (std::size_t index = 0; index < trace_.events.size(); ++index) {
            const TraceEvent& event = trace_.events[index];
            if (event.kind == TraceKind::ROLE && event.what == "in office")
                elections_.try_emplace(event.leader_epoch, index);
            if (event.kind == TraceKind::SYNC || event.is_message("APPEND")) {
                for (const LogSpan& span : event.logs)
                    logs_[span.log].writes.push_back(index);
            }
            // Checkers are not told of the empty response to a bare SASL token.
            if (event.to != gateway_.node_name() || event.bytes <= wire::LENGTH_BYTES) continue;
            const auto acks = acks_.find({event.connection, ++frame_counts[event.connection]});
            if (acks == acks_.end() || event.until_us == NEVER_US ||
                gateway_.was_client_gone(event.until_us))
                continue;
            for (const Ack& ack : acks->second)
                acknowledge(ack);
        }
    }

    void acknowledge(const Ack& ack) {
        const PartitionKey key = log_of(ack);
        Log& log = logs_[key];
        for (std::uint64_t sequence = ack.span.first; sequence <= ack.span.last; ++sequence) {
            if (const auto record = log.unacknowledged.extract(sequence))
                acknowledged_[{key.topic_id, record.mapped().digest}].push_back(
                    {key, sequence, sequence});
        }
    }

    PartitionKey log_of(const Ack& ack) const {
        const PartitionKey asked = ack.span.log;
        if (asked.partition != ANY_PARTITION) return asked;
        for (auto at = logs_.lower_bound({asked.topic_id, PartitionIndex(0)});
             at != logs_.end() && at->first.topic_id == asked.topic_id; ++at) {
            const auto& records = at->second.unacknowledged;
            const auto found = records.find(ack.span.first);
            if (found != records.end() && found->second.digest == ack.digest) return at->first;
        }
        return asked;
    }

    void report(PartitionKey key, const Log& log) {
        std::vector<Records> ranges;
        const SeenRecord* previous = nullptr;
        for (const auto& [sequence, record] : log.unacknowledged) {
            if (previous == nullptr || previous->sequence + 1 != sequence ||
                previous->leader_epoch != record.leader_epoch)
                ranges.emplace_back();
            ranges.back().push_back(record);
            previous = &record;
        }
        for (const Records& range : ranges) {
            TraceEvent event = describe(key, log.topic, range);
            place(event, log, range.front());
            trace_.add(std::move(event));
        }
    }

    TraceEvent describe(PartitionKey key, const std::string& topic, const Records& range) const {
        TraceEvent event;
        event.node = gateway_.node_name();
        event.what = "unacknowledged";
        event.logs.push_back({key, range.front().sequence, range.back().sequence});
        const bool is_kafka = range.front().is_from_kafka;
        event.text = fmt::format("{}, {}", topic, span_text(event.logs.front(), is_kafka));
        std::size_t copy_count = 0;
        for (const SeenRecord& record : range) {
            // Contents that were acknowledged twice are repeated on purpose.
            const auto copies = acknowledged_.find({key.topic_id, record.digest});
            if (copies == acknowledged_.end() || copies->second.size() != 1) continue;
            if (++copy_count == 1) event.logs.push_back(copies->second.front());
        }
        if (copy_count > 0) {
            event.text += fmt::format("; {} stored again with the same key and value, from {}",
                                      copy_count, span_text(event.logs.back(), is_kafka));
        }
        return event;
    }

    static std::string span_text(const LogSpan& span, bool is_kafka) {
        const std::uint64_t shift = is_kafka ? 1 : 0;
        const std::string head = fmt::format("partition {}, {}", span.log.partition.value,
                                             is_kafka ? "offset" : "sequence");
        if (span.first == span.last) return fmt::format("{} {}", head, span.first - shift);
        return fmt::format("{}s {} to {}", head, span.first - shift, span.last - shift);
    }

    // Puts the event where the record was sent, or else where its leader first wrote it.
    void place(TraceEvent& event, const Log& log, const SeenRecord& record) const {
        const auto election = elections_.find(record.leader_epoch);
        if (election == elections_.end()) return;
        event.to = trace_.events[election->second].node;
        const auto write = std::find_if(
            std::ranges::lower_bound(log.writes, election->second), log.writes.end(),
            [&](std::size_t index) {
                const TraceEvent& each = trace_.events[index];
                return each.node == event.to && each.has(event.logs.front().log, record.sequence);
            });
        const std::size_t written = write == log.writes.end() ? election->second : *write;
        event.at_us = trace_.events[written].at_us;
        const auto sends = sends_.find(record.digest);
        if (sends == sends_.end()) return;
        for (const std::size_t index : sends->second) {
            const TraceEvent& request = trace_.events[index];
            if (index < written && request.to == event.to) event.at_us = request.at_us;
        }
    }

    RunState& state_;
    Trace& trace_;
    const Gateway& gateway_;
    std::map<std::uint64_t, std::vector<std::size_t>> sends_;  // events, by a record's digest
    std::map<ConnId, std::uint64_t> frame_counts_;             // sent by the broker
    std::map<std::pair<ConnId, std::uint64_t>, std::vector<Ack>> acks_;  // by frame, from 1
    std::vector<Ack> kafka_acks_;                                        // of the current frame

    // Filled at the end.
    bool has_ended_ = false;
    std::map<PartitionKey, Log> logs_;
    std::map<std::uint64_t, std::size_t> elections_;  // events, by leader epoch
    std::map<std::pair<TopicId, std::uint64_t>, std::vector<LogSpan>> acknowledged_;  // by digest
};

}  // namespace

std::unique_ptr<Checker> make_unacknowledged_finder(RunState& state, const Gateway& gateway) {
    return std::make_unique<UnacknowledgedFinder>(state, gateway);
}

}  // namespace mortar::sim
