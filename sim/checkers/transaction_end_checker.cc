// 94: every transaction ends. Once the faults are over, none holds back a partition for much longer than the longest timeout
// that any producer has asked for, whether or not its records were acknowledged.
#include <algorithm>

#include "sim/base/phases.h"
#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

class TransactionsEnd final : public KafkaChecker {
  public:
    TransactionsEnd(std::function<Duration()> calm_for, Violations& violations)
        : KafkaChecker(TRANSACTIONS_END_CHECKER, violations), calm_for_(std::move(calm_for)) {}

    void on_transaction_timeout(Duration timeout) override {
        timeout_max_ = std::max(timeout_max_, timeout);
    }

    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override {
        const std::int64_t stable = fetched.last_stable_offset;
        if (stable == fetched.high_watermark) return;
        const Duration now = calm_for_();
        const Duration since = held_since_.try_emplace({fetched.log, stable}, now).first->second;
        judge(now - since <= timeout_max_ + HEALED_SERVICE_WITHIN, "every transaction ends", [&] {
            return seen_at_offset(fetched.log, stable, "is in one that has outlasted its timeout");
        });
    }

  private:
    std::function<Duration()> calm_for_;
    Duration timeout_max_;
    std::map<std::pair<PartitionKey, std::int64_t>, Duration> held_since_;  // by stable offset
};

}  // namespace

std::unique_ptr<KafkaChecker> make_transaction_end_checker(std::function<Duration()> calm_for,
                                                           Violations& violations) {
    return std::make_unique<TransactionsEnd>(std::move(calm_for), violations);
}

}  // namespace mortar::sim
