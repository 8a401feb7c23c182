// 34: nothing that a token may not do, or does after its revocation, takes effect. What it may do is never denied.
// The workload says what each request is entitled to, so the checker shares no rule with the broker.
#pragma once

#include <set>
#include <string>

#include "sim/checkers/checker.h"

namespace mortar::sim {

class AccessChecker final : public Checker {
  public:
    enum class Right : std::uint8_t { ALLOWED, FORBIDDEN, REVOKED };

    explicit AccessChecker(Violations& violations) : Checker(34, violations) {}

    // refusal: null for an OK.
    void on_response(Right right, std::string_view request, const Error* refusal);
    void on_forbidden_message(const std::string& value);
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>& as_found) override;
    // Of a topic that no token may change.
    void on_protected_topic(const Result<wire::TopicDescription>& topic);

  private:
    std::set<std::uint64_t> forbidden_;  // digests
};

}  // namespace mortar::sim
