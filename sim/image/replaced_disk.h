// replaced_disk: what a broker had synced when its disk was lost.
// A leader cannot tell that a confirmation comes from a disk that has been lost since. Counting it is as safe as losing the disk
// just after the response: the broker is blank and in no majority until a later leader has installed it.
#pragma once

#include <set>

#include "sim/image/image_reader.h"

namespace mortar::sim {

struct ReplacedDisk {
    Image logs;                     // a copy of `topics` and `journal`
    std::set<PartitionKey> rotten;  // logs that a reader cannot follow to their end
};

Image copy_logs(const Image& image);

}  // namespace mortar::sim
