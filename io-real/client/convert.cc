#include "io-real/client/convert.h"

#include "core/client/outcome.h"
#include "core/wire/envelope.h"

namespace mortarmq {
namespace detail {

Error to_public(const mortar::Error& error) {
    const mortar::ErrorInfo& info = mortar::error_info(error.code);
    const mortar::ErrorOutcome known = mortar::client::outcome_of(error);
    Outcome outcome = Outcome::UNKNOWN;
    if (known == mortar::ErrorOutcome::REFUSED) outcome = Outcome::REFUSED;
    if (known == mortar::ErrorOutcome::NOT_EXECUTED) outcome = Outcome::NOT_EXECUTED;
    const std::string text = error.detail.empty() ? std::string(info.client_does) : error.detail;
    return {static_cast<std::uint16_t>(error.code), std::string(info.name), text, outcome};
}

Message to_public(mortar::client::Message&& from) {
    Message message;
    message.key = std::move(from.key);
    message.value = std::move(from.value);
    message.partition = from.partition.value;
    message.sequence = from.sequence.value;
    message.attempt = from.attempt;
    message.is_last_attempt = from.is_last_attempt;
    message.is_replayed = from.is_replayed;
    message.is_tombstone = from.is_tombstone;
    message.delivery_id = from.delivery_id.value;
    message.ownership_epoch = from.ownership_epoch.value;
    message.session = from.session;
    message.fingerprint = from.fingerprint;
    message.timestamp_unix_ms = from.timestamp_unix_ms;
    for (mortar::wire::Header& header : from.headers)
        message.headers.push_back({std::move(header.name), std::move(header.value)});
    return message;
}

mortar::Duration to_duration(std::chrono::milliseconds time) {
    constexpr std::int64_t MS_MAX = mortar::NEVER.ns / 1'000'000;
    return mortar::milliseconds(std::clamp<std::int64_t>(time.count(), 0, MS_MAX));
}

std::vector<mortar::wire::Header> to_core(std::vector<MessageHeader> headers) {
    std::vector<mortar::wire::Header> converted;
    converted.reserve(headers.size());
    for (MessageHeader& header : headers)
        converted.push_back({std::move(header.name), std::move(header.value)});
    return converted;
}

mortar::Result<mortar::client::StartPoint> to_core(StartPosition start,
                                                   std::optional<std::uint16_t> partition) {
    using Kind = StartPosition::Kind;
    using mortar::wire::Origin;
    mortar::client::StartPoint point;
    if (start.kind == Kind::LATEST) point.origin = Origin::LATEST;
    if (start.kind == Kind::SEQUENCE) point.origin = Origin::SEQUENCE;
    if (start.kind == Kind::TIME) point.origin = Origin::TIME;
    if (start.kind == Kind::LAST) point.origin = Origin::LAST;
    if (start.kind != Kind::EARLIEST && start.kind != Kind::LATEST) point.value = start.value;
    if (!partition) return point;
    point.partition = mortar::PartitionIndex(*partition);
    // On the wire this number means all partitions.
    if (point.partition == mortar::ANY_PARTITION) {
        return mortar::make_error(mortar::ErrorCode::UNKNOWN_PARTITION,
                                  "no topic has a partition " + std::to_string(*partition));
    }
    return point;
}

mortar::Error closed_error() {
    return mortar::client::after_attempts(
        mortar::make_error(mortar::ErrorCode::CONNECTION_CLOSED, "the client was closed"), false);
}

}  // namespace detail

const std::string* Message::header(const std::string& name) const {
    for (auto each = headers.rbegin(); each != headers.rend(); ++each) {
        if (each->name == name) return &each->value;
    }
    return nullptr;
}

StartPosition StartPosition::at_time(std::chrono::system_clock::time_point time) {
    // Rounded down, as timestamps are, so that a message stored just after `time` is included.
    const auto ms = std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch()).count();
    return {Kind::TIME, ms > 0 ? static_cast<std::uint64_t>(ms) : 0};
}

Result<DeadLetter> read_dead_letter(const std::string& message_value) {
    const mortar::Result<mortar::wire::Envelope> envelope =
        mortar::wire::decode_envelope(mortar::as_byte_span(message_value));
    if (!envelope.ok()) return detail::to_public(envelope.error());
    DeadLetter letter;
    for (const mortar::wire::Hop& hop : envelope->hops) {
        letter.deaths.push_back({short_topic_id(hop.topic_id), hop.partition.value,
                                 hop.sequence.value, hop.group_id.value, hop.failures,
                                 hop.first_failure_unix_ms, hop.last_failure_unix_ms,
                                 hop.reason == mortar::wire::DeathReason::REJECTED});
    }
    letter.value = mortar::as_string_view(envelope->original);
    return letter;
}

}  // namespace mortarmq
