// Prints one log as recovery would find it: its start, its segments, then the records that are only in the journal.
// Indexes are left out, because the broker verifies and rebuilds them.
#pragma once

#include <string>

#include "tools/programs/dump/journal_dump.h"

namespace mortar::dump {

// The log need not have a directory.
Dumped dump_log(const std::string& data_dir, PartitionKey key, const JournalContents& journal);

}  // namespace mortar::dump
