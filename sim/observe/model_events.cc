#include "sim/observe/model_events.h"

#include "core/wire/codec.h"
#include "core/wire/envelope.h"
#include "core/wire/release.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {
namespace {

template <class Message>
model::Credentials credentials_of(const Message& message) {
    return {message.subscription_id.value, message.member_id.value, message.membership_epoch.value,
            message.assignment_epoch.value};
}

template <class Message>
model::Settle settle_of(const Message& message, model::Settle::Kind kind) {
    return {kind,
            message.subscription_id.value,
            message.topic_id.value,
            message.partition.value,
            message.seq.value,
            message.delivery_id.value,
            message.ownership_epoch.value};
}

std::uint64_t digest_of_payload(ByteSpan key, ByteSpan value) {
    return payload_digest(key.data(), key.size(), value.data(), value.size());
}

struct RequestTranslator {
    model::Request operator()(const wire::Sub& sub) const {
        return model::Subscribe{.group = std::string(sub.group),
                                .topic = sub.topic_id.value,
                                .names_partition = sub.partition != ANY_PARTITION,
                                .is_latest = sub.start_policy == wire::StartPolicy::LATEST,
                                .renews = (sub.flags & wire::SUB_FLAG_RENEW) != 0,
                                .credit_count = sub.credit_count,
                                .credit_bytes = sub.credit_bytes,
                                .wants_shared = (sub.flags & wire::SUB_FLAG_SHARED) != 0};
    }
    model::Request operator()(const wire::Pull& pull) const {
        model::Pull request{credentials_of(pull), {},
                            pull.max_msgs,        pull.max_bytes,
                            pull.min_bytes,       pull.wait_ms * model::MILLISECOND};
        for (std::size_t i = 0; i < pull.ownership_epochs.size(); ++i)
            request.ownership_epochs.push_back(pull.ownership_epochs[i].value);
        return request;
    }
    model::Request operator()(const wire::Ack& ack) const {
        using enum model::Settle::Kind;
        return settle_of(ack, (ack.flags & wire::ACK_FLAG_PROGRESS) != 0 ? PROGRESS : ACK);
    }
    model::Request operator()(const wire::Nack& nack) const {
        using enum model::Settle::Kind;
        model::Settle settle = settle_of(nack, nack.reason == wire::NackReason::RETRY    ? RETRY
                                               : nack.reason == wire::NackReason::REJECT ? REJECT
                                                                                         : REQUEUE);
        settle.delay_ms = nack.delay_ms;
        settle.is_release = (nack.flags & wire::NACK_FLAG_RELEASE) != 0 && settle.kind == REQUEUE &&
                            !settle.delay_ms;
        return settle;
    }
    model::Request operator()(const wire::Heartbeat& heartbeat) const {
        return model::Heartbeat{credentials_of(heartbeat),
                                heartbeat.state == wire::HeartbeatState::LEAVE};
    }
    model::Request operator()(const wire::ControlAck& ack) const {
        return model::Confirm{ack.notice_id.value, ack.notice_kind == wire::NoticeKind::REVOKE,
                              ack.group_id.value, ack.ownership_epoch.value,
                              ack.result == wire::ControlResult::ERROR};
    }
    model::Request operator()(const wire::Credit& credit) const {
        return model::Credit{credit.subscription_id.value, credit.membership_epoch.value,
                             credit.ownership_epoch.value, credit.mode == wire::CreditMode::ADD,
                             credit.credit_count,          credit.credit_bytes};
    }
};

}  // namespace

model::Request to_model(const DeliveryObserver::Request& request) {
    return std::visit(RequestTranslator{}, request);
}

model::Notice to_model(const wire::Notice& notice) {
    return {.id = notice.notice_id.value,
            .is_revoke = notice.kind == wire::NoticeKind::REVOKE,
            .group = notice.group_id.value,
            .topic = notice.topic_id.value,
            .partition = notice.partition.value,
            .member = notice.member_id.value,
            .membership_epoch = notice.membership_epoch.value,
            .assignment_epoch = notice.assignment_epoch.value,
            .ownership_epoch = notice.ownership_epoch.value};
}

model::Delivery to_model(const wire::Msg& msg) {
    return {.subscription = msg.subscription_id.value,
            .topic = msg.topic_id.value,
            .partition = msg.partition.value,
            .sequence = msg.sequence.value,
            .delivery_id = msg.delivery_id.value,
            .attempt = msg.attempt,
            .ownership_epoch = msg.ownership_epoch.value,
            .is_last = (msg.flags & wire::MSG_FLAG_LAST) != 0,
            .content = {msg.key.size() + msg.value.size(), digest_of_payload(msg.key, msg.value),
                        msg.producer_id.value, msg.producer_seq.value,
                        (msg.flags & wire::MSG_FLAG_REPLAYED) != 0}};
}

model::Record to_model(const Record& record) {
    model::Record result;
    result.sequence = record.sequence.value;
    const bool is_replay = record.kind == RecordKind::REPLAY;
    ByteSpan value = record.value;
    if (is_replay || record.kind == RecordKind::DEAD_LETTER) {
        const wire::Envelope envelope = wire::decode_envelope(record.value).value();
        const wire::Hop& hop = envelope.hops.back();
        result.hops = envelope.hops.size();
        if (is_replay) {
            value = envelope.original;
        } else {
            result.death = model::Death{hop.group_id.value,
                                        hop.topic_id.value,
                                        hop.partition.value,
                                        hop.sequence.value,
                                        hop.failures,
                                        hop.reason == wire::DeathReason::REJECTED,
                                        digest_of_payload(record.key, envelope.original)};
        }
    }
    result.content = {record.key.size() + value.size(), digest_of_payload(record.key, value),
                      record.producer_id.value, record.producer_seq.value, is_replay};
    return result;
}

model::LedgerEntry to_model(const LedgerEvent& event) {
    const LedgerEventType type =
        event.type == LedgerEventType::EXPIRED_LONG ? LedgerEventType::EXPIRED : event.type;
    return {static_cast<model::LedgerEntry::Type>(type),
            event.key.group_id.value,
            event.key.partition.value,
            event.first.value,
            event.number,
            static_cast<model::Next>(event.mark),
            type == LedgerEventType::SKIP ? event.count : 1,
            event.due_unix_ms};
}

model::Progress to_model(const Cursor& cursor) {
    model::Progress progress;
    progress.next_first = cursor.next_first().value;
    progress.acknowledged = cursor.counts().acknowledged;
    progress.dead = cursor.counts().dead;
    progress.parked = cursor.counts().parked;
    progress.expired = cursor.counts().expired;
    progress.skipped = cursor.counts().skipped;
    progress.failures = cursor.counts().retries;
    for (const UnsettledRun& run : cursor.unsettled()) {
        for (std::uint32_t i = 0; i < run.count; ++i) {
            const Sequence sequence = run.first.plus(i);
            progress.unsettled[sequence.value] = {
                run.failures, run.deliveries, static_cast<model::Next>(run.mark),
                cursor.intents().contains(sequence), run.due_unix_ms};
        }
    }
    return progress;
}

model::Response response_to_model(ByteSpan frame) {
    const ByteSpan payload = frame.subspan(wire::FRAME_HEAD_BYTES);
    if (static_cast<wire::Op>(frame[wire::LENGTH_BYTES]) == wire::Op::ERR)
        return {error_name(static_cast<ErrorCode>(wire::decode_err(payload)->code)), {}};
    const wire::Ok ok = wire::decode_ok_of(wire::WIRE_VERSION_MAX, payload).value();
    if (ok.request_op == wire::Op::SUB) {
        model::Subscribed result{credentials_of(wire::decode_sub_result(ok.result).value()), {}};
        if (const std::optional<wire::SubTerms> terms = wire::decode_sub_terms(ok.result)) {
            result.lease = terms->lease_ms * model::MILLISECOND;
            result.revoke_wait = terms->revoke_wait_ms * model::MILLISECOND;
        }
        return {model::OK, result};
    }
    if (ok.request_op == wire::Op::CREDIT) {
        const wire::CreditResult result = wire::decode_credit_result(ok.result).value();
        return {model::OK,
                model::Window{result.granted_count, result.granted_bytes, result.outstanding_count,
                              result.outstanding_bytes, result.credit_epoch}};
    }
    return {};
}

}  // namespace mortar::sim
