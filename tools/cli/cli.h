// cli: what the commands of `mortarmq` share: global options, exit codes, the loop they run on, how errors are told.
// Shape:  each command is a function that runs as the only fiber of a fresh loop and returns the exit code.
// Source: contract 6.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/client/link.h"
#include "io-real/loop.h"
#include "tools/cli/retention_options.h"

namespace mortar::cli {

inline constexpr int EXIT_DONE = 0;
inline constexpr int EXIT_ARGUMENTS = 2;
inline constexpr int EXIT_UNREACHABLE = 3;
inline constexpr int EXIT_REFUSED = 4;
inline constexpr int EXIT_INTERRUPTED = 130;  // as shells have it for SIGINT

struct GlobalOptions {
    std::vector<std::string> addresses = {"127.0.0.1:7188"};  // host:port, or several with commas
    std::string admin = "127.0.0.1:7190";
    // Addresses were given, admin was not: its default may be another broker's.
    bool admin_is_unknown = false;
    std::string token_file;
    bool json = false;
    std::uint32_t connect_timeout_s = 10;
};

// Waits are no longer, so that Ctrl-C is seen; what is waited for ends them at once.
inline constexpr Duration LOOK_UP_EVERY = milliseconds(100);

// The loop of a command.
struct Session {
    const GlobalOptions& options;
    client::ClientEnv env;
    RealScheduler& loop;
    std::string token;

    client::LinkOptions link_options() const;
    MonoTime connect_deadline() const;
};

using Command = std::function<int(Fiber&, Session&)>;
int run_command(const GlobalOptions& options, const Command& command);

// Says on stderr what happened, to what, and what to do next; returns the exit code that fits.
int report(const Error& error, const std::string& subject = {});
// For a broker that never answered.
int report_unreachable(const Session& session, const Error& error);
// EXIT_DONE once a broker let the link in. Else, at Ctrl-C too, it has said why not.
int wait_connected(Fiber& fiber, const Session& session, client::Link& link,
                   const bool& is_interrupted);

// To catch with SIGINT: whoever closes the terminal wants a member to leave its group, since one that only vanishes fails what it
// holds, and after five times that is a dead letter. SIGTERM where SIGHUP is ignored (nohup).
int hangup_signal();

struct TopicsCreate {
    std::string name;
    std::uint16_t partition_count = 0;
    RetentionOptions retention;
};
int topics_create(Fiber& fiber, Session& session, const TopicsCreate& arguments);

struct TopicsAlter {
    std::string name;
    RetentionOptions retention;
};
int topics_alter(Fiber& fiber, Session& session, const TopicsAlter& arguments);

struct TopicsPurge {
    std::string name;
    bool drops_unsettled = false;
    bool yes = false;
};
int topics_purge(Fiber& fiber, Session& session, const TopicsPurge& arguments);

struct TopicsDelete {
    std::string name;
    bool yes = false;
};
int topics_delete(Fiber& fiber, Session& session, const TopicsDelete& arguments);

struct TopicsList {
    bool all = false;  // also the topics of dead letters
    bool wide = false;
};
int topics_list(Fiber& fiber, Session& session, const TopicsList& arguments);

struct GroupsList {
    std::string topic;  // empty: groups of all topics
    bool wide = false;
};
int groups_list(Fiber& fiber, Session& session, const GroupsList& arguments);

struct GroupsDescribe {
    std::string name;
};
int groups_describe(Fiber& fiber, Session& session, const GroupsDescribe& arguments);

struct GroupsDelete {
    std::string name;
    bool yes = false;
};
int groups_delete(Fiber& fiber, Session& session, const GroupsDelete& arguments);

struct Top {
    std::uint32_t interval_s = 2;
    bool once = false;
    bool all = false;  // also the topics of dead letters
};
int top(Fiber& fiber, Session& session, const Top& arguments);

// columns: leader_id leader_epoch quorum_state
int leader_get(Fiber& fiber, Session& session);
struct BrokerStatus {
    bool wide = false;
};
// columns: node_id uptime_s connections version
int broker_status(Fiber& fiber, Session& session, const BrokerStatus& arguments);

int cluster_upgrade(Fiber& fiber, Session& session);

struct Produce {
    std::string topic;
    std::vector<std::string> files;  // none, or "-": standard input
    std::string key_separator;
    std::string ack_log;
    std::uint32_t outstanding_max = 1024;
    std::uint32_t timeout_s = 120;
};
int produce(Fiber& fiber, Session& session, const Produce& arguments);

struct Consume {
    std::string topic;
    std::string group;
    std::string from = "earliest";
    std::string format = "%v\\n";
    std::uint64_t count = 0;      // 0 = no limit
    std::uint32_t timeout_s = 0;  // without a message; 0 = for ever
    std::uint32_t rebalance_timeout_s = 60;
    bool no_ack = false;
    bool reject = false;
};
int consume(Fiber& fiber, Session& session, const Consume& arguments);

struct DeadLetters {
    std::string topic;  // where the messages died
    std::string group;  // reads the letters; empty: `<topic>.dlq`
    std::uint32_t timeout_s = 2;
    std::uint64_t limit = 0;  // list, replay; 0 = none
    // show
    std::uint16_t partition = 0;
    std::uint64_t sequence = 0;
    bool value_only = false;
};
int dlq_list(Fiber& fiber, Session& session, const DeadLetters& arguments);
int dlq_show(Fiber& fiber, Session& session, const DeadLetters& arguments);
int dlq_replay(Fiber& fiber, Session& session, const DeadLetters& arguments);

}  // namespace mortar::cli
