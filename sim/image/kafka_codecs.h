// The compression codecs of Kafka batches, for simulated clients and checkers. They share no code with core.
#pragma once

#include <optional>

#include "core/base/bytes.h"

namespace mortar::sim::kafka_wire {

// As in a batch's attributes.
enum class Codec : std::uint8_t { NONE, GZIP, SNAPPY, LZ4, ZSTD };
inline constexpr int PRODUCE_VERSION_OF_ZSTD = 7;
inline constexpr int FETCH_VERSION_OF_ZSTD = 10;
inline constexpr std::size_t DECOMPRESSED_BYTES_MAX = 256u << 20;

// Shortens only runs of one byte. It calls no compressor, so that a seed does not depend on the version of a library.
ByteVector compress(Codec codec, ByteSpan plain);
// Nothing if the input is invalid, or gives more than DECOMPRESSED_BYTES_MAX.
std::optional<ByteVector> decompress(Codec codec, ByteSpan input);

}  // namespace mortar::sim::kafka_wire
