#include "core/base/mirror_status.h"

#include <array>

#include "core/base/json.h"

namespace mortar {

void MirrorStatus::write_json(JsonWriter& writer) const {
    constexpr std::array NAMES = {"copying", "idle", "stopped", "unknown"};
    writer.begin_object().key("state").string(NAMES.at(static_cast<std::size_t>(state)));
    if (lag) writer.key("lag").number(*lag);
    if (!cause.empty()) writer.key("cause").string(cause);
    writer.end_object();
}

}  // namespace mortar
