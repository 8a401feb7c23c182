// How the dead letter of a Kafka record that no native frame can carry differs from others.
#pragma once

#include <string_view>

#include "core/base/bytes.h"

namespace mortar {

// Its first header, which says why, and where the record is.
inline constexpr std::string_view UNDELIVERABLE_HEADER = "mortarmq-undeliverable";
// If the record's value does not fit either, a text that begins with this takes its place.
inline constexpr std::string_view OMITTED_VALUE_PREFIX = "MortarMQ omitted this value. ";
inline constexpr const char* OMITTED_VALUE_REFUSAL =
    "it cannot be replayed, because its record was too large to be copied: read the original with "
    "a Kafka client";

inline bool is_value_omitted(ByteSpan original) {
    return as_string_view(original).starts_with(OMITTED_VALUE_PREFIX);
}

}  // namespace mortar
