#include "sim/checkers/model_checker.h"

#include <algorithm>
#include <deque>

#include "sim/checkers/queue_checkers.h"
#include "sim/observe/delivery_tap.h"

namespace mortar::sim {
namespace {

model::Settings model_settings(const Params& params) {
    return {
        .lease = static_cast<model::Time>(params["lease_ms"]) * model::MILLISECOND,
        .poll_max_wait = static_cast<model::Time>(params["poll_max_wait_ms"]) * model::MILLISECOND,
        .max_attempts = params["max_attempts"],
        .default_credit_count = params["default_credit"],
        .unsettled_max = params["unsettled_max"],
        .members_max = group_member_limit(params)};
}

// 27: every MSG, NOTICE and response to a consumer is the one that the guarantees G, C, D and L call for, at the right time.
class DeliveryModel : public Checker {
  public:
    DeliveryModel(const std::vector<std::unique_ptr<BrokerNode>>& brokers, const Params& params,
                  WorldView& world, QueueCheckers& queues, bool has_outside_clients,
                  Violations& violations)
        : Checker(27, violations),
          shared_{model_settings(params),
                  {},
                  DurableLedger(world),
                  [this](const char* rule, Seen seen) {
                      judge(false, rule, [&seen] { return std::move(seen); });
                  },
                  world,
                  queues,
                  has_outside_clients} {
        for (const auto& broker : brokers)
            broker->delivery_observer = &taps_.emplace_back(*broker, shared_);
    }

    void on_disk_replaced(std::size_t broker) override { shared_.ledger.on_disk_replaced(broker); }

    void on_query(const Query& query) override {
        if (const auto* seek = std::get_if<wire::Seek>(&query.request))
            shared_.history.sought.insert(seek->group);
    }

    void on_idle() override {
        std::uint64_t total = 0;
        for (DeliveryTap& tap : taps_) {
            if (model::TermModel* term = tap.term()) term->check_timers();
            if (model::QueueModel* queues = tap.queues()) queues->check_timers();
            total += tap.check_count();
        }
        add_checks(total - std::exchange(counted_, total));
        if (const std::optional<Seen> wrong = shared_.ledger.take_wrong_cursor())
            judge(false, "D1, D4, W2: a cursor holds every entry before it",
                  [&] { return *wrong; });
    }

    void on_group_view(const GroupView& view) override {
        check_queue_status(view);
        if (shared_.world.queue_groups.contains(view.group_id)) return;
        for (DeliveryTap& tap : taps_) {
            model::TermModel* term = tap.term();
            if (term == nullptr || term->context().leader_epoch() != view.leader_epoch.value)
                continue;
            for (const Delivery::PartitionState& state : view.partitions) {
                const model::PartitionModel* partition =
                    term->find_partition(view.group_id.value, state.partition.value);
                if (partition == nullptr) return;
                partition->check_status(status_of(state));
            }
        }
    }

  private:
    static model::Status status_of(const Delivery::PartitionState& state) {
        return {state.ack_floor.value,
                state.next_first.value,
                state.in_flight,
                state.waiting_retry + state.delayed + state.ready,
                state.unsettled,
                state.acknowledged,
                state.dead,
                state.parked,
                state.skipped};
    }

    void check_queue_status(const GroupView& view) {
        for (DeliveryTap& tap : taps_) {
            model::QueueModel* queues = tap.queues();
            if (queues == nullptr || queues->context().leader_epoch() != view.leader_epoch.value)
                continue;
            for (const Delivery::PartitionState& state : view.partitions) {
                if (const model::QueuePartition* partition =
                        queues->find_partition(view.group_id.value, state.partition.value))
                    partition->check_status(status_of(state));
            }
        }
    }

    DeliveryTap::Shared shared_;
    std::deque<DeliveryTap> taps_;  // by broker
    std::uint64_t counted_ = 0;
};

}  // namespace

std::unique_ptr<Checker> make_model_checker(const std::vector<std::unique_ptr<BrokerNode>>& brokers,
                                            const Params& params, WorldView& world,
                                            QueueCheckers& queues, bool has_outside_clients,
                                            Violations& violations) {
    return std::make_unique<DeliveryModel>(brokers, params, world, queues, has_outside_clients,
                                           violations);
}

}  // namespace mortar::sim
