// Makes the data directory of one node of a new cluster from an archive. Every node of that cluster gets the same archive.
// Shape:    The identity file says first that a restore is under way, which keeps brokers out, and is replaced last.
//           A failed restore removes what it wrote. After a crash, the next restore does that.
//           The cluster id is provisional: the nodes refuse those of the old cluster, and their first leader draws the rest.
// Errors:   INVALID_CONFIG if the directory holds data; LOCKED; those of read_archive and of Disk.
// Suspends: restore.
// Durable:  the whole directory, once it returned OK.
#pragma once

#include "core/backup/archive.h"
#include "core/env/env.h"
#include "core/node/config.h"

namespace mortar::backup {

// See topic_id_gap.h. CONTINUE is safe only if no topic was created after the backup.
enum class TopicIds : std::uint8_t { LEAVE_GAP, CONTINUE };

// env's disk is the data directory. on_progress may be null; its error ends the restore.
Result<Contents> restore(Fiber& fiber, Env& env, const Config& config, const Source& source,
                         const std::function<Result<void>(const Contents&)>& on_progress = nullptr,
                         TopicIds topic_ids = TopicIds::LEAVE_GAP);

}  // namespace mortar::backup
