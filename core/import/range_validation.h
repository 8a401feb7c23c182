// Validates a range that is to be imported, so that every reader can decode what is stored.
// Errors: MALFORMED_PAYLOAD, and those of the Yielder.
#pragma once

#include "core/batch/kafka_batch.h"
#include "core/wire/import_ops.h"

namespace mortar {

// Returns the highest timestamp of its records, or 0 if none is higher.
Result<std::uint64_t> validate_range(Yielder& yielder, kafka::CodecPool& codecs,
                                     const wire::MirrorRange& range);

}  // namespace mortar
