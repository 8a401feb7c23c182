// What `topics describe` says about compaction and open transactions.
#pragma once

#include <nlohmann/json.hpp>

#include "core/base/partition_progress.h"

namespace mortar::cli {

// An object with the members that /stats has for it.
nlohmann::ordered_json progress_json(const PartitionProgress& progress);
// Prints a line to standard error for each of those members.
void explain_progress(const nlohmann::ordered_json& partition);
// Replaces the sequences in a partition's members compaction and transaction.
void turn_progress_into_offsets(nlohmann::ordered_json& partition);

}  // namespace mortar::cli
