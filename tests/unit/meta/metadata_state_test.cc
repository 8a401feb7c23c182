#include "core/meta/metadata_state.h"

#include <gtest/gtest.h>

#include <string>

namespace mortar::metadata_state_test {
namespace {
MetadataRecord topic(std::uint64_t mutation_id, std::uint64_t leader_epoch, std::string name) {
    return MetadataRecord(Mutation{MutationId(mutation_id), LeaderEpoch(leader_epoch), 0,
                                   TopicCreated{std::move(name), 1}});
}

// Three topics: one committed, two synced.
MetadataState three_topics() {
    MetadataState state;
    state.push(topic(1, 1, "a"));
    state.push(topic(2, 1, "b"));
    state.push(topic(3, 2, "c"));
    EXPECT_TRUE(state.commit_next().ok());
    state.set_flushed(Sequence(2));
    return state;
}

TEST(MetadataState, keeps_a_record_until_it_is_both_committed_and_synced) {
    MetadataState state = three_topics();
    EXPECT_EQ(state.first_in_memory(), Sequence(2));
    EXPECT_EQ(state.find(Sequence(1)), nullptr);
    ASSERT_TRUE(state.commit_next().ok());
    ASSERT_TRUE(state.commit_next().ok());
    state.trim();
    EXPECT_EQ(state.first_in_memory(), Sequence(3));
    state.set_flushed(Sequence(3));
    EXPECT_EQ(state.find(Sequence(3)), nullptr);
    EXPECT_EQ(state.end(), (LogEnd{Sequence(3), LeaderEpoch(2)}));
}

TEST(MetadataState, names_topics_that_may_have_been_committed) {
    std::vector<std::string> names;
    for (const Topic& topic : three_topics().topics_in_tail()) {
        if (!topic.is_twin()) names.push_back(topic.name);
    }
    EXPECT_EQ(names, (std::vector<std::string>{"b", "c"}));
}

TEST(MetadataState, gives_a_topic_in_the_tail_the_id_that_its_commit_will_give_it) {
    MetadataState state = three_topics();
    state.push(
        MetadataRecord(Mutation{MutationId(4), LeaderEpoch(2), 0, TopicDeleted{TopicId(1)}}));
    state.push(topic(5, 2, "a"));
    const std::vector<Topic> expected = state.topics_in_tail();
    ASSERT_EQ(expected.size(), 6u);
    while (state.committed() < state.end().last)
        ASSERT_TRUE(state.commit_next().ok());
    for (const Topic& each : expected)
        EXPECT_EQ(*state.catalog().find_topic(each.topic_id), each);
    EXPECT_FALSE(state.next_topic_in_tail(TopicId(0)));
}

TEST(MetadataState, gives_the_id_of_a_truncated_creation_to_the_next_one) {
    MetadataState state = three_topics();
    state.drop_behind(Sequence(2));
    EXPECT_FALSE(state.next_topic_in_tail(TopicId(4)));
    state.push(topic(3, 3, "d"));
    EXPECT_EQ(state.next_topic_in_tail(TopicId(4))->name, "d");
    EXPECT_EQ(state.next_topic_in_tail(TopicId(5))->name, "d.dlq");
}

TEST(MetadataState, ends_in_the_older_epoch_once_the_newer_one_is_cut) {
    MetadataState state = three_topics();
    state.drop_behind(Sequence(2));
    EXPECT_EQ(state.end(), (LogEnd{Sequence(2), LeaderEpoch(1)}));
    const MetadataRecord next = topic(3, 1, "d");
    const MetadataRecord behind = topic(4, 1, "e");
    EXPECT_TRUE(state.parse_next(ByteSpan(*next.bytes).first(next.record_bytes)).ok());
    EXPECT_TRUE(state.parse_next(ByteSpan(*behind.bytes).first(behind.record_bytes))
                    .is(ErrorCode::CHECKSUM_MISMATCH));
}

TEST(MetadataState, is_the_same_as_what_holds_all_that_was_synced) {
    const MetadataState state = three_topics();
    const Mutation synced = topic(2, 1, "b").mutation;
    const Mutation other = topic(2, 1, "x").mutation;
    const Mutation unsynced = topic(3, 2, "x").mutation;
    EXPECT_TRUE(state.check_same(state.catalog(), {synced}).ok());
    EXPECT_TRUE(state.check_same(state.catalog(), {synced, unsynced}).ok());
    EXPECT_TRUE(state.check_same(state.catalog(), {}).is(ErrorCode::DAMAGED));
    EXPECT_TRUE(state.check_same(state.catalog(), {other}).is(ErrorCode::DAMAGED));
}

}  // namespace
}  // namespace mortar::metadata_state_test
