// admission: may a PUB enter: is it well formed, where does it go, and is there room for it.
// Shape:    route judges the request alone; check_room judges the node and the partition at this
//           moment, so that a duplicate of a committed record is answered although nothing new may
//           be appended.
// Owns:     the latest sample of free disk space, and the topics' shares of it. A fiber takes one a second, and sooner when much
//           has been admitted. The path of a PUB never asks the disk.
// Errors:   route: UNKNOWN_TOPIC, UNKNOWN_PARTITION, INVALID_TOPIC, PRODUCER_SEQ_INVALID,
//           MALFORMED_PAYLOAD, INVALID_HEADERS, DLQ_PATH_OVERFLOW, METADATA_QUARANTINED, QUORUM_LOST, DIVERGENT_COMMITTED. check_room:
//           QUORUM_LOST, BACKPRESSURE, STORAGE_HIGH_WATERMARK.
// Suspends: sample_space only.
// Source:   contract P1, P5, R1, L1, L4, 8 (full disk).
#pragma once

#include "core/base/partitioner.h"
#include "core/env/env.h"
#include "core/fiber/event.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/produce/disk_shares.h"
#include "core/produce/publish_request.h"

namespace mortar {

inline constexpr std::uint64_t FREE_SPACE_BYTES_MIN = 256u << 20;
inline constexpr std::uint64_t FREE_SPACE_PERCENT_MIN = 5;
inline constexpr Duration SPACE_SAMPLE_INTERVAL = seconds(1);

// With less free space, producers are refused.
std::uint64_t reserved_bytes(const DiskSpace& space);
bool is_space_low(const DiskSpace& space);

class Admission {
  public:
    // has_peers: from whom a damaged log is repaired.
    Admission(Env& env, const MetadataLog& metadata, PartitionTable& partitions, bool has_peers)
        : env_(env), metadata_(metadata), partitions_(partitions), has_peers_(has_peers) {}

    Result<Partition*> route(const PublishRequest& pub);
    Result<Partition*> route(const BatchRequest& batch);
    // For a marker, a chunk or an import. It also checks that the log takes records, but not that there is room.
    Result<Partition*> route_own(PartitionKey key);
    // A compacted topic takes no new message without a key.
    Result<void> check_key(const PublishRequest& pub) const;
    static Result<void> add_kafka_fields(const Partition& partition, LeaderEpoch leader_epoch,
                                         const PublishRequest& request, ByteVector& extensions);
    // Marks a replay if the group in which it failed still reads the topic.
    void address_replay(const PublishRequest& request, ByteVector& extensions) const;
    // Extends a record whose timestamp shows that the clock has stepped back, or is below an earlier event time. The record then borrows from storage.
    static void mark_clock_step(const Partition& partition, Record& record, ByteVector& storage);
    Result<void> check_room(const Partition& partition, std::size_t record_bytes) const;
    // BACKPRESSURE for a producer that the partition has no memory to remember.
    Result<void> check_producer(const Partition& partition, ProducerId producer_id) const;
    bool has_memory_for(std::size_t record_bytes) const {
        return partitions_.has_room_for(record_bytes);
    }
    // Whether the topic comes from the archive of that epoch, and clients can know positions in it.
    bool has_restored_positions(TopicId topic_id, LeaderEpoch restored_epoch) const;
    // Whether it belongs to a promoted mirror, and holds only what was imported.
    bool is_just_promoted(const Partition& partition) const;

    void on_appended(std::uint64_t bytes) const {
        appended_bytes_ += bytes;
        if (appended_bytes_ >= sample_at_bytes_) sample_wanted_.notify_one();
    }
    // Until cancelled.
    void sample_space(Fiber& fiber);
    // Producers must also leave the followers room for compaction, whose output a majority has to store.
    void set_followers_full(bool are_full);
    bool are_followers_full() const { return followers_full_; }
    bool is_disk_full() const { return disk_full_ || followers_full_; }
    // Of the fullest follower that a majority needs. reserve_bytes: 0 if there is none.
    void set_follower_space(std::uint64_t free_bytes, std::uint64_t reserve_bytes);
    // Topics that have been refused for two seconds because they have used their share of the disk.
    std::size_t refused_topic_count() const { return reported_.size(); }

  private:
    Result<Partition*> find(const PublishRequest& pub, PartitionIndex index);
    void share_space(Fiber& fiber, const DiskSpace& space);
    void report_refusals(const DiskSpace& space);
    DiskShares::Sizes measure_topics(Fiber& fiber);
    // What the catalog said of the latest topic. A look-up for each message would be too slow among thousands of topics.
    struct TopicRules {
        TopicId topic_id = {};
        MutationId as_of = {};
        bool is_internal = false;
        CleanupPolicy cleanup = {};
        Partitioner partitioner = Partitioner::NATIVE;
    };
    const TopicRules& rules_of(TopicId topic_id) const;

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    bool has_peers_;
    bool disk_full_ = false;
    bool followers_full_ = false;
    struct FollowerSpace {
        std::uint64_t free_bytes = 0;
        std::uint64_t reserve_bytes = 0;
        std::uint64_t appended_bytes = 0;  // at reported_at
        MonoTime reported_at = {};
    };
    FollowerSpace follower_;
    DiskShares shares_;
    std::map<TopicId, MonoTime> refused_since_;
    std::set<TopicId> reported_;
    mutable std::uint64_t appended_bytes_ = 0;
    std::uint64_t sample_at_bytes_ = UINT64_MAX;
    mutable Event sample_wanted_;
    mutable TopicRules rules_;
};

}  // namespace mortar
