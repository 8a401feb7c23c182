#include "core/ledger/portable_bitmap.h"

#include <bit>

namespace mortar {
namespace {

constexpr std::uint32_t COOKIE_WITHOUT_RUNS = 12346;
constexpr std::uint32_t COOKIE_WITH_RUNS = 12347;
constexpr std::uint32_t OFFSETS_FROM_CONTAINER_COUNT = 4;  // always present without runs
constexpr std::uint32_t CONTAINER_VALUES = 65536;
constexpr std::uint32_t ARRAY_VALUES_MAX = 4096;
constexpr std::size_t BITSET_BYTES = CONTAINER_VALUES / 8;
// Any 19 or more distinct 16-bit values have more set bits than their count. From there on, 8 KiB
// with exactly as many set bits as the container has values cannot start with a valid array.
// Misplaced bitsets have at least 2,048 values: smaller ones were written as runs.
constexpr std::uint32_t UNAMBIGUOUS_VALUES_MIN = 19;

std::uint32_t little_endian(ByteSpan bytes) {
    std::uint32_t value = 0;
    for (std::size_t i = 0; i < bytes.size(); ++i)
        value |= std::to_integer<std::uint32_t>(bytes[i]) << (8 * i);
    return value;
}

void store_little_endian(MutableByteSpan into, std::size_t value) {
    for (std::size_t i = 0; i < into.size(); ++i)
        into[i] = static_cast<std::byte>(value >> (8 * i));
}

bool bit_at(ByteSpan bits, std::uint32_t index) {
    return (std::to_integer<unsigned>(bits[index / 8]) >> (index % 8) & 1u) != 0;
}

bool skip_bitset(ByteReader& reader, std::uint32_t value_count) {
    std::uint32_t bit_count = 0;
    for (const std::byte bits : reader.bytes(BITSET_BYTES))
        bit_count += static_cast<std::uint32_t>(std::popcount(std::to_integer<unsigned>(bits)));
    return bit_count == value_count;
}

bool skip_array(ByteReader& reader, std::uint32_t value_count) {
    std::uint32_t lowest = 0;
    for (std::uint32_t i = 0; i < value_count; ++i) {
        const std::uint32_t value = little_endian(reader.bytes(2));
        if (reader.failed() || value < lowest) return false;
        lowest = value + 1;
    }
    return true;
}

bool skip_runs(ByteReader& reader, std::uint32_t value_count) {
    std::uint32_t lowest = 0;
    std::uint32_t total = 0;
    for (std::uint32_t left = little_endian(reader.bytes(2)); left > 0; --left) {
        const std::uint32_t first = little_endian(reader.bytes(2));
        const std::uint32_t length = little_endian(reader.bytes(2)) + 1;
        if (reader.failed() || first < lowest || first + length > CONTAINER_VALUES) return false;
        lowest = first + length;
        total += length;
    }
    return total == value_count;
}

void append_as_array(ByteSpan bitset, ByteVector& into) {
    for (std::uint32_t value = 0; value < CONTAINER_VALUES; ++value) {
        if (!bit_at(bitset, value)) continue;
        into.resize(into.size() + 2);
        store_little_endian(MutableByteSpan(into).last(2), value);
    }
}

bool copy_container(ByteReader& reader, bool is_runs, std::uint32_t value_count, ByteVector& into) {
    ByteReader start = reader;
    bool is_valid = false;
    if (is_runs) {
        is_valid = skip_runs(reader, value_count);
    } else if (value_count > ARRAY_VALUES_MAX) {
        is_valid = skip_bitset(reader, value_count);
    } else if (value_count >= UNAMBIGUOUS_VALUES_MIN && skip_bitset(reader, value_count)) {
        append_as_array(start.bytes(BITSET_BYTES), into);
        return true;
    } else {
        reader = start;
        is_valid = skip_array(reader, value_count);
    }
    if (is_valid) ByteWriter(into).bytes(start.bytes(reader.offset() - start.offset()));
    return is_valid;
}

}  // namespace

std::optional<ByteVector> normalize_portable_bitmap(ByteSpan bytes) {
    ByteReader reader(bytes);
    const std::uint32_t cookie = little_endian(reader.bytes(4));
    const bool has_runs = (cookie & 0xffff) == COOKIE_WITH_RUNS;
    if (!has_runs && cookie != COOKIE_WITHOUT_RUNS) return std::nullopt;
    const std::uint32_t count = has_runs ? (cookie >> 16) + 1 : little_endian(reader.bytes(4));
    if (count > CONTAINER_VALUES) return std::nullopt;
    const ByteSpan run_flags = reader.bytes(has_runs ? (count + 7) / 8 : 0);
    ByteReader descriptions(reader.bytes(std::size_t{4} * count));
    const bool has_offsets = !has_runs || count >= OFFSETS_FROM_CONTAINER_COUNT;
    const std::size_t offsets_at = reader.offset();
    ByteReader offsets(reader.bytes(has_offsets ? std::size_t{4} * count : 0));
    if (reader.failed()) return std::nullopt;

    ByteVector standard;
    ByteWriter(standard).bytes(bytes.first(reader.offset()));
    std::uint32_t lowest_key = 0;
    for (std::uint32_t i = 0; i < count; ++i) {
        const std::uint32_t key = little_endian(descriptions.bytes(2));
        const std::uint32_t value_count = little_endian(descriptions.bytes(2)) + 1;
        if (key < lowest_key) return std::nullopt;
        lowest_key = key + 1;
        if (has_offsets) {
            if (little_endian(offsets.bytes(4)) != reader.offset()) return std::nullopt;
            store_little_endian(
                MutableByteSpan(standard).subspan(offsets_at + std::size_t{4} * i, 4),
                standard.size());
        }
        if (!copy_container(reader, has_runs && bit_at(run_flags, i), value_count, standard))
            return std::nullopt;
    }
    if (!reader.finished()) return std::nullopt;
    return standard;
}

}  // namespace mortar
