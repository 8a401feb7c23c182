// 24: a broker reports damage only where a disk has lost what it had synced.
// Peers repair what a broker takes for damaged, so no other checker sees a crash that it does not recover from. Yet such a copy
// counts for nothing in an election, and an operator is told to replace a sound disk.
#include <fmt/format.h>

#include "sim/checkers/checkers.h"

namespace mortar::sim {
namespace {

class NoFalseAlarm : public Checker {
  public:
    explicit NoFalseAlarm(Violations& violations) : Checker(24, violations) {}

    void on_rot(std::size_t broker) override { rotted_.insert(broker); }
    void on_disk_replaced(std::size_t broker) override { rotted_.erase(broker); }
    void on_alarm(std::size_t broker, Alarm alarm, std::string_view detail) override {
        if (is_torn_tail(alarm)) return;
        const auto seen = [&] {
            return Seen{fmt::format("broker{} says {} {}", broker + 1, alarm_name(alarm), detail)};
        };
        if (is_divergence(alarm)) {
            judge(false, "no broker finds that the copies of a log have diverged", seen);
        } else if (alarm == Alarm::LEDGER_NOT_MOVED) {
            judge(false, "a broker can decode every cursor that it encodes", seen);
        } else {
            judge(rotted_.contains(broker),
                  "a broker reports damage only when its disk has lost what was synced", seen);
        }
    }

  private:
    std::set<std::size_t> rotted_;  // brokers, since their disks are new
};

}  // namespace

std::unique_ptr<Checker> make_alarm_checker(Violations& violations) {
    return std::make_unique<NoFalseAlarm>(violations);
}

}  // namespace mortar::sim
