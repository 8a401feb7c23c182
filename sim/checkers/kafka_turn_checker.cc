// 79: under overload, connections take turns by bytes. While a batch waits, each other connection gets about as many bytes
// appended as that batch has. The checker watches one partition, whose producers each have one request in flight.
#include <fmt/format.h>

#include <algorithm>

#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class ConnectionsTakeTurns final : public KafkaChecker {
  public:
    ConnectionsTakeTurns(KafkaPartition partition, Violations& violations)
        : KafkaChecker(KAFKA_TURNS_CHECKER, violations), partition_(std::move(partition)) {}

    void on_call_answered(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<BatchCall>(&any);
        if (call == nullptr || call->first_partition != partition_) return;
        std::map<ConnId, std::vector<std::size_t>> passing;
        for (auto at = stored_.rbegin(); at != stored_.rend() && (*at)->answer > call->arrival;
             ++at) {
            if ((*at)->arrival > call->arrival && (*at)->term == call->term)
                passing[(*at)->conn].push_back((*at)->bytes);
        }
        for (auto& entry : passing)
            judge_share(*call, entry.second);
        if (call->has_succeeded()) stored_.push_back(call);
    }

  private:
    // One batch may exceed the share, and one may be answered first although it was appended later.
    static constexpr std::size_t EXTRA_BATCH_COUNT = 2;

    void judge_share(const BatchCall& waiting, std::vector<std::size_t>& sizes) {
        std::ranges::sort(sizes);
        std::size_t bytes = 0;
        for (std::size_t i = 0; i + EXTRA_BATCH_COUNT < sizes.size(); ++i)
            bytes += sizes[i];
        judge(bytes <= waiting.bytes, "connections take turns by bytes", [&] {
            return Seen{fmt::format("{} batches of one connection pass a batch of {} bytes",
                                    sizes.size(), waiting.bytes)};
        });
    }

    KafkaPartition partition_;
    std::vector<const BatchCall*> stored_;  // in the order of their responses
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_turn_checker(KafkaPartition partition,
                                                      Violations& violations) {
    return std::make_unique<ConnectionsTakeTurns>(std::move(partition), violations);
}

}  // namespace mortar::sim
