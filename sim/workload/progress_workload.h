// progress_workload: an application that depends on the client library's deadlines and recovery.
// During the faults it makes calls with short deadlines. Afterwards, when nothing else can delay it, it goes through a long outage
// of its own network and sends a large message to itself over a narrow link.
#pragma once

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "io-sim/node.h"
#include "io-sim/sim_net.h"
#include "sim/base/params.h"
#include "sim/checkers/progress_checker.h"

namespace mortar::sim {

class ProgressWorkload {
  public:
    ProgressWorkload(SimWorld& world, const Params& params, MonoTime faults_end);
    ~ProgressWorkload();
    ProgressWorkload(const ProgressWorkload&) = delete;
    ProgressWorkload& operator=(const ProgressWorkload&) = delete;

    static bool is_wanted(const Params& params);
    // How long its own outage and narrow link last after the faults.
    static Duration extra_time(const Params& params);

    // Call it before start. The checker must exist for as long as the application runs.
    std::unique_ptr<Checker> make_checker(Violations& violations);
    void start(const client::LinkOptions& link, std::function<void(std::string)> on_failure);
    bool is_done() const { return is_done_; }

  private:
    Result<void> run(Fiber& fiber);
    Result<void> call_with_deadline(Fiber& fiber);
    Result<void> sit_out_outage(Fiber& fiber);
    Result<void> cross_narrow_link(Fiber& fiber);
    // Each message is larger than the one before, which identifies it.
    Result<void> send(Fiber& fiber, std::size_t bytes);
    Result<void> receive(Fiber& fiber, std::size_t bytes);
    std::vector<PathFaultId> break_paths(const PathFault& fault);
    void heal_paths(const std::vector<PathFaultId>& broken);
    std::uint64_t session_count() const;
    client::LinkOptions link_options(const std::string& name) const;
    Result<void> sleep(Fiber& fiber, Duration duration);

    const Params& params_;
    SimNode& node_;
    MonoTime faults_end_;
    client::ClientEnv env_;
    Rng rng_;
    ProgressChecker* checker_ = nullptr;
    client::LinkOptions link_options_;
    // Kept here, because a killed fiber destroys nothing.
    std::unique_ptr<client::Link> link_;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
    bool is_done_ = false;
};

}  // namespace mortar::sim
