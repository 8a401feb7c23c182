// message: what the generator publishes. All values of a run are the same bytes except for their stamps, so a message that
//          waits holds no copy of them.
#pragma once

#include "tools/programs/bench/stamp.h"

namespace mortar::bench::versus {

struct Message {
    std::uint16_t partition = 0;
    Stamp stamp;
};

// filler has the size of a value, at least STAMP_BYTES.
inline void append_value(ByteVector& out, ByteSpan filler, const Stamp& stamp) {
    out.insert(out.end(), filler.begin(), filler.end());
    write_stamp(stamp, out.data() + out.size() - filler.size());
}

}  // namespace mortar::bench::versus
