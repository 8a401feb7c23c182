// Creates the checkers of transactions. Each is described in its source file. They need nothing from the clients but their
// requests, so they also check those of `sim serve`.
#pragma once

#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {

inline constexpr int ATOMIC_TRANSACTIONS_CHECKER = 90;
inline constexpr int COMMITTED_READS_CHECKER = 91;
inline constexpr int DURABLE_COMMITS_CHECKER = 92;
inline constexpr int FENCED_PRODUCERS_CHECKER = 93;
inline constexpr int TRANSACTIONS_END_CHECKER = 94;
inline constexpr int EXACTLY_ONCE_CHECKER = 95;

std::unique_ptr<KafkaChecker> make_atomicity_checker(const WorldView& world,
                                                     Violations& violations);
std::unique_ptr<KafkaChecker> make_isolation_checker(const WorldView& world,
                                                     Violations& violations);
std::unique_ptr<KafkaChecker> make_durable_commit_checker(const WorldView& world,
                                                          Violations& violations);
std::unique_ptr<KafkaChecker> make_fencing_checker(const WorldView& world, Violations& violations);
// calm_for: the time since the faults have ended, or zero.
std::unique_ptr<KafkaChecker> make_transaction_end_checker(std::function<Duration()> calm_for,
                                                           Violations& violations);

}  // namespace mortar::sim
