#include "core/node/format_converter.h"

#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr Duration FORMAT_LOOK_INTERVAL = milliseconds(50);
constexpr Duration CONVERT_RETRY = seconds(1);

}  // namespace

void FormatConverter::run(Fiber& fiber) {
    while (!journal_.is_enabled()) {
        const Result<void> converted =
            metadata_.format_with_tail() >= 2 ? convert(fiber) : Result<void>();
        if (converted.is(ErrorCode::CANCELLED)) return;
        if (!converted.ok())
            env_.log.warn("directory_not_converted", {{"reason", converted.error().to_string()}});
        const Duration pause = converted.ok() ? FORMAT_LOOK_INTERVAL : CONVERT_RETRY;
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause)).ok()) return;
    }
}

Result<void> FormatConverter::convert(Fiber& fiber) {
    const Mutex::Guard guard = MORTAR_TRY(converting_.lock(fiber));
    if (journal_.is_enabled()) return {};
    if (!has_journal_) MORTAR_TRY(journal_.create(fiber));
    has_journal_ = true;
    MORTAR_TRY(folder_.raise_format(fiber, env_.disk, 2));
    journal_.enable();
    MORTAR_SOMETIMES(!metadata_.catalog().topics().empty(),
                     "format: a directory with topics is converted");
    env_.log.info("directory_converted", {{"format", "2"}});
    return {};
}

}  // namespace mortar
