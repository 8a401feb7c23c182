// An executable model of work queues during one leader's term: shared groups, share queues, and groups that meet delays.
//
// It is told the same events as TermModel, which knows only partitions with one owner. The broker may choose among the workers, so
// this model does not predict who gets a message. It checks that each lease, answer and wait is allowed.
// This class follows the workers and their requests. QueuePartition follows the messages.
#pragma once

#include "sim/model/queue_partition.h"

namespace mortar::sim::model {

class QueueModel {
  public:
    QueueModel(QueueHost& host, const Settings& settings, QueueHistory& history,
               std::uint64_t leader_epoch)
        : context_(host, settings, leader_epoch), history_(history) {}
    const QueueContext& context() const { return context_; }

    // It knows the members of every group, but judges only those that it follows. on_restored follows for each new partition.
    void on_group_opened(const QueueGroup& identity, bool follows);
    void on_configured(std::uint64_t group, const QueuePolicy& policy);
    void on_restored(std::uint64_t group, const Progress& progress);
    void on_group_deleted(std::uint64_t group);
    // Null unless it follows the group.
    QueuePartition* find_partition(std::uint64_t group, std::uint64_t partition);

    // These return a group's id, or 0.
    std::uint64_t group_of_member(std::uint64_t member) const;
    std::uint64_t group_of_subscription(Connection connection, std::uint64_t subscription) const;
    std::uint64_t group_of(Connection connection, const Request& request) const;
    // Null once it has its response.
    const Request* find_request(Connection connection, std::uint64_t slot) const;

    // Native members.
    void on_request(Connection connection, std::uint64_t slot, const Request& request);
    void on_response(Connection connection, std::uint64_t slot, const Response& response);
    void on_delivery(Connection connection, const Delivery& delivery);
    void on_notice(const Notice& notice);
    void on_closing(Connection connection);
    void on_closed(Connection connection);
    void on_expelled(std::uint64_t member);
    void on_prefetch_limit(std::uint64_t member, std::uint64_t count);
    void on_read_started(std::uint64_t member);
    void on_read_ended(std::uint64_t member, bool has_succeeded);
    void on_paced(std::uint64_t member, Time pause);

    // is_waiting: the broker says that a request of this worker waits, and that it has room for a message.
    void on_worker_added(std::uint64_t group, std::uint64_t partition, std::uint64_t number,
                         const std::string& name, std::function<bool()> is_waiting);
    void on_worker_leaving(std::uint64_t group, std::uint64_t partition, std::uint64_t number,
                           bool is_clean);
    // entry is a DELIVER of a share queue.
    void on_range_leased(const LedgerEntry& entry, std::uint64_t number, std::uint64_t attempt);

    void on_appended(const LedgerEntry& entry, std::uint64_t mark);
    void on_committed(std::uint64_t mark);
    // Call it while the broker has nothing to run.
    void check_timers();

  private:
    // A worker has waited beside this message since then.
    struct Wait {
        std::uint64_t partition = 0;
        std::uint64_t sequence = 0;
        Time since = 0;
    };
    struct Pulling {
        std::uint64_t slot = 0;
        bool ends_with_first_look = false;
        std::uint64_t settled_count = 0;  // in all partitions, when it began
        std::uint64_t worker_count = 0;   // the least since then
        std::uint64_t sent_count = 0;
    };
    struct Worker : LeaseHolder {
        std::uint64_t group = 0;
        std::set<std::uint64_t> served;  // partitions
        std::optional<Wait> wait;
        std::function<bool()> is_share_waiting;  // null for a native member, which has the rest
        Connection connection = 0;
        bool renews = false;
        std::uint64_t credit_count = 0;
        bool has_chosen_credit = false;
        std::optional<std::uint64_t> prefetch_count;
        std::map<std::uint64_t, std::uint64_t> assignments;  // unconfirmed partitions, by notice
        std::optional<Pulling> pull;
        bool is_reading = false;
        std::optional<Time> resumes_at;  // after a pause, or a read that has failed
    };
    struct Group : QueueGroup {
        bool is_followed = false;
        std::deque<QueuePartition> partitions;
        std::vector<std::shared_ptr<Worker>> workers;
    };
    struct Pending {
        Request request;
        std::shared_ptr<Worker> worker;
        std::optional<std::uint64_t> mark = {};  // of its ledger entry
        bool is_known_delivery = false;
    };
    struct Session {
        std::map<std::uint64_t, Pending> pending;  // by slot
        std::map<std::uint64_t, std::shared_ptr<Worker>>
            members;  // by subscription; ended ones stay
    };

    Group* followed(std::uint64_t group);
    std::shared_ptr<Worker> find_member(Connection connection, std::uint64_t subscription) const;
    Worker* find_member(std::uint64_t member) const;
    void add_member(Connection connection, const Subscribe& request, const Subscribed& result);
    void end_worker(Worker& worker);
    void start_pull(Worker& worker, std::uint64_t slot, const Pull& request);
    void on_confirm(Session& session, const Confirm& request);
    void judge_settle(const Pending& pending, Code code);
    std::uint64_t held_max(const Worker& worker, std::uint64_t first_prefetch_count) const;
    void check_share(const Group& group, const Worker& worker, const Place& where);
    // It has a request open, and room for a message.
    bool is_asking(const Worker& worker) const;
    // And the broker has no reason of its own to let it rest.
    bool is_waiting(const Worker& worker) const;
    bool is_reading(const Group& group) const;
    // Judges the waits that check_timers has found, before an event ends them.
    void check_waits(Group& group);
    void find_waits(Group& group);
    void check_cold_waits(Group& group);
    static void end_waits(Group& group);

    QueueContext context_;
    QueueHistory& history_;
    std::map<std::uint64_t, Group> groups_;  // by id
    std::map<Connection, Session> sessions_;
    std::map<std::uint64_t, std::shared_ptr<Worker>> members_;  // by id; ended ones stay
    std::pair<Connection, std::uint64_t> last_request_;
    std::deque<std::pair<std::uint64_t, LedgerEntry>> uncommitted_;  // with their marks
    std::uint64_t committed_mark_ = 0;
};

}  // namespace mortar::sim::model
