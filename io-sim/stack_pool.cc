#include "io-sim/stack_pool.h"

#include <cstring>
#include <new>

namespace mortar::sim {
namespace {
constexpr std::align_val_t STACK_ALIGNMENT{4096};
// Stacks that all end at a page's end would fight for the same few lines of the processor's cache.
constexpr std::size_t STAGGER_BYTES = 448;
constexpr std::size_t STAGGER_COUNT = 32;
constexpr std::uint64_t STACK_MARK = 0x6d6f727461727374u;
}  // namespace

HeapStackPool::HeapStackPool(std::size_t stack_bytes) : stack_bytes_(stack_bytes) {}

HeapStackPool::~HeapStackPool() {
    MORTAR_ASSERT(in_use_ == 0);
    for (const FiberStack& stack : free_)
        ::operator delete(stack.base, STACK_ALIGNMENT);
}

FiberStack HeapStackPool::acquire() {
    ++in_use_;
    if (!free_.empty()) {
        const FiberStack stack = free_.back();
        free_.pop_back();
        return stack;
    }
    const std::size_t size_bytes = stack_bytes_ + (in_use_ - 1) % STAGGER_COUNT * STAGGER_BYTES;
    auto* base = static_cast<std::byte*>(::operator new(size_bytes, STACK_ALIGNMENT));
    std::memcpy(base, &STACK_MARK, sizeof STACK_MARK);
    return {base, size_bytes};
}

void HeapStackPool::release(FiberStack stack) {
    MORTAR_ASSERT(in_use_ > 0);
    // A broken mark means that a fiber ran over the end of its stack.
    MORTAR_ASSERT(std::memcmp(stack.base, &STACK_MARK, sizeof STACK_MARK) == 0);
    --in_use_;
    free_.push_back(stack);
}

}  // namespace mortar::sim
