// GroupMemory decides whether Kafka groups may grow. A group is charged to the first named token that used it, and a token's groups
// may take half of the memory. The last quarter of each limit is for existing groups, so that abandoned ones cannot keep an
// application from restarting. Tokens that hold little may start groups in it too, and other tokens leave them the last 16th.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "core/base/assert.h"
#include "core/base/memory_account.h"

namespace mortar::kafka {

class GroupMemory {
  public:
    struct Charge {
        std::uint64_t token_id = 0;  // 0: no named token
        std::size_t bytes = 0;
    };

    explicit GroupMemory(std::size_t token_bytes_max, MemoryCharge total = {})
        : token_bytes_max_(token_bytes_max), total_(std::move(total)) {}

    bool fits(Charge added, bool is_new_group) const {
        const std::size_t share = is_new_group ? new_group_share() : token_bytes_max_;
        const std::size_t total = total_.bytes() + added.bytes;
        if (added.token_id == 0) return total < 2 * share;
        const auto used = by_token_.find(added.token_id);
        const std::size_t own = added.bytes + (used == by_token_.end() ? 0 : used->second);
        if (own < token_bytes_max_ / 64) return total < 2 * token_bytes_max_;
        return own < share && total < 2 * std::min(share, token_bytes_max_ / 16 * 15);
    }
    std::size_t free_bytes_for_new_groups() const {
        return 2 * new_group_share() - std::min(2 * new_group_share(), total_.bytes());
    }

    void replace(Charge& charge, Charge next) {
        by_token_[next.token_id] += next.bytes;
        std::size_t& used = by_token_[charge.token_id];
        MORTAR_ASSERT(used >= charge.bytes);
        used -= charge.bytes;
        if (used == 0) by_token_.erase(charge.token_id);
        total_.set(total_.bytes() + next.bytes - charge.bytes);
        charge = next;
    }

  private:
    std::size_t new_group_share() const { return token_bytes_max_ / 4 * 3; }

    std::size_t token_bytes_max_;
    MemoryCharge total_;
    std::map<std::uint64_t, std::size_t> by_token_;
};

}  // namespace mortar::kafka
