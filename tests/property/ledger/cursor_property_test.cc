// Cursors round-trip at the sizes where CRoaring switches container types: 2,048 runs, 4,096
// values, 65,536 sequences and four containers.
#include <gtest/gtest.h>

#include <set>

#include "core/env/rng.h"
#include "core/ledger/cursor.h"
#include "core/ledger/portable_bitmap.h"

namespace mortar::cursor_property_test {
namespace {

constexpr std::uint64_t CONTAINER = 65536;

// What another reader, version 0.1.0 included, needs: bitmaps that need no repair.
void expect_standard_bitmaps(const SettledSet& set) {
    ByteVector bytes;
    set.encode(bytes);
    ByteReader reader(bytes);
    (void)reader.u64();
    for (std::uint32_t left = reader.u32(); left > 0; --left) {
        (void)reader.u32();
        const ByteSpan bitmap = reader.bytes(reader.u32());
        EXPECT_TRUE(normalize_portable_bitmap(bitmap) == ByteVector(bitmap.begin(), bitmap.end()));
    }
    EXPECT_TRUE(reader.finished());
}

void expect_round_trip(const Cursor& cursor) {
    ByteVector bytes;
    cursor.encode(bytes);
    ByteReader reader(bytes);
    const Result<Cursor> decoded = Cursor::decode(reader);
    ASSERT_TRUE(decoded.ok()) << decoded.error().to_string();
    EXPECT_TRUE(reader.finished());
    EXPECT_TRUE(*decoded == cursor);
    expect_standard_bitmaps(cursor.settled());
    expect_standard_bitmaps(cursor.outcomes().parked);
}

TEST(CursorProperty, round_trips_when_the_floor_leaves_about_4096_values) {
    for (std::uint64_t left = 4094; left <= 4098; ++left) {
        SCOPED_TRACE(left);
        Cursor cursor;
        for (std::uint64_t i = 1; i <= left + 1; ++i)
            cursor.acknowledge(Sequence(2 * i), 1);
        cursor.acknowledge(Sequence(1), 1);
        ASSERT_EQ(cursor.settled().count_above_floor(), left);
        expect_round_trip(cursor);
    }
}

TEST(CursorProperty, round_trips_when_a_range_is_followed_by_thousands_of_gaps) {
    for (const std::uint64_t gaps : {2000u, 2047u, 2048u, 2100u, 3000u, 4000u, 4096u, 4200u}) {
        SCOPED_TRACE(gaps);
        Cursor cursor;
        cursor.acknowledge(Sequence(2), 10);
        for (std::uint64_t i = 1; i <= gaps; ++i)
            cursor.acknowledge(Sequence(20 + 2 * i), 1);
        cursor.acknowledge(Sequence(1), 1);
        expect_round_trip(cursor);
    }
}

TEST(CursorProperty, round_trips_and_matches_a_plain_set_after_random_events) {
    constexpr std::uint64_t SPANS[] = {3'000, 10'000, 10'000, 10'000, 30'000, 5 * CONTAINER};
    constexpr std::uint64_t STARTS[] = {0, CONTAINER - 100, (std::uint64_t{1} << 32) - 9'000};
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        SCOPED_TRACE(seed);
        Rng rng(seed);
        const std::uint64_t span = SPANS[seed % 6];
        const std::uint64_t start = STARTS[rng.below(3)];
        Cursor cursor{Sequence(start)};
        std::set<Sequence> settled;
        std::set<Sequence> parked;
        const std::uint64_t steps = std::min<std::uint64_t>(span * 3 / 4, 30'000);
        for (std::uint64_t step = 1; step <= steps; ++step) {
            const Sequence first = rng.one_in(200) ? cursor.settled().ack_floor().next()
                                                   : Sequence(start + 1 + rng.below(span));
            if (rng.one_in(10)) {
                cursor.fail(first, 1, UnsettledMark::BACKING_OFF);
            } else if (rng.one_in(50)) {
                cursor.intend(first, Sequence(rng.next()));
            } else if (rng.one_in(seed % 5 == 0 ? 2 : 100)) {
                cursor.park(first);
                if (settled.insert(first).second) parked.insert(first);
            } else {
                const auto count =
                    static_cast<std::uint32_t>(rng.one_in(30) ? 2 + rng.below(8) : 1);
                cursor.acknowledge(first, count);
                for (std::uint32_t i = 0; i < count; ++i)
                    settled.insert(first.plus(i));
            }
            if (step % (steps / 5) == 0) expect_round_trip(cursor);
        }
        EXPECT_TRUE(std::ranges::equal(cursor.settled().members_above(Sequence(start)), settled));
        EXPECT_TRUE(std::ranges::equal(cursor.outcomes().parked_messages(SIZE_MAX), parked));
    }
}

// A hand-built portable bitmap. Each container holds the even values below 2 * value_count.
enum class Form : std::uint8_t { ARRAY, BITSET, RUNS };
struct Container {
    Form form;
    std::size_t value_count;
};

void put(ByteVector& into, std::size_t value, unsigned width) {
    for (unsigned i = 0; i < width; ++i)
        into.push_back(static_cast<std::byte>(value >> (8 * i)));
}

ByteVector body_of(const Container& container) {
    ByteVector body(container.form == Form::BITSET ? CONTAINER / 8 : 0);
    if (container.form == Form::RUNS) put(body, container.value_count, 2);
    for (std::size_t value = 0; value < 2 * container.value_count; value += 2) {
        if (container.form == Form::BITSET) {
            body[value / 8] |= static_cast<std::byte>(1u << (value % 8));
        } else {
            put(body, value, container.form == Form::RUNS ? 4 : 2);
        }
    }
    return body;
}

ByteVector portable(const std::vector<Container>& containers) {
    const std::size_t count = containers.size();
    std::size_t run_flags = 0;
    for (std::size_t i = 0; i < count; ++i)
        run_flags |= std::size_t{containers[i].form == Form::RUNS} << i;
    ByteVector bytes;
    put(bytes, run_flags != 0 ? 12347 | (count - 1) << 16 : 12346, 4);
    put(bytes, run_flags != 0 ? run_flags : count, run_flags != 0 ? 1 : 4);
    for (std::size_t i = 0; i < count; ++i)
        put(bytes, (i + 1) | (containers[i].value_count - 1) << 16, 4);
    const bool has_offsets = run_flags == 0 || count >= 4;
    const std::size_t head_bytes = bytes.size() + (has_offsets ? 4 * count : 0);
    ByteVector bodies;
    for (const Container& container : containers) {
        if (has_offsets) put(bytes, head_bytes + bodies.size(), 4);
        ByteWriter(bodies).bytes(body_of(container));
    }
    ByteWriter(bytes).bytes(bodies);
    return bytes;
}

Result<SettledSet> decode_set(const ByteVector& bitmap) {
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.u64(0);
    writer.u32(1);
    writer.u32(0);
    writer.u32(static_cast<std::uint32_t>(bitmap.size()));
    writer.bytes(bitmap);
    ByteReader reader(bytes);
    return SettledSet::decode(reader);
}

TEST(CursorProperty, reads_the_small_bitsets_of_version_0_1_0_in_any_position) {
    const std::vector<Container> choices = {
        {Form::BITSET, 2048}, {Form::BITSET, 3000}, {Form::BITSET, 4096}, {Form::BITSET, 4097},
        {Form::ARRAY, 1},     {Form::ARRAY, 2048},  {Form::ARRAY, 4096},  {Form::RUNS, 7}};
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        SCOPED_TRACE(seed);
        Rng rng(seed);
        std::vector<Container> containers;
        SettledSet expected;
        for (std::uint64_t key = 1; key <= 1 + seed % 6; ++key) {
            containers.push_back(choices[rng.below(choices.size())]);
            for (std::uint64_t i = 0; i < containers.back().value_count; ++i)
                expected.add(Sequence(key * CONTAINER + 2 * i));
        }
        const Result<SettledSet> decoded = decode_set(portable(containers));
        ASSERT_TRUE(decoded.ok());
        EXPECT_TRUE(decoded->members_above({}) == expected.members_above({}));
    }
}

TEST(CursorProperty, rejects_malformed_bitmaps) {
    const ByteVector valid = portable({{Form::ARRAY, 30}, {Form::RUNS, 3}});
    ASSERT_TRUE(decode_set(valid).ok());
    for (std::size_t size = 0; size <= valid.size() + 1; ++size) {
        ByteVector resized = valid;
        resized.resize(size);
        EXPECT_EQ(decode_set(resized).ok(), size == valid.size()) << size;
    }
    ByteVector unsorted = portable({{Form::ARRAY, 30}});
    unsorted[unsorted.size() - 2] = std::byte{0};
    EXPECT_TRUE(decode_set(unsorted).is(ErrorCode::DAMAGED));
    ByteVector miscounted = portable({{Form::BITSET, 5000}});
    miscounted.back() = std::byte{1};
    EXPECT_TRUE(decode_set(miscounted).is(ErrorCode::DAMAGED));
}

}  // namespace
}  // namespace mortar::cursor_property_test
