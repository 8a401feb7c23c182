// Each kind of group has names of its own. Kafka's group protocols share theirs, so they are one kind.
#pragma once

#include <cstdint>

namespace mortar {

enum class GroupKind : std::uint8_t { NATIVE = 0, KAFKA = 1 };

}  // namespace mortar
