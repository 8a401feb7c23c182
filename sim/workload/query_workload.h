// query_workload: applications that use the queries of wire version 2.
// A reader lists, describes, locates and reads any topic, also while it is trimmed or deleted, and replays dead letters. A seeker
// moves groups while their consumers come and go. The checkers judge the results on the wire, so most errors are ignored here.
#pragma once

#include "core/client/queries.h"
#include "io-sim/node.h"
#include "sim/base/params.h"

namespace mortar::sim {

class QueryWorkload {
  public:
    QueryWorkload(SimWorld& world, const Params& params, MonoTime faults_end);
    ~QueryWorkload();
    QueryWorkload(const QueryWorkload&) = delete;
    QueryWorkload& operator=(const QueryWorkload&) = delete;

    // Without it no group is moved.
    void allow_seeks() { may_seek_ = true; }
    void start(const client::LinkOptions& link, std::function<void(std::string)> on_failure);
    bool are_queries_done() const { return querying_count_ == 0; }
    // The moved group is consumed until then, so that it has to drain like any other.
    void finish_consumer() { is_finishing_ = true; }
    bool is_consumer_done() const { return is_consumer_done_; }

  private:
    // What a fiber borrows is kept here, because a killed fiber destroys nothing.
    struct App {
        std::unique_ptr<client::Link> link;
        Rng rng;
    };
    using Step = Result<void> (QueryWorkload::*)(Fiber&, App&);

    void spawn(App& app, Step step, Duration pause_max);
    Result<void> read_some(Fiber& fiber, App& app);
    Result<void> follow(Fiber& fiber, App& app, const wire::ListEntry& topic);
    Result<void> read_anywhere(Fiber& fiber, App& app, const wire::ListEntry& topic);
    Result<void> probe_edges(Fiber& fiber, App& app, const wire::ListEntry& topic);
    Result<void> replay_letters(Fiber& fiber, App& app);
    Result<void> seek_some(Fiber& fiber, App& app);
    Result<void> seek(Fiber& fiber, App& app, const std::string& group, const std::string& topic);
    Result<void> consume(Fiber& fiber);
    Result<void> consume_for_a_while(Fiber& fiber, Rng& rng);

    client::StartPoint draw_start(Rng& rng) const;
    client::QueryContext context(App& app) const;
    Result<void> sleep_up_to(Fiber& fiber, Rng& rng, Duration longest);
    bool faults_on() const { return node_.world().now() < faults_end_; }

    const Params& params_;
    SimNode& node_;
    MonoTime faults_end_;
    client::ClientEnv env_;
    client::LinkOptions link_options_;
    std::function<void(std::string)> on_failure_;
    App reader_;
    App seeker_;
    std::unique_ptr<client::Consumer> consumer_;
    std::map<PartitionIndex, Sequence> replayed_through_;
    int querying_count_ = 0;
    bool may_seek_ = false;
    bool is_finishing_ = false;
    bool is_consumer_done_ = false;
};

}  // namespace mortar::sim
