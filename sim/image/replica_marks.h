// What the marks in a broker's replica/state say of its logs. A broker without that file has no marks.
#pragma once

#include <set>

#include "core/base/ids.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {

struct SeenMarks {
    // These logs took no part in the broker's installation, because they were offline or still catching up.
    std::set<PartitionKey> left_out;
    // Those of them that may lack any record, as after the disk was replaced.
    std::set<PartitionKey> unknown;
    // Some log may have lost its end.
    bool has_lost_end = false;
};
SeenMarks read_marks(const Image& image);

// The broker is blank, or was installed without this log since it was. Any log of the ledger stands for all of them.
bool is_being_rebuilt(const Image& image, PartitionKey log);

}  // namespace mortar::sim
