// Packed and committed producer windows, compared with a list of all messages.
#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/env/rng.h"
#include "core/partition/committed_windows.h"

namespace mortar::packed_windows_test {
namespace {

constexpr WindowEncoding PACKED = WindowEncoding::PACKED;

struct History {
    explicit History(std::size_t producer_count) : sequences(producer_count) {}

    void publish(std::size_t producer, std::uint64_t gap = 0) {
        end = end.plus(1 + gap);
        sequences[producer].push_back(end);
        Record& record = records.emplace_back();
        record.sequence = end;
        record.producer_id = ProducerId(producer + 1);
        record.producer_seq = ProducerSeq(sequences[producer].size());
        windows.on_record(record, end);
    }
    void expect_remembered_by(const ProducerWindows& other) const {
        for (const Record& record : records) {
            const std::size_t age =
                sequences[record.producer_id.value - 1].size() - record.producer_seq.value;
            const WindowVerdict verdict = other.check(record.producer_id, record.producer_seq);
            const bool is_kept = age < PRODUCER_WINDOW_COUNT;
            ASSERT_EQ(verdict.kind,
                      is_kept ? WindowVerdict::Kind::DUPLICATE : WindowVerdict::Kind::EXPIRED);
            ASSERT_EQ(verdict.sequence, is_kept ? record.sequence : Sequence());
        }
    }

    std::vector<std::vector<Sequence>> sequences;  // by producer
    std::vector<Record> records;
    ProducerWindows windows;
    Sequence end;
};

ProducerWindows decoded(const ByteVector& file) {
    return ProducerWindows::decode(file, "file").value().windows;
}

TEST(PackedWindows, any_prefix_and_the_later_records_give_every_original_sequence) {
    for (const std::uint64_t burst_max : {1U, 3U, 60U, 5000U}) {
        Rng rng(burst_max);
        History history(3);
        while (history.records.size() < 5 * PRODUCER_WINDOW_COUNT) {
            const std::size_t producer = rng.below(3);
            history.publish(producer, rng.one_in(200) ? std::uint64_t{1} << rng.below(58) : 0);
            for (std::uint64_t left = rng.below(burst_max); left > 0; --left)
                history.publish(producer);
        }
        history.expect_remembered_by(history.windows);
        for (int i = 0; i < 20; ++i) {
            const Sequence last = history.records[rng.below(history.records.size())].sequence;
            ProducerWindows rebuilt = decoded(
                history.windows.encode_through(last, i % 4 == 0 ? WindowEncoding::PLAIN : PACKED));
            for (const Record& record : history.records) {
                if (record.sequence > last) rebuilt.on_record(record, record.sequence);
            }
            ASSERT_EQ(rebuilt.encode(history.end), history.windows.encode(history.end));
        }
    }
}

TEST(PackedWindows, take_few_bits_for_each_message) {
    constexpr std::size_t PRODUCERS = 200;
    constexpr std::size_t MESSAGES = 500 * PRODUCERS;
    Rng rng(1);
    History regular(PRODUCERS);
    History random(PRODUCERS);
    for (std::size_t i = 0; i < MESSAGES; ++i) {
        regular.publish(i % PRODUCERS);
        random.publish(rng.below(PRODUCERS));
    }
    EXPECT_LT(regular.windows.encode(regular.end, PACKED).size(), MESSAGES / 8);
    EXPECT_LT(random.windows.encode(random.end, PACKED).size(), MESSAGES * 13 / 8);
}

TEST(PackedWindows, of_short_lived_producers_stay_small) {
    History history(5000);
    for (std::size_t i = 0; i < 15'000; ++i)
        history.publish(i / 3);
    EXPECT_LT(history.windows.encode(history.end, PACKED).size(), 16U << 10);
}

TEST(PackedWindows, keep_the_batches_of_kafka_producers) {
    ProducerWindows windows;
    Sequence end;
    for (std::uint64_t producer = 1; producer <= BATCH_PRODUCER_COUNT_MAX + 10; ++producer) {
        for (std::uint64_t batch = 1; batch <= 1 + producer % 9; ++batch) {
            end = end.plus(3 + producer % 200);
            windows.batches().on_record(ProducerId(producer),
                                        ProducerSeq(((producer % 2) << 48) + 3 * batch), end,
                                        {.index = 2, .is_last = true});
        }
    }
    const ByteVector packed = windows.clone().encode(end, PACKED);
    EXPECT_EQ(decoded(packed).encode(end), windows.encode(end));
    EXPECT_LT(packed.size(), windows.encode(end).size() / 3);
}

TEST(PackedWindows, have_the_documented_bytes_and_refuse_any_part_of_them) {
    History history(1);
    for (const std::uint64_t gap : {4U, 0U, 2U, 7U})
        history.publish(0, gap);
    ByteVector file = history.windows.encode(history.end, PACKED);
    EXPECT_EQ(to_hex(ByteSpan(file).subspan(29)), "04010503010101020328");
    for (file.pop_back(); file.size() > 9; file.pop_back()) {
        store_be(&file[5], ~crc32c(ByteSpan(file).subspan(9)));
        EXPECT_TRUE(ProducerWindows::decode(file, "file").is(ErrorCode::DAMAGED)) << file.size();
    }
}

TEST(CommittedWindows, forget_nothing_in_favor_of_uncommitted_records) {
    History history(PRODUCER_COUNT_MAX + 1);
    history.publish(0);
    CommittedWindows committed(history.windows, history.end);
    EXPECT_EQ(committed.advance(Sequence(0)), nullptr);
    for (std::size_t producer = 1; producer <= PRODUCER_COUNT_MAX; ++producer) {
        history.publish(producer);
        committed.on_appended({history.records.back(), history.end});
    }
    EXPECT_EQ(history.windows.check(ProducerId(1), ProducerSeq(1)).kind, WindowVerdict::Kind::NEXT);
    EXPECT_EQ(committed.advance(Sequence(PRODUCER_COUNT_MAX))
                  ->check(ProducerId(1), ProducerSeq(1))
                  .sequence,
              Sequence(1));
    EXPECT_EQ(committed.advance(history.end)->encode(history.end),
              history.windows.encode(history.end));
}

}  // namespace
}  // namespace mortar::packed_windows_test
