// What object storage reports of itself. Sizes and counts of objects are in the catalog (core/meta/topic_tier.h).
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.h"
#include "core/env/clock.h"

namespace mortar {

enum class StoreRequest : std::uint8_t { PUT, GET, REMOVE, LIST };
inline constexpr std::array<std::string_view, 4> STORE_REQUEST_NAMES = {"put", "get", "delete",
                                                                        "list"};
enum class StoreFailure : std::uint8_t { UNAVAILABLE, DENIED, MISSING, CORRUPT, OTHER };
inline constexpr std::array<std::string_view, 5> STORE_FAILURE_NAMES = {
    "unavailable", "denied", "missing", "corrupt", "other"};

// Of this node, since it started. Cancelled requests are not errors.
struct StoreTraffic {
    struct Requests {
        std::uint64_t count = 0;
        std::array<std::uint64_t, STORE_FAILURE_NAMES.size()> errors = {};  // by StoreFailure
    };
    std::array<Requests, STORE_REQUEST_NAMES.size()> requests = {};  // by StoreRequest
    std::uint64_t written_bytes = 0;
    std::uint64_t read_bytes = 0;
    // Since then, every request of some kind has failed. A missing or corrupt object does not count.
    std::optional<MonoTime> failing_since = {};
    std::string last_error = {};  // it stays after the store has recovered
};

// Whether this node's store is the one that holds the cluster's objects.
enum class StoreMatch : std::uint8_t {
    UNUSED,     // the cluster has never used a store
    UNCHECKED,  // the store has not answered yet
    MATCHES,
    NO_STORE,  // this node has none
    OTHER_STORE,
};
inline constexpr std::array<std::string_view, 5> STORE_MATCH_NAMES = {
    "unused", "unchecked", "matches", "no_store", "other_store"};

// Only the leader knows these.
struct TierLeaderStatus {
    bool is_contested = false;  // a copy that runs release 0.5.0 has claimed the same objects
    // The directories of the clusters from which this one was restored, whose objects it reads but does not delete.
    std::vector<std::string> unadopted = {};
    std::uint64_t backlog_bytes = 0;  // the sum over all partitions
    std::uint64_t overdue_bytes = 0;
    std::uint64_t failing_partition_count = 0;
    std::string upload_error = {};    // of one of those
    std::string missing_object = {};  // a sentence for the operator, if the last audit found one
    // These two are such sentences too.
    std::string unproved = {};  // why messages cannot leave the disks although they are uploaded
    std::string not_deleting = {};           // why the store keeps expired objects
    std::uint64_t held_partition_count = 0;  // whose expired objects another list needs
    // In this term.
    std::uint64_t uploaded_count = 0;
    std::uint64_t uploaded_bytes = 0;
    std::uint64_t deleted_count = 0;  // after their expiry
    std::uint64_t swept_count = 0;    // that no index named
    std::uint64_t sweep_count = 0;    // complete listings
    std::uint64_t audit_count = 0;
};

struct TierStatus {
    std::string location = {};  // empty if this node has no store
    StoreTraffic traffic = {};
    StoreMatch match = StoreMatch::UNUSED;
    std::string mismatch = {};  // a sentence for the operator, with NO_STORE and OTHER_STORE
    Duration delete_delay = {};
    std::optional<TierLeaderStatus> leader = {};
};

// As of the leader's last look at the partition. Sizes are estimates.
struct PartitionUploadStatus {
    std::uint64_t backlog_bytes = 0;  // not uploaded yet; below one object is normal
    std::uint64_t overdue_bytes = 0;  // the part of it that local retention would have removed
    std::string error = {};           // why the last upload failed; empty after a success
};

// Objects that a cluster gives up.
struct LostObjects {
    std::uint64_t object_count = 0;
    std::uint64_t message_count = 0;  // at most, because it counts sequences

    void add(Sequence first, Sequence last) {
        ++object_count;
        message_count += last.value - first.value + 1;
    }
};

struct AdoptionRequest {
    bool is_preview = false;
    bool accepts_loss = false;  // of the objects that hold local starts, and nothing else
};

// A preview has only the lost objects, and an adoption only the rest.
struct Adoption {
    std::uint64_t predecessor_count = 0;
    std::uint64_t removed_list_count = 0;
    LostObjects lost = {};
};

}  // namespace mortar
