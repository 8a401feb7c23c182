#include "sim/trace/trace.h"

#include <gtest/gtest.h>

#include <set>

#include "core/base/json.h"
#include "core/wire/codec.h"
#include "io-sim/stack_pool.h"
#include "sim/report/show.h"
#include "sim/run/run.h"
#include "sim/trace/trace_recorder.h"

namespace mortar::sim::trace_test {
namespace {

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(2)};

TEST(Trace, puts_a_commit_between_the_sync_and_the_answer_of_its_instant) {
    Trace trace;
    for (const TraceKind kind : {TraceKind::SYNC, TraceKind::MESSAGE, TraceKind::COMMIT}) {
        TraceEvent event;
        event.kind = kind;
        trace.add(event);
    }
    trace.sort();
    EXPECT_EQ(trace.events[0].kind, TraceKind::SYNC);
    EXPECT_EQ(trace.events[1].kind, TraceKind::COMMIT);
}

TEST(Trace, writes_an_event_as_one_line_without_what_it_does_not_have) {
    TraceEvent pub;
    pub.kind = TraceKind::MESSAGE;
    pub.id = 7;
    pub.what = "PUB";
    pub.node = "producer0";
    pub.to = "broker1";
    pub.at_us = 1500;
    pub.until_us = 1730;
    pub.logs = {{LOG, 17, 17, 0}};
    pub.producer_id = 18446744073709551615u;
    EXPECT_EQ(trace_line(pub),
              R"({"event":"message","id":7,"message":"PUB","from":"producer0","to":"broker1",)"
              R"("sent_us":1500,"received_us":1730,"logs":[{"log":"1/2","first":17,"last":17}],)"
              R"("producer_id":"18446744073709551615"})");
    TraceEvent lease;
    lease.kind = TraceKind::LEASE;
    lease.node = "broker1";
    lease.leader_epoch = 3;
    lease.until_us = 900;
    EXPECT_EQ(trace_line(lease),
              R"({"event":"lease","at_us":0,"until_us":900,"node":"broker1","leader_epoch":3})");
}

TEST(Trace, a_line_cannot_end_the_script_that_it_stands_in) {
    TraceEvent event;
    event.text = "</script>";
    const std::string line = trace_line(event);
    EXPECT_EQ(line.find('<'), std::string::npos);
    EXPECT_EQ(parse_json(line).value().find("text")->text, "</script>");
}

TEST(Trace, a_page_leaves_out_the_oldest_messages_but_those_it_is_about) {
    Trace trace;
    for (std::uint64_t i = 1; i <= 5; ++i) {
        TraceEvent event;
        event.kind = TraceKind::MESSAGE;
        event.what = "PUB";
        event.id = i;
        event.at_us = static_cast<std::int64_t>(i * 100);
        event.logs = {{LOG, i, i, 0}};
        trace.add(event);
    }
    TraceEvent violation;
    violation.kind = TraceKind::VIOLATION;
    violation.at_us = 600;
    violation.logs = {{LOG, 2, 2, 0}};
    trace.add(violation);
    const std::string page = page_of(trace, 2);
    const auto has = [&](std::size_t index) {
        return page.find(trace_line(trace.events[index])) != std::string::npos;
    };
    EXPECT_FALSE(has(0));
    EXPECT_TRUE(has(1));
    EXPECT_FALSE(has(2));
    EXPECT_TRUE(has(3) && has(4) && has(5));
    EXPECT_NE(page.find(R"("messages_from_us":300)"), std::string::npos);
    EXPECT_EQ(page_of(trace).find("messages_from_us\":"), std::string::npos);
}

class RecorderTest : public testing::Test {
  protected:
    static constexpr std::uint64_t CONNECTION = 5;
    TraceWay to_broker{CONNECTION, "producer0", "broker1", "producer0:1", false, false};
    TraceWay to_client{CONNECTION, "broker1", "producer0", "broker1:7188", false, true};

    static ByteVector pub(std::uint64_t producer_seq) {
        wire::Pub message;
        message.topic_id = LOG.topic_id;
        message.partition = LOG.partition;
        message.producer_id = ProducerId(9);
        message.producer_seq = ProducerSeq(producer_seq);
        ByteVector frame;
        wire::encode(frame, message);
        return frame;
    }

    static ByteVector pub_ok(std::uint64_t sequence) {
        wire::PubResult result;
        result.sequence = result.commit_seq = Sequence(sequence);
        ByteVector frame;
        wire::encode_ok(frame, result);
        return frame;
    }

    Trace trace;
    TraceRecorder recorder{trace};
};

TEST_F(RecorderTest, a_message_is_received_when_its_last_byte_was_read) {
    const ByteVector frame = pub(1);
    recorder.on_sent(to_broker, ByteSpan(frame).first(10), 100);
    EXPECT_TRUE(trace.events.empty());
    recorder.on_sent(to_broker, ByteSpan(frame).subspan(10), 110);
    ASSERT_EQ(trace.events.size(), 1u);
    EXPECT_TRUE(trace.events[0].is_message("PUB"));
    EXPECT_EQ(trace.events[0].at_us, 110);
    recorder.on_received(CONNECTION, to_broker.from_address, frame.size() - 1, 200);
    EXPECT_EQ(trace.events[0].until_us, NEVER_US);
    recorder.on_received(CONNECTION, to_broker.from_address, 1, 210);
    EXPECT_EQ(trace.events[0].until_us, 210);
}

TEST_F(RecorderTest, an_answer_names_its_request_and_gives_it_its_sequence) {
    recorder.on_sent(to_broker, pub(1), 100);
    recorder.on_sent(to_broker, pub(2), 101);
    recorder.on_sent(to_client, pub_ok(41), 150);
    ASSERT_EQ(trace.events.size(), 3u);
    EXPECT_TRUE(trace.events[2].is_message("PUB OK"));
    EXPECT_EQ(trace.events[2].answers, trace.events[0].id);
    EXPECT_TRUE(trace.events[0].has(LOG, 41));
    EXPECT_FALSE(trace.events[1].has(LOG, 42));
}

// The connection broke before the answer: the client asks again, and the second answer tells of both.
TEST_F(RecorderTest, a_message_that_was_sent_twice_has_one_sequence) {
    recorder.on_sent(to_broker, pub(1), 100);
    TraceWay again = to_broker;
    again.connection = CONNECTION + 1;
    recorder.on_sent(again, pub(1), 200);
    TraceWay back = to_client;
    back.connection = CONNECTION + 1;
    recorder.on_sent(back, pub_ok(41), 250);
    recorder.finish();
    EXPECT_TRUE(trace.events[0].has(LOG, 41));
    EXPECT_TRUE(trace.events[1].has(LOG, 41));
}

TEST_F(RecorderTest, what_breaks_the_framing_is_one_message_without_a_name) {
    const ByteVector garbage(12, std::byte{0xff});
    recorder.on_sent(to_broker, garbage, 100);
    recorder.on_sent(to_broker, garbage, 101);
    ASSERT_EQ(trace.events.size(), 1u);
    EXPECT_TRUE(trace.events[0].is_message("?"));
}

TEST(Run, gives_the_same_hash_whether_it_is_recorded_or_not) {
    HeapStackPool stacks;
    RunOptions options;
    options.seed = 3;
    options.pins = {{"nodes", 3}, {"duration_s", 3}};
    const RunReport plain = run_seed(options, stacks);
    Trace trace;
    const RunReport recorded = run_recorded(options, "sim --seed 3", stacks, trace);
    EXPECT_EQ(recorded.trace_hash, plain.trace_hash);
    EXPECT_EQ(recorded.exit_code, plain.exit_code);

    std::uint64_t acked_pubs = 0;
    std::set<TraceKind> kinds;
    std::int64_t last_us = 0;
    for (const TraceEvent& event : trace.events) {
        acked_pubs += event.is_message("PUB OK") ? 1u : 0u;
        kinds.insert(event.kind);
        EXPECT_GE(event.at_us, last_us);
        last_us = event.at_us;
    }
    EXPECT_EQ(acked_pubs, recorded.acked_pubs);
    for (const TraceKind kind : {TraceKind::NODE, TraceKind::ROLE, TraceKind::LEASE,
                                 TraceKind::COMMIT, TraceKind::SYNC, TraceKind::FAULT}) {
        EXPECT_TRUE(kinds.contains(kind)) << trace_kind_name(kind);
    }
    EXPECT_NE(page_of(trace).find(trace_line(trace.events.back())), std::string::npos);
}

}  // namespace
}  // namespace mortar::sim::trace_test
