// IMPORT, the op of wire version 2 that fills mirrors: topics that copy another cluster's records at the same offsets.
// Units:  offsets count from 0, as in Kafka. An end is the offset after the last one.
// Errors: MALFORMED_PAYLOAD.
// Source: docs/protocol.md gives the layouts.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "core/base/result.h"
#include "core/base/topic_settings.h"
#include "core/wire/messages.h"

namespace mortar::wire {

inline constexpr std::size_t IMPORT_LIST_COUNT_MAX = 32767;
inline constexpr std::size_t MIRROR_TEXT_BYTES_MAX = 255;
inline constexpr std::size_t IMPORTED_BATCH_BYTES_MAX = (16U << 20) - (256U << 10);
inline constexpr std::size_t IMPORTED_METADATA_BYTES_MAX = 4096;

// Consecutive offsets of a partition, with the records that they hold.
struct MirrorRange {
    PartitionKey key;
    std::uint64_t offset = 0;
    std::uint64_t span = 0;
    // A Kafka batch from its checksum on, with records at the first and the last offset. Empty if the offsets hold no record.
    ByteVector batch = {};

    std::uint64_t end() const { return offset + span; }
};

struct MirrorOffset {
    PartitionKey key;
    std::uint64_t offset = 0;
    std::string metadata = {};
};

// The records before these ends, one for each partition, are at least so old.
struct MirrorAge {
    std::uint64_t age_ms = 0;
    std::vector<std::uint64_t> ends = {};
};

// Returns a MirrorList.
struct ListMirrors {};
// Returns a MirrorState, also for a topic that is no mirror.
struct DescribeMirror {
    std::string topic;
};
// Creates the mirror, or brings its partition count and settings up to date. Returns a MirrorState.
struct DeclareMirror {
    std::string topic;
    TopicId topic_id;    // of the mirror to change; 0 to create it, or else to keep its settings
    std::string source;  // identifies the other cluster
    std::uint16_t partition_count = 0;
    TopicSettings settings = {};
};
// Appends each range if its partition ends where the range begins. It stops at the first that is refused.
struct AppendToMirrors {
    std::vector<MirrorRange> ranges = {};
};
// Returns the ranges that follow, from the one that holds the offset. None at the end.
struct ReadMirror {
    PartitionKey key;
    std::uint64_t offset = 0;
    std::uint32_t bytes_max = 0;
};
// Removes the records before each partition's new start.
struct TrimMirror {
    TopicId topic_id;
    std::vector<std::uint64_t> starts = {};
};
// Sets offsets of a Kafka group. Those of a group that has had members in this cluster never go back.
struct CommitMirrorOffsets {
    std::string group;
    bool may_rewind = false;
    std::vector<MirrorOffset> offsets = {};
};
// Records that the mirror no longer matches its source. It then takes no more ranges.
struct StopMirror {
    TopicId topic_id;
    std::string fault;
};
// Makes it an ordinary topic, if its partitions have exactly these ends. It can be repeated.
struct PromoteMirror {
    TopicId topic_id;
    std::vector<std::uint64_t> ends = {};
    std::vector<MirrorAge> ages = {};  // oldest first
};
// Returns a MirrorGroupList, of the groups whose imported offsets DeleteMirrorOffsets could delete.
struct ListMirrorGroups {
    std::string after = {};  // empty, or the next_after of the previous page
};
// Deletes those of the offsets that were imported and not replaced since, unless the group has had members in this cluster.
struct DeleteMirrorOffsets {
    std::string group;
    std::vector<PartitionKey> keys = {};
};

// The number of an action is its place here.
using ImportRequest = std::variant<ListMirrors, DescribeMirror, DeclareMirror, AppendToMirrors,
                                   ReadMirror, TrimMirror, CommitMirrorOffsets, StopMirror,
                                   PromoteMirror, ListMirrorGroups, DeleteMirrorOffsets>;

struct MirrorList {
    std::uint64_t free_bytes = 0;  // that the leader's disk can still take
    std::vector<std::string> topics = {};
};

struct MirrorGroup {
    std::string name;
    std::vector<TopicId> topic_ids = {};
};

struct MirrorGroupList {
    std::vector<MirrorGroup> groups = {};
    std::string next_after = {};  // empty on the last page
};

struct MirrorState {
    TopicId topic_id;
    bool is_mirror = false;
    std::string source = {};  // also after its promotion
    std::string fault = {};
    std::uint64_t created_unix_ms = 0;  // of a mirror
    // Of each partition. The ends are committed.
    std::vector<std::uint64_t> starts = {};
    std::vector<std::uint64_t> ends = {};
};

void encode(ByteVector& out, const ImportRequest& request);
Result<ImportRequest> decode_import_request(ByteSpan payload);

ByteVector encode_result(const MirrorList& result);
ByteVector encode_result(const MirrorGroupList& result);
ByteVector encode_result(const MirrorState& result);
ByteVector encode_result(const std::vector<MirrorRange>& result);
Result<MirrorList> decode_mirror_list(ByteSpan result);
Result<MirrorGroupList> decode_mirror_groups(ByteSpan result);
Result<MirrorState> decode_mirror_state(ByteSpan result);
Result<std::vector<MirrorRange>> decode_mirror_ranges(ByteSpan result);

}  // namespace mortar::wire
