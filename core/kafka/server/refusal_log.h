// RefusalLog lets through a few lines a second, so that clients that retry in a loop cannot fill the log.
#pragma once

#include <string>
#include <utility>

#include "core/env/env.h"

namespace mortar::kafka {

class RefusalLog {
  public:
    explicit RefusalLog(Env& env) : env_(env) {}

    void warn(std::string_view event, const std::string& peer, const std::string& reason) {
        if (const MonoTime now = env_.clock.now(); now >= second_ends_at_) {
            second_ends_at_ = now + seconds(1);
            line_count_ = 0;
        }
        if (++line_count_ > LINES_PER_SECOND_MAX) {
            ++unlogged_count_;
            return;
        }
        env_.log.warn(event, {{"peer", peer},
                              {"reason", reason},
                              {"not_logged", std::to_string(std::exchange(unlogged_count_, 0))}});
    }

  private:
    static constexpr std::size_t LINES_PER_SECOND_MAX = 10;

    Env& env_;
    MonoTime second_ends_at_;
    std::size_t line_count_ = 0;
    std::uint64_t unlogged_count_ = 0;
};

}  // namespace mortar::kafka
