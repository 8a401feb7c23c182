// The checkers of fetching from followers. They are described in follower_checkers.cc and read_index_checker.cc.
#pragma once

#include "core/node/config.h"
#include "sim/base/kafka_checker.h"

namespace mortar::sim {

inline constexpr int FOLLOWER_READS_CHECKER = 160;
inline constexpr int REDIRECTIONS_CHECKER = 161;
inline constexpr int FOLLOWER_RIGHTS_CHECKER = 162;
inline constexpr int READ_CONFIRMATIONS_CHECKER = 163;

class FollowerStanding;
class LogHistory;

// All of it outlives the checkers.
struct FollowerScene {
    const WorldView& view;
    const SimWorld& world;
    LogHistory& history;
    std::shared_ptr<DurableLogs> logs;  // checker 1 keeps them up to date
    FetchFrom source;
};

// 160, 161 and 163.
void add_follower_checkers(std::vector<std::unique_ptr<Checker>>& checkers,
                           const FollowerScene& scene, Violations& violations);
// It keeps the standing up to date.
std::unique_ptr<Checker> make_read_index_checker(const WorldView& world,
                                                 std::shared_ptr<FollowerStanding> standing,
                                                 Violations& violations);

// 162: a revocation holds on followers once it is acknowledged. The holder of the token reports what it got.
class FollowerRightsChecker final : public Checker {
  public:
    explicit FollowerRightsChecker(Violations& violations)
        : Checker(FOLLOWER_RIGHTS_CHECKER, violations) {}

    void on_fetch_after_revocation(const std::string& broker, bool has_records) {
        judge(!has_records, "a fetch that is sent after its token's revocation reads nothing",
              [&] { return Seen{broker + " returns records"}; });
    }
    void on_fetch_across_revocation(const std::string& broker, bool has_late_record) {
        judge(!has_late_record, "a waiting fetch gets nothing that follows its token's revocation",
              [&] { return Seen{broker + " returns a later record"}; });
    }
};

}  // namespace mortar::sim
