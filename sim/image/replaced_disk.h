// replaced_disk: what a broker had synced when its disk was lost.
// A leader cannot tell that a confirmation comes from a disk that has been lost since. Counting it is as safe as losing the disk
// just after the response: the broker is blank and in no majority until a later leader has installed it.
#pragma once

#include <memory>

#include "sim/image/image_reader.h"

namespace mortar::sim {

class SalvagedRecords;

struct ReplacedDisk {
    Image logs;  // a copy of `topics`, `journal`, `metadata` and `replica`
    std::shared_ptr<const SalvagedRecords> salvaged;  // null unless it had corrupt files
    // The disk that this one had replaced. It stands for the logs that this one had yet to fetch.
    std::shared_ptr<const ReplacedDisk> earlier = nullptr;
};

Image copy_logs(const Image& image);

}  // namespace mortar::sim
