// Decompresses the records of a Kafka batch, with bounded output.
#pragma once

#include "core/base/bytes.h"
#include "core/kafka/protocol.h"

namespace mortar::kafka {

enum class Compression : std::uint8_t { NONE = 0, GZIP = 1, SNAPPY = 2, LZ4 = 3, ZSTD = 4 };

// MESSAGE_TOO_LARGE beyond bytes_max; INVALID_RECORD for bytes that the codec refuses.
Status decompress(Compression codec, ByteSpan input, std::size_t bytes_max, ByteVector& output);

}  // namespace mortar::kafka
