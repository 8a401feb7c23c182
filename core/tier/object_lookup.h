// Asks the store whether it has an object, without reading it. A corrupt object counts as present.
// Errors:   those of ObjectStore.
// Suspends: what takes Fiber&.
#pragma once

#include <string>

#include "core/tier/backoff.h"
#include "core/tier/tier_parts.h"

namespace mortar {

// With one small GET.
Result<bool> has_object(Fiber& fiber, TierParts& parts, const std::string& name);

// Answers whether names are listed, with one request for many if they ascend.
class ListingCursor {
  public:
    explicit ListingCursor(TierParts& parts) : parts_(parts) {}

    Result<bool> contains(Fiber& fiber, const std::string& name);

  private:
    bool is_on_page(const std::string& name) const;

    TierParts& parts_;
    ObjectPage page_;
};

// So that a long series of requests does not begin again for one that fails.
template <typename Request>
Result<bool> ask_until_answered(Fiber& fiber, TierParts& parts, const Request& request) {
    for (StoreBackoff backoff;;) {
        Result<bool> answer = request();
        if (!answer.is(ErrorCode::STORE_UNAVAILABLE)) return answer;
        MORTAR_TRY(parts.pause(fiber, backoff.next(parts.options(), parts.rng)));
    }
}

}  // namespace mortar
