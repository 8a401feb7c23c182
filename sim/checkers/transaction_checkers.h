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
inline constexpr int FENCING_CAUSE_CHECKER = 96;

std::unique_ptr<KafkaChecker> make_atomicity_checker(const WorldView& world,
                                                     Violations& violations);
std::unique_ptr<KafkaChecker> make_isolation_checker(const WorldView& world,
                                                     Violations& violations);
std::unique_ptr<KafkaChecker> make_durable_commit_checker(const WorldView& world,
                                                          Violations& violations);
std::unique_ptr<KafkaChecker> make_fencing_checker(const WorldView& world, Violations& violations);
// The term of a healthy leader after the faults have ended, or nothing.
using CalmTerm = std::function<std::optional<BrokerTerm>()>;
std::unique_ptr<KafkaChecker> make_transaction_end_checker(CalmTerm calm_term,
                                                           std::function<MonoTime()> now,
                                                           Violations& violations);
// Only for the built-in workload, because it knows of no operator and no expired id.
std::unique_ptr<KafkaChecker> make_fencing_cause_checker(const WorldView& world,
                                                         Violations& violations);

}  // namespace mortar::sim
