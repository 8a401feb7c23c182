// Validates a bitmap in the Roaring portable format before CRoaring reads it, and repairs the one
// defect that version 0.1.0 wrote.
//
// The format does not store a container's type: up to 4,096 values are an array, more are a bitset.
// CRoaring 0.2 can keep a smaller container as a bitset and serializes it as one, which every
// reader then takes for an array.
#pragma once

#include <optional>

#include "core/base/bytes.h"

namespace mortar {

// The same set with every container in its standard form; standard input is returned unchanged.
// Nothing if the bytes are not exactly one well-formed bitmap.
std::optional<ByteVector> normalize_portable_bitmap(ByteSpan bytes);

}  // namespace mortar
