// 96: a transactional producer is fenced, and its transaction aborted, only for a cause that the observer has seen. The causes are
// a new process with its id, its own request for the next epoch, and a transaction that has been open for its whole timeout.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

class FencingHasACause final : public KafkaChecker {
  public:
    FencingHasACause(const WorldView& world, Violations& violations)
        : KafkaChecker(FENCING_CAUSE_CHECKER, violations), world_(world) {}

    void on_call_arrived(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<TransactionCall>(&any);
        if (call == nullptr) return;
        if (call->producer.id < 0) return starts_[call->transactional_id].push_back(call);
        Epoch& epoch = epochs_[call->producer];
        if (call->raises_epoch) epoch.endings.push_back(call);
        if (call->kind == Kind::WRITE) epoch.writes.push_back(call);
        if (call->kind == Kind::WRITE) epoch.began_at = std::min(epoch.began_at, call->sent_at);
        for (Epoch* older = epoch.previous; older != nullptr && !older->is_given_up;
             older = older->previous)
            older->is_given_up = true;
    }

    void on_call_answered(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<TransactionCall>(&any);
        if (call == nullptr) return;
        if (call->has_succeeded()) return on_success(*call);
        if (call->error != kafka_wire::PRODUCER_FENCED &&
            call->error != kafka_wire::INVALID_PRODUCER_EPOCH &&
            call->error != kafka_wire::INVALID_PRODUCER_ID_MAPPING)
            return;
        judge(has_cause(*call) || !world_.clocks_keep_margin,
              "a producer is fenced only by its successor or its timeout", [&] {
                  const Epoch& epoch = epochs_[call->producer];
                  const Duration age = call->answered_at - std::min(epoch.began_at, call->sent_at);
                  return Seen{fmt::format(
                      "{} gets error {} in epoch {}, after {} ms of a timeout of {} ms",
                      call->transactional_id, call->error, call->producer.producer_epoch,
                      age.to_ms(), epoch.timeout.to_ms())};
              });
    }

  private:
    using Kind = TransactionCall::Kind;
    using Calls = std::vector<const TransactionCall*>;
    struct Epoch {
        const TransactionCall* grant = nullptr;  // the first request that was answered with it
        Epoch* previous = nullptr;
        Duration timeout;
        MonoTime began_at = NEVER;  // its current transaction did not begin earlier
        Calls writes;               // since its last transaction ended
        Calls endings;              // that ask for the next epoch
        bool is_given_up = false;   // its producer has used a later one
        bool may_have_timed_out = false;
    };

    void on_success(const TransactionCall& call) {
        if (call.kind == Kind::WRITE) return;
        Epoch* const current = call.producer.id < 0 ? nullptr : &epochs_[call.producer];
        if (call.given.id >= 0 && epochs_[call.given].grant == nullptr) {
            Epoch& next = epochs_[call.given];
            next.grant = &call;
            next.previous = current;
            next.timeout =
                call.kind == Kind::INIT || current == nullptr ? call.timeout : current->timeout;
        }
        if (current != nullptr && call.kind != Kind::INIT) on_ended(*current, call);
    }

    // In the older protocol the next transaction has the same epoch, and an abandoned request can begin it.
    static void on_ended(Epoch& epoch, const TransactionCall& end) {
        MORTAR_SOMETIMES(end.kind == Kind::COMMIT, "transaction: it commits");
        const auto is_of_earlier_term = [&end](const TransactionCall* write) {
            return write->has_succeeded() && write->term != end.term;
        };
        MORTAR_SOMETIMES(
            end.kind == Kind::COMMIT && std::ranges::any_of(epoch.writes, is_of_earlier_term),
            "transaction: it commits under a later leader");
        if (end.kind == Kind::ABORT && has_timed_out(epoch, end)) epoch.may_have_timed_out = true;
        std::erase_if(epoch.writes,
                      [&end](const TransactionCall* write) { return !write->may_follow(end); });
        epoch.began_at = epoch.writes.empty() ? NEVER : end.sent_at;
    }

    static bool has_timed_out(const Epoch& epoch, const TransactionCall& call) {
        return epoch.began_at != NEVER &&
               on_fastest_clock(call.answered_at - epoch.began_at) >= epoch.timeout;
    }

    bool has_cause(const TransactionCall& call) {
        const Epoch& epoch = epochs_[call.producer];
        if (epoch.grant == nullptr) return false;
        // Only a request that is repeated gets its earlier result.
        const auto is_other = [&call](const TransactionCall* ending) {
            return ending->kind != call.kind;
        };
        if (epoch.is_given_up || std::ranges::any_of(epoch.endings, is_other)) return true;
        // After a timeout, the producer may still ask for a new epoch.
        if (call.kind != Kind::INIT && (epoch.may_have_timed_out || has_timed_out(epoch, call)))
            return true;
        const TransactionCall* start = epoch.grant;
        for (const Epoch* older = epoch.previous; older != nullptr && older->grant != nullptr;
             older = older->previous)
            start = older->grant;
        return std::ranges::any_of(starts_[call.transactional_id],
                                   [start](const TransactionCall* other) {
                                       return other != start && other->may_follow(*start);
                                   });
    }

    const WorldView& world_;
    std::map<kafka_wire::Producer, Epoch> epochs_;
    std::map<std::string, Calls> starts_;  // the INITs of new processes, by transactional id
};

}  // namespace

std::unique_ptr<KafkaChecker> make_fencing_cause_checker(const WorldView& world,
                                                         Violations& violations) {
    return std::make_unique<FencingHasACause>(world, violations);
}

}  // namespace mortar::sim
