#include "sim/checkers/stall_checker.h"

#include <fmt/format.h>

namespace mortar::sim {

void StallChecker::start() {
    is_started_ = true;
    excuse();
}

void StallChecker::on_idle() {
    if (!is_started_ || !must_move_()) return excuse();
    const auto judge_pause = [this](const char* what, MonoTime since, Duration limit) {
        const Duration pause = clock_.now() - since;
        judge(pause <= limit, rule_.promise,
              [&] { return Seen{fmt::format("{} for {} ms", what, pause.to_ms())}; });
    };
    judge_pause("no PUB is acknowledged", published_at_, rule_.publish_within);
    judge_pause("no message is delivered", received_at_, rule_.receive_within);
}

}  // namespace mortar::sim
