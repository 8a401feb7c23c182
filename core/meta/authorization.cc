#include "core/meta/authorization.h"

#include "core/meta/metadata_log.h"

namespace mortar {

Authorization::Authorization(MetadataLog& metadata, const Fiber& fiber, Check check)
    : table_(metadata.authorizations()), entry_(table_.emplace(fiber.id(), std::move(check))) {}

Result<void> check_authorization(const MetadataLog& metadata, const Fiber& fiber) {
    for (auto [entry, end] = metadata.authorizations().equal_range(fiber.id()); entry != end;
         ++entry)
        MORTAR_TRY(entry->second());
    return {};
}

}  // namespace mortar
