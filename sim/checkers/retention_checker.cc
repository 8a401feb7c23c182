#include "sim/checkers/retention_checker.h"

#include <fmt/format.h>

#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

// The `clock` nemesis makes no clock faster than this.
constexpr std::int64_t FASTEST_CLOCK_PERCENT = 105;

}  // namespace

void RetentionChecker::on_alter(const std::string& topic, const RetentionPolicy& policy) {
    Asked& asked = asked_[topic];
    asked.max_age_ms = policy.max_age_ms;
    asked.has_other_reason = asked.has_other_reason || policy.max_bytes > 0 || policy.when_settled;
    asked.drops_unsettled = asked.drops_unsettled || policy.drops_unsettled;
}

void RetentionChecker::on_purge(const std::string& topic, bool drops_unsettled) {
    asked_[topic].has_other_reason = true;
    asked_[topic].drops_unsettled = asked_[topic].drops_unsettled || drops_unsettled;
}

void RetentionChecker::on_pub(const PubRequest& request) {
    first_sent_.try_emplace(request.digest, clock_.now());
}

void RetentionChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    published_.try_emplace({request.asked, result.sequence}, first_sent_.at(request.digest));
}

void RetentionChecker::on_trim_committed(const std::string& topic, PartitionKey log,
                                         Sequence through) {
    const Asked& asked = asked_[topic];
    judge(asked.max_age_ms > 0 || asked.has_other_reason,
          "a topic without a policy keeps everything", [&] {
              return Seen{fmt::format("{} is trimmed through {}", name_of(log), through.value),
                          about(log, through.value)};
          });
    const auto published = published_.find({log, through});
    if (asked.has_other_reason || !world_.clocks_keep_margin || published == published_.end())
        return;
    const std::int64_t age_ms = (clock_.now() - published->second).to_ms();
    judge(age_ms * FASTEST_CLOCK_PERCENT / 100 >= static_cast<std::int64_t>(asked.max_age_ms),
          "no message is removed before its age limit", [&] {
              return Seen{
                  fmt::format("{} sequence {} is {} ms old", name_of(log), through.value, age_ms),
                  about(log, through.value)};
          });
}

void RetentionChecker::on_log_trimmed(std::size_t broker, PartitionKey log, Sequence through) {
    const Sequence committed = world_.trimmed_through(log);
    judge(through <= committed, "a broker removes records only after that is committed", [&] {
        return Seen{fmt::format("broker{} trims {} through {}; committed is {}", broker + 1,
                                name_of(log), through.value, committed.value),
                    about(log, through.value)};
    });
}

void RetentionChecker::on_group_view(const GroupView& view) {
    for (const Delivery::PartitionState& state : view.partitions) {
        if (state.next_first == Sequence(0)) continue;  // its ledger was never read
        const GroupPartition where{view.group, {view.topic_id, state.partition}};
        const Sequence trimmed = view.trimmed.at(state.partition.value);
        judge(state.ack_floor >= trimmed,
              "a message is removed only after every group has settled it", [&] {
                  return Seen{fmt::format("{}: ack_floor {}, trimmed through {}", name_of(where),
                                          state.ack_floor.value, trimmed.value),
                              about(where, trimmed.value)};
              });
        judge(state.expired == 0 || asked_[view.topic].drops_unsettled,
              "unsettled messages expire only where the operator allows it", [&] {
                  return Seen{fmt::format("{}: {} expired", name_of(where), state.expired),
                              about(where)};
              });
    }
}

}  // namespace mortar::sim
