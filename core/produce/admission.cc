#include "core/produce/admission.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/base/undeliverable.h"
#include "core/batch/extensions.h"
#include "core/fiber/deadline.h"
#include "core/meta/promoted_ends.h"
#include "core/wire/envelope.h"
#include "core/wire/headers.h"

namespace mortar {
namespace {

// Space is sampled again once this part of the headroom has been admitted, so that no producer can use it up unseen.
constexpr std::uint64_t SAMPLES_PER_HEADROOM = 16;
constexpr std::uint64_t SAMPLE_STEP_BYTES_MIN = 256U << 10;

// A dead-letter topic has none.
Payer payer_of_topic(const Catalog& catalog, const Topic& topic) {
    return catalog.charges().payer_of(StateCharges::Kind::TOPIC, topic.name);
}

// Contract L4.
Result<void> check_replay(ByteSpan value) {
    const wire::Envelope envelope = MORTAR_TRY(wire::decode_envelope(value));
    if (is_value_omitted(envelope.original))
        return make_error(ErrorCode::DLQ_PATH_OVERFLOW, OMITTED_VALUE_REFUSAL);
    if (envelope.hops.size() <= wire::PATH_HOPS_MAX) return {};
    return make_error(ErrorCode::DLQ_PATH_OVERFLOW,
                      "it died " + std::to_string(envelope.hops.size()) +
                          " times already: find out why before it is published again");
}

Result<void> check_fields(const PublishRequest& pub) {
    if (pub.key.size() > wire::MAX_KEY_LEN || pub.value.size() > wire::MAX_VALUE_LEN) {
        return make_error(ErrorCode::MALFORMED_PAYLOAD,
                          "PUB: key is over 255 or value over 16776192 bytes");
    }
    if (pub.is_replay) MORTAR_TRY(check_replay(pub.value));
    if (pub.is_tombstone) {
        const ByteSpan value =
            pub.is_replay ? MORTAR_TRY(wire::decode_envelope(pub.value)).original : pub.value;
        if (!value.empty())
            return make_error(ErrorCode::INVALID_HEADERS, "a tombstone has no value");
    }
    if (pub.properties) MORTAR_TRY(wire::check_headers(pub.properties->headers, pub.value.size()));
    if (pub.properties && pub.properties->timestamp_unix_ms != 0 && !pub.is_replay)
        return make_error(ErrorCode::MALFORMED_PAYLOAD,
                          "PUB timestamp_unix_ms: must be 0 except in a replay");
    if ((pub.producer_id == ProducerId(0)) != (pub.producer_seq == ProducerSeq(0))) {
        return make_error(
            ErrorCode::PRODUCER_SEQ_INVALID,
            "PUB: producer_seq counts from 1 with a producer_id and is 0 without one");
    }
    return {};
}

Result<void> check_appendable(const Partition& partition) {
    if (partition.is_closed()) {
        return make_error(ErrorCode::QUORUM_LOST,
                          "the partition's log failed and is being opened again: retry");
    }
    if (partition.incomplete_batch())
        return make_error(ErrorCode::QUORUM_LOST, "the partition is being recovered: retry");
    return {};
}

}  // namespace

std::uint64_t reserved_bytes(const DiskSpace& space) {
    if (space.fixed_reserve_bytes != 0) return space.fixed_reserve_bytes;
    const std::uint64_t share_bytes = space.total_bytes / 100 * FREE_SPACE_PERCENT_MIN;
    return std::max(share_bytes, FREE_SPACE_BYTES_MIN);
}

bool is_space_low(const DiskSpace& space) {
    return space.free_bytes < reserved_bytes(space);
}

Result<Partition*> Admission::route(const PublishRequest& pub) {
    MORTAR_TRY(check_fields(pub));
    if (pub.partition != ANY_PARTITION) return find(pub, pub.partition);
    if (pub.producer_id != ProducerId(0)) {
        return make_error(ErrorCode::UNKNOWN_PARTITION,
                          "partition 0xFFFF needs producer_id 0: an idempotent producer names its "
                          "partition, so that a "
                          "retry meets the same window");
    }
    const std::uint16_t count = partitions_.partition_count(pub.topic_id);
    if (count == 0) return find(pub, PartitionIndex(0));
    if (pub.key.empty()) return find(pub, partitions_.next_round_robin(pub.topic_id));
    return find(pub, partition_of(rules_of(pub.topic_id).partitioner, pub.key, count));
}

Result<Partition*> Admission::route(const BatchRequest& batch) {
    PublishRequest pub;
    pub.topic_id = batch.key.topic_id;
    return find(pub, batch.key.partition);
}

Result<Partition*> Admission::route_own(PartitionKey key) {
    PublishRequest pub;
    pub.topic_id = key.topic_id;
    pub.is_internal = true;
    Partition* partition = MORTAR_TRY(find(pub, key.partition));
    MORTAR_TRY(check_appendable(*partition));
    return partition;
}

Result<Partition*> Admission::find(const PublishRequest& pub, PartitionIndex index) {
    // The ledger's logs stand among the partitions, and are nobody's topic.
    if (pub.topic_id == LEDGER_TOPIC) return make_error(ErrorCode::UNKNOWN_TOPIC);
    Partition* partition = partitions_.find({pub.topic_id, index});
    if (partition == nullptr) {
        // A topic that cannot be known must not look like one that does not exist.
        if (metadata_.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
        const Topic* topic = metadata_.catalog().find_topic(pub.topic_id);
        if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC);
        if (index.value >= topic->partition_count) {
            return make_error(ErrorCode::UNKNOWN_PARTITION,
                              "the topic has " + std::to_string(topic->partition_count) +
                                  " partitions, numbered from 0");
        }
        return make_error(ErrorCode::QUORUM_LOST, "the partition is being opened: retry");
    }
    if (pub.topic_id.value % 2 == 0) {
        return make_error(ErrorCode::INVALID_TOPIC,
                          "a .dlq topic takes dead letters only: publish to its source topic");
    }
    if (!pub.is_internal && rules_of(pub.topic_id).is_internal)
        return make_error(ErrorCode::INVALID_TOPIC, "only the broker writes to an internal topic");
    if (!pub.is_internal && rules_of(pub.topic_id).cleanup.is_mirror)
        return make_error(ErrorCode::INVALID_TOPIC, MIRROR_REFUSAL);
    if (partition->is_offline()) return offline_error(partition->key(), *partition);
    if (has_peers_ && partition->faulty_from())
        return make_error(ErrorCode::QUORUM_LOST,
                          "the partition is damaged here and is being repaired: retry");
    if (partition->is_quarantined()) return make_error(ErrorCode::DIVERGENT_COMMITTED);
    return partition;
}

const Admission::TopicRules& Admission::rules_of(TopicId topic_id) const {
    const Catalog& catalog = metadata_.catalog();
    if (rules_.topic_id == topic_id && rules_.as_of == catalog.last_mutation()) return rules_;
    rules_ = {topic_id, catalog.last_mutation()};
    if (const Topic* topic = catalog.find_topic(topic_id)) {
        rules_.is_internal = topic->is_internal();
        rules_.cleanup = topic->cleanup;
        rules_.partitioner = stored_partitioner(topic->settings).value_or(Partitioner::NATIVE);
    }
    return rules_;
}

bool Admission::has_restored_positions(TopicId topic_id, LeaderEpoch restored_epoch) const {
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    return topic != nullptr && !topic->is_internal() && topic->created_epoch <= restored_epoch;
}

bool Admission::is_just_promoted(const Partition& partition) const {
    const Topic* topic = metadata_.catalog().find_topic(partition.key().topic_id);
    // In a restored cluster, a jump precedes the first record that is not imported.
    const bool has_no_jump = partition.jumps().all().empty();
    return topic != nullptr && ends_at_promotion(topic->settings, partition.key().partition,
                                                 partition.end().last, has_no_jump);
}

Result<void> Admission::check_key(const PublishRequest& pub) const {
    if (!pub.key.empty() || !rules_of(pub.topic_id).cleanup.compacts) return {};
    const std::optional<KafkaFields> fields = KafkaFields::decode(pub.kafka_fields);
    if (fields && fields->has_empty_key) return {};
    return make_error(pub.missing_key_code, "the topic is compacted, so each message needs a key");
}

void Admission::address_replay(const PublishRequest& request, ByteVector& extensions) const {
    const Catalog& catalog = metadata_.catalog();
    const Result<wire::Envelope> envelope = wire::decode_envelope(request.value);
    MORTAR_ASSERT(envelope.ok());  // route looked at it
    const auto& death = envelope->hops.back();
    if (catalog.has_format_6() && death.topic_id == request.topic_id &&
        catalog.find_successor(death.topic_id, death.group_id) != nullptr)
        append_extension(extensions, Extension::FOR_ONE_GROUP, {});
}

Result<void> Admission::add_kafka_fields(const Partition& partition, LeaderEpoch leader_epoch,
                                         const PublishRequest& request, ByteVector& extensions) {
    const std::optional<KafkaFields> fields = KafkaFields::decode(request.kafka_fields);
    if (!fields) return make_error(ErrorCode::MALFORMED_PAYLOAD, "PUB kafka: a length is wrong");
    if (const char* conflict = fields->find_conflict(request.key.size(), request.value.size()))
        return make_error(ErrorCode::MALFORMED_PAYLOAD, std::string("PUB kafka: ") + conflict);
    append_extension(extensions, Extension::KAFKA_COPY, request.kafka_fields);
    const auto event =
        static_cast<std::uint64_t>(std::max<std::int64_t>(fields->timestamp_unix_ms, 0));
    append_latest_event_time(extensions,
                             std::max(event, partition.latest_event_time_in(leader_epoch)));
    return {};
}

void Admission::mark_clock_step(const Partition& partition, Record& record, ByteVector& storage) {
    const std::uint64_t latest = partition.latest_stored_time_in(record.leader_epoch);
    const std::uint64_t latest_event = partition.latest_event_time_in(record.leader_epoch);
    if (record.timestamp_unix_ms >= std::max(latest, latest_event)) return;
    storage.assign(record.extensions.begin(), record.extensions.end());
    if (record.timestamp_unix_ms < latest) append_latest_time(storage, latest);
    if (latest_event > latest) append_latest_event_time(storage, latest_event);
    record.extensions = storage;
}

Result<void> Admission::check_room(const Partition& partition, std::size_t record_bytes) const {
    MORTAR_TRY(check_appendable(partition));
    // Kafka groups must go on consuming, and compaction keeps their topic small.
    if (is_disk_full() && partition.key().topic_id != metadata_.catalog().kafka_offsets_topic()) {
        return make_error(ErrorCode::STORAGE_HIGH_WATERMARK,
                          disk_full_
                              ? "the disk is full: retry when space is free"
                              : "too few followers have disk space: retry when space is free");
    }
    const auto find_payer = [&] {
        const Topic* topic = metadata_.catalog().find_topic(partition.key().topic_id);
        return topic == nullptr ? NO_PAYER : payer_of_topic(metadata_.catalog(), *topic);
    };
    if (shares_.refuses(partition.key().topic_id, find_payer)) {
        return make_error(ErrorCode::STORAGE_HIGH_WATERMARK,
                          "the disk is nearly full, and this topic has used its share: limit or "
                          "purge the topic, or retry when space is free");
    }
    if (!has_memory_for(record_bytes)) {
        return make_error(ErrorCode::BACKPRESSURE, "too much waits for the disk: back off, retry");
    }
    return {};
}

Result<void> Admission::check_producer(const Partition& partition, ProducerId producer_id) const {
    if (!partitions_.are_producers_full() || producer_id == ProducerId(0) ||
        partition.windows().batches().knows(producer_id) ||
        partition.windows().knows(producer_id) || !partitions_.is_crowded(partition))
        return {};
    MORTAR_SOMETIMES(true, "admission: a partition takes no further producer");
    return make_error(ErrorCode::BACKPRESSURE,
                      "too many producers have written to this partition in the last ten minutes: "
                      "retry, reuse producers, or raise memory_max_bytes");
}

void Admission::set_followers_full(bool are_full) {
    if (std::exchange(followers_full_, are_full) == are_full) return;
    if (are_full) {
        env_.log.error("follower_disks_full");
    } else {
        env_.log.info("follower_has_space");
    }
}

void Admission::set_follower_space(std::uint64_t free_bytes, std::uint64_t reserve_bytes) {
    // A disk that frees as much as it takes may report the same number for ever.
    const MonoTime now = env_.clock.recent();
    if (free_bytes != follower_.free_bytes || now >= follower_.reported_at + SPACE_SAMPLE_INTERVAL)
        follower_ = {free_bytes, reserve_bytes, appended_bytes_, now};
}

void Admission::sample_space(Fiber& fiber) {
    while (true) {
        const Result<DiskSpace> space = env_.disk.space(fiber);
        if (space.ok() && is_space_low(*space) != disk_full_) {
            disk_full_ = !disk_full_;
            if (disk_full_) {
                env_.log.error("disk_full", {{"free_bytes", std::to_string(space->free_bytes)}});
            } else {
                env_.log.info("disk_has_space",
                              {{"free_bytes", std::to_string(space->free_bytes)}});
            }
            MORTAR_SOMETIMES(!disk_full_, "admission: space came back");
        }
        if (space.ok()) share_space(fiber, *space);
        const MonoTime next = deadline_after(env_.clock, SPACE_SAMPLE_INTERVAL);
        if (sample_wanted_.wait(fiber, next).is(ErrorCode::CANCELLED)) return;
    }
}

void Admission::share_space(Fiber& fiber, const DiskSpace& space) {
    std::uint64_t headroom = UINT64_MAX;
    bool is_short = false;
    const auto weigh = [&](std::uint64_t free_bytes, std::uint64_t reserve, std::uint64_t coming) {
        const std::uint64_t left = free_bytes - std::min(free_bytes, reserve + coming);
        headroom = std::min(headroom, left);
        is_short = is_short || left < reserve;
    };
    weigh(space.free_bytes, reserved_bytes(space), partitions_.unflushed_bytes());
    // A follower's sample may be a second old, and a record is written to the journal and to its segment.
    if (follower_.reserve_bytes > 0)
        weigh(follower_.free_bytes, follower_.reserve_bytes,
              2 * (appended_bytes_ - follower_.appended_bytes));
    sample_at_bytes_ =
        appended_bytes_ + std::max(headroom / SAMPLES_PER_HEADROOM, SAMPLE_STEP_BYTES_MIN);
    if (is_short) {
        shares_.divide(headroom, measure_topics(fiber));
    } else {
        shares_.end_shortage();
    }
    report_refusals(space);
}

// Records on their way to the disks make space look shorter than it is, so a refusal may end by itself within a sample or two.
void Admission::report_refusals(const DiskSpace& space) {
    const std::set<TopicId>& refused = shares_.refused();
    std::erase_if(refused_since_, [&](const auto& each) { return !refused.contains(each.first); });
    std::erase_if(reported_, [&](TopicId topic_id) { return !refused.contains(topic_id); });
    const MonoTime now = env_.clock.now();
    // A follower has less headroom than this node. The reserves are added crosswise, so that nothing goes below zero.
    const bool is_follower_fuller =
        follower_.reserve_bytes > 0 &&
        follower_.free_bytes + reserved_bytes(space) < space.free_bytes + follower_.reserve_bytes;
    const std::uint64_t free_bytes = is_follower_fuller ? follower_.free_bytes : space.free_bytes;
    for (const TopicId topic_id : refused) {
        const MonoTime since = refused_since_.try_emplace(topic_id, now).first->second;
        const Topic* topic = metadata_.catalog().find_topic(topic_id);
        if (topic == nullptr || is_disk_full() || now < since + SPACE_SAMPLE_INTERVAL * 2 ||
            !reported_.insert(topic_id).second)
            continue;
        env_.log.error("topic_disk_share_used",
                       {{"topic", topic->name},
                        {"disk_of", is_follower_fuller ? "follower" : "leader"},
                        {"free_bytes", std::to_string(free_bytes)},
                        {"advice", "its producers are refused: limit or purge it, or add space"}});
    }
}

DiskShares::Sizes Admission::measure_topics(Fiber& fiber) {
    DiskShares::Sizes sizes;
    for (const PartitionKey key : partitions_.keys()) {
        env_.scheduler.yield_if_due(fiber);
        const Partition* partition = partitions_.find(key);
        const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
        if (partition == nullptr || topic == nullptr || partition->is_closed()) continue;
        const Topic& owner = metadata_.catalog().owner_of(*topic);
        if (owner.is_internal()) continue;
        DiskShares::TopicSize& size = sizes[owner.topic_id];
        // An empty log has files too.
        if (partition->end().last != Sequence(0)) size.bytes += partition->size_bytes();
        if (key.partition == PartitionIndex(0))
            size.payer = payer_of_topic(metadata_.catalog(), owner);
        size.max_bytes = owner.retention.policy.max_bytes;
    }
    return sizes;
}

}  // namespace mortar
