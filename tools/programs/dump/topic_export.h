// Prints the messages of one topic as a consumer of committed messages gets them, in the JSON lines of `mortarmq consume --json`.
#pragma once

#include <string>

#include "core/base/result.h"
#include "tools/programs/salvage/findings.h"

namespace mortar::dump {

// Returns how many it printed. Errors: UNKNOWN_TOPIC; CANCELLED if the output fails; those of salvage::DataDirectory.
Result<std::uint64_t> export_topic(const std::string& data_dir, const std::string& name,
                                   salvage::Findings& findings);

}  // namespace mortar::dump
