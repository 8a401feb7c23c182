#include "core/produce/delay_admission.h"

#include <gtest/gtest.h>

#include "core/batch/kafka_validation.h"
#include "core/produce/publish.h"
#include "core/service/setting_changes.h"
#include "core/wire/due_time.h"
#include "core/wire/envelope.h"
#include "tests/unit/kafka/batches.h"
#include "tests/unit/produce/fakes.h"
#include "tests/unit/replica/sole_node.h"

namespace mortar::delay_admission_test {

constexpr TopicId JOBS{1};
constexpr std::uint64_t HOUR_MS = 3'600'000;

struct SmallLoad final : DelayLoad {
    std::vector<OfGroup> groups_in(PartitionKey) const override { return groups; }
    std::optional<Sequence> end_of(PartitionKey) const override { return Sequence(0); }
    std::uint64_t partition_count_max() const override { return 3; }
    std::uint64_t node_count() const override { return of_node; }
    std::uint64_t node_count_max() const override { return of_node_max; }

    std::vector<OfGroup> groups;
    std::uint64_t of_node = 0;
    std::uint64_t of_node_max = 5;
};

struct WallClock final : Clock {
    MonoTime now() const override { return time; }
    std::uint64_t wall_unix_ms() const override {
        return 1'800'000'000'000 + static_cast<std::uint64_t>((time - MonoTime()).to_ms());
    }
    MonoTime time;
};

struct World : testing::FakeWorld {
    World() {
        table.set_replication(&sole_node);
        apply(TopicCreated{"jobs", 2});
        in_fiber([this](Fiber& fiber) {
            for (const auto& [id, topic] : metadata.state.topics())
                EXPECT_TRUE(table.open_topic(fiber, topic).ok());
        });
        auto made = std::make_unique<SmallLoad>();
        load = made.get();
        publisher.delays().set_load(std::move(made));
    }
    ~World() { scheduler.kill_all(); }

    void apply(const MutationBody& body) {
        metadata.state.apply({metadata.state.last_mutation().next(), LeaderEpoch(1), 0, body});
    }
    void allow_an_hour() {
        apply(TopicConfigured{JOBS, {}, {{wire::SETTING_DELAY_MAX_MS, std::to_string(HOUR_MS)}}});
    }
    std::string in(std::uint64_t delay_ms) const {
        return std::to_string(wall.wall_unix_ms() + delay_ms);
    }
    // "stored", "duplicate", or the text of the refusal.
    std::string pub(const std::string& due, PublishRequest request = {}) {
        const std::vector<wire::Header> headers{{"other", "x"},
                                                {std::string(wire::DUE_HEADER), due}};
        const ByteVector encoded = wire::encode_headers(headers, 0).value();
        request.topic_id = JOBS;
        request.properties = wire::Properties{0, encoded};
        std::string outcome;
        publisher.publish(request, PublishCompletion([&](const Result<PublishReceipt>& receipt) {
                              EXPECT_TRUE(receipt.ok() || receipt.is(ErrorCode::INVALID_HEADERS));
                              outcome = !receipt.ok()           ? receipt.error().detail
                                        : receipt->is_duplicate ? "duplicate"
                                                                : "stored";
                          }));
        logs.logs.at("topics/1/" + std::to_string(request.partition.value))->flush();
        return outcome;
    }

    PartitionTable table{env, [this](Fiber& fiber, const std::string& directory,
                                     const std::string&) { return logs.open(fiber, directory); }};
    SoleNode sole_node;
    WallClock wall;
    Env wall_env{wall, scheduler, net, disk, rng, log};
    Publisher publisher{wall_env, metadata, table, {{LeaderEpoch(9)}}};
    SmallLoad* load = nullptr;
};

::testing::AssertionResult says(const std::string& text, std::string_view part) {
    return ::testing::AssertionResult(text.find(part) != std::string::npos) << text;
}

TEST(DelayAdmission, refuses_a_due_time_that_the_topic_does_not_allow) {
    World world;
    EXPECT_TRUE(says(world.pub(world.in(1)), "set its delay.max.ms"));
    EXPECT_EQ(world.pub(world.in(0)), "stored");
    world.allow_an_hour();
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_EQ(world.pub(world.in(HOUR_MS + 1)), "stored") << "a producer rounds an hour up";
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS + 2)), "delay.max.ms is 3600000"));
    for (const char* malformed : {"", "soon", "-1", "1.5", "1234567890123456"})
        EXPECT_TRUE(says(world.pub(malformed), "is malformed"));
    world.apply(TopicConfigured{JOBS, {}, {}});
    EXPECT_TRUE(says(world.pub(world.in(1)), "no delayed messages: set its delay.max.ms"));
}

TEST(DelayAdmission, does_not_judge_a_retry_or_a_replay) {
    World world;
    world.allow_an_hour();
    PublishRequest numbered;
    numbered.producer_id = ProducerId(5);
    numbered.producer_seq = ProducerSeq(1);
    EXPECT_EQ(world.pub(world.in(1000), numbered), "stored");
    world.apply(TopicConfigured{JOBS, {}, {}});
    EXPECT_EQ(world.pub(world.in(1000), numbered), "duplicate");
    const std::vector<wire::Hop> hops{{JOBS, PartitionIndex(0), Sequence(1), GroupId(1)}};
    const ByteVector letter = wire::encode_envelope(hops, {});
    PublishRequest replay;
    replay.is_replay = true;
    replay.value = letter;
    EXPECT_EQ(world.pub("soon", replay), "stored");
}

TEST(DelayAdmission, a_full_partition_takes_due_messages_and_more_once_some_are_due_or_purged) {
    World world;
    world.allow_an_hour();
    for (const std::uint64_t delay_ms : {std::uint64_t{800}, HOUR_MS, HOUR_MS})
        EXPECT_EQ(world.pub(world.in(delay_ms)), "stored");
    EXPECT_TRUE(says(world.pub(world.in(1)), "has 3 delayed messages, and the limit is 3"));
    EXPECT_EQ(world.pub(world.in(0)), "stored");
    world.wall.time = world.wall.time + milliseconds(900);
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_TRUE(says(world.pub(world.in(1)), "the limit is 3"));
    world.apply(TopicTrimmed{JOBS, {Sequence(5), Sequence(0)}});
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
}

TEST(DelayAdmission, counts_what_groups_keep_from_earlier_terms_and_nothing_twice) {
    World world;
    world.allow_an_hour();
    world.load->groups = {{0, Sequence(1)}, {2, Sequence(1)}};
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS)), "the limit is 3"));
    world.load->groups = {{2, Sequence(2)}};
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
}

TEST(DelayAdmission, a_group_that_stops_among_the_new_messages_still_counts_its_earlier_ones) {
    World world;
    world.allow_an_hour();
    world.load->groups = {{1, Sequence(1)}};
    for (int i = 0; i < 2; ++i)
        EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    world.load->groups = {{2, Sequence(2)}};
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS)), "has 3 delayed messages"));
}

TEST(DueStretches, merges_what_is_left_of_stretches_that_are_mostly_due) {
    constexpr std::uint64_t STRETCH = DueStretches::STRETCH_COUNT_MAX;
    DueStretches stretches;
    for (std::uint64_t i = 0; i < 4 * STRETCH; ++i) {
        DueTally one;
        one.add(i % STRETCH == 0 ? HOUR_MS : 8, 0);
        stretches.append(one, Sequence(2 * i + 1), Sequence(2 * i + 1));
    }
    EXPECT_EQ(stretches.stretch_count(), 4u);
    EXPECT_EQ(stretches.count_from(Sequence(2 * STRETCH)), 3 * STRETCH);
    stretches.forget(1, Sequence(2 * STRETCH));
    EXPECT_EQ(stretches.count_from(Sequence(1)), 3 * STRETCH);
    stretches.forget(1000, Sequence(0));
    EXPECT_EQ(stretches.stretch_count(), 1u);
    EXPECT_EQ(stretches.count_from(Sequence(1)), 3u);
}

TEST(DelayAdmission, all_partitions_together_stay_within_the_memory_of_the_leader) {
    World world;
    world.allow_an_hour();
    world.load->of_node = 5;
    EXPECT_TRUE(says(world.pub(world.in(1000)), "raise memory_max_bytes"));
    world.load->of_node = 0;
    PublishRequest second;
    second.partition = PartitionIndex(1);
    for (int i = 0; i < 3; ++i)
        EXPECT_EQ(world.pub(world.in(1000)), "stored");
    for (int i = 0; i < 2; ++i)
        EXPECT_EQ(world.pub(world.in(HOUR_MS), second), "stored");
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS), second), "raise memory_max_bytes"));
    world.wall.time = world.wall.time + seconds(2);
    EXPECT_EQ(world.pub(world.in(HOUR_MS), second), "stored");
}

TEST(DelayAdmission, a_topic_that_holds_little_has_room_when_others_have_filled_the_memory) {
    World world;
    world.allow_an_hour();
    world.load->of_node_max = 56;
    world.load->of_node = 57;
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS)), "raise memory_max_bytes"));
}

TEST(DelayAdmission, memory_is_reserved_for_each_group_before_it_has_read_the_message) {
    World world;
    world.allow_an_hour();
    world.load->groups = {{0, Sequence(1)}, {0, Sequence(1)}};
    for (int i = 0; i < 2; ++i)
        EXPECT_EQ(world.pub(world.in(HOUR_MS)), "stored");
    EXPECT_TRUE(says(world.pub(world.in(HOUR_MS)), "raise memory_max_bytes"));
}

TEST(DueTally, stays_small_and_never_forgets_a_message_early) {
    DueTally tally;
    constexpr std::uint64_t NOW_MS = 1'800'000'000'000;
    constexpr std::uint64_t COUNT = 100'000;
    const auto delay_of = [](std::uint64_t i) { return i * i * 3; };
    for (std::uint64_t i = 1; i <= COUNT; ++i)
        tally.add(NOW_MS + delay_of(i), NOW_MS);
    EXPECT_LT(tally.bucket_count(), DueTally::BUCKET_COUNT_MAX);
    for (std::uint64_t i = 1; i <= COUNT; i *= 10) {
        tally.forget_due(NOW_MS + delay_of(i) - 1);
        EXPECT_GT(tally.count(), COUNT - i);
        tally.forget_due(NOW_MS + delay_of(i) + delay_of(i) / 8);
        EXPECT_LE(tally.count(), COUNT - i);
    }
    // A clock that keeps stepping back.
    for (std::uint64_t i = 0; i < 2000; ++i)
        tally.add(NOW_MS - i * 10 + 1, NOW_MS - i * 10);
    EXPECT_EQ(tally.bucket_count(), DueTally::BUCKET_COUNT_MAX);
    EXPECT_EQ(tally.count(), 2000u);
}

DueTimes due_times_of(const std::vector<std::vector<kafka::Header>>& records) {
    std::deque<ByteVector> encoded;
    std::vector<kafka::Message> messages;
    for (const std::vector<kafka::Header>& headers : records) {
        kafka::encode_headers(encoded.emplace_back(), headers);
        messages.push_back({.headers = encoded.back()});
    }
    const ByteVector sent = testing::batch_of(messages);
    Yielder never;
    kafka::CodecPool pool;
    return kafka::validate_messages(never, pool, kafka::open_produced_batch(sent).value(), {}, 100)
        .value()
        .due;
}

TEST(DueTimes, of_a_batch_are_those_that_groups_will_see) {
    using State = DueHeader::State;
    const auto due = [](std::string_view value) {
        return kafka::Header{wire::DUE_HEADER, as_byte_span(value)};
    };
    EXPECT_TRUE(due_times_of({{{"mortarmq-dux", as_byte_span("x")}}, {}}).empty());
    const DueTimes valid = due_times_of({{due("900"), due("50")}, {}, {due("300")}, {due("200")}});
    EXPECT_EQ(valid.worst.unix_ms, 300u);
    EXPECT_EQ(valid.worst_index, 2u);
    EXPECT_EQ(valid.waiting.count(), 2u);
    const std::string long_text(100, '1');
    for (const kafka::Header& header :
         {due(""), due("1x"), due(long_text), kafka::Header{wire::DUE_HEADER, {}}})
        EXPECT_EQ(due_times_of({{due("1")}, {header}, {due("900")}}).worst.state, State::MALFORMED);
    // Two headers take 22 bytes besides this value.
    for (const std::size_t bytes : {wire::MAX_HEADERS_LEN - 22, wire::MAX_HEADERS_LEN - 21}) {
        const std::string filler(bytes, 'x');
        const std::vector<kafka::Header> headers{{"a", as_byte_span(filler)}, due("900")};
        ByteVector encoded;
        kafka::encode_headers(encoded, headers);
        ByteVector native;
        kafka::to_native_headers(encoded, native);
        const bool is_carried = bytes == wire::MAX_HEADERS_LEN - 22;
        EXPECT_EQ(wire::due_time_of(native) == 900, is_carried);
        EXPECT_EQ(due_times_of({headers}).worst.state,
                  is_carried ? State::VALID : State::BEYOND_LIMIT);
    }
}

TEST(DelaySetting, becomes_zero_instead_of_going) {
    const TopicSettings current{{wire::SETTING_DELAY_MAX_MS, "1000"}};
    SettingChanges replacement;
    replacement.replaces_all = true;
    EXPECT_EQ(change_settings(current, replacement, 1).value().settings,
              (TopicSettings{{wire::SETTING_DELAY_MAX_MS, "0"}}));
    EXPECT_TRUE(change_settings({}, replacement, 1).value().settings.empty());
}

TEST(DelaySetting, stays_below_the_age_limit) {
    const auto set = [](const char* value) {
        return change_settings({}, {{SettingChange{wire::SETTING_DELAY_MAX_MS, value}}}, 1);
    };
    EXPECT_TRUE(set("0").ok() && set("31622400000").ok());
    EXPECT_TRUE(set("-1").is(ErrorCode::INVALID_CONFIG));
    EXPECT_TRUE(set("31622400001").is(ErrorCode::INVALID_CONFIG));
    const TopicSettings settings = set("1000").value().settings;
    EXPECT_TRUE(check_delay_setting(settings, {}).ok());
    EXPECT_TRUE(check_delay_setting(settings, {1001}).ok());
    EXPECT_TRUE(check_delay_setting(settings, {1000}).is(ErrorCode::INVALID_CONFIG));
}

}  // namespace mortar::delay_admission_test
