#include <gtest/gtest.h>

#include "core/kafka/transactions/producer_ids.h"
#include "core/partition/batch_window.h"
#include "core/partition/uncommitted_batches.h"

namespace mortar::batch_window_test {

using Kind = BatchVerdict::Kind;

struct BatchWindow : ::testing::Test {
    Kind send(std::uint64_t producer, std::uint16_t generation, std::uint32_t number,
              std::uint32_t count = 2) {
        verdict = windows.check({ProducerId(producer), generation, number}, count);
        for (std::uint32_t i = 0; verdict.kind == Kind::NEXT && i < count; ++i) {
            last = last.next();
            windows.on_record(ProducerId(producer), verdict.first_seq.plus(i), last,
                              {i, i + 1 == count});
        }
        return verdict.kind;
    }
    void reload(Sequence through) {
        ByteVector bytes;
        ByteWriter writer(bytes);
        windows.encode(writer, through, WindowEncoding::PLAIN);
        EXPECT_EQ(bytes.size(), windows.encoded_bytes(through, WindowEncoding::PLAIN));
        ByteReader reader(bytes);
        windows = {};
        EXPECT_TRUE(windows.decode(reader, WindowEncoding::PLAIN) && reader.finished());
    }

    BatchWindows windows;
    BatchVerdict verdict;
    Sequence last;
};

TEST_F(BatchWindow, recognizes_the_last_five_batches_after_a_restart) {
    for (std::uint32_t number = 0; number < 12; number += 2)
        ASSERT_EQ(send(1, 0, number), Kind::NEXT);
    reload(last);
    EXPECT_EQ(send(1, 0, 2), Kind::DUPLICATE);
    EXPECT_EQ(verdict.last, Sequence(4));
    EXPECT_EQ(send(1, 0, 0), Kind::OUT_OF_ORDER);
    EXPECT_EQ(send(1, 0, 13), Kind::OUT_OF_ORDER);
}

TEST_F(BatchWindow, starts_each_generation_at_zero_and_fences_earlier_ones) {
    EXPECT_EQ(send(1, 0, 2), Kind::OUT_OF_ORDER);
    EXPECT_EQ(send(1, 0, 0), Kind::NEXT);
    EXPECT_EQ(send(1, 1, 2), Kind::OUT_OF_ORDER);
    EXPECT_EQ(send(1, 1, 0), Kind::NEXT);
    EXPECT_EQ(send(1, 0, 2), Kind::FENCED);
}

TEST_F(BatchWindow, reports_a_generation_that_a_marker_began_as_one_without_a_batch) {
    ASSERT_EQ(send(1, 0, 0), Kind::NEXT);
    ASSERT_EQ(windows.progress().size(), 1U);
    EXPECT_EQ(windows.progress().front().last_number, 1U);
    windows.on_marker(ProducerId(1), 1);
    ASSERT_EQ(windows.progress().size(), 1U);
    EXPECT_EQ(windows.progress().front().generation, 1);
    EXPECT_EQ(windows.progress().front().last_number, UINT32_MAX);
}

TEST_F(BatchWindow, lets_a_forgotten_producer_go_on_and_wraps_its_numbers) {
    for (std::uint64_t producer = 1; producer <= BATCH_PRODUCER_COUNT_MAX + 1; ++producer)
        ASSERT_EQ(send(producer, 0, 0), Kind::NEXT);
    reload(last);
    EXPECT_EQ(send(1, 0, INT32_MAX), Kind::NEXT);
    EXPECT_EQ(send(1, 0, 1), Kind::NEXT);
    EXPECT_EQ(send(1, 0, INT32_MAX), Kind::DUPLICATE);
}

TEST(UncommittedBatches, keep_the_commit_point_out_of_a_batch) {
    UncommittedBatches batches;
    batches.add(Sequence(2), Sequence(4));
    batches.add(Sequence(6), Sequence(7));
    std::uint64_t reached = 0;
    for (const std::uint64_t committed : {1U, 1U, 1U, 4U, 5U, 5U, 7U})
        EXPECT_EQ(batches.commit(Sequence(++reached)), Sequence(committed));
}

TEST(KafkaProducerIds, rise_although_the_clock_steps_back_and_differ_between_nodes) {
    kafka::ProducerIds ids(0, (1U << 19) - 2);
    const std::int64_t first = ids.next(2000);
    EXPECT_GT(ids.next(1000), first);
    EXPECT_NE(kafka::ProducerIds(1, (1U << 19) - 2).next(2000), first);
}

}  // namespace mortar::batch_window_test
