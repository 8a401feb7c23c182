#include "sim/checkers/progress_checker.h"

#include <fmt/format.h>

#include "core/base/assert.h"

namespace mortar::sim {
namespace {

constexpr Duration DEADLINE_SLACK = milliseconds(2);
constexpr Duration RESUME_WITHIN = seconds(5);
constexpr Duration FAILOVER_LASTS = seconds(5);

}  // namespace

void ProgressChecker::on_call_ended(const char* call, MonoTime deadline) {
    const Duration late = clock_.now() - deadline;
    MORTAR_SOMETIMES(late >= Duration{}, "checker: a call reaches its deadline");
    judge(late <= DEADLINE_SLACK, "every call of the client library ends by its deadline",
          [&] { return Seen{fmt::format("{} is {} ms late", call, late.to_ms())}; });
}

// It times the requests that succeeded, and not their responses, which also wait for the brokers' disks.
void ProgressChecker::on_resumed(MonoTime healed_at) {
    if (!was_undisturbed_since(healed_at)) return;
    MORTAR_SOMETIMES(true, "checker: a client resumes after a long outage");
    const auto judge_request = [&](const char* op, MonoTime sent_at) {
        judge(sent_at - healed_at <= RESUME_WITHIN,
              "publishing and consuming resume within 5 s of the end of an outage", [&] {
                  return Seen{
                      fmt::format("the {} is sent after {} ms", op, (sent_at - healed_at).to_ms())};
              });
    };
    judge_request("PUB", last_pub_at_);
    judge_request("SUB", last_sub_at_);
}

void ProgressChecker::on_crossed(MonoTime started_at, std::uint64_t reconnect_count) {
    if (!was_undisturbed_since(started_at)) return;
    MORTAR_SOMETIMES(true, "checker: a large message crosses a narrow link");
    judge(reconnect_count == 0, "a connection on which bytes move is kept",
          [&] { return Seen{fmt::format("the clients started again {} times", reconnect_count)}; });
}

void ProgressChecker::on_pub(const PubRequest& request) {
    if (request.digest == digest_) last_pub_at_ = clock_.now();
}

void ProgressChecker::on_pub_error(const PubRequest& request, std::uint16_t code) {
    if (request.digest == digest_ &&
        code != static_cast<std::uint16_t>(ErrorCode::STALE_LEADER_EPOCH))
        disturbed_at_ = clock_.now();
}

void ProgressChecker::on_sub(const wire::Sub& sub) {
    if (sub.group == group_) last_sub_at_ = clock_.now();
}

bool ProgressChecker::was_undisturbed_since(MonoTime time) const {
    return disturbed_at_ + FAILOVER_LASTS < time;
}

}  // namespace mortar::sim
