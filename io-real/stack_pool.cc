#include "io-real/stack_pool.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>

#include "core/base/assert.h"

namespace mortar {
namespace {

// Linux 6.13; Debian's headers do not know it yet. Unlike mprotect it does not split the mapping,
// of which a process may have 65,530.
constexpr int MADV_GUARD_INSTALL_VALUE = 102;
// Each takes two mappings, and the rest of the process needs some too.
constexpr std::size_t PROTECTED_GUARDS_MAX = 24'000;
// Room for return addresses and saved registers, which a stack that overflows leaves there.
constexpr std::size_t WATCHED_BYTES = 4096;

}  // namespace

GuardedStackPool::GuardedStackPool()
    : GuardedStackPool(static_cast<std::size_t>(sysconf(_SC_PAGESIZE))) {}

GuardedStackPool::GuardedStackPool(std::size_t page_bytes)
    : page_bytes_(page_bytes),
      slot_bytes_(page_bytes + (STACK_BYTES + page_bytes - 1) / page_bytes * page_bytes) {}

GuardedStackPool::~GuardedStackPool() {
    MORTAR_ASSERT(in_use() == 0);
    for (std::byte* slab : slabs_)
        munmap(slab, slab_bytes());
}

FiberStack GuardedStackPool::acquire() {
    MORTAR_ASSERT(reserve(1));
    std::byte* base = free_.back();
    free_.pop_back();
    return {base, STACK_BYTES};
}

bool GuardedStackPool::reserve(std::size_t count) {
    while (free_.size() < count) {
        if (!add_slab()) return false;
    }
    return true;
}

void GuardedStackPool::release(FiberStack stack) {
    MORTAR_ASSERT(stack.size_bytes == STACK_BYTES && in_use() > 0);
    if (unguarded_.contains(stack.base)) {
        MORTAR_ASSERT(std::all_of(stack.base - WATCHED_BYTES, stack.base,
                                  [](std::byte each) { return each == std::byte{0}; }));
    }
    free_.push_back(stack.base);
}

bool GuardedStackPool::install_guard(std::byte* page) {
    if (madvise(page, page_bytes_, MADV_GUARD_INSTALL_VALUE) == 0) return true;
    if (protected_count_ == PROTECTED_GUARDS_MAX) {
        unguarded_.insert(page + page_bytes_);
        return true;
    }
    if (mprotect(page, page_bytes_, PROT_NONE) != 0) return false;
    ++protected_count_;
    return true;
}

bool GuardedStackPool::add_slab() {
    void* mapped = mmap(nullptr, slab_bytes(), PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (mapped == MAP_FAILED) return false;
    auto* slab = static_cast<std::byte*>(mapped);
    for (std::size_t i = 0; i < STACKS_PER_SLAB; ++i) {
        if (install_guard(slab + i * slot_bytes_)) continue;
        munmap(slab, slab_bytes());
        return false;
    }
    slabs_.push_back(slab);
    for (std::size_t i = STACKS_PER_SLAB; i-- > 0;)
        free_.push_back(slab + i * slot_bytes_ + page_bytes_);
    return true;
}

}  // namespace mortar
