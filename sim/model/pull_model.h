// The PULLs of one member: what they may and must send, and when they end. Guarantees C1, C3 to C5 and C8.
#pragma once

#include "sim/model/member_model.h"

namespace mortar::sim::model {

class PullModel {
  public:
    PullModel(Context& context, MemberModel& member) : context_(context), member_(member) {}

    void start(const Pull& pull);
    // Another frame arrived, or a later PULL ended.
    void request_end();
    // A NOTICE changed what the member is served.
    void on_notice();
    void on_read_started();
    void on_read_ended(std::uint64_t partition, bool has_succeeded);
    void on_paced(Time pause);
    void on_delivery(const Delivery& delivery);
    void on_response(Code code);
    // While the broker is idle.
    void check_timers();

  private:
    struct Waiting {
        Pull request;   // min_bytes is capped
        Window window;  // at the start
        Time started_at = 0;
        Time deadline = 0;
        std::uint64_t sent_count = 0;
        std::uint64_t sent_bytes = 0;
        bool must_end = false;
        bool is_disturbed = false;  // credit or partitions may have changed under it
        bool is_reading = false;
        std::optional<Time> paced_until = {};
        // Of the messages that were next when a read ended. They may expire while another partition is read.
        std::uint64_t largest_read_bytes = 0;
        bool is_satisfied() const;
    };
    // A message that was deliverable while the broker was idle. Nothing of its partition was sent since.
    struct Backlog {
        std::uint64_t sequence = 0;
        Time since = 0;
        std::uint64_t pull_count = 0;
    };

    bool is_socket_full() const;
    // The served partitions that have had the same deliverable message since before the PULL began.
    std::vector<const PartitionModel*> passed_over() const;
    bool may_have_deliverable() const;
    std::uint64_t largest_next_bytes() const;
    void judge_ok();
    void judge_lack_of_credit(Code code);
    void check_fairness() const;
    void forget_undeliverable();
    void note_backlog(std::uint64_t index, const PartitionModel& partition);

    Context& context_;
    MemberModel& member_;
    std::optional<Waiting> waiting_;
    std::uint64_t pull_count_ = 0;  // that sent something
    std::uint64_t most_partitions_ = 0;
    // By partition.
    std::map<std::uint64_t, Backlog> backlogs_;
    std::map<std::uint64_t, std::uint64_t> last_served_by_;  // a value of pull_count_
    std::map<std::uint64_t, Time> read_failed_at_;
};

}  // namespace mortar::sim::model
