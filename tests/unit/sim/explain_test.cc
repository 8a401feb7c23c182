#include "sim/trace/explain.h"

#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"
#include "sim/report/show.h"

namespace mortar::sim::explain_test {
namespace {

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(0)};

// Three brokers, of which broker1 leads; a history is planted event by event, one each 10 us.
class ExplainTest : public testing::Test {
  protected:
    ExplainTest() {
        trace.head.brokers = {"broker1", "broker2", "broker3"};
        trace.head.clients = {"producer0"};
        leads("broker1", 1);
    }
    TraceEvent& add(TraceKind kind, const std::string& node, const std::string& what) {
        TraceEvent event;
        event.kind = kind;
        event.at_us = now_us += 10;
        event.node = node;
        event.what = what;
        return trace.add(event);
    }
    void leads(const std::string& node, std::uint64_t leader_epoch) {
        add(TraceKind::ROLE, node, "in office").leader_epoch = leader_epoch;
    }
    void message(const std::string& from, const std::string& to, const std::string& what,
                 std::uint64_t first, std::uint64_t last) {
        TraceEvent& event = add(TraceKind::MESSAGE, from, what);
        event.to = to;
        event.until_us = event.at_us + 5;
        event.logs = {{LOG, first, last, 0}};
    }
    void synced(const std::string& node, std::uint64_t last) {
        add(TraceKind::SYNC, node, {}).logs = {{LOG, 0, last, 0}};
    }
    void fault(const std::string& node, const std::string& family) {
        TraceEvent& event = add(TraceKind::FAULT, node, family);
        event.until_us = event.at_us + 1000;
    }
    void violation(std::uint64_t sequence, const std::string& group = {}) {
        TraceEvent& event = add(TraceKind::VIOLATION, {}, "a promise");
        event.logs = {{LOG, sequence, sequence, 0}};
        event.group = group;
    }
    std::vector<std::string> told() const {
        std::vector<std::string> lines;
        for (const Reason& reason : explain(trace))
            lines.push_back(reason.text);
        return lines;
    }

    Trace trace;
    std::int64_t now_us = 1'000'000;
};

TEST_F(ExplainTest, says_on_whose_disk_an_answered_record_is) {
    message("producer0", "broker1", "PUB", 17, 17);
    message("broker1", "broker2", "APPEND", 17, 18);
    message("broker1", "broker3", "APPEND", 17, 18);
    synced("broker1", 18);
    message("broker1", "producer0", "PUB OK", 17, 17);
    violation(17);
    const std::vector<std::string> wanted = {
        "broker1 leads in epoch 1",
        "producer0 publishes 1/0:17 to broker1",
        "broker1 sends it to broker2 and broker3",
        "broker1 has it on its disk",
        "broker1 answers OK to producer0, with it on the disk of broker1 only",
    };
    EXPECT_EQ(told(), wanted);
}

TEST_F(ExplainTest, tells_of_a_failed_script_only_what_happened_to_its_own_cluster) {
    const std::string own(SCRIPT_CLUSTER);
    add(TraceKind::NODE, {}, "drill: " + own + "an earlier script kills broker3");
    leads("broker2", 2);
    add(TraceKind::NODE, {}, "drill: " + own + "broker1 is killed");
    add(TraceKind::VIOLATION, {}, "a promise");
    EXPECT_EQ(told(), std::vector{own + "broker1 is killed"});
}

TEST_F(ExplainTest, keeps_the_response_when_another_node_sends_at_the_same_time) {
    message("producer0", "broker1", "PUB", 17, 17);
    message("broker1", "producer0", "PUB OK", 17, 17);
    now_us -= 10;
    message("broker3", "broker1", "FLUSHED", 0, 16);
    now_us -= 10;
    violation(17);
    EXPECT_EQ(told().back(), "broker1 answers OK to producer0, with it on no disk");
}

TEST_F(ExplainTest, names_the_follower_that_confirms_what_it_has_not_synced) {
    message("producer0", "broker1", "PUB", 17, 17);
    message("broker1", "broker2", "APPEND", 17, 17);
    message("broker2", "broker1", "FLUSHED", 0, 17);
    violation(17);
    EXPECT_EQ(told().back(), "broker2 confirms it, and has not synced it");
}

TEST_F(ExplainTest, tells_of_a_record_that_no_pub_brought_and_of_a_disk_that_failed_already) {
    fault("broker2", "fsync-fail");
    now_us += 2000;
    fault("broker1", "fsync-fail");
    message("broker1", "broker2", "APPEND", 17, 17);
    violation(17);
    const std::vector<std::string> wanted = {
        "broker1 leads in epoch 1",
        "broker1 has a disk that fails syncs or writes",
        "broker1 appends 1/0:17",
        "broker1 sends it to broker2",
    };
    EXPECT_EQ(told(), wanted);
}

TEST_F(ExplainTest, names_the_leader_that_lacks_the_record) {
    message("producer0", "broker1", "PUB", 17, 17);
    synced("broker1", 17);
    fault("broker1", "kill");
    message("broker2", "broker3", "INSTALL", 0, 16);
    leads("broker2", 2);
    violation(17);
    const std::vector<std::string> lines = told();
    ASSERT_GE(lines.size(), 2u);
    EXPECT_EQ(lines[lines.size() - 2], "broker1 is killed");
    EXPECT_EQ(lines.back(),
              "broker2 leads in epoch 2, and its copy of 1/0 ends at 16: without the record");
}

TEST_F(ExplainTest, begins_with_the_answer_when_a_settled_message_comes_again) {
    message("producer0", "broker1", "PUB", 17, 17);
    synced("broker1", 17);
    fault("broker2", "kill");
    message("broker1", "producer0", "MSG", 17, 17);
    trace.events.back().group = "group0";
    message("broker1", "producer0", "ACK OK", 17, 17);
    trace.events.back().group = "group0";
    trace.events.back().answers = 1;
    leads("broker3", 2);
    violation(17, "group0");
    const std::vector<std::string> wanted = {
        "broker1 leads in epoch 1",
        "producer0 publishes 1/0:17 to broker1",
        "broker1 delivers 1/0:17 to producer0 of group0",
        "broker1 answers ACK OK, and tells no other broker that it is settled",
        "broker3 leads in epoch 2",
    };
    EXPECT_EQ(told(), wanted);
}

TEST_F(ExplainTest, leaves_out_what_could_not_reach_the_violation) {
    message("producer0", "broker1", "PUB", 17, 17);
    fault("broker3", "kill");  // it says nothing more to anybody
    message("broker1", "producer0", "PUB OK", 17, 17);
    now_us -= 10;  // judged as the answer is sent
    violation(17);
    for (const std::string& line : told())
        EXPECT_EQ(line.find("killed"), std::string::npos) << line;
}

TEST_F(ExplainTest, tells_what_strikes_a_node_again_and_again_once) {
    message("producer0", "broker1", "PUB", 17, 17);
    for (int i = 0; i < 3; ++i) {
        fault("broker1", "power");
        fault("broker2", "kill");
    }
    violation(17);
    const std::vector<std::string> lines = told();
    ASSERT_EQ(lines.size(), 4u);
    EXPECT_EQ(lines[2], "broker1 loses power (3 times)");
    EXPECT_EQ(lines[3], "broker2 is killed (3 times)");
}

TEST_F(ExplainTest, keeps_the_telling_steps_of_a_long_story) {
    message("producer0", "broker1", "PUB", 17, 17);
    for (int i = 0; i < 40; ++i) {
        fault("broker2", "pause");
        message("producer0", "broker1", "PUB", 17, 17);
    }
    message("broker1", "producer0", "PUB OK", 17, 17);
    violation(17);
    const std::vector<std::string> lines = told();
    EXPECT_EQ(lines.size(), EXPLANATION_LINES_MAX);
    EXPECT_EQ(lines.back(), "broker1 answers OK to producer0, with it on no disk");
}

// The same broken sync as in Run.a_checkpoint_that_is_not_synced_breaks_promise_17.
TEST(Explanation, comes_with_a_run_that_breaks_a_promise) {
    HeapStackPool stacks;
    RunOptions options;
    options.nemesis = "none";
    options.pins = {{"nodes", 1},
                    {"duration_s", 2},
                    {"checkpoint_every_bytes", 8192},
                    {"value_bytes_max", 1000}};
    options.drop_sync = "sync_data topics/#/#/checkpoint.mqc.tmp by log.#/#.checkpointer";
    Trace trace;
    const RunReport report = run_recorded(options, "sim --seed 1", stacks, trace);
    EXPECT_EQ(report.exit_code, EXIT_VIOLATION);
    ASSERT_FALSE(trace.events.empty());
    EXPECT_EQ(trace.events.back().kind, TraceKind::VIOLATION);
    EXPECT_FALSE(trace.head.because.empty());
}

}  // namespace
}  // namespace mortar::sim::explain_test
