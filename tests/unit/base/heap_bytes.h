#pragma once

#include <malloc.h>

#include <cstddef>

namespace mortar {

// The bytes in use, with what the allocator adds to each block. 0 under a sanitizer, whose allocator does not count.
inline std::size_t heap_bytes() {
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

}  // namespace mortar
