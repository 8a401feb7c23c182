#include "sim/checkers/poison_checker.h"

#include <fmt/format.h>

#include "core/base/assert.h"

namespace mortar::sim {
namespace {

constexpr const char* POISON_DIES =
    "a poison message becomes a dead letter, and the messages behind it flow";

}  // namespace

void PoisonChecker::begin_round(Round round) {
    round_ = std::move(round);
    handled_.clear();
    failure_count_ = 0;
    state_ = {};
}

std::uint64_t PoisonChecker::on_failed(Sequence sequence) {
    handled_.insert(sequence);
    return ++failure_count_;
}

void PoisonChecker::end_round() {
    judge(state_.dead > 0, POISON_DIES, [this] { return seen(); });
    if (!round_.is_healed) return;
    MORTAR_SOMETIMES(true, "checker: the failures of a poison message are counted");
    judge(state_.dead == 1 && failure_count_ >= round_.failure_count,
          "an explicit close counts as no failure", [this] { return seen(); });
    judge(failure_count_ <= round_.failure_count, "each failure of a handler counts",
          [this] { return seen(); });
}

// The library may also NACK a message that was handled, if the broker has refused its ACK.
void PoisonChecker::on_consumer_request(ConnId, const ConsumerRequest& request) {
    if (request.kind != ConsumerRequest::Kind::NACK || request.where.group != round_.group ||
        is_settled())
        return;
    judge(handled_.contains(request.sequence),
          "only a message that reached a handler counts as failed", [&] {
              return Seen{
                  fmt::format("{}: sequence {} is NACKed", round_.group, request.sequence.value),
                  {request.where.key, request.sequence.value, round_.group}};
          });
}

void PoisonChecker::on_group_view(const GroupView& view) {
    if (view.group == round_.group && !view.partitions.empty() && !is_settled())
        state_ = view.partitions.front();
}

void PoisonChecker::on_idle() {
    if (is_settled()) return;
    judge(clock_.now() <= round_.deadline, POISON_DIES, [this] { return seen(); });
}

Seen PoisonChecker::seen() const {
    return {fmt::format("{}: of {} messages, {} are acknowledged and {} dead; the handler has "
                        "failed {} times, and {} are allowed",
                        round_.group, round_.message_count, state_.acknowledged, state_.dead,
                        failure_count_, round_.failure_count),
            {.group = round_.group}};
}

}  // namespace mortar::sim
