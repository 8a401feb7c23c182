#include "tools/programs/cli/placement.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/kafka_fields.h"
#include "tools/programs/cli/metadata.h"

namespace mortar::cli {

Result<PartitionIndex> Placement::choose(Fiber& fiber, const client::Outgoing& message) {
    if (arguments_.partition) return *arguments_.partition;
    const std::optional<KafkaFields> fields = KafkaFields::decode(message.kafka_fields);
    const bool has_key = !message.key.empty() || (fields && fields->has_empty_key);
    if (!has_key || arguments_.partitioner == Partitioner::NATIVE) return ANY_PARTITION;
    if (!arguments_.partitioner) {
        MORTAR_TRY(warn_about_native_hashing(fiber, fields.has_value()));
        return ANY_PARTITION;
    }
    // Kafka's producers hash the whole of a key that is shortened here.
    const ByteSpan key =
        fields && !fields->long_key.empty() ? fields->long_key : as_byte_span(message.key);
    return partition_of(*arguments_.partitioner, key, MORTAR_TRY(partition_count(fiber)));
}

Result<std::uint16_t> Placement::partition_count(Fiber& fiber) {
    if (partition_count_ != 0) return partition_count_;
    const client::TopicInfo topic =
        MORTAR_TRY(client::lookup_topic(fiber, session_.env, link_, arguments_.topic,
                                        session_.env.clock.now() + arguments_.timeout));
    if (topic.partition_count == 0)
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "the broker reports no partitions");
    partition_count_ = topic.partition_count;
    return partition_count_;
}

Result<void> Placement::warn_about_native_hashing(Fiber& fiber, bool is_kafka_record) {
    if (has_warned_ || (!is_kafka_record && std::exchange(has_examined_topic_, true))) return {};
    if (MORTAR_TRY(partition_count(fiber)) == 1) return {};
    if (!is_kafka_record && !has_kafka_records(fiber, session_, link_, arguments_.topic)) return {};
    has_warned_ = true;
    complain(fmt::format(
        "warning: {} Kafka records, but keys are hashed as by native clients, so a message or "
        "tombstone can miss the partition of its key; --partitioner chooses {}, and --partition "
        "names a partition",
        is_kafka_record ? "the input has" : arguments_.topic + " has", PARTITIONER_HELP));
    return {};
}

}  // namespace mortar::cli
