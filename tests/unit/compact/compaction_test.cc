#include <gtest/gtest.h>

#include "core/batch/batch_mark.h"
#include "core/batch/kafka_rewrite.h"
#include "core/batch/record_filter.h"
#include "core/compact/key_map.h"
#include "core/compact/key_scanner.h"
#include "core/compact/pass_state.h"

namespace mortar::compaction_test {

constexpr Hash128 SECRET = {1, 2, 3, 4};
constexpr ChunkHead HEAD{1, Sequence(1), Sequence(1000), LeaderEpoch(3), Sequence(1000)};

Record record_at(std::uint64_t sequence, RecordKind kind, ByteSpan key, ByteSpan value,
                 std::uint64_t span = 1) {
    return {Sequence(sequence),
            ProducerId(sequence % 3),
            ProducerSeq(900 - sequence),
            5000 - sequence,
            HEAD.leader_epoch,
            kind,
            key,
            value,
            {},
            span};
}

ByteVector stored_batch(std::initializer_list<kafka::Message> messages,
                        kafka::Compression codec = {}) {
    ByteVector sent;
    kafka::BatchWriter writer(sent, 0);
    for (const kafka::Message& message : messages)
        writer.add(message, SIZE_MAX);
    writer.finish();
    ByteVector stored;
    Yielder yielder;
    kafka::CodecPool codecs;
    EXPECT_TRUE(*kafka::rewrite_batch(
        yielder, codecs, *kafka::view_batch(*kafka::unwrap_batch(sent)), {codec}, stored));
    return stored;
}

ByteVector encoded(std::span<const Record> records) {
    ByteVector bytes;
    for (const Record& record : records)
        encode_record(bytes, record);
    return bytes;
}

std::vector<ScannedMessage> scanned(const Record& record) {
    Yielder yielder;
    kafka::CodecPool codecs;
    std::vector<ScannedMessage> all;
    const auto add = [&](std::span<const ScannedMessage> messages) {
        all.insert(all.end(), messages.begin(), messages.end());
    };
    EXPECT_TRUE(KeyScanner(SECRET, codecs).scan(yielder, record, add).ok());
    return all;
}

TEST(Chunk, restores_every_field_and_stays_in_its_range_when_corrupt) {
    const ByteSpan text = as_byte_span("text");
    const ByteVector small = stored_batch({{7, text, text}, {-1, text}});
    const ByteVector large = stored_batch({{7, text, ByteVector(2000)}});
    std::vector<Record> survivors = {record_at(2, RecordKind::CLIENT, text, {}),
                                     record_at(3, RecordKind::KAFKA_BATCH, {}, small, 2),
                                     record_at(300, RecordKind::KAFKA_BATCH, {}, large),
                                     record_at(992, RecordKind::NATIVE_BATCH, {}, text, 9)};
    survivors[0].extensions = text;
    ChunkWriter writer(HEAD.first);
    for (const Record& survivor : survivors)
        writer.add(survivor);
    const Record chunk = *writer.finish(HEAD);
    RecordBatch decoded;
    EXPECT_TRUE(*decode_chunk(chunk, decoded) == HEAD);
    EXPECT_TRUE(encoded(decoded.records) == encoded(survivors));

    for (std::size_t bit = 0; bit < 8 * chunk.extensions.size(); ++bit) {
        ByteVector index(chunk.extensions.begin(), chunk.extensions.end());
        index[bit / 8] ^= std::byte{1} << bit % 8;
        Record corrupt = chunk;
        corrupt.extensions = index;
        RecordBatch read;
        EXPECT_TRUE(!decode_chunk(corrupt, read).ok() || read.records.back().last() <= HEAD.last)
            << bit;
    }
}

TEST(Chunk, holds_the_largest_value_and_no_more) {
    const ByteVector value(RECORD_VALUE_BYTES_MAX);
    const ByteVector key(RECORD_KEY_BYTES_MAX);
    ChunkWriter writer(HEAD.first);
    writer.add(record_at(1, RecordKind::CLIENT, key, value));
    EXPECT_TRUE(writer.finish(HEAD).ok());
    writer.add(record_at(2, RecordKind::CLIENT, key, key));
    EXPECT_TRUE(writer.finish(HEAD).is(ErrorCode::LIMIT_REACHED));
}

TEST(KeyScanner, hashes_whole_keys_alike_in_every_codec) {
    const ByteVector key(200'000);
    ByteVector other = key;
    other.back() = std::byte{1};
    const ByteSpan text = as_byte_span("text");
    for (std::size_t codec = 0; codec < kafka::COMPRESSION_NAMES.size(); ++codec) {
        const ByteVector batch = stored_batch(
            {{0, key, ByteSpan()}, {0, other}, {0, key}, {}, {0, ByteSpan()}, {0, text}},
            static_cast<kafka::Compression>(codec));
        const auto found = scanned(record_at(1, RecordKind::KAFKA_BATCH, {}, batch, 6));
        ASSERT_EQ(found.size(), 6U);
        EXPECT_TRUE(found[0].key == found[2].key && found[0].key != found[1].key);
        EXPECT_TRUE(!found[3].key && found[4].key);
        EXPECT_TRUE(!found[0].is_tombstone && found[1].is_tombstone && !found[3].is_tombstone);
        EXPECT_TRUE(found[5].key == scanned(record_at(1, RecordKind::CLIENT, text, {}))[0].key);
    }
}

TEST(RecordFilter, ends_a_batch_at_its_last_survivor_and_keeps_the_latest_time) {
    const ByteVector value = stored_batch({{10}, {20}, {30}}, kafka::Compression::LZ4);
    KeptMessages kept;
    for (std::uint64_t sequence = 4; sequence <= 6; ++sequence)
        kept.add(Sequence(sequence), sequence == 5);
    Yielder yielder;
    kafka::CodecPool codecs;
    RecordFilter filter(codecs);
    const Record left =
        filter.filter(yielder, record_at(4, RecordKind::KAFKA_BATCH, {}, value, 3), kept)->front();
    const kafka::BatchHead head = *kafka::view_batch(left.value);
    const kafka::BatchHead expected{.compression = kafka::Compression::LZ4,
                                    .last_offset_delta = 1,
                                    .first_timestamp = 10,
                                    .max_timestamp = 20,
                                    .count = 1};
    EXPECT_TRUE(head == expected);
    EXPECT_EQ(scanned(left).at(0).sequence.value, 5U);
    EXPECT_EQ(left.last().value, 5U);
    EXPECT_EQ(latest_event_time_of(left), 30U);
}

TEST(RecordFilter, fits_a_batch_that_needs_the_window_of_its_producer) {
    constexpr std::uint64_t COUNT = 20;
    using kafka::Compression;
    for (const auto& [codec, period] :
         {std::pair{Compression::ZSTD, 1'500'000U}, std::pair{Compression::LZ4, 50'000U}}) {
        ByteVector value;
        for (std::uint32_t i = 0; i < 1'500'000; i += 4)
            ByteWriter(value).u32(siphash128({i % period, 0, 0, 0}, {})[0]);
        ByteVector sent;
        kafka::BatchWriter writer(sent, 0);
        KeptMessages kept;
        for (std::uint64_t sequence = 1; sequence <= COUNT; ++sequence) {
            writer.add({0, ByteSpan(), value}, SIZE_MAX);
            kept.add(Sequence(sequence), sequence > 1);
        }
        writer.finish();
        ByteVector stored;
        Yielder yielder;
        kafka::CodecPool codecs;
        const kafka::BatchView plain = *kafka::view_batch(*kafka::unwrap_batch(sent));
        kafka::Rewrite rewrite{
            .compression = codec, .bytes_max = RECORD_VALUE_BYTES_MAX, .kept = &kept.flags};
        ASSERT_FALSE(*kafka::rewrite_batch(yielder, codecs, plain, rewrite, stored));
        rewrite.kept = nullptr;
        rewrite.window_bytes = 2U << 20;
        ASSERT_TRUE(*kafka::rewrite_batch(yielder, codecs, plain, rewrite, stored));
        RecordFilter filter(codecs);
        const auto left =
            filter.filter(yielder, record_at(1, RecordKind::KAFKA_BATCH, {}, stored, COUNT), kept);
        ASSERT_TRUE(left.ok());
        EXPECT_EQ(scanned(left->front()).size(), COUNT - 1);
    }
}

TEST(KeyMap, fills_its_budget_and_then_takes_only_known_keys) {
    const auto key = [](std::uint64_t number) {
        return siphash128(SECRET, as_byte_span(std::to_string(number)));
    };
    for (const std::uint64_t bytes : {100U, 5000U, 1U << 20}) {
        KeyMap map(bytes, UINT32_MAX);
        std::uint64_t next = 2;
        while (map.put(key(next), Sequence(next), KeyMap::Budget::KEEP))
            ++next;
        EXPECT_LE(map.memory_bytes(), bytes);
        EXPECT_GE(next, bytes / 25);
        for (std::uint64_t i = 2; i < next; ++i)
            ASSERT_TRUE(map.supersedes(key(i), Sequence(i - 1)) &&
                        !map.supersedes(key(i), Sequence(i)));
        EXPECT_FALSE(map.supersedes(key(next), Sequence(1)));
        EXPECT_TRUE(map.put(key(2), Sequence(next), KeyMap::Budget::KEEP));
        EXPECT_TRUE(map.put(key(next), Sequence(next + 1), KeyMap::Budget::EXCEED));
        EXPECT_FALSE(map.put(key(2), Sequence(2).plus(UINT32_MAX), KeyMap::Budget::EXCEED));
    }
}

TEST(PassState, lets_tombstones_expire_never_early_and_at_most_half_late) {
    constexpr std::uint64_t RETENTION_MS = 100;
    PartitionCompaction state;
    // Each millisecond a pass compacts one more tombstone.
    for (std::uint64_t now = 1; now < 1000; ++now) {
        const Sequence end(now);
        const Sequence expired =
            std::max(state.expired_through, expired_tombstones(state, now, RETENTION_MS));
        ASSERT_TRUE(expired == Sequence(0) || now - expired.value > RETENTION_MS);
        ASSERT_LE(now - expired.value, RETENTION_MS * 3 / 2);
        const ChunkHead head{now, Sequence(1), end, {}, end, expired, end};
        ASSERT_TRUE(apply_chunk(state, head, 1));
        ASSERT_FALSE(apply_chunk(state, head, 1));
        ASSERT_LT(expired_tombstones(state, now + 1000, 0).value, now);
        ASSERT_TRUE(date_tombstones(state, now));
    }
}

}  // namespace mortar::compaction_test
