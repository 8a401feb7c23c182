#include "core/tier/object_lookup.h"

#include <algorithm>

namespace mortar {

Result<bool> has_object(Fiber& fiber, TierParts& parts, const std::string& name) {
    const Result<ByteVector> read =
        parts.store().get(fiber, name, ObjectRange{0, 1}, parts.node.request_deadline());
    if (read.ok() || read.is(ErrorCode::OBJECT_CORRUPT)) return true;
    if (read.is(ErrorCode::OBJECT_MISSING)) return false;
    return read.error();
}

Result<bool> ListingCursor::contains(Fiber& fiber, const std::string& name) {
    constexpr std::size_t PAGE_COUNT = 1000;
    if (!is_on_page(name)) {
        const std::string directory = name.substr(0, name.rfind('/') + 1);
        const std::string after = name.substr(0, name.size() - 1);
        page_ = MORTAR_TRY(parts_.store().list(fiber, directory, after, PAGE_COUNT,
                                               parts_.node.request_deadline()));
    }
    return is_on_page(name);
}

bool ListingCursor::is_on_page(const std::string& name) const {
    return std::ranges::binary_search(page_.objects, name, {}, &ListedObject::name);
}

}  // namespace mortar
