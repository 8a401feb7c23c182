// Episode: an application on a node of its own that puts one rule of the client library to the test.
// Network faults strike it, but it is never killed or paused, so its clock is true. It deletes its topics before it ends.
#pragma once

#include "core/client/link.h"
#include "sim/state/run_state.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {

class Episode {
  public:
    Episode(RunState& state, const std::string& name);
    virtual ~Episode() = default;
    Episode(const Episode&) = delete;
    Episode& operator=(const Episode&) = delete;

    void start(OnDeath on_death);
    bool is_done() const { return is_done_; }
    // Call it before the destructor, because the fibers use the members of the derived class.
    void kill();

  protected:
    // An error is a violation.
    virtual Result<void> run(Fiber& fiber) = 0;

    template <class Kind, class... Arguments>
    Kind& add_checker(Arguments&&... arguments) {
        auto checker =
            std::make_unique<Kind>(state_.violations, std::forward<Arguments>(arguments)...);
        Kind& added = *checker;
        state_.checkers.push_back(std::move(checker));
        return added;
    }

    // These leave no connection or fiber behind.
    Result<void> raise_format(Fiber& fiber);
    Result<void> create_topic(Fiber& fiber, const std::string& topic,
                              std::uint16_t partition_count);
    Result<void> delete_topic(Fiber& fiber, const std::string& topic);

    client::LinkOptions link_options() const;
    bool faults_on() const { return state_.world.now() < state_.faults_end; }
    // Lasts through the faults, and then for long enough that a healed cluster must have responded.
    Duration patience() const;
    MonoTime after(Duration duration) const { return node_.clock().now() + duration; }
    Result<void> sleep(Fiber& fiber, Duration duration);
    // Counts one of required_uses(), unless the faults have ended.
    void note_use(const std::string& name);
    // Unique in the run.
    std::string next_value();

    RunState& state_;
    SimNode& node_;
    client::ClientEnv env_;
    Rng rng_;
    OnDeath on_death_;

  private:
    std::unique_ptr<client::Link> admin_;
    std::uint64_t value_count_ = 0;
    bool is_done_ = false;
};

}  // namespace mortar::sim
