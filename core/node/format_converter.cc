#include "core/node/format_converter.h"

#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr Duration FORMAT_LOOK_INTERVAL = milliseconds(50);
constexpr Duration CONVERT_RETRY = seconds(1);

}  // namespace

void FormatConverter::run(Fiber& fiber, std::uint16_t format_max) {
    while (folder_.identity().format < format_max) {
        const std::uint16_t format = metadata_.format_with_tail();
        const Result<void> converted =
            format > folder_.identity().format ? convert(fiber, format) : Result<void>();
        if (converted.is(ErrorCode::CANCELLED)) return;
        if (!converted.ok())
            env_.log.warn("directory_not_converted", {{"reason", converted.error().to_string()}});
        const Duration pause = converted.ok() ? FORMAT_LOOK_INTERVAL : CONVERT_RETRY;
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause)).ok()) return;
    }
}

Result<void> FormatConverter::convert(Fiber& fiber, std::uint16_t format) {
    const Mutex::Guard guard = MORTAR_TRY(converting_.lock(fiber));
    if (folder_.identity().format >= format) return {};
    MORTAR_ASSERT(Features(format).journal);
    if (!has_journal_ && !journal_.is_enabled()) MORTAR_TRY(journal_.create(fiber));
    has_journal_ = true;
    MORTAR_TRY(folder_.raise_format(fiber, env_.disk, format));
    journal_.raise_features(fiber, folder_.features());
    if (!journal_.is_enabled()) journal_.enable();
    metadata_.raise_features(fiber, folder_.features());
    MORTAR_SOMETIMES(!metadata_.catalog().topics().empty(),
                     "format: a directory with topics is converted");
    env_.log.info("directory_converted", {{"format", std::to_string(format)}});
    return {};
}

}  // namespace mortar
