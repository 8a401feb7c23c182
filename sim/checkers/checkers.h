// Creates the checkers that need nothing but the events and a view of the world.
#pragma once

#include <memory>
#include <vector>

#include "sim/base/checker.h"

namespace mortar::sim {

class LogHistory;

// All wire and log checkers; liveness (13), determinism (16) and replaced files (17) are judged by the run itself.
std::vector<std::unique_ptr<Checker>> make_checkers(const WorldView& world, Violations& violations,
                                                    std::shared_ptr<DurableLogs> logs = nullptr);
// Those of several brokers: 7 and 9.
std::vector<std::unique_ptr<Checker>> make_replica_checkers(const WorldView& world,
                                                            Violations& violations);
// Those of several brokers whose frames to each other are seen: 21, 22 and 36.
std::vector<std::unique_ptr<Checker>> make_election_checkers(const WorldView& world,
                                                             Violations& violations);
std::unique_ptr<Checker> make_commit_checker(const WorldView& world, Violations& violations);
// 25, for several brokers too.
std::unique_ptr<Checker> make_vote_checker(const WorldView& world, Violations& violations);
// 20, which is among those of make_checkers. logs: checker 1 keeps them up to date.
std::unique_ptr<Checker> make_claim_checker(const WorldView& world,
                                            std::shared_ptr<DurableLogs> logs,
                                            Violations& violations);
// Among them too: those of consumers, and 24.
std::vector<std::unique_ptr<Checker>> make_delivery_checkers(const WorldView& world,
                                                             Violations& violations);
std::unique_ptr<Checker> make_alarm_checker(const WorldView& world, Violations& violations);
// And those of wire version 2: 31, 32 and 33.
std::unique_ptr<Checker> make_properties_checker(Violations& violations);
std::unique_ptr<Checker> make_query_checker(const WorldView& world,
                                            std::shared_ptr<DurableLogs> logs,
                                            Violations& violations);
std::unique_ptr<Checker> make_seek_checker(const WorldView& world, Violations& violations);

// 47.
std::unique_ptr<Checker> make_window_checker(const WorldView& world, LogHistory& history,
                                             Violations& violations);
// 131. The world must have members.
std::unique_ptr<Checker> make_step_checker(const WorldView& world, Duration step_interval,
                                           Violations& violations);
// 44.
std::unique_ptr<Checker> make_boundary_checker(const WorldView& world, Violations& violations);

}  // namespace mortar::sim
