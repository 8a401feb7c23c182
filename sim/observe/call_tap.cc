#include "sim/observe/call_tap.h"

namespace mortar::sim {

AnyKafkaCall* CallTap::on_sent(ConnId conn, std::uint64_t stream_end, CallSummary summary) {
    if (!summary) return nullptr;
    AnyKafkaCall& call = calls_.emplace_back(std::move(*summary));
    common_part(call).conn = conn;
    common_part(call).sent_at = now_();
    streams_[conn].unread.emplace_back(stream_end, &call);
    return &call;
}

void CallTap::on_read(ConnId conn, std::size_t bytes) {
    Stream& stream = streams_[conn];
    stream.read_bytes += bytes;
    while (!stream.unread.empty() && stream.unread.front().first <= stream.read_bytes) {
        AnyKafkaCall& call = *stream.unread.front().second;
        stream.unread.pop_front();
        common_part(call).arrived_at = now_();
        common_part(call).arrival = ++tick_;
        tell_kafka_checkers(checkers_,
                            [&](KafkaChecker& checker) { checker.on_call_arrived(call); });
    }
}

void CallTap::on_answered(AnyKafkaCall& call, BrokerTerm term, kafka_wire::Code error) {
    KafkaCall& common = common_part(call);
    common.answered_at = now_();
    common.answer = ++tick_;
    common.term = term;
    common.error = error;
    tell_kafka_checkers(checkers_, [&](KafkaChecker& checker) { checker.on_call_answered(call); });
}

}  // namespace mortar::sim
