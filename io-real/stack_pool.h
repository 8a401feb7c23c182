// stack_pool: fiber stacks cut from big mappings, each above a page that faults on touch.
// Shape:     slabs of STACKS_PER_SLAB stacks; the one given back last is handed out first (its
//            pages are warm).
// Owns:      the mappings, until destroyed: all stacks are back by then.
// Errors:    reserve says when the system gives no more; acquire behind it asserts.
// Invariant: an overflow that touches each page on its way (-fstack-clash-protection) hits the
//            guard page. Before Linux 6.13, a process has too few mappings for more than 24,000 guards. Further stacks lie
//            above an ordinary page, and release asserts that it is untouched.
// Source:    ecosystem notes 1 (stack pool).
#pragma once

#include <unordered_set>
#include <vector>

#include "core/env/fiber.h"

namespace mortar {

class GuardedStackPool final : public StackPool {
  public:
    static constexpr std::size_t STACK_BYTES = MORTAR_FIBER_STACK_BYTES;
    static constexpr std::size_t STACKS_PER_SLAB = 64;

    GuardedStackPool();
    // page_bytes is the size of a guard: a multiple of the system's page size, which is the default.
    explicit GuardedStackPool(std::size_t page_bytes);
    ~GuardedStackPool() override;
    GuardedStackPool(const GuardedStackPool&) = delete;
    GuardedStackPool& operator=(const GuardedStackPool&) = delete;

    FiberStack acquire() override;
    bool reserve(std::size_t count) override;
    void release(FiberStack stack) override;
    std::size_t in_use() const { return slabs_.size() * STACKS_PER_SLAB - free_.size(); }

  private:
    // False when the system gives no more mappings or memory.
    bool add_slab();
    bool install_guard(std::byte* page);
    std::size_t slab_bytes() const { return slot_bytes_ * STACKS_PER_SLAB; }

    std::size_t page_bytes_;
    std::size_t slot_bytes_;  // a guard and a stack, in whole pages
    std::vector<std::byte*> slabs_;
    std::vector<std::byte*> free_;  // lowest usable address of each
    std::size_t protected_count_ = 0;
    std::unordered_set<const std::byte*> unguarded_;
};

}  // namespace mortar
