// job_workload: applications that publish and do not consume, on topics of their own.
// Short-lived jobs have tight deadlines and small buffers, and close at any moment. An idle producer is evicted from its partition
// by a crowd of other producer ids, and then sees its topic deleted and created again.
#pragma once

#include "io-sim/node.h"
#include "sim/base/params.h"
#include "sim/workload/checked_producer.h"

namespace mortar::sim {

class JobWorkload {
  public:
    JobWorkload(SimWorld& world, const Params& params, MonoTime faults_end);
    ~JobWorkload();
    JobWorkload(const JobWorkload&) = delete;
    JobWorkload& operator=(const JobWorkload&) = delete;

    // Call it before start. The checker must exist for as long as the jobs run.
    std::unique_ptr<Checker> make_checker(Violations& violations);
    // on_failure: a topic could not be created or deleted.
    void start(const client::LinkOptions& link, std::function<void(std::string)> on_failure);
    bool is_done() const { return running_count_ == 0; }

  private:
    // What a fiber borrows is kept here, because a killed fiber destroys nothing.
    struct App {
        std::unique_ptr<client::Link> link;
        std::unique_ptr<CheckedProducer> producer;
    };
    using Body = Result<void> (JobWorkload::*)(Fiber&, App&);

    void spawn(App& app, Body body);
    Result<void> run_jobs(Fiber& fiber, App& app);
    Result<void> run_job(Fiber& fiber, App& app, Rng& rng);
    Result<void> run_idle_producer(Fiber& fiber, App& app);
    Result<void> send_crowd(Fiber& fiber, client::Link& link, TopicId topic_id);
    Result<client::TopicInfo> create(Fiber& fiber, App& app, const char* topic,
                                     std::uint16_t partition_count);
    Result<void> sleep(Fiber& fiber, Duration duration);
    std::string next_value(std::size_t padding);
    bool faults_on() const { return node_.world().now() < faults_end_; }

    const Params& params_;
    SimNode& node_;
    MonoTime faults_end_;
    ProducerChecker* checker_ = nullptr;
    client::LinkOptions link_options_;
    std::function<void(std::string)> on_failure_;
    App jobs_;
    App idle_;
    int running_count_ = 0;
    std::uint64_t value_count_ = 0;
};

}  // namespace mortar::sim
