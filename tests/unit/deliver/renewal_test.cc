// What a SUB with RENEW changes, and what stays the same without it.
#include <gtest/gtest.h>

#include "tests/unit/deliver/client.h"

namespace mortar::renewal_test {
namespace {

using testing::Client;
using testing::DeliveryBench;

Client subscribe(DeliveryBench& bench, std::uint16_t flags) {
    return {bench, "g", wire::StartPolicy::EARLIEST, 0, 0, testing::TOPIC, flags};
}

// Sends a HEARTBEAT every 5 s. False once one is refused.
bool stay_alive(DeliveryBench& bench, Client& client, Duration time) {
    for (Duration spent; spent < time; spent = spent + seconds(5)) {
        bench.run_for(seconds(5));
        client.link.heartbeat(client.heartbeat_of());
        if (!client.answered_ok()) return false;
    }
    return true;
}

wire::Notice take_revoke(Client& client) {
    const wire::Notice notice = wire::decode_notice(client.take().payload).value();
    EXPECT_EQ(notice.kind, wire::NoticeKind::REVOKE);
    return notice;
}

TEST(Renewal, the_result_has_terms_only_on_request) {
    DeliveryBench bench;
    const Client renewing = subscribe(bench, wire::SUB_FLAG_RENEW);
    const wire::SubTerms terms = renewing.me.terms.value_or(wire::SubTerms{});
    EXPECT_EQ(terms.lease_ms, 30'000u);
    EXPECT_EQ(terms.revoke_wait_ms, 3'610'000u);
    EXPECT_FALSE(subscribe(bench, 0).me.terms.has_value());
}

TEST(Renewal, the_terms_follow_the_released_fields) {
    wire::SubResult result;
    ByteVector released;
    wire::encode_ok(released, result);
    result.terms = wire::SubTerms{0x01020304, 0x05060708};
    ByteVector extended;
    wire::encode_ok(extended, result);
    ASSERT_EQ(extended.size(), released.size() + 8);
    EXPECT_EQ(as_string_view(ByteSpan(extended).last(8)), "\1\2\3\4\5\6\7\10");
}

TEST(Renewal, heartbeats_keep_all_leases_for_one_lease_after_the_last) {
    DeliveryBench bench;
    bench.publish_many(3);
    Client client = subscribe(bench, wire::SUB_FLAG_RENEW);
    client.confirm();
    ASSERT_EQ(client.pull().size(), 3u);
    ASSERT_TRUE(stay_alive(bench, client, seconds(100)));
    // A PULL keeps the member alive and renews nothing.
    for (int i = 0; i < 5; ++i)
        ASSERT_TRUE(client.pull(client.pull_of(), milliseconds(5'900)).empty());
    bench.run_for(seconds(2));
    EXPECT_EQ(client.pull().size(), 3u);
}

TEST(Renewal, heartbeats_renew_nothing_without_the_flag) {
    DeliveryBench bench;
    bench.publish_many(3);
    Client client = subscribe(bench, 0);
    client.confirm();
    ASSERT_EQ(client.pull().size(), 3u);
    ASSERT_TRUE(stay_alive(bench, client, seconds(35)));
    EXPECT_EQ(client.pull().size(), 3u);
}

TEST(Renewal, a_crash_does_not_blame_renewed_messages_that_were_queued) {
    DeliveryBench bench;
    bench.publish_many(3);
    Client client = subscribe(bench, wire::SUB_FLAG_RENEW);
    client.confirm();
    ASSERT_EQ(client.pull().size(), 3u);
    ASSERT_TRUE(stay_alive(bench, client, seconds(40)));
    client.link.close();
    bench.run_for(milliseconds(100));
    const Delivery::PartitionState state =
        bench.delivery().group_state(client.notices[0].group_id)[0];
    EXPECT_EQ(state.waiting_retry, 1u);
    EXPECT_EQ(state.ready, 2u);
}

TEST(Renewal, a_revoke_waits_for_a_live_member_up_to_the_limit) {
    DeliveryBench bench(2);
    Client slow = subscribe(bench, wire::SUB_FLAG_RENEW);
    slow.confirm();
    const Client next = subscribe(bench, 0);
    (void)take_revoke(slow);
    EXPECT_TRUE(stay_alive(bench, slow, seconds(3'500)));
    EXPECT_FALSE(stay_alive(bench, slow, seconds(120)));
}

TEST(Renewal, a_revoke_does_not_wait_for_a_silent_member) {
    DeliveryBench bench(2);
    Client hung = subscribe(bench, wire::SUB_FLAG_RENEW);
    hung.confirm();
    bench.run_for(seconds(5));
    Client next = subscribe(bench, 0);
    (void)take_revoke(hung);
    bench.run_for(seconds(6));
    EXPECT_EQ(next.link.got.size(), 2u) << "an ASSIGN for each partition";
}

TEST(Renewal, an_assign_is_still_due_within_ten_seconds) {
    DeliveryBench bench;
    Client client = subscribe(bench, wire::SUB_FLAG_RENEW);
    EXPECT_TRUE(stay_alive(bench, client, seconds(5)));
    EXPECT_FALSE(stay_alive(bench, client, seconds(5)));
}

}  // namespace
}  // namespace mortar::renewal_test
