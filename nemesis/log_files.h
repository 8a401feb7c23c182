// What the nemeses that corrupt data need to know of a broker's files.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "io-sim/sim_disk.h"

namespace mortar::sim {

// Durable files below the directory, ascending; without the metadata that is set aside.
std::vector<std::string> log_files(const SimDisk& disk, const std::string& directory,
                                   std::string_view ending);
// Empty if there is none.
std::string newest_metadata_log(const SimDisk& disk);
// Whether these bytes begin a segment, journal file or metadata log in the block layout of storage format 3.
bool begins_with_blocks(ByteSpan file);
// Where the file's data ends: at its last byte that is not zero, and in the block layout before its first END mark.
std::uint64_t written_bytes(ByteSpan file);

}  // namespace mortar::sim
