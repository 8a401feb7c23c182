// library_checker: 28, what the client library sends for its application (guarantees C6 and D7).
// It acknowledges only what the application has, and does so in time. While a handler runs, the member stays alive and the
// message stays leased. The application sees messages as they were sent, and only of partitions that it was told it owns.
#pragma once

#include <map>
#include <set>
#include <unordered_map>

#include "core/client/consumer.h"
#include "io-sim/node.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class LibraryChecker final : public Checker {
  public:
    LibraryChecker(Violations& violations, const SimWorld& world, const WorldView& view,
                   Duration lease, std::uint64_t window)
        : Checker(28, violations), world_(world), view_(view), lease_(lease), window_(window) {}

    // Sets on_assigned and on_revoked of a consumer that is about to be made.
    void watch_callbacks(const SimNode& node, client::ConsumerOptions& options);
    // The consumer stays valid until on_consumer_ended for its node. renews: it subscribes with RENEW.
    void on_consumer_started(const SimNode& node, const std::string& group,
                             client::Consumer& consumer, bool renews);
    void on_consumer_ended(const SimNode& node) { apps_.erase(node.index()); }
    void on_consumer_closed(const SimNode& node);
    // The application asks for the next message.
    void on_waiting(const SimNode& node);
    void on_handler_started(const SimNode& node, const client::Message& message);
    // Ends the handler. Nothing stands for ACK.
    void on_settle(const SimNode& node, const client::Message& message,
                   std::optional<wire::NackReason> reason);
    // The application waits for the response to its ACK.
    void on_awaited(const SimNode& node, const client::Message& message);
    void on_bytes_read(const SimNode& node);

    void on_msg(const MsgSent& msg) override { sent_.emplace(msg.delivery_id.value, msg); }
    void on_consumer_request(ConnId conn, const ConsumerRequest& request) override;
    // The tap reads nothing more of it, though the client may not know yet.
    void on_connection_end(ConnId conn) override { ending_.insert(conn); }
    void on_idle() override;

  private:
    using Position = std::pair<PartitionIndex, Sequence>;
    struct Settlement {
        MonoTime at;
        std::optional<wire::NackReason> reason;
        DeliveryId delivery_id;
        bool is_awaited = false;
    };
    struct Handler {
        Position position;
        MonoTime started_at;
        bool is_marked = false;  // by PROGRESS
    };
    // One session of a consumer, from its first message on.
    struct Session {
        std::uint64_t number = 0;
        ConnId conn = 0;
        TopicId topic_id;
        std::optional<Handler> handler = {};
        std::map<Position, Settlement> unsent = {};
        MonoTime heartbeat_at = {};
        MonoTime quiet_since = NEVER;       // nothing was sent or outstanding
        MonoTime unanswered_since = NEVER;  // a request was outstanding, and no byte came
    };
    struct App {
        const SimNode* node = nullptr;
        std::string group;
        client::Consumer* consumer = nullptr;
        bool renews = false;
        std::optional<Session> session = {};
        MonoTime waiting_since = NEVER;
        std::uint64_t handled_count = 0;
    };

    // For how long the process has been able to act on something that happened then.
    Duration had_time(const App& app, MonoTime since) const;
    void judge_sent(const App& app, Position position, const Settlement& settlement);
    void judge_batch(const App& app);
    void judge_message(const App& app, const client::Message& message, const MsgSent& sent);
    void judge_liveness(App& app);
    void judge_silence(App& app);
    static Seen seen_in(const App& app, Position position, const std::string& text);

    const SimWorld& world_;
    const WorldView& view_;
    Duration lease_;
    std::uint64_t window_;
    std::map<std::uint32_t, App> apps_;                           // by node
    std::map<std::uint32_t, std::set<PartitionIndex>> assigned_;  // by node, as it was told
    std::unordered_map<std::uint64_t, MsgSent> sent_;             // by delivery_id
    std::set<ConnId> ending_;
    std::map<std::string, std::set<Position>> acknowledged_;  // by the applications of each group
};

}  // namespace mortar::sim
