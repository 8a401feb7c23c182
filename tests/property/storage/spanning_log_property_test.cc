// Random operations on a log of batches and gaps, compared with a list of its records. The parameter is the seed.
#include "tests/unit/storage/spanning_log.h"

namespace mortar::journal_test {
namespace {

class RandomSpans : public SpanningLog, public ::testing::WithParamInterface<int> {
  protected:
    const Stored& any_record() { return model[rng.below(model.size())]; }
    Sequence inside(const Stored& stored) {
        return stored.first.plus(rng.below(sequence_distance(stored.first, stored.last) + 1));
    }
    void append_some() {
        for (std::uint64_t left = 1 + rng.below(8); left > 0; --left) {
            const std::string value(1 + rng.below(rng.one_in(20) ? 90'000 : 900), 'v');
            if (rng.one_in(10)) add(2 + rng.below(std::uint64_t{1} << 40), "");
            add(rng.one_in(3) ? 1 : 2 + rng.below(rng.one_in(2) ? 3 : 5000), value);
        }
    }
    void read(Fiber& fiber) {
        const Stored& stored = any_record();
        const Sequence from = inside(stored);
        const Sequence through = std::max(from, inside(any_record()));
        expect_read(fiber, from, through, rng.one_in(2) ? rng.below(3000) : 200'000);
        EXPECT_EQ(log().epoch_at(fiber, from).value(), stored.leader_epoch);
    }
    void truncate(Fiber& fiber) {
        const Stored kept = any_record();
        if (kept.first < kept.last && rng.one_in(2)) {
            ASSERT_TRUE(log().cut(fiber, kept.first).is(ErrorCode::INVALID_ARGUMENT));
            return;
        }
        ASSERT_TRUE(log().cut(fiber, kept.last).ok());
        std::erase_if(model, [&](const Stored& each) { return each.last > kept.last; });
        leader_epoch = leader_epoch.next();
    }
    void trim(Fiber& fiber) {
        const Stored& stored = any_record();
        const Sequence wanted = inside(stored);
        const Sequence boundary = wanted == stored.last ? wanted : Sequence(stored.first.value - 1);
        if (boundary != wanted) {
            ASSERT_TRUE(
                log().trim(fiber, log().plan_split(wanted), {}).is(ErrorCode::INVALID_ARGUMENT));
        }
        const Sequence last = rng.one_in(2) ? log().plan_trim(wanted) : log().plan_split(boundary);
        ASSERT_LE(last, boundary);
        if (last == log().trimmed().last) return;
        ASSERT_TRUE(log().trim(fiber, last, {}).ok());
        std::erase_if(model, [last](const Stored& each) { return each.last <= last; });
    }
    void crash_while_writing() {
        append_some();
        for (std::uint64_t steps = rng.below(20); steps > 0; --steps)
            world.step(world.now() + milliseconds(10));
        const Sequence durable = log().flushed_sequence();
        node.power_loss({.kind = sim::PowerImage::Kind::RANDOM, .seed = rng.next()});
        recover();
        ASSERT_GE(log().last_sequence(), durable);
        std::erase_if(model,
                      [this](const Stored& each) { return each.first > log().last_sequence(); });
        leader_epoch = leader_epoch.next();
    }
    void corrupt_and_repair() {
        restart();
        const Stored& victim = any_record();
        corrupt(victim, rng.below(std::min<std::size_t>(victim.bytes.size(), 80)));
        if (rng.one_in(2)) crash_and_recover();
        run([&](Fiber& fiber) {
            EXPECT_TRUE(log()
                            .read_bytes(fiber, inside(victim), victim.last, 1)
                            .is(ErrorCode::CHECKSUM_MISMATCH));
        });
        ASSERT_EQ(log().faulty_from(), victim.first);
        ASSERT_EQ(log().end().last, model.back().last);
        repair();
    }
    void step() {
        switch (model.empty() ? 9 : rng.below(10)) {
            case 0:
                return run([this](Fiber& fiber) { truncate(fiber); });
            case 1:
                return run([this](Fiber& fiber) { trim(fiber); });
            case 2:
                return crash_while_writing();
            case 3:
                return corrupt_and_repair();
            case 4:
                return clean();
            default:
                return append_some();
        }
    }

    Rng rng{static_cast<std::uint64_t>(GetParam())};
};

TEST_P(RandomSpans, leave_the_log_equal_to_its_model) {
    log_options.segment_max_bytes = rng.one_in(2) ? 16'384 : 1u << 20;
    log_options.tail_cache_bytes = rng.one_in(2) ? 1 : 1u << 20;
    journal_options.direct_bytes = rng.one_in(2) ? 2000 : 1u << 20;
    crash_and_recover();
    for (int i = 0; i < 80; ++i) {
        SCOPED_TRACE("step " + std::to_string(i));
        ASSERT_NO_FATAL_FAILURE(step());
        commit();
        if (!model.empty()) run([this](Fiber& fiber) { read(fiber); });
        if (i % 4 == 3) expect_model();
        ASSERT_FALSE(HasFailure());
    }
}
INSTANTIATE_TEST_SUITE_P(Seeds, RandomSpans, ::testing::Range(1, 17));

}  // namespace
}  // namespace mortar::journal_test
