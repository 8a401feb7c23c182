// How client libraries choose the partition of a key by default. A message stays in order with the others of its key, and a
// tombstone deletes that key, only if it is hashed as they were.
// Errors: parse_partitioner: INVALID_ARGUMENT names the known ones.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/bytes.h"
#include "core/base/ids.h"
#include "core/base/result.h"

namespace mortar::cli {

enum class Partitioner : std::uint8_t { NATIVE, JAVA, LIBRDKAFKA, SARAMA };

inline constexpr const char* PARTITIONER_HELP =
    "native, java (murmur2), librdkafka (crc32) or sarama (fnv1a)";

Result<Partitioner> parse_partitioner(std::string_view name);
// ANY_PARTITION for an empty key, unless that library hashes it too.
PartitionIndex partition_of(Partitioner partitioner, ByteSpan key, std::uint16_t partition_count);

}  // namespace mortar::cli
