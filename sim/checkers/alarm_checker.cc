// 24: a broker reports damage only where a disk has lost what it had synced.
// Peers repair what a broker takes for damaged, so no other checker sees a crash that it does not recover from. Yet such a copy
// counts for nothing in an election, and an operator is told to replace a sound disk.
#include <fmt/format.h>

#include "sim/checkers/checkers.h"

namespace mortar::sim {
namespace {

// The first TOPIC/PARTITION in an alarm's text, which may be part of a path.
std::optional<PartitionKey> log_named_in(std::string_view detail) {
    constexpr std::string_view DIGITS = "0123456789";
    for (std::size_t at = detail.find_first_of(DIGITS); at != std::string_view::npos;) {
        const std::size_t slash = detail.find_first_not_of(DIGITS, at);
        if (slash == std::string_view::npos) break;
        const std::size_t end = detail.find_first_not_of(DIGITS, slash + 1);
        if (const auto log = log_of_folder("topics/" + std::string(detail.substr(at, end - at))))
            return log;
        at = detail.find_first_of(DIGITS, slash);
    }
    return std::nullopt;
}

class NoFalseAlarm : public Checker {
  public:
    NoFalseAlarm(const WorldView& world, Violations& violations)
        : Checker(24, violations), world_(world) {}

    void on_log_removed(std::size_t broker, PartitionKey log) override {
        removed_.emplace(broker, log);
    }
    // A log that was only in the journal is removed without a rename.
    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::FLUSHED) {
            for (const peer::FlushedLog& each : frame.as<peer::Flushed>().logs) {
                if (each.log != METADATA_LOG) written_.insert(each.log);
            }
        }
        if (!world_.applied) return;
        const MutationId applied = world_.applied(frame.from);
        if (std::exchange(applied_[frame.from], applied) == applied) return;
        for (const PartitionKey log : written_) {
            if (world_.has_deleted(frame.from, log)) removed_.emplace(frame.from, log);
        }
    }
    void on_alarm(std::size_t broker, Alarm alarm, std::string_view detail) override {
        const auto seen = [&] {
            return Seen{fmt::format("broker{} says {} {}", broker + 1, alarm_name(alarm), detail)};
        };
        if (is_torn_tail(alarm)) {
            judge(may_be_torn(broker, alarm, detail),
                  "a log has a torn tail only if a crash or a disk fault has interrupted a write "
                  "to it",
                  seen);
        } else if (is_divergence(alarm)) {
            judge(false, "no broker finds that the copies of a log have diverged", seen);
        } else if (alarm == Alarm::LEDGER_NOT_MOVED) {
            judge(false, "a broker can decode every cursor that it encodes", seen);
        } else {
            judge(has_cause(broker, alarm, detail),
                  "a broker reports damage only when its disk has lost what was synced", seen);
        }
    }

  private:
    // Recovery may leave a torn tail in place, and report it at each start.
    bool may_be_torn(std::size_t broker, Alarm alarm, std::string_view detail) {
        const std::optional<PartitionKey> log = log_named_in(detail);
        const std::string directory =
            alarm == Alarm::JOURNAL_TAIL_TORN ? "journal"
            : alarm == Alarm::METADATA_TAIL_TORN || !log
                ? "metadata"
                : partition_folder(log->topic_id.value, log->partition.value);
        const auto tail = std::pair(broker, directory);
        if (world_.has_unfinished_write(broker, directory) || has_cause(broker, alarm, detail))
            torn_.insert(tail);
        return torn_.contains(tail);
    }

    bool has_cause(std::size_t broker, Alarm alarm, std::string_view detail) const {
        const Corruptions& corrupt = world_.corruptions;
        for (const std::string_view directory : {"journal", "metadata"}) {
            if (alarm_name(alarm).starts_with(directory))
                return corrupt.has_file(broker, directory);
        }
        const std::optional<PartitionKey> log = log_named_in(detail);
        if (!log) return corrupt.has_file(broker);
        // The manifest speaks for every log, and only the metadata can tell a deleted log from a lost one.
        return corrupt.affects(broker, *log) || corrupt.has_file(broker, "journal/manifest") ||
               (removed_.contains({broker, *log}) && corrupt.affects(broker, METADATA_LOG));
    }

    const WorldView& world_;
    std::set<PartitionKey> written_;
    std::map<std::size_t, MutationId> applied_;  // by broker
    std::set<std::pair<std::size_t, PartitionKey>> removed_;
    std::set<std::pair<std::size_t, std::string>> torn_;  // by broker and directory
};

}  // namespace

std::unique_ptr<Checker> make_alarm_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<NoFalseAlarm>(world, violations);
}

}  // namespace mortar::sim
