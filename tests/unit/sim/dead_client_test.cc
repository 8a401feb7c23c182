// A broker learns late that its client is dead, and counts what its socket took until then as delivered.
#include <gtest/gtest.h>

#include "core/wire/codec.h"
#include "sim/observe/tap.h"

namespace mortar::sim::dead_client_test {
namespace {

using Messages = std::vector<std::pair<std::string, Sequence>>;  // with their groups

class MessagesToNobody final : public Checker {
  public:
    MessagesToNobody(Violations& violations, Messages& seen)
        : Checker(5, violations), seen_(seen) {}
    void on_msg(const MsgSent&) override { ADD_FAILURE() << "a dead client receives a message"; }
    void on_msg_to_nobody(const GroupPartition& where, Sequence sequence) override {
        seen_.emplace_back(where.group, sequence);
    }

  private:
    Messages& seen_;
};

TEST(DeadClient, that_died_right_after_its_sub_is_still_sent_messages_of_its_group) {
    constexpr ConnId CONN = 1;
    Violations violations([] { return MonoTime(); });
    Messages seen;
    std::vector<std::unique_ptr<Checker>> checkers;
    checkers.push_back(std::make_unique<MessagesToNobody>(violations, seen));
    Tap tap(checkers);
    const auto encoded = [](const auto& message) {
        ByteVector frame;
        wire::encode(frame, message);
        return frame;
    };
    tap.on_client_bytes(
        CONN, encoded(wire::Connect{.protocol_version = wire::WIRE_VERSION, .token = {}}));
    tap.on_broker_bytes(CONN, encoded(wire::Ok{wire::Op::CONNECT, {}}));
    wire::Sub sub;
    sub.group = "g";
    tap.on_client_bytes(CONN, encoded(sub));
    tap.on_end(CONN);

    ByteVector joined;
    wire::encode_ok(joined, wire::SubResult{});
    tap.on_broker_bytes(CONN, joined);
    wire::Msg msg;
    msg.sequence = Sequence(3);
    tap.on_broker_bytes(CONN, encoded(msg));
    EXPECT_EQ(seen, (Messages{{"g", Sequence(3)}}));
}

}  // namespace
}  // namespace mortar::sim::dead_client_test
