// The ids of clusters that were restored from an archive, and which nodes may talk to each other.
// Shape: 7 bytes of a digest of the backup's id, the archive's leader epoch in 3 bytes, and 6 bytes that are zero in a restored
//        directory (a provisional id). The first leader draws them, so that each restore of an archive is another cluster.
//        If the cluster skips the positions of lost messages, a fixed tag replaces the last 3 bytes of the digest.
//        Other clusters have 16 random bytes.
#pragma once

#include <cstdint>

#include "core/peer/peer_messages.h"

namespace mortar::peer {

// A restore skips one in so many of the leader epochs that are left.
inline constexpr std::uint64_t RESTORE_SKIPPED_SHARE = 256;

ClusterId provisional_cluster_id(std::uint64_t backup_id, LeaderEpoch archive_epoch);
// The id of a restored cluster that skips the positions of the messages that came after the backup.
ClusterId with_skipped_positions(ClusterId id);
bool skips_positions(const ClusterId& id);
bool is_provisional(const ClusterId& id);
bool is_same_archive(const ClusterId& one, const ClusterId& other);
// No record in the archive is of a later epoch.
LeaderEpoch archive_epoch(const ClusterId& id);
// Of the same archive, and never provisional.
ClusterId draw_cluster_id(const ClusterId& id, std::uint64_t random);

// False for nodes of different clusters. Unwritten nodes of one archive have nothing to mix, whatever their ids.
bool may_connect(const Identity& one, const Identity& other);

}  // namespace mortar::peer
