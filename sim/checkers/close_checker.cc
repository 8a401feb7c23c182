#include "sim/checkers/close_checker.h"

#include <fmt/format.h>

#include "core/client/outcome.h"

namespace mortar::sim {
namespace {

constexpr const char* CALLED_ONCE = "each publish callback is called exactly once, by the close";
constexpr const char* OUTCOME_IS_TRUE = "an outcome that is reported as known is true";

}  // namespace

void CloseChecker::on_returned(std::uint64_t digest, const Result<void>& accepted) {
    if (accepted.ok()) {
        awaited_.insert(digest);
    } else {
        on_failed(messages_.at(digest), accepted.error());
    }
}

void CloseChecker::on_result(std::uint64_t digest, const Result<client::Published>& result) {
    judge(awaited_.erase(digest) == 1, CALLED_ONCE,
          [] { return Seen{"one is called that is not due"}; });
    Message& message = messages_.at(digest);
    if (!result.ok()) return on_failed(message, result.error());
    judge(message.confirmed == result->sequence, OUTCOME_IS_TRUE, [&] {
        return Seen{fmt::format("no broker has confirmed sequence {}", result->sequence.value)};
    });
}

void CloseChecker::on_failed(Message& message, const Error& error) {
    if (client::outcome_of(error) != ErrorOutcome::UNKNOWN) message.denial = error;
    judge_denial(message);
}

void CloseChecker::judge_denial(const Message& message) {
    if (!message.denial) return;
    const Error& denial = *message.denial;
    judge(message.unrefused_count == 0, OUTCOME_IS_TRUE, [&] {
        return Seen{"no broker has refused a PUB that failed with " + denial.to_string()};
    });
}

void CloseChecker::on_closed(MonoTime deadline) {
    const Duration late = clock_.now() - deadline;
    judge(late <= milliseconds(2), "closing ends within its limit",
          [&] { return Seen{fmt::format("it is {} ms late", late.to_ms())}; });
    judge(awaited_.empty(), CALLED_ONCE,
          [&] { return Seen{fmt::format("{} were never called", awaited_.size())}; });
}

void CloseChecker::on_leftovers(std::size_t fiber_count, std::size_t connection_count) {
    judge(fiber_count == 0 && connection_count == 0, "a closed client leaves nothing behind", [&] {
        return Seen{fmt::format("{} fibers and {} connections", fiber_count, connection_count)};
    });
}

void CloseChecker::on_pub(const PubRequest& request) {
    const auto found = messages_.find(request.digest);
    if (found == messages_.end()) return;
    ++found->second.unrefused_count;
    judge_denial(found->second);
}

void CloseChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    const auto found = messages_.find(request.digest);
    if (found != messages_.end()) found->second.confirmed = result.sequence;
}

void CloseChecker::on_pub_error(const PubRequest& request, std::uint16_t code) {
    const auto found = messages_.find(request.digest);
    if (found != messages_.end() && find_error(code)->outcome != ErrorOutcome::UNKNOWN)
        --found->second.unrefused_count;
}

}  // namespace mortar::sim
