// A Ticket is the outcome of something that ends later. Whoever decides it and whoever waits for it share it, and either may go first.
#pragma once

#include <memory>
#include <optional>

#include "core/fiber/event.h"

namespace mortar::kafka {

template <class T>
class Ticket {
  public:
    Ticket() : state_(std::make_shared<State>()) {}
    static Ticket decided(const T& outcome) {
        Ticket ticket;
        ticket.decide(outcome);
        return ticket;
    }

    // Only the first decision counts.
    void decide(const T& outcome) const {
        if (state_->outcome) return;
        state_->outcome.emplace(outcome);
        state_->decided.notify_all();
    }
    const std::optional<T>& outcome() const { return state_->outcome; }
    // CANCELLED, TIMED_OUT.
    Result<T> wait(Fiber& fiber, MonoTime deadline = NEVER) const {
        const std::shared_ptr<State> state = state_;
        while (!state->outcome)
            MORTAR_TRY(state->decided.wait(fiber, deadline));
        return *state->outcome;
    }

  private:
    struct State {
        std::optional<T> outcome;
        Event decided;
    };
    std::shared_ptr<State> state_;
};

}  // namespace mortar::kafka
