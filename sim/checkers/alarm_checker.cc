// 24: a broker reports damage only where a disk has lost what it had synced.
// Peers repair what a broker takes for damaged, so no other checker sees a crash that it does not recover from. Yet such a copy
// counts for nothing in an election, and an operator is told to replace a sound disk.
#include <fmt/format.h>

#include <algorithm>

#include "sim/checkers/checker.h"

namespace mortar::sim {
namespace {

constexpr std::string_view EVENTS_OF_DAMAGE[] = {
    "log_damaged",           "log_lost_records",       "metadata_durable_mark_damaged",
    "metadata_lost_its_end", "metadata_quarantined",   "metadata_snapshot_damaged",
    "partition_quarantined", "producer_windows_ahead", "producer_windows_damaged"};
constexpr std::string_view EVENTS_OF_DIVERGENCE[] = {"follower_is_ahead",
                                                     "metadata_mutation_does_not_fit"};

class NoFalseAlarm : public Checker {
  public:
    explicit NoFalseAlarm(Violations& violations) : Checker(24, violations) {}

    void on_rot(std::size_t broker) override { rotted_.insert(broker); }
    void on_disk_replaced(std::size_t broker) override { rotted_.erase(broker); }
    void on_alarm(std::size_t broker, std::string_view line) override {
        const std::string_view event = line.substr(0, line.find(' '));
        const auto seen = [&] {
            return Seen{
                fmt::format("broker{} says {}", broker + 1, line.substr(0, line.find(" advice=")))};
        };
        judge(std::ranges::count(EVENTS_OF_DAMAGE, event) == 0 || rotted_.contains(broker),
              "a broker reports damage only when its disk has lost what was synced", seen);
        judge(std::ranges::count(EVENTS_OF_DIVERGENCE, event) == 0 &&
                  !has(line, "the copies part at"),
              "no broker finds that the copies of a log have diverged", seen);
    }

  private:
    static bool has(std::string_view line, std::string_view part) {
        return line.find(part) != std::string_view::npos;
    }

    std::set<std::size_t> rotted_;  // brokers, since their disks are new
};

}  // namespace

std::unique_ptr<Checker> make_alarm_checker(Violations& violations) {
    return std::make_unique<NoFalseAlarm>(violations);
}

}  // namespace mortar::sim
