// StoreAccessWatch turns a node's checks of the object store into the report from which a leader decides whether another node
// should take over.
#pragma once

#include <optional>

#include "core/peer/peer_messages.h"
#include "core/tier/tier_options.h"

namespace mortar {

class StoreAccessWatch {
  public:
    // Within this time, every node notices that an outage of the store has begun or ended. So a common outage never makes one
    // node report LOST while another reports WORKS.
    explicit StoreAccessWatch(const TierOptions& options)
        : settling_time_(options.ownership_interval + options.request_timeout +
                         options.retry_delay_max) {}

    // Nothing while the cluster needs no store.
    void on_checked(std::optional<bool> has_passed, MonoTime now) {
        if (has_passed != has_passed_) changed_at_ = now;
        has_passed_ = has_passed;
    }

    peer::StoreAccess access(MonoTime now) const {
        if (!has_passed_) return peer::StoreAccess::UNKNOWN;
        const bool is_settled = now - changed_at_ >= settling_time_;
        if (*has_passed_) return is_settled ? peer::StoreAccess::WORKS : peer::StoreAccess::UNKNOWN;
        return is_settled ? peer::StoreAccess::LOST : peer::StoreAccess::FAILING;
    }

  private:
    Duration settling_time_;
    std::optional<bool> has_passed_;
    MonoTime changed_at_;
};

}  // namespace mortar
