// QueueWorker is a member of a native group that runs one job at a time. It speaks the protocol itself, so that while the faults last
// it can crash, hang, forget a job, and answer for a delivery that has long ended. Each worker draws its own speed and credit.
// Suspends: nothing. Its fibers belong to the group that start is given.
#pragma once

#include "sim/workload/job_queue.h"

namespace mortar::sim {

class QueueWorker final : private client::LinkHandler {
  public:
    struct Options {
        client::LinkOptions link;
        const char* group = nullptr;
        bool asks_for_sharing = false;
    };
    QueueWorker(RunState& state, const client::ClientEnv& env, Rng& rng, JobQueue& queue,
                TopicId topic_id, const Options& options);

    void start(Group& fibers);
    // A worker that is away has left its group, or crashed.
    void set_away(bool is_away);

  private:
    struct Delivery {
        wire::Ack ack;
        std::string value;
        std::uint64_t membership = 0;
    };

    void on_down(const Error& why) override;
    void on_msg(const wire::Msg& msg) override;
    void on_notice(const wire::Notice& notice) override;

    // These two run until the queue is over.
    Result<void> keep_membership(Fiber& fiber);
    Result<void> work(Fiber& fiber);
    Result<void> run_job(Fiber& fiber, const Delivery& delivery);
    Result<void> misbehave(Fiber& fiber, const Delivery& delivery);

    // on_ok is not called for a membership that has ended.
    template <class Request>
    void send(wire::Op op, const Request& request, std::function<void()> on_ok = nullptr);
    void subscribe();
    void pull();
    void heartbeat(wire::HeartbeatState state);
    void acknowledge(const Delivery& delivery);
    void acknowledge_late();
    void give_back(const Delivery& delivery);
    void end_membership();
    void crash();
    void report_idleness();
    bool at_times(std::uint64_t one_in);
    Result<void> sleep(Fiber& fiber, Duration duration);

    RunState& state_;
    client::ClientEnv env_;
    Rng& rng_;
    JobQueue& queue_;
    JobQueue::Worker& report_;
    wire::Sub sub_;
    std::int64_t job_ms_max_;
    client::Link link_;
    std::optional<wire::SubResult> member_;  // with the newest epochs
    std::uint64_t membership_ = 0;           // counts the ends of memberships
    GroupId group_id_;
    std::set<PartitionIndex> assigned_;
    std::deque<Delivery> inbox_;
    std::vector<Delivery> given_up_;  // of this membership, which it may yet acknowledge
    Event has_work_;

    bool is_pulling_ = false;
    bool is_hanging_ = false;
    bool is_away_ = false;
};

}  // namespace mortar::sim
