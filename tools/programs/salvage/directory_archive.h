// Writes a data directory as a backup archive, with stand-ins (core/partition/stand_ins.h) for the records that cannot be read.
// It reads each log at least twice, because the manifest comes first and must say where each one ends.
// Errors: those of DataDirectory and of the writer; DAMAGED if a log reads differently the second time.
#pragma once

#include "core/backup/archive.h"
#include "tools/programs/salvage/data_directory.h"

namespace mortar::salvage {

// What the archive lacks, and what it holds although that may never have been committed, goes to the directory's findings.
Result<void> write_archive(Fiber& fiber, Env& env, const DataDirectory& directory,
                           backup::ArchiveWriter& archive);

}  // namespace mortar::salvage
