// Builds the list of buffers for a vectored write.
#pragma once

#include <vector>

#include "core/base/bytes.h"

namespace mortar {

// Appends bytes to parts, and owner, which keeps them alive, to owners. The last part is extended
// only within one owner's memory: two allocations may be neighbours by chance, and the number of
// parts must not depend on the allocator, or a simulated run would not repeat.
template <class Kept, class Owner>
void append_part(std::vector<ByteSpan>& parts, std::vector<Kept>& owners, ByteSpan bytes,
                 const Owner& owner) {
    if (owners.empty() || owners.back() != owner) {
        owners.push_back(owner);
    } else if (!parts.empty() && parts.back().data() + parts.back().size() == bytes.data()) {
        parts.back() = ByteSpan(parts.back().data(), parts.back().size() + bytes.size());
        return;
    }
    parts.push_back(bytes);
}

}  // namespace mortar
