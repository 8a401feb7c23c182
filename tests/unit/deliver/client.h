// client: a consumer of one group that asks step by step, and sees each answer.
// Shape:     a Client has joined; a Reader has confirmed its partitions too, so that messages flow.
#pragma once

#include "tests/unit/deliver/delivery_bench.h"

namespace mortar::testing {

inline wire::Pull pull_for(const wire::SubResult& member, std::uint16_t wait_ms) {
    wire::Pull pull;
    pull.subscription_id = member.subscription_id;
    pull.member_id = member.member_id;
    pull.membership_epoch = member.membership_epoch;
    pull.assignment_epoch = member.assignment_epoch;
    pull.wait_ms = wait_ms;
    return pull;
}

struct Message {
    wire::Msg msg;
    std::string value;
};

// A client that did everything right up to its first PULL.
class Client {
  public:
    Client(DeliveryBench& bench, const std::string& group,
           wire::StartPolicy policy = wire::StartPolicy::EARLIEST, std::uint16_t credit_count = 0,
           std::uint32_t credit_bytes = 0, TopicId topic_id = TOPIC, std::uint16_t sub_flags = 0)
        : bench_(bench), link(bench.connect()) {
        link.sub_flags = sub_flags;
        join(group, policy, credit_count, credit_bytes, topic_id);
    }
    void join(const std::string& group, wire::StartPolicy policy, std::uint16_t credit_count,
              std::uint32_t credit_bytes, TopicId topic_id = TOPIC) {
        link.sub(group, topic_id, policy, credit_count, credit_bytes);
        bench_.run_for(milliseconds(50));
        ASSERT_FALSE(link.got.empty());
        const Got ok = take();
        ASSERT_EQ(ok.op, wire::Op::OK) << error_of(ok);
        me = *wire::decode_sub_result(wire::decode_ok(ok.payload)->result);
        me.terms = wire::decode_sub_terms(wire::decode_ok(ok.payload)->result);
        while (!link.got.empty()) {
            const Got notice = take();
            ASSERT_EQ(notice.op, wire::Op::NOTICE);
            notices.push_back(*wire::decode_notice(notice.payload));
        }
    }
    void confirm() {
        for (const wire::Notice& notice : notices)
            link.control_ack(control_ack(notice));
        bench_.run_for(milliseconds(2));
        for (std::size_t i = 0; i < notices.size(); ++i)
            EXPECT_EQ(take().op, wire::Op::OK);
    }
    static wire::ControlAck control_ack(const wire::Notice& notice) {
        wire::ControlAck ack;
        ack.notice_id = notice.notice_id;
        ack.notice_kind = notice.kind;
        ack.group_id = notice.group_id;
        ack.membership_epoch = notice.membership_epoch;
        ack.assignment_epoch = notice.assignment_epoch;
        ack.ownership_epoch = notice.ownership_epoch;
        return ack;
    }
    wire::Pull pull_of(std::uint16_t max_msgs = 0, std::uint16_t wait_ms = 0) const {
        wire::Pull pull = pull_for(me, wait_ms);
        pull.max_msgs = max_msgs;
        return pull;
    }
    wire::Heartbeat heartbeat_of(wire::HeartbeatState state = wire::HeartbeatState::ACTIVE) const {
        return {me.subscription_id, me.member_id, me.membership_epoch, me.assignment_epoch, state};
    }
    wire::Ack ack_of(const wire::Msg& msg, std::uint16_t flags = 0) const {
        return {msg.subscription_id, msg.topic_id,        msg.partition, msg.sequence,
                msg.delivery_id,     msg.ownership_epoch, flags};
    }
    wire::Nack nack_of(const wire::Msg& msg, wire::NackReason reason) const {
        return {msg.subscription_id, msg.topic_id,        msg.partition, msg.sequence,
                msg.delivery_id,     msg.ownership_epoch, reason,        0};
    }
    // The messages of one PULL; its answer goes to last.
    std::vector<Message> pull(const wire::Pull& pull, Duration time = milliseconds(20)) {
        link.pull(pull);
        bench_.run_for(time);
        return messages();
    }
    std::vector<Message> pull(std::uint16_t max_msgs = 0) { return pull(pull_of(max_msgs)); }
    std::vector<Message> messages() {
        std::vector<Message> all;
        last.reset();
        while (!link.got.empty()) {
            Got got = take();
            if (got.op != wire::Op::MSG) {
                last = got;
                break;
            }
            Message message;
            message.msg = *wire::decode_msg(got.payload);
            message.value = std::string(as_string_view(message.msg.value));
            message.msg.key = message.msg.value = {};
            all.push_back(message);
        }
        return all;
    }
    ErrorCode last_error() const { return last ? error_code(*last) : ErrorCode::TIMED_OUT; }
    bool last_is_ok() const { return last && last->op == wire::Op::OK; }
    // Sends, and waits for the one answer.
    ErrorCode answer() {
        bench_.run_for(milliseconds(40));
        last.reset();
        if (!link.got.empty()) last = take();
        return last_error();
    }
    bool answered_ok() {
        answer();
        return last_is_ok();
    }
    bool ack(const Message& message) {
        link.ack(ack_of(message.msg));
        return answered_ok();
    }
    bool nack(const Message& message, wire::NackReason reason) {
        link.nack(nack_of(message.msg, reason));
        return answered_ok();
    }
    Got take() {
        Got got = std::move(link.got.front());
        link.got.pop_front();
        return got;
    }
    static std::string error_of(const Got& got) {
        if (got.op != wire::Op::ERR) return "not an ERR";
        return std::string(wire::decode_err(got.payload)->message);
    }

  private:
    DeliveryBench& bench_;

  public:
    Link& link;
    wire::SubResult me;
    std::vector<wire::Notice> notices;
    std::optional<Got> last;
};

class Reader : public Client {
  public:
    Reader(DeliveryBench& bench, const std::string& group,
           wire::StartPolicy policy = wire::StartPolicy::EARLIEST, std::uint16_t credit_count = 0,
           std::uint32_t credit_bytes = 0, TopicId topic_id = TOPIC)
        : Client(bench, group, policy, credit_count, credit_bytes, topic_id) {
        confirm();
    }
};

inline std::vector<std::uint64_t> sequences(const std::vector<Message>& messages) {
    std::vector<std::uint64_t> all;
    for (const Message& message : messages)
        all.push_back(message.msg.sequence.value);
    return all;
}
inline std::vector<std::uint64_t> range(std::uint64_t from, std::uint64_t to) {
    std::vector<std::uint64_t> all;
    for (std::uint64_t i = from; i <= to; ++i)
        all.push_back(i);
    return all;
}
}  // namespace mortar::testing
