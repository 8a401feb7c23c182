#include "sim/base/import_source.h"

#include <fmt/format.h>

namespace mortar::sim {

wire::MirrorRange ImportSource::range_at(PartitionKey key, std::uint64_t offset) {
    constexpr std::ptrdiff_t BYTES_BEFORE_CHECKSUM = 17;
    auto next = first_from(key.partition, offset);
    if (const std::uint64_t gap = next->first - offset; gap > 0)
        return {key, offset, rng_.one_in(3) ? 1 + rng_.below(gap) : gap};
    kafka_wire::Batch batch{.codec = static_cast<kafka_wire::Codec>(rng_.below(5)),
                            .keeps_offsets = true};
    std::uint64_t end = 0;
    do {
        batch.records.push_back(next->second);
        end = next->first + 1;
        next = first_from(key.partition, end);
    } while (next->first - offset < INT32_MAX && !rng_.one_in(3));
    const ByteVector bytes = kafka_wire::encode_batch(batch);
    return {key, offset, end - offset, {bytes.begin() + BYTES_BEFORE_CHECKSUM, bytes.end()}};
}

ImportSource::Records::const_iterator ImportSource::first_from(PartitionIndex partition,
                                                               std::uint64_t offset) {
    constexpr std::array<std::uint64_t, 10> GAPS = {0, 0, 0, 0, 0, 1, 1, 7, 1U << 29, 5ULL << 32};
    Records& records = records_.at(partition.value);
    while (records.lower_bound(offset) == records.end()) {
        const std::uint64_t at =
            (records.empty() ? 0 : records.rbegin()->first + 1) + GAPS.at(rng_.below(GAPS.size()));
        records[at] = {.key = fmt::format("k{}", rng_.below(4)),
                       .value = fmt::format("source:{}:{}", partition.value, at),
                       .timestamp_unix_ms = rng_.between(1, 1'000'000),
                       .offset = static_cast<std::int64_t>(at)};
    }
    return records.lower_bound(offset);
}

}  // namespace mortar::sim
