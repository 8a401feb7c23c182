// A preloaded library (LD_PRELOAD) that places an array directly behind the latest one of half its
// size. A log's write chunks double in size, so they become neighbours, which a real allocator
// does only rarely. These arrays are never freed.
#include <sys/mman.h>

#include <array>
#include <bit>
#include <cstddef>
#include <cstdlib>
#include <functional>
#include <new>
#include <utility>

namespace {

constexpr std::size_t SMALLEST_BYTES = 4096;
constexpr std::size_t LARGEST_BYTES = 32768;
constexpr std::size_t SLOT_BYTES = 2 * LARGEST_BYTES;  // room for one array of each size
constexpr std::size_t ARENA_BYTES = std::size_t{1} << 31;

std::byte* arena() {
    static void* const MEMORY = ::mmap(nullptr, ARENA_BYTES, PROT_READ | PROT_WRITE,
                                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (MEMORY == MAP_FAILED) std::abort();
    return static_cast<std::byte*>(MEMORY);
}

void* place(std::size_t size_bytes) {
    static std::size_t used_bytes = 0;
    // By the logarithm of an array's size: the end of the latest one, while nothing follows it.
    static std::array<std::byte*, std::bit_width(LARGEST_BYTES)> ends{};
    const auto order = static_cast<std::size_t>(std::countr_zero(size_bytes));
    std::byte* array = std::exchange(ends.at(order - 1), nullptr);
    if (array == nullptr) {
        if (used_bytes == ARENA_BYTES) std::abort();
        array = arena() + std::exchange(used_bytes, used_bytes + SLOT_BYTES);
    }
    ends.at(order) = array + size_bytes;
    return array;
}

}  // namespace

void* operator new[](std::size_t size_bytes) {
    const bool is_chunk = std::has_single_bit(size_bytes) && size_bytes >= SMALLEST_BYTES &&
                          size_bytes <= LARGEST_BYTES;
    return is_chunk ? place(size_bytes) : ::operator new(size_bytes);
}

void operator delete[](void* array) noexcept {
    const std::less<const void*> is_before;
    if (is_before(array, arena()) || !is_before(array, arena() + ARENA_BYTES))
        ::operator delete(array);
}

void operator delete[](void* array, std::size_t /*size_bytes*/) noexcept {
    ::operator delete[](array);
}
