// KafkaEpisode: what the simulated Kafka producers and consumers have in common.
// Shape:  they use a topic of their own and the first topic of the native workload, whose groups, retention and readers
//         therefore meet Kafka records. Unlike other episodes they keep their topic, so that the end of the run checks it.
// Errors: a step that fails is repeated on new connections, unless no fault can explain the error.
#pragma once

#include "sim/base/kafka_calls.h"
#include "sim/workload/episode.h"
#include "sim/workload/kafka_route.h"

namespace mortar::sim {

inline constexpr const char* KAFKA_TOPIC = "kafka";

// What the Kafka clients of a run tell each other.
struct KafkaProgress {
    bool has_topic = false;
    std::size_t producing_count = 0;
    std::map<KafkaPartition, std::int64_t> acked_ends;
    // The group has processed all records before it, or retention has removed them.
    std::map<KafkaPartition, std::int64_t> consumed_ends;
    bool is_drained = false;  // the group has committed all acked_ends, which are final
};

class KafkaEpisode : public Episode {
  public:
    KafkaEpisode(RunState& state, const std::string& name, std::shared_ptr<KafkaProgress> progress);

  protected:
    static Result<void> check(const char* api, kafka_wire::Code error) {
        return check_kafka_error(api, error);
    }
    // Repeats the step until it returns true. Fails if that takes too long after the faults.
    Result<void> repeat(Fiber& fiber, const char* goal, const std::function<Result<bool>()>& step);
    // Called after a step has failed.
    virtual void disconnect() { leader_.close(); }

    // Opens leader_ unless it is open.
    Result<void> find_leader(Fiber& fiber);

    std::shared_ptr<KafkaProgress> progress_;
    std::vector<KafkaPartition> partitions_;  // of both topics
    KafkaRoute route_;
    KafkaConnection leader_{node_, rng_};

  private:
    Result<void> create_kafka_topic(Fiber& fiber);
};

std::unique_ptr<Episode> make_kafka_producer(RunState& state, std::size_t index,
                                             std::shared_ptr<KafkaProgress> progress);
std::unique_ptr<Episode> make_kafka_consumer(RunState& state, std::size_t index,
                                             std::shared_ptr<KafkaProgress> progress);
std::unique_ptr<Episode> make_overload_episode(RunState& state,
                                               std::shared_ptr<KafkaProgress> progress);

}  // namespace mortar::sim
