// Creates the checkers of the Kafka listener. Each is described in its source file.
#pragma once

#include "sim/base/kafka_checker.h"

namespace mortar::sim {

inline constexpr int KAFKA_RECORDS_CHECKER = 70;
inline constexpr int KAFKA_BATCHES_CHECKER = 71;
inline constexpr int KAFKA_FETCHES_CHECKER = 72;
inline constexpr int KAFKA_OFFSETS_CHECKER = 73;
inline constexpr int KAFKA_GENERATIONS_CHECKER = 74;
inline constexpr int KAFKA_BYTES_CHECKER = 75;
inline constexpr int KAFKA_MEMBERS_CHECKER = 78;
inline constexpr int KAFKA_TURNS_CHECKER = 79;
inline constexpr int KAFKA_HOLDS_CHECKER = 81;

// Nobody deletes it.
inline constexpr const char* KAFKA_WORKLOAD_GROUP = "kafka-group";

std::unique_ptr<KafkaChecker> make_kafka_record_checker(const WorldView& world,
                                                        Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_batch_checker(const WorldView& world,
                                                       Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_fetch_checker(const WorldView& world,
                                                       Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_offset_checker(const WorldView& world,
                                                        Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_generation_checker(Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_bytes_checker(const WorldView& world,
                                                       Violations& violations);
// Whether a limit or a purge may remove that message although a group still needs it.
using MayDrop = std::function<bool(const std::string& topic, PartitionKey, Sequence)>;
std::unique_ptr<KafkaChecker> make_kafka_hold_checker(const WorldView& world, MayDrop may_drop,
                                                      Violations& violations);
// Only for the built-in workload, because it knows of no administrator and no cooperative member.
std::unique_ptr<KafkaChecker> make_kafka_member_checker(const WorldView& world,
                                                        Violations& violations);
std::unique_ptr<KafkaChecker> make_kafka_turn_checker(KafkaPartition partition,
                                                      Violations& violations);

// "partition 3/0 offset 17 <what>"
inline Seen seen_at_offset(PartitionKey log, std::int64_t offset, const std::string& what) {
    return {"partition " + std::to_string(log.topic_id.value) + "/" +
                std::to_string(log.partition.value) + " offset " + std::to_string(offset) + " " +
                what,
            {log, static_cast<std::uint64_t>(offset + 1), {}}};
}

inline std::int64_t kafka_offset_of(const SeenRecord& record) {
    return static_cast<std::int64_t>(record.sequence) - 1;
}

}  // namespace mortar::sim
