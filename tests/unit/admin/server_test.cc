// Admin HTTP: what /healthz and /stats answer, and a server that is not impressed by bad clients.
#include "core/admin/server.h"

#include "core/base/json.h"
#include "core/http/http_request.h"
#include "tests/unit/admin/fake_state.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::server_test {
namespace {
using sim::SimNode;
using testing::FakeState;

TEST(Healthz, says_healthy_or_why_not) {
    FakeState state;
    struct Row {
        HealthStatus health;
        int status;
        const char* body;
    };
    for (const Row& row :
         {Row{HealthStatus::HEALTHY, 200, R"({"status":"healthy"})"},
          Row{HealthStatus::SOFT, 200, R"({"status":"soft"})"},
          Row{HealthStatus::READ_ONLY, 503, R"({"status":"read_only"})"},
          Row{HealthStatus::RECOVERING, 503, R"({"status":"recovering","recovered":3,"total":8})"},
          Row{HealthStatus::QUARANTINED, 503, R"({"status":"quarantined"})"}}) {
        state.node.health = row.health;
        state.node.recovered_count = 3;
        state.node.recovering_count = 8;
        const HttpAnswer answer = answer_admin(state, "GET", "/healthz");
        EXPECT_EQ(answer.status, row.status);
        EXPECT_EQ(answer.body, row.body);
        EXPECT_EQ(answer_admin(state, "GET", "/healthz?probe=live").status, 200);
    }
    EXPECT_EQ(answer_admin(state, "GET", "/healthz?probe=dead").status, 400);
}

TEST(Stats, answers_each_filter) {
    const FakeState state;
    EXPECT_EQ(
        answer_admin(state, "GET", "/stats?topic=t5").body,
        R"({"topics":[{"topic":"t5","topic_id":5,"partitions":2,"state":"quarantined","created_epoch":3,)"
        R"("committed":18,)"
        R"("size_bytes":0,"removed":0,"retention":{"max_age_ms":null,"max_bytes":null,"when_settled":false,)"
        R"("drop_unsettled":false,"held_by":null},"partition_list":[{"partition":0,"last_seq":10,"commit_seq":9,"depth":4,)"
        R"("write_count":7,"sync_count":6,"message_bytes":50,"non_idempotent":0,"state":"active","first_seq":1,"size_bytes":0},)"
        R"({"partition":1,"last_seq":10,"commit_seq":9,"depth":4,)"
        R"("write_count":7,"sync_count":6,"message_bytes":50,"non_idempotent":0,"state":"quarantined","first_seq":1,"size_bytes":0}]}]})");
    EXPECT_EQ(
        answer_admin(state, "GET", "/stats?partition=t1/1").body,
        R"({"topic":"t1","topic_id":1,"partitions":2,"state":"active","created_epoch":3,)"
        R"("committed":18,)"
        R"("size_bytes":0,"removed":0,"retention":{"max_age_ms":null,"max_bytes":null,"when_settled":false,)"
        R"("drop_unsettled":false,"held_by":null},"partition_list":[{"partition":1,"last_seq":10,"commit_seq":9,"depth":4,)"
        R"("write_count":7,"sync_count":6,"message_bytes":50,"non_idempotent":0,"state":"active","first_seq":1,"size_bytes":0}]})");
    EXPECT_EQ(
        answer_admin(state, "GET", "/stats?group=%67").body,
        R"({"groups":[{"group":"g","group_id":1,"topic":"t1","lag":4,"state":"stable","membership_epoch":0,)"
        R"("assignment_epoch":0,"members":[17],"acknowledged":0,"dropped":0,"dead_letters":0,)"
        R"("parked":0,"retries":0,"stalled":false,"in_flight":2,"waiting_retry":0,"not_yet_settled":0,"expired":0,"skipped":0,"partition_list":[{"partition":0,"owner":17,)"
        R"("ownership_epoch":1,"ack_floor":5,"lag":4,"in_flight":2,"parked":1}],)"
        R"("parked_list":[{"partition":0,"sequence":3,"reason":"path_overflow"}]}]})");
    EXPECT_EQ(
        answer_admin(state, "GET", "/stats?node=self").body,
        R"({"node":{"node_id":7,"uptime_s":61,"connections":2,"version":"0.1.0","leader_id":7,)"
        R"("leader_epoch":3,"quorum_state":0,"status":"healthy","ledger_read":false,)"
        R"("role":"leader","trouble":"","trouble_code":null,"followers":[{"node_id":8,)"
        R"("is_connected":true,"is_installed":true,"is_in_sync":false,"needs_repair":false,)"
        R"("lag_records":12}],"needs_repair":false,)"
        R"("admins":[{"node_id":7,"addr":"127.0.0.1:7190"},{"node_id":8,"addr":null}],)"
        R"("unserved_partitions":3,"closed_partitions":1,"disk_full":false,)"
        R"("producers_held_to_bytes_per_second":null,"scrub":{"records":30,"bytes":4000,"walks":2,)"
        R"("damaged_logs":3,"repaired_logs":1}}})");
    EXPECT_EQ(answer_admin(state, "GET", "/stats?node=7").status, 200);
    EXPECT_NE(answer_admin(state, "GET", "/stats?group=*").body.find(R"("group":"g")"),
              std::string::npos);
}

// Contract 5: zeros of a node that does not lead would look like a group that is up to date.
TEST(Stats, of_what_is_not_read_yet_are_refused) {
    FakeState state;
    state.node.health = HealthStatus::RECOVERING;
    for (const char* target : {"/stats?topic=*", "/stats?topic=t5", "/stats?group=*"})
        EXPECT_EQ(answer_admin(state, "GET", target).status, 503) << target;
    EXPECT_EQ(answer_admin(state, "GET", "/stats?node=self").status, 200);
}

TEST(Stats, of_a_group_are_null_where_they_are_not_known) {
    FakeState state;
    state.leads = false;
    const std::string body = answer_admin(state, "GET", "/stats?group=g").body;
    EXPECT_NE(body.find(R"("lag":null,)"), std::string::npos) << body;
    EXPECT_NE(
        body.find(
            R"("acknowledged":null,"dropped":null,"dead_letters":null,"parked":null,"retries":null,)"
            R"("stalled":null)"),
        std::string::npos)
        << body;
}

TEST(Stats, name_the_admin_server_that_knows_consumer_state) {
    FakeState state;
    const std::vector<std::string> with_consumer_state = {
        "/stats?group=*", "/stats?group=g", "/stats?topic=t1", "/stats?partition=t1/0"};
    const auto expect_end = [&](const std::string& end) {
        for (const std::string& target : with_consumer_state) {
            const std::string body = answer_admin(state, "GET", target).body;
            EXPECT_TRUE(body.ends_with(end)) << body;
        }
    };
    for (const std::string& target : with_consumer_state)
        EXPECT_EQ(answer_admin(state, "GET", target).body.find("leader_admin"), std::string::npos);
    state.node.knows_groups = false;
    expect_end(R"(],"leader_admin":null})");  // this node leads, and reads the ledger
    state.node.leader_id = NodeId(8);
    expect_end(R"(],"leader_admin":null})");
    state.node.admins[1].addr = "b:7190";
    expect_end(R"(],"leader_admin":"b:7190"})");
    state.node.leader_id.reset();
    expect_end(R"(],"leader_admin":null})");
    EXPECT_EQ(answer_admin(state, "GET", "/stats?topic=*").body.find("leader_admin"),
              std::string::npos);
}

// A leader does not know how much is in a log that it could not open.
TEST(Stats, of_a_partition_that_is_not_open_are_null) {
    FakeState state;
    state.has_closed_partition = true;
    const std::string topic = answer_admin(state, "GET", "/stats?topic=t1").body;
    EXPECT_NE(topic.find(R"("committed":null,)"), std::string::npos) << topic;
    EXPECT_NE(
        topic.find(
            R"({"partition":0,"last_seq":null,"commit_seq":null,"depth":null,)"
            R"("write_count":0,"sync_count":0,"message_bytes":0,"non_idempotent":0,"state":"closed","first_seq":1,"size_bytes":0})"),
        std::string::npos)
        << topic;
    const std::string group = answer_admin(state, "GET", "/stats?group=g").body;
    EXPECT_NE(group.find(R"("topic":"t1","lag":null,)"), std::string::npos) << group;
    EXPECT_NE(group.find(R"("in_flight":2,"waiting_retry":0,"not_yet_settled":null,)"),
              std::string::npos)
        << group;
    EXPECT_NE(group.find(R"("ack_floor":5,"lag":null,)"), std::string::npos) << group;
}

TEST(Stats, names_why_there_is_no_leader_by_its_code) {
    FakeState state;
    state.node.leader_id.reset();
    state.node.trouble = make_error(ErrorCode::UNCLEAN_ELECTION_REJECTED, "node 2 is missing");
    state.node.producers_held_to = 7000;
    const std::string body = answer_admin(state, "GET", "/stats?node=self").body;
    EXPECT_NE(body.find(R"("trouble":"UNCLEAN_ELECTION_REJECTED: node 2 is missing",)"
                        R"("trouble_code":24587,)"),
              std::string::npos)
        << body;
    EXPECT_NE(body.find(R"("producers_held_to_bytes_per_second":7000)"), std::string::npos) << body;
}

TEST(Stats, pages_through_all_topics) {
    const FakeState state;
    std::vector<std::string> names;
    std::string after = "0";
    int pages = 0;
    while (true) {
        const HttpAnswer answer =
            answer_admin(state, "GET", "/stats?topic=*&limit=4&after=" + after);
        const JsonValue body = parse_json(answer.body).value();
        for (const JsonValue& topic : body.find("topics")->items)
            names.push_back(topic.find("topic")->text);
        ++pages;
        const JsonValue* next = body.find("next_after");
        if (next == nullptr) break;
        after = std::to_string(next->number);
    }
    EXPECT_EQ(pages, 2);
    EXPECT_EQ(names, (std::vector<std::string>{"t1", "t2", "t3", "t4", "t5", "t6"}));
}

TEST(Stats, refuses_what_it_does_not_know) {
    const FakeState state;
    const std::pair<const char*, int> rows[] = {
        {"/stats", 400},
        {"/stats?", 400},
        {"/stats?topic=", 400},
        {"/stats?limit=5", 400},
        {"/stats?topic=*&limit=0", 400},
        {"/stats?topic=*&limit=1001", 400},
        {"/stats?topic=*&after=x", 400},
        {"/stats?topic=*&after=4294967296", 400},
        {"/stats?topic=a&group=b", 400},
        {"/stats?colour=red", 400},
        {"/stats?topic=%4", 400},
        {"/stats?topic=%zz", 400},
        {"/stats?topic=nope", 404},
        {"/stats?group=nope", 404},
        {"/stats?partition=t1", 400},
        {"/stats?partition=t1/x", 400},
        {"/stats?partition=t1/2", 404},
        {"/stats?partition=no/0", 404},
        {"/stats?node=8", 404},
        {"/metrics/", 404},
        {"stats", 400},
        {"*", 400},
    };
    for (const auto& [target, status] : rows) {
        const HttpAnswer answer = answer_admin(state, "GET", target);
        EXPECT_EQ(answer.status, status) << target;
        EXPECT_TRUE(parse_json(answer.body)->find("error") != nullptr) << target;
    }
    EXPECT_EQ(answer_admin(state, "POST", "/healthz").status, 405);
    EXPECT_EQ(answer_admin(state, "HEAD", "/healthz").status, 200);
}

class AdminServerTest : public sim::SimFixture {
  protected:
    AdminServerTest() { server_ = start_admin_server(server_env, state, "0.0.0.0:7190").value(); }
    ~AdminServerTest() override {
        run_on(server_node, [&](Fiber& fiber) { server_->stop(fiber); });
        EXPECT_EQ(server_node.scheduler().fiber_count(), 0u);
    }
    std::unique_ptr<Conn> connect(Fiber& fiber) {
        return client_env.net.connect(fiber, "server:7190", NEVER).value();
    }
    // All that the server sends until it closes.
    std::string exchange(Fiber& fiber, std::string_view request) {
        auto conn = connect(fiber);
        (void)send_text(fiber, *conn, request);
        return read_all(fiber, *conn).first;
    }

    SimNode& server_node = world.add_node("server");
    SimNode& client_node = world.add_node("client");
    Env server_env = server_node.env();
    Env client_env = client_node.env();
    FakeState state;
    std::unique_ptr<HttpServer> server_;
};

TEST_F(AdminServerTest, serves_requests_one_after_the_other_on_one_connection) {
    run_on(client_node, [&](Fiber& fiber) {
        const std::string all =
            exchange(fiber,
                     "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"
                     "HEAD /healthz HTTP/1.1\r\nHost: a\r\n\r\n"
                     "GET /nope HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        const std::string head =
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nCache-Control: no-store\r\n"
            "Content-Length: 20\r\nConnection: keep-alive\r\n\r\n";
        const std::string body = "{\"status\":\"healthy\"}";
        ASSERT_TRUE(all.starts_with(head + body + head + "HTTP/1.1 404 Not Found\r\n")) << all;
        EXPECT_NE(all.find("Connection: close\r\n\r\n{\"error\":"), std::string::npos);
    });
}

// Who else reads them could be any page that an operator has open.
TEST_F(AdminServerTest, lets_the_dashboards_of_the_cluster_read_and_no_other_page) {
    run_on(client_node, [&](Fiber& fiber) {
        const auto ask = [&](const std::string& origin) {
            return exchange(fiber, "GET /healthz HTTP/1.0\r\nOrigin: " + origin + "\r\n\r\n");
        };
        const std::string allowed = "\r\nAccess-Control-Allow-Origin: ";
        for (const char* page : {"http://127.0.0.1:7190", "http://localhost:7190"})
            EXPECT_NE(ask(page).find(allowed + page + "\r\n"), std::string::npos) << page;
        for (const char* page : {"http://127.0.0.1:7191", "https://127.0.0.1:7190",
                                 "http://127.0.0.1", "http://evil.example:7190",
                                 "http://127.0.0.1.evil.example:7190", "null", "http://:0"})
            EXPECT_EQ(ask(page).find("Access-Control"), std::string::npos) << page;
    });
}

TEST_F(AdminServerTest, serves_a_page_that_runs_only_its_own_script) {
    run_on(client_node, [&](Fiber& fiber) {
        const std::string page = exchange(fiber, "GET / HTTP/1.0\r\n\r\n");
        EXPECT_NE(page.find("\r\nContent-Type: text/html; charset=utf-8\r\n"), std::string::npos);
        EXPECT_NE(page.find("\r\nContent-Security-Policy: default-src 'none'; script-src 'sha256-"),
                  std::string::npos);
        EXPECT_NE(
            page.find(
                "; connect-src 'self' http://127.0.0.1:7190 ws://127.0.0.1:7190; base-uri 'none'"),
            std::string::npos);
        EXPECT_NE(page.find("\r\n\r\n<!doctype html>"), std::string::npos);
        EXPECT_TRUE(page.ends_with("</html>\n"));
    });
}

TEST_F(AdminServerTest, refuses_bad_requests_and_closes) {
    run_on(client_node, [&](Fiber& fiber) {
        EXPECT_TRUE(
            exchange(fiber, "nonsense\r\n\r\n").starts_with("HTTP/1.1 400 Bad Request\r\n"));
        const std::string post =
            exchange(fiber, "POST /stats HTTP/1.1\r\nContent-Length: 2\r\n\r\nab");
        EXPECT_TRUE(post.starts_with("HTTP/1.1 405 Method Not Allowed\r\n"));
        EXPECT_NE(post.find("Allow: GET, HEAD\r\n"), std::string::npos);
        const std::string large = "GET / HTTP/1.1\r\nX: " + std::string(20'000, 'a') + "\r\n\r\n";
        EXPECT_TRUE(exchange(fiber, large).starts_with("HTTP/1.1 431 "));
    });
}

TEST_F(AdminServerTest, ends_slow_and_idle_connections) {
    run_on(client_node, [&](Fiber& fiber) {
        const MonoTime start = client_env.clock.now();
        EXPECT_TRUE(exchange(fiber, "GET /healthz HT").starts_with("HTTP/1.1 408 "));
        const Duration slow = client_env.clock.now() - start;
        EXPECT_GE(slow, seconds(10));
        EXPECT_LT(slow, seconds(12));
        auto conn = connect(fiber);
        const MonoTime idle_start = client_env.clock.now();
        (void)read_all(fiber, *conn);
        EXPECT_GE(client_env.clock.now() - idle_start, seconds(29));
        EXPECT_LT(client_env.clock.now() - idle_start, seconds(32));
    });
}

TEST_F(AdminServerTest, replaces_the_quietest_connection_when_it_is_full) {
    run_on(client_node, [&](Fiber& fiber) {
        std::vector<std::unique_ptr<Conn>> idle;
        for (std::size_t i = 0; i < 2 * HTTP_CONNECTION_COUNT_MAX; ++i) {
            idle.push_back(connect(fiber));
            ASSERT_TRUE(
                send_text(fiber, *idle.back(), i % 2 == 0 ? "G" : "GET /healthz HTTP/1.1\r\n\r\n")
                    .ok());
        }
        ASSERT_TRUE(fiber.scheduler().sleep_until(fiber, client_env.clock.now() + seconds(1)).ok());
        EXPECT_EQ(server_node.scheduler().fiber_count(), 1 + HTTP_CONNECTION_COUNT_MAX);
        EXPECT_TRUE(
            exchange(fiber, "GET /healthz HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 200 OK\r\n"));
    });
}

TEST_F(AdminServerTest, stops_while_clients_are_connected) {
    run_on(client_node, [&](Fiber& fiber) {
        auto conn = connect(fiber);
        ASSERT_TRUE(send_text(fiber, *conn, "GET /hea").ok());
        ASSERT_TRUE(
            fiber.scheduler().sleep_until(fiber, client_env.clock.now() + milliseconds(100)).ok());
    });
    // The fixture stops the server and finds no fiber left.
}

}  // namespace
}  // namespace mortar::server_test
