// 93: no producer id and epoch are given to two producers, and a producer cannot write once its successor has its own.
#include <fmt/format.h>

#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

class ProducersFenced final : public KafkaChecker {
  public:
    using Producer = kafka_wire::Producer;

    ProducersFenced(const WorldView& world, Violations& violations)
        : KafkaChecker(FENCED_PRODUCERS_CHECKER, violations), world_(world) {}

    void on_epoch_given(KafkaTicks ticks, const std::string& transactional_id, Producer previous,
                        Producer given) override {
        const auto [grant, is_new] = grants_.try_emplace(given, Grant{previous, ticks.answered});
        judge(is_new || (previous.id >= 0 && grant->second.previous == previous),
              "an epoch is given again only to the producer that repeats its request", [&] {
                  return Seen{fmt::format("{} gets producer id {} and epoch {} twice",
                                          transactional_id, given.id, given.producer_epoch)};
              });
        if (!is_new) return;
        std::vector<Producer>& unfenced = unfenced_[transactional_id];
        std::erase_if(unfenced, [&](Producer other) {
            // A retry returns an epoch that may be older than its request.
            const bool is_older = other.id == given.id ? other.producer_epoch < given.producer_epoch
                                  : previous.id >= 0   ? other == previous
                                                       : grants_[other].given_at < ticks.asked;
            if (is_older) grants_[other].fenced_at = ticks.answered;
            return is_older;
        });
        unfenced.push_back(given);
    }

    // A deposed leader that still believes in its lease acknowledges a retry of a stored batch.
    void on_transaction_write(KafkaTicks ticks, const KafkaTransaction& transaction,
                              const KafkaTransaction::Write& write) override {
        const auto grant = grants_.find(transaction.producer);
        judge(grant != grants_.end() &&
                  (ticks.asked < grant->second.fenced_at || !world_.clocks_keep_margin),
              "a fenced producer cannot write",
              [&] { return seen_at_offset(write.log, write.first, "is acknowledged to one"); });
    }

  private:
    // The times are ticks.
    struct Grant {
        Producer previous;
        std::uint64_t given_at = 0;
        std::uint64_t fenced_at = UINT64_MAX;
    };

    const WorldView& world_;
    std::map<Producer, Grant> grants_;
    std::map<std::string, std::vector<Producer>> unfenced_;  // by transactional id
};

}  // namespace

std::unique_ptr<KafkaChecker> make_fencing_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<ProducersFenced>(world, violations);
}

}  // namespace mortar::sim
