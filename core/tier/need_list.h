// A NeedList is the object by which a leader tells every cluster that shares its store which objects it needs
// (docs/file-formats.md). Each renewal has a new name, because a bucket may refuse to replace a young object. All functions are pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/peer/peer_messages.h"
#include "core/tier/object_names.h"

namespace mortar {

inline constexpr std::string_view NEED_LIST_DIRECTORY = "needs/";
// Of the objects by which nodes find out whether they can write. The leader lists this directory anyway, and removes them.
inline constexpr std::string_view WRITE_PROBE_PREFIX = "needs/probe-";

// A list is removed only after one with a later name was written, so a listing of several pages cannot miss both.
struct NeedListName {
    LeaderEpoch leader_epoch;
    std::uint64_t term = 0;  // as in ObjectName
    std::uint64_t expires_unix_ms = 0;

    std::string text() const;
    // Nothing unless text() gives exactly this name.
    static std::optional<NeedListName> parse(std::string_view name);
    bool operator==(const NeedListName&) const = default;
};

struct NeedList {
    // Of the last sequences of a partition's objects.
    struct Range {
        Sequence after = {};
        Sequence through = {};            // in the writer's own directory
        Sequence inherited_through = {};  // in those of its predecessors
        bool operator==(const Range&) const = default;
    };

    std::uint64_t term = 0;
    std::uint64_t written_unix_ms = 0;
    std::uint32_t renewal_ms = 0;  // a running writer replaces it after this time
    // The writer's, and then its peers'. The list of a restore has none.
    std::vector<peer::StoreSite> sites = {};
    std::vector<ObjectOwner> directories = {};  // the writer's own, and then its predecessors'
    std::map<PartitionKey, Range> ranges = {};

    // It also covers all that its writer uploads later in the same term.
    bool needs(const ObjectName& object) const;
    ByteVector encode() const;
    // Nothing if it is corrupt, or of a later version.
    static std::optional<NeedList> decode(ByteSpan bytes);
    bool operator==(const NeedList&) const = default;
};

}  // namespace mortar
