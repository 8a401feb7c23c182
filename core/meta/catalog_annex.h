// An annex is any bytes inside a catalog's encoded state that release 0.3.0 skips. That release has no optional fields, but it
// lets a topic's retention entry replace an earlier one. So the bytes are the age marks of entries for one topic, between two
// blank entries, which no catalog otherwise stores.
#pragma once

#include "core/meta/catalog.h"

namespace mortar {

// Both belong before the first real retention entry.
void write_annex(ByteWriter& writer, const Topic& host, ByteSpan annex);
// Empty, and nothing is read, if there is none. DAMAGED.
Result<ByteVector> read_annex(ByteReader& reader, const Topic& host);

}  // namespace mortar
