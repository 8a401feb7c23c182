#include "core/session/format_upgrade.h"

namespace mortar {

Result<void> raise_format(Fiber& fiber, MetadataLog& metadata, std::uint16_t target,
                          const PrepareFormat& prepare) {
    while (metadata.catalog().format() < target) {
        const auto step = static_cast<std::uint16_t>(metadata.catalog().format() + 1);
        MORTAR_TRY(prepare(fiber, target));
        const Result<MutationId> committed = metadata.propose(fiber, FormatRaised{step});
        // A refusal is harmless only if another request took this step first.
        if (metadata.catalog().format() >= step && !committed.is(ErrorCode::CANCELLED)) continue;
        MORTAR_ASSERT(!committed.ok());
        return committed.error();
    }
    return {};
}

Result<void> set_initial_format(Fiber& fiber, MetadataLog& metadata, std::uint16_t wanted,
                                const PrepareFormat& prepare) {
    Result<void> refusal;
    for (std::uint16_t format = wanted; format > 1; --format) {
        const Result<void> prepared = prepare(fiber, format);
        if (prepared.is(ErrorCode::UPGRADE_REQUIRED)) {
            refusal = prepared;
            continue;
        }
        MORTAR_TRY(prepared);
        MORTAR_TRY(metadata.propose(fiber, FormatRaised{format}));
        break;
    }
    return refusal;
}

}  // namespace mortar
