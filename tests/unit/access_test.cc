// Named tokens and their permissions, through three whole brokers.
#include <map>
#include <set>

#include "core/client/tokens.h"
#include "tests/unit/cluster_app.h"

namespace mortar::access_test {
namespace {

using wire::Op;

class Tokens : public testing::ClusterApp {
  protected:
    static std::string secret_of(const std::string& name) { return "mqn_" + name; }
    Result<wire::TokenList> create(const std::string& name, const Permissions& permissions) {
        return client::create_token(*fiber, context(), name, secret_of(name), permissions);
    }
    client::Link& connect(const std::string& name,
                          const std::string& addresses = "n0:7188,n1:7188,n2:7188") {
        links.push_back(std::make_unique<client::Link>(
            env, client::LinkOptions{
                     {addresses}, secret_of(name), "link" + std::to_string(links.size())}));
        links.back()->start();
        return *links.back();
    }
    template <class Request>
    Result<ByteVector> ask(client::Link& holder, Op op, const Request& request) {
        return client::request_until(
            *fiber, env, holder, op, [&] { return client::encoded(request); },
            env.clock.now() + seconds(30));
    }
    Result<ByteVector> declare(client::Link& holder, std::string_view name, std::uint16_t flags,
                               std::optional<wire::Manage> manage = {}) {
        wire::Declare request;
        request.topic = name;
        request.flags = flags;
        request.manage = manage;
        return ask(holder, Op::DECLARE, request);
    }
    Result<ByteVector> manage(client::Link& holder, wire::ManageAction action) {
        return declare(holder, "t", wire::DECLARE_FLAG_LOOKUP | wire::DECLARE_FLAG_MANAGE,
                       wire::Manage{action});
    }
    Result<ByteVector> publish_as(client::Link& holder) {
        wire::Pub pub;
        pub.topic_id = topic_id;
        return ask(holder, Op::PUB, pub);
    }
    std::set<std::string> allowed_operations(client::Link& holder);

    // They must outlive the application's fibers.
    ~Tokens() override { app.kill(); }
    std::vector<std::unique_ptr<client::Link>> links;
};

// Tries every operation on the topic "t" and its group "g", the destructive ones last.
std::set<std::string> Tokens::allowed_operations(client::Link& holder) {
    std::set<std::string> allowed;
    const auto note = [&allowed](const char* name, const Result<ByteVector>& result) {
        if (result.ok()) allowed.insert(name);
        EXPECT_TRUE(result.ok() || result.is(ErrorCode::NOT_AUTHORIZED))
            << name << ": " << result.error().to_string();
    };
    const auto is_listed = [&](wire::Subject subject, std::string_view name) {
        const auto entries = client::list(*fiber, {env, holder, NEVER}, subject).value();
        return std::ranges::count(entries, name, &wire::ListEntry::name) > 0;
    };
    if (is_listed(wire::Subject::TOPIC, "t")) allowed.insert("list topic");
    if (is_listed(wire::Subject::GROUP, "g")) allowed.insert("list group");
    note("look up topic", declare(holder, "t", wire::DECLARE_FLAG_LOOKUP));
    note("declare existing", declare(holder, "t", 0));
    note("describe topic", ask(holder, Op::DESCRIBE, wire::Describe{wire::Subject::TOPIC, "t"}));
    note("describe policy", manage(holder, wire::ManageAction::DESCRIBE));
    note("look up group",
         declare(holder, "g", wire::DECLARE_FLAG_LOOKUP | wire::DECLARE_FLAG_GROUP));
    note("describe group", ask(holder, Op::DESCRIBE, wire::Describe{wire::Subject::GROUP, "g"}));
    note("publish", publish_as(holder));
    note("locate", ask(holder, Op::LOCATE, wire::Locate{topic_id}));
    note("read", ask(holder, Op::READ, wire::Read{topic_id, 0, 0, 0, {}}));
    note("read letters", ask(holder, Op::READ, wire::Read{topic_id.next(), 0, 0, 0, {}}));
    note("seek", ask(holder, Op::SEEK, wire::Seek{"g", topic_id, {}}));
    wire::Sub sub;
    sub.group = "g.live";
    sub.topic_id = topic_id;
    sub.partition = ANY_PARTITION;
    note("subscribe", ask(holder, Op::SUB, sub));
    note("tokens", ask(holder, Op::TOKEN, wire::TokenRequest{}));
    note("backup", ask(holder, Op::BACKUP, wire::BackupRequest{wire::BackupAction::END}));
    note("raise format", manage(holder, wire::ManageAction::RAISE_FORMAT));
    note("alter", manage(holder, wire::ManageAction::ALTER));
    note("purge", manage(holder, wire::ManageAction::PURGE));
    note("delete group",
         declare(holder, "g", wire::DECLARE_FLAG_DELETE | wire::DECLARE_FLAG_GROUP));
    note("delete topic", declare(holder, "t", wire::DECLARE_FLAG_DELETE));
    EXPECT_EQ(client::lookup_topic(*fiber, env, link(), "t", NEVER).ok(),
              !allowed.contains("delete topic"));
    (void)client::delete_topic(*fiber, env, link(), "t", NEVER);
    note("create topic", declare(holder, "t", 0));
    return allowed;
}

TEST_F(Tokens, every_operation_needs_its_permission) {
    using Set = std::set<std::string>;
    const auto join = [](std::initializer_list<Set> parts) {
        Set all;
        for (const Set& part : parts)
            all.insert(part.begin(), part.end());
        return all;
    };
    const Set see{"list topic", "look up topic", "declare existing", "describe topic",
                  "describe policy"};
    const Set see_group{"list group", "look up group", "describe group"};
    const Set read{"locate", "read", "read letters"};
    const Set change{"locate", "alter", "purge", "delete topic", "create topic"};
    const Set change_group{"seek", "delete group"};
    const std::vector<std::pair<Permissions, Set>> cases{
        {{.publish = {"t"}}, join({see, {"publish"}})},
        {{.publish = {"*"}}, join({see, {"publish"}})},
        {{.consume = {"t"}}, join({see, see_group, read, {"seek", "subscribe"}})},
        {{.consume = {"t*"}, .groups = {"g*"}},
         join({see, see_group, read, {"seek", "subscribe"}})},
        {{.consume = {"t"}, .groups = {"g"}}, join({see, see_group, read, {"seek"}})},
        {{.consume = {"t"}, .groups = {"h*"}}, join({see, read})},
        {{.consume = {"t.dlq"}}, {"read letters"}},
        {{.administer = {"t"}}, join({see, see_group, change, change_group})},
        {{.administer = {"*"}, .groups = {"h"}}, join({see, change})},
        {{.administer = {"*"}},
         join({see, see_group, change, change_group, {"tokens", "backup", "raise format"}})},
        {{.monitor = true}, join({see, see_group})},
        {{.publish = {"t.*"}, .consume = {"t.*", "tt"}, .administer = {"u*"}}, {}}};
    run(1, [&] {
        for (std::size_t i = 0; i < cases.size(); ++i) {
            const std::string name = "case" + std::to_string(i);
            (void)client::delete_topic(*fiber, env, link(), "t", NEVER);
            topic_id = client::create_topic(*fiber, env, link(), "t", 1, NEVER)->topic_id;
            ASSERT_TRUE(client::seek_group(*fiber, context(), "g", "t", {}).ok());
            ASSERT_TRUE(create(name, cases[i].first).ok());
            EXPECT_EQ(allowed_operations(connect(name)), cases[i].second) << name;
            // Its patterns would close the group to the next cases.
            ASSERT_TRUE(client::revoke_token(*fiber, context(), name).value());
        }
    });
    EXPECT_GT(count_lines("request_denied token=case0"), 0u);
    EXPECT_EQ(count_lines("audit token=case0"), 0u);
    // The start and the outcome of six changes.
    EXPECT_EQ(count_lines("audit token=case7"), 12u);
    EXPECT_GT(count_lines("audit token=file:9f86d081"), 0u);
}

TEST_F(Tokens, a_producer_fails_its_messages_once_its_token_is_revoked) {
    run(1, [&] {
        ASSERT_TRUE(create("lost", {.publish = {"t"}}).ok());
        client::Producer lost(env, {{"n0:7188,n1:7188,n2:7188"}, secret_of("lost"), "lost"}, {});
        lost.start();
        EXPECT_TRUE(lost.publish(*fiber, "t", "", "before").ok());
        EXPECT_TRUE(client::revoke_token(*fiber, context(), "lost").value());
        const MonoTime revoked_at = env.clock.now();
        for (const char* value : {"queued while it reconnects", "after it has given up"})
            EXPECT_TRUE(lost.publish(*fiber, "t", "", value).is(ErrorCode::AUTH_FAILED)) << value;
        EXPECT_LT(env.clock.now() - revoked_at, seconds(10));
        lost.close(*fiber);
    });
}

TEST_F(Tokens, a_revocation_ends_connections_and_outlives_failovers_and_restarts) {
    configure = [](std::size_t, Config& config) { config.metadata_snapshot_records = 1; };
    run(1, [&] {
        ASSERT_TRUE(create("kept", {.publish = {"t"}}).ok());
        ASSERT_TRUE(create("lost", {.consume = {"t"}}).ok());
        client::Link& kept = connect("kept");
        client::Consumer lost(env, {{"n0:7188,n1:7188,n2:7188"}, secret_of("lost"), "lost"},
                              {"t", "g"});
        lost.start();
        EXPECT_TRUE(publish_as(kept).ok());
        EXPECT_TRUE(lost.next(*fiber, env.clock.now() + seconds(5)).ok());
        EXPECT_TRUE(client::revoke_token(*fiber, context(), "lost").value());
        EXPECT_EQ(count_lines("connection_revoked token=lost"), 1u);
        EXPECT_TRUE(publish_as(kept).ok());
        EXPECT_TRUE(lost.next(*fiber, env.clock.now() + seconds(20)).is(ErrorCode::AUTH_FAILED));
        lost.close(*fiber);
        for (std::size_t round = 0; round < 2 * testing::NODES; ++round) {
            outside([this, node = round % testing::NODES] {
                kill(node);
                restart(node);
            });
            EXPECT_TRUE(publish_as(kept).ok());
            EXPECT_TRUE(publish_as(connect("lost")).is(ErrorCode::AUTH_FAILED));
        }
        EXPECT_FALSE(client::revoke_token(*fiber, context(), "lost").value());
    });
}

TEST_F(Tokens, a_node_that_missed_the_creation_does_not_end_the_client) {
    run(1, [&] {
        outside([this] { kill(2); });
        ASSERT_TRUE(create("new", {.publish = {"t"}}).ok());
        outside([this] {
            kill(0);
            kill(1);
            restart(2);
        });
        client::Link& holder = connect("new", "n2:7188");
        EXPECT_TRUE(holder.wait_up(*fiber, env.clock.now() + seconds(20)).is(ErrorCode::TIMED_OUT));
        outside([this] { restart(0); });
        EXPECT_TRUE(publish_as(holder).ok());
        for (const char* address : {"n0:7188", "n2:7188"})
            EXPECT_TRUE(publish_as(connect("wrong", address)).is(ErrorCode::AUTH_FAILED));
    });
}

TEST_F(Tokens, a_repeated_request_changes_nothing) {
    run(1, [&] {
        const wire::TokenRequest creation{wire::TokenAction::CREATE,
                                          "a",
                                          0,
                                          sha256(as_byte_span(secret_of("a"))),
                                          {.monitor = true}};
        EXPECT_TRUE(ask(link(), Op::TOKEN, creation).ok());
        EXPECT_TRUE(ask(link(), Op::TOKEN, creation).ok());
        const wire::TokenRequest revocation{
            wire::TokenAction::REVOKE, "a",
            client::list_tokens(*fiber, context())->tokens.at(0).token_id};
        EXPECT_TRUE(ask(link(), Op::TOKEN, revocation).ok());
        EXPECT_TRUE(ask(link(), Op::TOKEN, creation).is(ErrorCode::TOKEN_CONFLICT));
        EXPECT_TRUE(
            client::create_token(*fiber, context(), "a", "mqn_second", {.monitor = true}).ok());
        EXPECT_TRUE(ask(link(), Op::TOKEN, revocation).ok());
        EXPECT_EQ(client::list_tokens(*fiber, context())->tokens.size(), 1u);
        EXPECT_TRUE(create("a", {.monitor = true}).is(ErrorCode::TOKEN_CONFLICT));
    });
}

TEST_F(Tokens, bad_names_and_patterns_are_refused) {
    run(1, [&] {
        for (const std::string& name :
             {std::string(), std::string("file:0"), std::string("a b"), std::string(65, 'a')})
            EXPECT_TRUE(create(name, {.monitor = true}).is(ErrorCode::INVALID_TOPIC)) << name;
        for (const char* pattern : {"", "a.", "*a", "a**", "a..*", "a b", "a.>", "\xff*"})
            EXPECT_TRUE(create("a", {.publish = {pattern}}).is(ErrorCode::INVALID_TOPIC))
                << pattern;
        EXPECT_TRUE(create("a", {.groups = {"g"}}).is(ErrorCode::INVALID_TOPIC));
        EXPECT_TRUE(
            create("a", {.publish = Permissions::Patterns(33, "t")}).is(ErrorCode::QUOTA_EXCEEDED));
        EXPECT_TRUE(client::list_tokens(*fiber, context())->tokens.empty());
    });
}

TEST_F(Tokens, new_names_cannot_reorder_the_text_around_them) {
    const std::string name{'a', '\xe2', '\x80', '\xae', 'b'};
    run(1, [&] {
        EXPECT_TRUE(declare(link(), name, 0).is(ErrorCode::INVALID_TOPIC));
        EXPECT_TRUE(
            ask(link(), Op::SEEK, wire::Seek{name, topic_id, {}}).is(ErrorCode::INVALID_TOPIC));
        wire::Sub sub;
        sub.group = name;
        sub.topic_id = topic_id;
        sub.partition = ANY_PARTITION;
        EXPECT_TRUE(ask(link(), Op::SUB, sub).is(ErrorCode::INVALID_TOPIC));
    });
    EXPECT_TRUE(Catalog().validate(TopicCreated{name, 1}).ok()) << "stored ones must still load";
}

}  // namespace
}  // namespace mortar::access_test
