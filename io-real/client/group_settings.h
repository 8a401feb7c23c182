// Reads the broker's description of a group's settings.
#pragma once

#include <map>
#include <string>

#include "core/base/bytes.h"
#include "core/base/result.h"

namespace mortarmq {

// The values by name. Errors: MALFORMED_PAYLOAD.
mortar::Result<std::map<std::string, std::string>> parse_group_settings(mortar::ByteSpan json);

}  // namespace mortarmq
