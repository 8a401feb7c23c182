// 34: nothing that a token may not do, or does after its revocation, takes effect. What it may do is never denied.
// The workload says what each request is entitled to, so the checker shares no rule with the broker.
#pragma once

#include <set>
#include <string>

#include "sim/base/checker.h"

namespace mortar::sim {

class AccessChecker final : public Checker {
  public:
    enum class Right : std::uint8_t { ALLOWED, FORBIDDEN, REVOKED };

    explicit AccessChecker(Violations& violations) : Checker(34, violations) {}

    // refusal: null for an OK.
    void on_response(Right right, std::string_view request, const Error* refusal);
    // A response names, or leaves out, a topic or a group.
    void on_disclosure(std::string_view request, std::string_view name, bool is_named,
                       bool may_see);
    // Whether a revoked token has received a message that was published after the revocation's OK.
    void on_late_message(std::string_view request, bool has_received);
    void on_forbidden_message(const std::string& value);
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>& as_found) override;

  private:
    std::set<std::uint64_t> forbidden_;  // digests
};

}  // namespace mortar::sim
