// Quota shares a fixed amount, such as bytes of memory, among claims. A claim that does not fit waits for its turn.
// Owns:      nothing. A Claim keeps its Quota alive, and returns its amount when it is destroyed.
// Errors:    wait: TIMED_OUT, CANCELLED. The claim keeps its place.
// Suspends:  wait.
// Invariant: granted amounts never exceed the total. Claims are granted in order of arrival, except after give_way.
//            With a charge on the node's account, a claim also waits for room there, unless fewer than two are granted.
//            One holder that is stuck then stalls nobody.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>

#include "core/base/memory_account.h"
#include "core/fiber/event.h"

namespace mortar {

class Quota {
  public:
    class Claim {
      public:
        // An amount above the total counts as the total. Without a quota, every claim is granted.
        // on_granted is called only after a wait, from another claim's constructor or destructor, so it should do no more than arm a timer.
        Claim(std::shared_ptr<Quota> quota, std::uint64_t amount,
              std::function<void()> on_granted = {});
        ~Claim();
        Claim(const Claim&) = delete;
        Claim& operator=(const Claim&) = delete;

        bool is_granted() const { return queue_ == nullptr; }
        bool covers(std::uint64_t amount) const { return is_granted() && amount <= requested_; }
        Result<void> wait(Fiber& fiber, MonoTime deadline = NEVER);
        // From now on it is granted only while no ordinary claim waits.
        void give_way();

      private:
        friend class Quota;
        std::uint64_t amount() const;

        std::shared_ptr<Quota> quota_;
        std::uint64_t requested_;
        std::function<void()> on_granted_;
        std::list<Claim*>* queue_ = nullptr;  // where it waits
        std::list<Claim*>::iterator place_;
        Event granted_;
    };

    // unit_bytes: what an amount of 1 costs.
    explicit Quota(std::uint64_t total, MemoryCharge charge = {}, std::uint64_t unit_bytes = 1)
        : total_(total), charge_(std::move(charge)), unit_bytes_(unit_bytes) {}
    std::uint64_t used() const { return used_; }

  private:
    bool fits(const Claim& claim) const;
    void grant(const Claim& claim);
    void grant_waiting();

    std::uint64_t total_;
    MemoryCharge charge_;  // for what the granted claims have requested
    std::uint64_t unit_bytes_;
    std::uint64_t used_ = 0;
    std::size_t granted_count_ = 0;
    std::list<Claim*> waiting_;
    std::list<Claim*> giving_way_;
};

}  // namespace mortar
