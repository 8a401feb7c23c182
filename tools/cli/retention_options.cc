#include "tools/cli/retention_options.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "core/base/quantity.h"
#include "core/wire/messages.h"

namespace mortar::cli {

std::uint8_t RetentionOptions::fields() const {
    std::uint8_t given = 0;
    if (max_age_ms.has_value()) given |= wire::ALTER_MAX_AGE;
    if (max_bytes.has_value()) given |= wire::ALTER_MAX_BYTES;
    if (when_settled.has_value()) given |= wire::ALTER_WHEN_SETTLED;
    if (drops_unsettled.has_value()) given |= wire::ALTER_DROPS_UNSETTLED;
    return given;
}

RetentionPolicy RetentionOptions::applied_to(RetentionPolicy policy) const {
    policy.max_age_ms = max_age_ms.value_or(policy.max_age_ms);
    policy.max_bytes = max_bytes.value_or(policy.max_bytes);
    policy.when_settled = when_settled.value_or(policy.when_settled);
    policy.drops_unsettled = drops_unsettled.value_or(policy.drops_unsettled);
    return policy;
}

bool drops_without_limit(const RetentionPolicy& policy) {
    return policy.drops_unsettled && policy.max_age_ms == 0 && policy.max_bytes == 0;
}

std::string policy_text(const RetentionPolicy& policy) {
    std::vector<std::string> parts;
    if (policy.max_age_ms > 0) parts.push_back("max-age=" + age_limit_text(policy.max_age_ms));
    if (policy.max_bytes > 0) parts.push_back("max-size=" + size_limit_text(policy.max_bytes));
    if (policy.when_settled) parts.emplace_back("when-settled");
    if (policy.drops_unsettled) parts.emplace_back("drop-unsettled");
    return parts.empty() ? "none" : fmt::format("{}", fmt::join(parts, ","));
}

}  // namespace mortar::cli
