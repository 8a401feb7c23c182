#include <gtest/gtest.h>

#include "core/kafka/store/transaction_table.h"

namespace mortar::kafka::transaction_test {

constexpr PartitionKey KEY{TopicId(1), PartitionIndex(2)};

Participants participants(std::int64_t offset) {
    return {{{KEY, Sequence(9)}}, {{"g", {{KEY, {offset, 3, "m", MutationId(4), 0}}}}}};
}

// One letter a step. Capitals end a transaction as KIP-890 does. The first producer is {7, 0}.
Transaction after(std::string_view steps, std::int16_t epoch_max = PRODUCER_EPOCH_MAX) {
    const EpochSource source{[id = 7]() mutable { return id++; }, epoch_max};
    Transaction state;
    state.init({}, 1000, source);
    for (const char step : steps) {
        if (step == 'b') state.begin(5, participants(10));
        if (step == 'c' || step == 'C') state.end({true, step == 'C'}, source);
        if (step == 'a' || step == 'A') state.end({false, step == 'A'}, source);
        if (step == 't') state.time_out(source);
        if (step == 'i') state.init(state.producer, 1000, source);
        if (step == 'n') state.init({}, 1000, source);
        if (step == '?') state.is_in_doubt = true;
        if (state.is_ending()) state.complete();
    }
    return state;
}

char letter_of(Transaction::Verdict verdict) {
    if (verdict.code == Code::NONE) return verdict.is_repeated ? '=' : '+';
    return verdict.code == Code::PRODUCER_FENCED     ? 'F'
           : verdict.code == Code::INVALID_TXN_STATE ? 'S'
                                                     : 'M';
}

// To i, c, a, C and A.
std::string verdicts(const Transaction& state, Producer claim) {
    std::string letters(1, letter_of(state.check_init(claim)));
    for (const char step : {'c', 'a', 'C', 'A'})
        letters += letter_of(state.check_end(claim, {step == 'c' || step == 'C', step < 'a'}));
    return letters;
}

TEST(Transaction, tells_retries_from_zombies_also_across_an_epoch_overflow) {
    // The steps, then the verdicts for the first producer and for the current one.
    const char* const rows[][3] = {
        {"", "+SSS+", "+SSS+"},    {"b", "+++++", "+++++"},   {"bc", "+=SS+", "+=SS+"},
        {"ba", "+S=S+", "+S=S+"},  {"bC", "==S=S", "+SSS+"},  {"bA", "=S=S=", "+SSS+"},
        {"A", "=S=S=", "+SSS+"},   {"bCb", "FFFFF", "+++++"}, {"bt", "=FFF=", "+SSS+"},
        {"bi", "=FFFF", "+SSS+"},  {"bn", "FFFFF", "+SSS+"},  {"bcn", "FFFFF", "+SSS+"},
        {"b?t", "FFFFF", "FFFFF"}, {"bC?", "FFFFF", "FFFFF"}, {"b?n", "FFFFF", "+SSS+"}};
    for (const auto& [steps, first, current] : rows) {
        for (const std::int16_t epoch_max : {std::int16_t{0}, PRODUCER_EPOCH_MAX}) {
            const Transaction state = after(steps, epoch_max);
            EXPECT_EQ(verdicts(state, {7, 0}), first) << steps;
            EXPECT_EQ(verdicts(state, state.producer), current) << steps;
            EXPECT_EQ(verdicts(state, {1, 0}), "FMMMM") << steps;
        }
    }
    EXPECT_EQ(after("?n").producer, (Producer{8, 0}));
}

TEST(Transaction, leaves_the_last_epoch_to_its_markers) {
    Transaction state = after(std::string(PRODUCER_EPOCH_MAX, 'A') + "b");
    state.end({true, true}, {[] { return 8; }});
    EXPECT_EQ(state.marker_producer(), (Producer{7, INT16_MAX}));
    EXPECT_EQ(state.producer, (Producer{8, 0}));
}

TEST(TransactionTable, gives_offsets_to_the_group_only_with_the_commit) {
    GroupTable groups;
    TransactionTable table(1);
    EXPECT_TRUE(table.apply(addition_record("t", 1, participants(5)), groups));
    EXPECT_TRUE(table.apply(table.state_record("t", after("b")), groups));
    EXPECT_TRUE(table.apply(addition_record("t", 300, participants(11)), groups));
    Transaction state = *table.find("t");
    EXPECT_EQ(state.age_ms, 300u);
    EXPECT_EQ(state.participants, participants(11));
    state.end({true, false}, {});
    EXPECT_TRUE(table.apply(table.state_record("t", state), groups));
    EXPECT_EQ(groups.find("g"), nullptr) << "restating a decision must not repeat it";
    EXPECT_TRUE(table.apply(table.commit_record("t", state), groups));
    EXPECT_EQ(*table.find("t"), state);
    EXPECT_EQ(groups.groups().at("g").offsets, participants(11).groups.at("g"));
    EXPECT_TRUE(table.unstable_offsets("g").contains(KEY));
    table.complete("t");
    EXPECT_TRUE(table.unstable_offsets("g").empty());
    EXPECT_EQ(table.id_of(7), "t");
    EXPECT_TRUE(table.apply(transaction_deleted_record("t"), groups));
    EXPECT_EQ(table.id_of(7), std::nullopt);
    EXPECT_EQ(table.size_bytes(), 0u);
}

TEST(TransactionTable, refuses_a_short_record_and_doubts_one_of_another_cluster) {
    GroupTable groups;
    TransactionTable restored(2);
    const ByteVector record = TransactionTable(1).state_record("t", after("b"));
    for (std::size_t size = 0; size < record.size(); ++size)
        EXPECT_FALSE(restored.apply(ByteSpan(record).first(size), groups)) << size;
    ASSERT_TRUE(restored.apply(record, groups));
    ASSERT_TRUE(restored.apply(restored.state_record("t", *restored.find("t")), groups));
    EXPECT_EQ(*restored.find("t"), after("b?"));
}

}  // namespace mortar::kafka::transaction_test
