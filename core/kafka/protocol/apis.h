// The table of the APIs in apis.def.
#pragma once

#include <span>

#include "core/kafka/protocol/message_codec.h"

namespace mortar::kafka {

enum class ApiKey : std::int16_t {
#define MORTAR_KAFKA_API(name, key, number, ...) key = number,
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
};

struct Api {
    ApiKey key;
    std::string_view name;
    std::int16_t version_min;
    std::int16_t version_max;
    std::int16_t first_flexible;
    MessageType request;
    MessageType response;

    bool serves(std::int16_t version) const {
        return version >= version_min && version <= version_max;
    }
    Encoding encoding(std::int16_t version) const {
        return version >= first_flexible ? Encoding::FLEXIBLE : Encoding::FIXED;
    }
};

// In the order of their keys.
std::span<const Api> all_apis();
// Null if it is not served.
const Api* find_api(ApiKey key);

}  // namespace mortar::kafka
