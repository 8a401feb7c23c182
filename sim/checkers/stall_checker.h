// StallChecker: the part of 13 that watches a client which keeps publishing to itself.
// While a condition holds without a break, neither its acknowledgements nor its deliveries may pause for longer than a limit.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

class StallChecker final : public Checker {
  public:
    struct Rule {
        const char* promise;
        Duration publish_within;
        // Longer, because the broker takes 10 s to expel the member of a connection that died silently.
        Duration receive_within;
    };

    // must_move is asked at each on_idle.
    StallChecker(Violations& violations, const Clock& clock, const Rule& rule,
                 std::function<bool()> must_move)
        : Checker(13, violations), clock_(clock), rule_(rule), must_move_(std::move(must_move)) {}

    void start();
    void stop() { is_started_ = false; }
    void on_published() { published_at_ = clock_.now(); }
    void on_received() { received_at_ = clock_.now(); }

    void on_broker_down() override { excuse(); }
    void on_idle() override;

  private:
    void excuse() { published_at_ = received_at_ = clock_.now(); }

    const Clock& clock_;
    Rule rule_;
    std::function<bool()> must_move_;
    bool is_started_ = false;
    MonoTime published_at_;
    MonoTime received_at_;
};

}  // namespace mortar::sim
