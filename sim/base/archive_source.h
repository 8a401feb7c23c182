// Reads a backup archive from memory.
#pragma once

#include <algorithm>

#include "core/backup/archive.h"

namespace mortar::sim {

// The bytes must outlive the result.
inline backup::Source archive_source(ByteSpan archive) {
    return [archive](Fiber&, MutableByteSpan into) mutable -> Result<std::size_t> {
        const std::size_t count = std::min(into.size(), archive.size());
        std::copy_n(archive.begin(), count, into.begin());
        archive = archive.subspan(count);
        return count;
    };
}

}  // namespace mortar::sim
