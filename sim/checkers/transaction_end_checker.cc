// 94: every transaction ends. Once the faults are over, none holds back a partition for much longer than its timeout. Only the
// time of one healthy leader counts, because a failover can lose the time that had passed.
#include <algorithm>

#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

class TransactionsEnd final : public KafkaChecker {
  public:
    TransactionsEnd(CalmTerm calm_term, std::function<MonoTime()> now, Violations& violations)
        : KafkaChecker(TRANSACTIONS_END_CHECKER, violations),
          calm_term_(std::move(calm_term)),
          now_(std::move(now)) {}

    void on_call_answered(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<TransactionCall>(&any);
        if (call == nullptr || !call->has_succeeded() || call->given.id < 0) return;
        timeouts_[call->given] =
            call->kind == TransactionCall::Kind::INIT ? call->timeout : timeouts_[call->producer];
        timeout_max_ = std::max(timeout_max_, call->timeout);
    }

    void on_transaction_write(KafkaTicks, const KafkaTransaction& transaction,
                              const KafkaTransaction::Write& write) override {
        if (const auto known = timeouts_.find(transaction.producer); known != timeouts_.end())
            timeouts_at_[{write.log, write.first}] = known->second;
    }

    void on_idle() override {
        const std::optional<BrokerTerm> term = calm_term_();
        if (std::exchange(term_, term) != term) held_since_.clear();
    }

    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override {
        on_idle();
        const Place place{fetched.log, fetched.last_stable_offset};
        if (place.second == fetched.high_watermark || !term_) return;
        // The producer of a batch that was not acknowledged is unknown.
        const auto known = timeouts_at_.find(place);
        const Duration timeout = known == timeouts_at_.end() ? timeout_max_ : known->second;
        const MonoTime since = held_since_.try_emplace(place, now_()).first->second;
        judge(now_() - since <= timeout + ABORTED_WITHIN, "every transaction ends", [&] {
            return seen_at_offset(place.first, place.second,
                                  "is in one that has outlasted its timeout");
        });
    }

  private:
    using Place = std::pair<PartitionKey, std::int64_t>;  // a log and an offset
    static constexpr Duration ABORTED_WITHIN = seconds(2);

    CalmTerm calm_term_;
    std::function<MonoTime()> now_;
    std::optional<BrokerTerm> term_;
    std::map<kafka_wire::Producer, Duration> timeouts_;
    std::map<Place, Duration> timeouts_at_;
    Duration timeout_max_;
    std::map<Place, MonoTime> held_since_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_transaction_end_checker(CalmTerm calm_term,
                                                           std::function<MonoTime()> now,
                                                           Violations& violations) {
    return std::make_unique<TransactionsEnd>(std::move(calm_term), std::move(now), violations);
}

}  // namespace mortar::sim
