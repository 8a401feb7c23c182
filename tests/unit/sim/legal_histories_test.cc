// Histories that resemble a violation and are none. Each test ends with the violation that its history resembles.
#include <gtest/gtest.h>

#include "sim/checkers/checkers.h"
#include "sim/checkers/compaction_checker.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim::legal_histories_test {
namespace {

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(0)};
constexpr PartitionKey COMPANION{TopicId(3), PartitionIndex(0)};

class LegalHistory : public SimFixture {
  protected:
    // The promises that were broken.
    std::string broken() const {
        std::string text;
        for (const Violation& violation : violations_.all())
            text += violation.promise;
        return text;
    }

    WorldView view_;
    Violations violations_{[] { return MonoTime(); }};
};

class AfterTheLease : public LegalHistory {
  protected:
    AfterTheLease() {
        group_.lease_ended_at = MonoTime();
        add_partition().next_first = Sequence(5);
        look();
    }
    Delivery::PartitionState& add_partition() {
        Delivery::PartitionState& state = group_.partitions.emplace_back();
        state.next_first = Sequence(1);
        return state;
    }
    void look() {
        for (const auto& checker : checkers_)
            checker->on_group_view(group_);
    }
    void expect_only_a_delivery_to_count() {
        look();
        EXPECT_EQ(broken(), "");
        Sequence& next = group_.partitions.back().next_first;
        next = next.next();
        look();
        EXPECT_EQ(broken(), "a leader without a lease delivers nothing");
    }

    std::vector<std::unique_ptr<Checker>> checkers_ = make_election_checkers(view_, violations_);
    GroupView group_{};
};

TEST_F(AfterTheLease, a_skipped_gap_is_no_delivery) {
    Delivery::PartitionState& state = group_.partitions.front();
    state.skipped = 3;
    state.next_first = state.next_first.plus(state.skipped);
    expect_only_a_delivery_to_count();
}

TEST_F(AfterTheLease, an_added_partition_is_no_delivery) {
    add_partition();
    expect_only_a_delivery_to_count();
}

// Such a log never had a directory, so no rename shows its removal.
TEST_F(LegalHistory, corrupt_metadata_excuses_the_search_for_a_deleted_log_of_the_journal) {
    MutationId applied(1);
    view_.applied = [&applied](std::size_t) { return applied; };
    view_.has_deleted = [&applied](std::size_t, PartitionKey log) {
        return log == LOG && applied > MutationId(1);
    };
    const auto checker = make_alarm_checker(view_, violations_);
    const auto confirm = [&checker](PartitionKey log) {
        const ByteVector frame = peer::encode(peer::Flushed{LeaderEpoch(1), {{log, Sequence(1)}}});
        PeerFrameSent sent;
        sent.op = peer::Op::FLUSHED;
        sent.payload = ByteSpan(frame).subspan(peer::PEER_HEAD_BYTES);
        checker->on_peer_frame(sent);
    };
    confirm(LOG);
    confirm(COMPANION);
    applied = applied.next();
    confirm(METADATA_LOG);
    view_.corruptions.add(0, {"metadata/log-1.mml", {METADATA_LOG}});
    checker->on_alarm(0, Alarm::LOG_DAMAGED, "log=1/0");
    EXPECT_EQ(broken(), "");
    checker->on_alarm(0, Alarm::LOG_DAMAGED, "log=3/0");
    EXPECT_EQ(broken(), "a broker reports damage only when its disk has lost what was synced");
}

class CompactedHistory : public LegalHistory {
  protected:
    CompactedHistory() {
        checker_->on_topic_settings(LOG.topic_id, {{"cleanup.policy", "compact"}},
                                    COMPANION.topic_id);
    }
    SeenRecord& store(std::uint64_t sequence, std::uint64_t key_digest) {
        SeenRecord& record = records_[LOG][sequence] = {};
        record.sequence = sequence;
        record.key_digest = key_digest;
        return record;
    }
    // The next pass has one chunk, which keeps none of the messages up to `last`.
    void store_pass(std::uint64_t last) {
        ChunkBytes chunk;
        ByteWriter key(chunk.key);
        key.u8(1);
        ++pass_;
        // The pass, its first and last sequence, a leader epoch, and the end of the pass.
        for (const std::uint64_t field : {pass_, std::uint64_t{1}, last, std::uint64_t{1}, last})
            key.u64(field);
        SeenRecord& record = records_[COMPANION][pass_];
        record.sequence = pass_;
        record.chunk.bytes = std::make_shared<const ChunkBytes>(std::move(chunk));
    }
    void switch_readers(std::uint64_t through, std::uint64_t trimmed = 0) {
        checker_->on_compacted(
            {LOG, COMPANION, Sequence(pass_), Sequence(through), Sequence(trimmed), {}});
    }

    TrimmedRecords records_;
    LogHistory history_{view_, records_, std::make_shared<DurableLogs>(view_.durable)};
    std::unique_ptr<Checker> checker_ =
        make_compaction_checker(view_, world, history_, violations_);
    std::uint64_t pass_ = 0;
};

TEST_F(CompactedHistory, a_chunk_that_is_discarded_after_a_purge_removes_nothing) {
    for (std::uint64_t sequence = 1; sequence <= 4; ++sequence)
        store(sequence, sequence);
    store_pass(3);
    switch_readers(2, 2);
    EXPECT_EQ(broken(), "");
    store_pass(3);
    switch_readers(3, 2);
    EXPECT_EQ(broken(), "the last value of a key stays");
}

TEST_F(CompactedHistory, a_misdirected_batch_beyond_the_end_is_no_part_of_the_log) {
    constexpr std::uint64_t KEY = 7;
    constexpr std::uint64_t OTHER_KEY = 8;
    store(1, KEY);
    store(2, KEY);
    store(3, OTHER_KEY).span = {.first = 1, .last = 3};
    store_pass(1);
    switch_readers(1);
    // The log's own records take that place.
    store(3, KEY);
    store(4, KEY);
    store_pass(3);
    switch_readers(3);
    EXPECT_EQ(broken(), "");
    store(5, OTHER_KEY);
    store_pass(4);
    switch_readers(4);
    EXPECT_EQ(broken(), "the last value of a key stays");
}

TEST_F(CompactedHistory, a_misdirected_batch_beyond_the_end_replaces_no_value) {
    constexpr std::uint64_t KEY = 7;
    constexpr std::uint64_t OTHER_KEY = 8;
    store(1, KEY);
    store(2, OTHER_KEY);
    store(3, KEY).span = {.first = 1, .last = 3};
    store_pass(1);
    switch_readers(1);
    EXPECT_EQ(broken(), "the last value of a key stays");
}

}  // namespace
}  // namespace mortar::sim::legal_histories_test
