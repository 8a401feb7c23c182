#include "sim/checkers/producer_checker.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/assert.h"
#include "core/base/hash.h"

namespace mortar::sim {
namespace {

constexpr std::size_t REMEMBERED_PRODUCERS = 1024;

}  // namespace

ProducerChecker::Id ProducerChecker::on_started(client::Producer& producer,
                                                const client::ProducerOptions& options) {
    Producer& started = producers_.emplace_back();
    started.library = &producer;
    started.options = options;
    return producers_.size() - 1;
}

void ProducerChecker::on_call(Id id, Call call) {
    Producer& producer = producers_[id];
    const std::size_t count = producer.unresolved.size() + producer.timed_out_count;
    const std::size_t bytes = producer.unresolved_bytes + producer.timed_out_bytes + call.bytes;
    Message& message = messages_[call.digest];
    message.producer = id;
    message.number = messages_.size();
    message.called_at = clock_.now();
    message.due = message.called_at + producer.options.delivery_timeout;
    message.session = producer.library->link().session();
    message.had_room = count == 0 || (count < producer.options.buffered_count_max &&
                                      bytes <= producer.options.buffered_bytes_max);
    message.call = std::move(call);
}

void ProducerChecker::on_returned(std::uint64_t digest, const Result<void>& accepted) {
    Message& message = messages_.at(digest);
    Producer& producer = producers_[message.producer];
    const bool is_known = producer.known_topics.contains(message.call.topic);
    judge(!is_known || (message.had_room ? clock_.now() == message.called_at : is_in_time(message)),
          "a call waits only while the buffer is full, and not beyond its deadline",
          [&] { return seen(message, "waited"); });
    if (!accepted.ok()) {
        judge_error(message, accepted.error());
        message.is_resolved = message.is_withdrawn = true;
        return;
    }
    // The first call to a topic includes its lookup.
    message.due = std::max(message.due, clock_.now());
    producer.known_topics.insert(message.call.topic);
    if (message.call.key.empty()) producer.keyless.push_back(digest);
    message.avoidable = producer.unavailable;
    producer.unresolved.insert(digest);
    producer.unresolved_bytes += message.call.bytes;
    const std::size_t count = producer.unresolved.size();
    judge(count == 1 || (count <= producer.options.buffered_count_max &&
                         producer.unresolved_bytes <= producer.options.buffered_bytes_max),
          "a producer buffers no more than its limits",
          [&] { return seen(message, fmt::format("is one of {} that wait", count)); });
}

void ProducerChecker::on_result(std::uint64_t digest, const Result<client::Published>& result) {
    Message& message = messages_.at(digest);
    Producer& producer = producers_[message.producer];
    judge(producer.unresolved.erase(digest) == 1 && is_in_time(message),
          "an accepted message gets one result, by its deadline",
          [&] { return seen(message, message.is_resolved ? "gets a second" : "gets it late"); });
    message.is_resolved = true;
    producer.unresolved_bytes -= message.call.bytes;
    if (!result.ok()) {
        ++producer.told.failed;
        judge_error(message, result.error());
        return;
    }
    ++producer.told.published;
    if (result->deduplicated) ++producer.told.deduplicated;
    const auto is_told = [&](const wire::PubResult& confirmed) {
        const bool is_repeat = (confirmed.result_flags & wire::RESULT_FLAG_DEDUPLICATED) != 0;
        return confirmed.sequence == result->sequence && is_repeat == result->deduplicated &&
               confirmed.leader_epoch == result->leader_epoch &&
               confirmed.durability == result->durability;
    };
    judge(message.sent_to == PartitionKey{result->topic_id, result->partition} &&
              std::ranges::any_of(message.confirmations, is_told),
          "a message is reported as published only as the broker confirmed it",
          [&] { return seen(message, fmt::format("is reported at {}", result->sequence.value)); });
}

void ProducerChecker::judge_error(Message& message, const Error& error) {
    Producer& producer = producers_[message.producer];
    const client::Link& link = producer.library->link();
    const bool lost_session = !link.is_up() || link.session() != message.session;
    const bool is_plain = !producer.options.idempotent;
    bool has_cause = is_plain && message.unknown_outcomes.contains(error.code);
    if (error.code == ErrorCode::TIMED_OUT) {
        has_cause = clock_.now() >= message.due;
        ++producer.timed_out_count;
        producer.timed_out_bytes += message.call.bytes;
    } else if (error.code == ErrorCode::CONNECTION_CLOSED) {
        has_cause = producer.is_closing || (is_plain && lost_session);
    } else if (error.code == ErrorCode::UNKNOWN_TOPIC) {
        has_cause = deleted_.contains(message.call.topic);
        producer.known_topics.erase(message.call.topic);
    } else if (error.code == ErrorCode::SEQ_EXPIRED) {
        has_cause = message.sent_to &&
                    producer_ids_[*message.sent_to].size() > REMEMBERED_PRODUCERS &&
                    (lost_session || !message.unknown_outcomes.empty());
    }
    judge(has_cause, "a message fails only for the cause that its error names",
          [&] { return seen(message, "fails with " + error.to_string()); });
    message.is_withdrawn = error.detail.ends_with("never sent");
}

void ProducerChecker::on_flushed(Id id, const Result<void>& flushed, MonoTime deadline) {
    const std::size_t count = producers_[id].unresolved.size();
    judge(flushed.ok() ? count == 0 : clock_.now() >= deadline,
          "flush returns when every message has its result, or at its deadline",
          [&] { return Seen{fmt::format("it returns while {} wait", count)}; });
}

void ProducerChecker::on_closed(Id id) {
    Producer& producer = producers_[id];
    const client::ProducerStats stats = producer.library->stats();
    judge(producer.unresolved.empty() && stats.published == producer.told.published &&
              stats.deduplicated == producer.told.deduplicated &&
              stats.failed == producer.told.failed,
          "after close, every message has its result and is counted", [&] {
              return Seen{fmt::format("{} have none; it counts {} published and {} failed",
                                      producer.unresolved.size(), stats.published, stats.failed)};
          });
    producer.library = nullptr;
}

void ProducerChecker::on_idle() {
    for (const Producer& producer : producers_) {
        for (const std::uint64_t digest : producer.unresolved) {
            const Message& message = messages_.at(digest);
            judge(is_in_time(message), "an accepted message gets one result, by its deadline",
                  [&] { return seen(message, "has none"); });
        }
    }
}

void ProducerChecker::on_pub(const PubRequest& request) {
    Message* message = find(request.digest);
    if (message != nullptr) logs_.insert(request.asked);
    if (logs_.contains(request.asked)) producer_ids_[request.asked].insert(request.producer_id);
    if (message == nullptr) return;
    const client::ProducerOptions& options = producers_[message->producer].options;
    judge(request.is_replay == message->call.is_replay &&
              options.idempotent == (request.producer_id != ProducerId(0)),
          "a message is sent as the application asked",
          [&] { return seen(*message, "has another flag or producer_id"); });
    judge(++outstanding_[{request.conn, request.asked}] <= options.partition_window,
          "P3: a producer keeps to its window", [&] { return seen(*message, "is one too many"); });
    message->sent_to = request.asked;
    judge_partition(*message, request.asked.partition);
}

void ProducerChecker::judge_partition(const Message& message, PartitionIndex partition) {
    const Call& call = message.call;
    judge(call.key.empty()
              ? takes_turns(producers_[message.producer], call.partition_count)
              : partition.value == fnv1a32(as_byte_span(call.key)) % call.partition_count,
          "P1: a key decides the partition, and others take turns", [&] {
              return seen(message, fmt::format("does not belong in partition {}", partition.value));
          });
}

// Some of the messages may not have been sent, so it follows every rotation that fits those that were.
bool ProducerChecker::takes_turns(const Producer& producer, std::uint64_t partition_count) const {
    std::set<std::uint64_t> turns;
    for (std::uint64_t partition = 0; partition < partition_count; ++partition)
        turns.insert(partition);
    for (const std::uint64_t digest : producer.keyless) {
        const Message& message = messages_.at(digest);
        for (const std::uint64_t turn : std::exchange(turns, {})) {
            for (std::uint64_t passed = 0; passed < partition_count; ++passed) {
                const std::uint64_t chosen = (turn + passed) % partition_count;
                if (!message.sent_to || message.sent_to->partition.value == chosen)
                    turns.insert((chosen + 1) % partition_count);
                if (!message.avoidable.contains(chosen)) break;
            }
        }
    }
    return !turns.empty();
}

void ProducerChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    Message* message = find(request.digest);
    if (message == nullptr) return;
    --outstanding_[{request.conn, request.asked}];
    message->confirmations.push_back(result);
}

void ProducerChecker::on_pub_error(const PubRequest& request, std::uint16_t code) {
    Message* message = find(request.digest);
    if (message == nullptr) return;
    --outstanding_[{request.conn, request.asked}];
    const ErrorInfo& error = *find_error(code);
    if (error.outcome == ErrorOutcome::UNKNOWN) message->unknown_outcomes.insert(error.code);
    if (error.code == ErrorCode::QUORUM_LOST || error.code == ErrorCode::DIVERGENT_COMMITTED)
        producers_[message->producer].unavailable.insert(request.asked.partition.value);
    // An unknown producer's second message gets it too, if the first was refused.
    const bool is_alone = producers_[message->producer].options.partition_window == 1;
    if (error.code != ErrorCode::SEQ_EXPIRED || !is_alone) return;
    MORTAR_SOMETIMES(true, "checker: a partition has forgotten an idle producer");
    const std::size_t count = producer_ids_[request.asked].size();
    judge(count > REMEMBERED_PRODUCERS, "P3: a partition remembers 1,024 producers",
          [&] { return seen(*message, fmt::format("gets SEQ_EXPIRED after only {}", count)); });
}

void ProducerChecker::on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                                  const std::vector<SeenRecord>&) {
    if (!logs_.contains(key)) return;
    std::set<std::uint64_t> stored;
    std::map<Id, std::uint64_t> last_numbers;
    for (const auto& [sequence, record] : log) {
        const Message* message = find(record.digest);
        if (message == nullptr) continue;
        const auto look = [&, &sequence = sequence] {
            return seen(*message, fmt::format("is at sequence {}", sequence));
        };
        judge(!message->is_withdrawn, "a message that was never sent is not stored", look);
        judge(stored.insert(record.digest).second, "a message is stored once, under any id", look);
        if (!producers_[message->producer].options.idempotent) continue;
        judge(std::exchange(last_numbers[message->producer], message->number) < message->number,
              "messages are stored in the order of the calls, under any id", look);
    }
}

ProducerChecker::Message* ProducerChecker::find(std::uint64_t digest) {
    const auto found = messages_.find(digest);
    return found == messages_.end() ? nullptr : &found->second;
}

bool ProducerChecker::is_in_time(const Message& message) const {
    return clock_.now() <= message.due + milliseconds(1);
}

Seen ProducerChecker::seen(const Message& message, const std::string& text) {
    return {fmt::format("message {} of producer {} to {} {}", message.number, message.producer,
                        message.call.topic, text),
            {message.sent_to}};
}

}  // namespace mortar::sim
