// Dead letters by themselves: what is written, when it is answered, and that a crash anywhere leaves exactly one.
#include "core/deliver/dead_letter.h"

#include <gtest/gtest.h>

#include <optional>

#include "io-sim/node.h"
#include "io-sim/stack_pool.h"
#include "tests/unit/produce/fakes.h"
#include "tests/unit/replica/sole_node.h"

namespace mortar::dead_letter_test {
namespace {

using testing::FakeWorld;
using testing::StoredRecord;
using Fate = DeadLetterWriter::Fate;
using Try = DeadLetterWriter::Try;

constexpr PartitionKey SOURCE{TopicId(1), PartitionIndex(0)};
constexpr PartitionKey TWIN{TopicId(2), PartitionIndex(0)};
const std::string SOURCE_FOLDER = "topics/1/0";
const std::string TWIN_FOLDER = "topics/2/0";

Death death_of(Sequence sequence, GroupId group_id = GroupId(7)) {
    Death death;
    death.source = SOURCE;
    death.sequence = sequence;
    death.group_id = group_id;
    death.failures = 5;
    death.first_failure_unix_ms = 1000;
    death.last_failure_unix_ms = 2000;
    return death;
}

wire::Hop hop_of(const Death& death) {
    return {death.source.topic_id,
            death.source.partition,
            death.sequence,
            death.group_id,
            death.failures,
            death.first_failure_unix_ms,
            death.last_failure_unix_ms,
            death.reason};
}

// Its reads take as long as the test says.
class SlowLog : public testing::FakeLog {
  public:
    SlowLog(testing::FakeLogDisk& disk, Env& env, const Duration& read_time)
        : FakeLog(disk), env_(env), read_time_(read_time) {}

    Result<RecordBatch> read(Fiber& fiber, Sequence from, Sequence through,
                             std::uint64_t max_bytes) override {
        if (read_time_ > Duration{})
            MORTAR_TRY(env_.scheduler.sleep_until(fiber, env_.clock.now() + read_time_));
        return FakeLog::read(fiber, from, through, max_bytes);
    }

  private:
    Env& env_;
    const Duration& read_time_;
};

// One topic and its twin; logs flush when told.
struct LetterWorld : FakeWorld {
    LetterWorld() {
        table.set_replication(&sole_node);
        metadata.state.apply({MutationId(1), LeaderEpoch(1), 0, TopicCreated{"orders", 1}});
        in_fiber([this](Fiber& fiber) {
            for (const auto& [id, topic] : metadata.state.topics())
                EXPECT_TRUE(table.open_topic(fiber, topic).ok());
        });
    }
    ~LetterWorld() { scheduler.kill_all(); }

    Appender::Options appending() {
        Appender::Options made;
        made.term.leader_epoch = LeaderEpoch(9);
        made.check_append = [this](const Partition&) -> Result<void> {
            if (append_error) return make_error(*append_error, "no majority");
            return {};
        };
        made.on_overdue = [this](const Partition& late) { overdue.push_back(late.key()); };
        return made;
    }
    testing::FakeLog& log(const std::string& folder) { return *logs.logs.at(folder); }
    Sequence publish(std::string_view value, RecordKind kind = RecordKind::CLIENT) {
        Record record;
        record.leader_epoch = LeaderEpoch(9);
        record.producer_id = ProducerId(3);
        record.producer_seq = ProducerSeq(++producer_seq);
        record.kind = kind;
        record.key = as_byte_span("key");
        record.value = as_byte_span(value);
        const Sequence sequence = table.find(SOURCE)->append(record).value();
        log(SOURCE_FOLDER).flush();
        return sequence;
    }
    // Runs on until it is answered or waits for something that only the test does.
    using Answer = std::shared_ptr<std::optional<Result<Fate>>>;
    Answer start_write(const Death& death, Try which = Try::FIRST, Sequence from = Sequence(1)) {
        auto answer = std::make_shared<std::optional<Result<Fate>>>();
        in_fiber([=, this](Fiber& fiber) { *answer = writer.write(fiber, death, from, which); });
        return answer;
    }
    std::vector<StoredRecord>& letters() { return logs.disks[TWIN_FOLDER].records; }
    Result<std::unique_ptr<PartitionLog>> open_log(Fiber& fiber, const std::string& folder) {
        if (folder != SOURCE_FOLDER) return logs.open(fiber, folder);
        auto source = std::make_unique<SlowLog>(logs.disks[folder], env, source_read_time);
        logs.logs[folder] = source.get();
        return std::unique_ptr<PartitionLog>(std::move(source));
    }

    Duration source_read_time{};
    PartitionTable table{env, [this](Fiber& fiber, const std::string& folder, const std::string&) {
                             return open_log(fiber, folder);
                         }};
    SoleNode sole_node;
    Admission admission{env, metadata, table, false};
    std::optional<ErrorCode> append_error;  // what the term says of every log
    std::vector<PartitionKey> overdue;      // what the term was told
    std::uint64_t producer_seq = 0;
    MessageReader messages{env, metadata, table};
    DeadLetterWriter writer{env, table, messages, admission, appending()};
};

bool is_fate(const LetterWorld::Answer& answer, Fate fate) {
    return answer->has_value() && (*answer)->ok() && ***answer == fate;
}
bool is_error(const LetterWorld::Answer& answer, ErrorCode code) {
    return answer->has_value() && (*answer)->is(code);
}

// contract L1; covers DLQ-07
TEST(DeadLetter, holds_key_and_value_and_is_answered_once_it_is_committed) {
    LetterWorld world;
    const Death death = death_of(world.publish("hello"));
    const LetterWorld::Answer answer = world.start_write(death);
    EXPECT_FALSE(answer->has_value());
    ASSERT_EQ(world.letters().size(), 1u);
    const StoredRecord& letter = world.letters()[0];
    EXPECT_EQ(letter.record.kind, RecordKind::DEAD_LETTER);
    EXPECT_EQ(letter.record.producer_id, ProducerId(0));
    EXPECT_EQ(letter.record.leader_epoch, LeaderEpoch(9));
    EXPECT_EQ(as_string_view(letter.key), "key");
    const Result<wire::Envelope> envelope = wire::decode_envelope(letter.value);
    ASSERT_TRUE(envelope.ok());
    EXPECT_EQ(envelope->hops, std::vector{hop_of(death)});
    EXPECT_EQ(as_string_view(envelope->original), "hello");
    world.log(TWIN_FOLDER).flush();
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_fate(answer, Fate::WRITTEN));
}

// contract L4; covers DLQ-01
TEST(DeadLetter, of_a_replay_keeps_the_earlier_deaths_up_to_four) {
    LetterWorld world;
    std::vector<wire::Hop> hops;
    for (std::uint64_t i = 1; i <= wire::PATH_HOPS_MAX; ++i) {
        const ByteVector replay =
            hops.empty() ? ByteVector() : wire::encode_envelope(hops, as_byte_span("v"));
        const Sequence sequence = hops.empty()
                                      ? world.publish("v")
                                      : world.publish(as_string_view(replay), RecordKind::REPLAY);
        hops.push_back(hop_of(death_of(sequence)));
        const LetterWorld::Answer answer = world.start_write(death_of(sequence));
        world.log(TWIN_FOLDER).flush();
        world.pass(milliseconds(1));
        EXPECT_TRUE(is_fate(answer, Fate::WRITTEN));
        const Result<wire::Envelope> envelope = wire::decode_envelope(world.letters().back().value);
        ASSERT_TRUE(envelope.ok());
        EXPECT_EQ(envelope->hops, hops);
        EXPECT_EQ(as_string_view(envelope->original), "v");
    }
    const ByteVector replay = wire::encode_envelope(hops, as_byte_span("v"));
    const Sequence last = world.publish(as_string_view(replay), RecordKind::REPLAY);
    EXPECT_TRUE(is_fate(world.start_write(death_of(last)), Fate::PARKED));
    EXPECT_EQ(world.letters().size(), wire::PATH_HOPS_MAX);
}

// contract L3
TEST(DeadLetter, of_a_dead_letter_is_parked) {
    LetterWorld world;
    Death death = death_of(Sequence(1));
    death.source = TWIN;
    world.append_error = ErrorCode::QUORUM_LOST;  // parking needs no twin
    EXPECT_TRUE(world.writer.check_writable(TWIN).ok());
    EXPECT_TRUE(is_fate(world.start_write(death), Fate::PARKED));
    EXPECT_TRUE(world.letters().empty());
}

// contract L2; covers DLQ-08
TEST(DeadLetter, is_unavailable_while_the_twin_takes_nothing) {
    LetterWorld world;
    const Death death = death_of(world.publish("v"));
    const auto is_unavailable = [&] {
        return world.writer.check_writable(SOURCE).is(ErrorCode::DLQ_UNAVAILABLE) &&
               is_error(world.start_write(death), ErrorCode::DLQ_UNAVAILABLE);
    };
    EXPECT_TRUE(world.writer.check_writable(SOURCE).ok());
    world.append_error = ErrorCode::QUORUM_LOST;
    EXPECT_TRUE(is_unavailable());
    world.append_error.reset();

    Group background{world.scheduler};
    background.spawn("space", [&](Fiber& fiber) { world.admission.sample_space(fiber); });
    world.disk.free_space = {FREE_SPACE_BYTES_MIN - 1, 1u << 30};
    world.pass(SPACE_SAMPLE_INTERVAL);
    EXPECT_TRUE(is_unavailable());
    world.disk.free_space = {FREE_SPACE_BYTES_MIN, 1u << 30};
    world.pass(SPACE_SAMPLE_INTERVAL);
    EXPECT_TRUE(world.writer.check_writable(SOURCE).ok());

    world.log(TWIN_FOLDER).fail();
    EXPECT_TRUE(is_unavailable());
    world.pass(seconds(1));  // it was opened again
    EXPECT_TRUE(world.writer.check_writable(SOURCE).ok());

    world.log(TWIN_FOLDER).faulty = Sequence(1);
    EXPECT_TRUE(is_unavailable());
    EXPECT_TRUE(world.letters().empty());
    world.scheduler.kill_all();
}

// covers DLQ-03
TEST(DeadLetter, that_was_not_confirmed_in_time_is_found_by_the_next_try) {
    LetterWorld world;
    const Death death = death_of(world.publish("v"));
    const LetterWorld::Answer first = world.start_write(death);
    world.pass(QUORUM_TIMEOUT);
    EXPECT_TRUE(is_error(first, ErrorCode::DLQ_UNAVAILABLE));
    EXPECT_EQ(world.overdue, std::vector{TWIN});
    const LetterWorld::Answer second = world.start_write(death, Try::LOOK_FOR_IT);
    EXPECT_FALSE(second->has_value());  // found, and not committed yet
    world.log(TWIN_FOLDER).flush();
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_fate(second, Fate::WRITTEN));
    EXPECT_EQ(world.letters().size(), 1u);
}

TEST(DeadLetter, is_written_again_when_the_log_lost_it) {
    LetterWorld world;
    const Death death = death_of(world.publish("v"));
    const LetterWorld::Answer first = world.start_write(death);
    world.log(TWIN_FOLDER).fail();
    world.pass(seconds(1));
    EXPECT_TRUE(is_error(first, ErrorCode::DLQ_UNAVAILABLE));
    EXPECT_TRUE(world.letters().empty());
    const LetterWorld::Answer second = world.start_write(death, Try::LOOK_FOR_IT);
    world.log(TWIN_FOLDER).flush();
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_fate(second, Fate::WRITTEN));
    EXPECT_EQ(world.letters().size(), 1u);
}

TEST(DeadLetter, is_written_to_a_log_that_was_opened_again_while_the_message_was_read) {
    LetterWorld world;
    const Death death = death_of(world.publish("v"));
    world.source_read_time = seconds(2);
    const LetterWorld::Answer answer = world.start_write(death);
    world.log(TWIN_FOLDER).fail();
    world.pass(seconds(1));
    ASSERT_TRUE(world.writer.check_writable(SOURCE).ok());
    ASSERT_TRUE(world.letters().empty());
    world.pass(seconds(1));
    EXPECT_FALSE(answer->has_value());  // appended, and not committed yet
    world.log(TWIN_FOLDER).flush();
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_fate(answer, Fate::WRITTEN));
    EXPECT_EQ(world.letters().size(), 1u);
}

TEST(DeadLetter, of_another_group_or_record_is_not_taken_for_it) {
    LetterWorld world;
    const Sequence first = world.publish("a");
    const Sequence second = world.publish("b");
    for (const Death& death : {death_of(first), death_of(first, GroupId(8)), death_of(second)}) {
        const LetterWorld::Answer answer = world.start_write(death, Try::LOOK_FOR_IT);
        world.log(TWIN_FOLDER).flush();
        world.pass(milliseconds(1));
        EXPECT_TRUE(is_fate(answer, Fate::WRITTEN));
    }
    EXPECT_EQ(world.letters().size(), 3u);
}

// The next leader may lack what is not committed; a letter that it writes then stands below this log's end.
TEST(DeadLetter, is_looked_for_from_the_first_uncommitted_place_on) {
    LetterWorld world;
    EXPECT_EQ(world.writer.twin_next_sequence(SOURCE).value(), Sequence(1));
    const Sequence sequence = world.publish("v");
    (void)world.start_write(death_of(sequence));
    (void)world.start_write(death_of(sequence, GroupId(8)));
    world.log(TWIN_FOLDER).flush(1);
    ASSERT_EQ(world.letters().size(), 2u);
    EXPECT_EQ(world.writer.twin_next_sequence(SOURCE).value(), Sequence(2));
}

TEST(DeadLetter, is_looked_for_only_in_what_retention_has_kept) {
    LetterWorld world;
    const Sequence sequence = world.publish("v");
    (void)world.start_write(death_of(sequence, GroupId(8)));
    world.log(TWIN_FOLDER).flush();
    world.logs.disks[TWIN_FOLDER].trimmed = {Sequence(1), LeaderEpoch(9)};
    const auto answer = world.start_write(death_of(sequence), Try::LOOK_FOR_IT, Sequence(1));
    world.log(TWIN_FOLDER).flush();
    world.in_fiber([](Fiber&) {});
    EXPECT_TRUE(is_fate(answer, Fate::WRITTEN));
}

TEST(DeadLetter, is_not_vouched_for_after_the_term) {
    LetterWorld world;
    const LetterWorld::Answer answer = world.start_write(death_of(world.publish("v")));
    world.writer.end_term();
    world.log(TWIN_FOLDER).flush();
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_error(answer, ErrorCode::DLQ_UNAVAILABLE));
}

// contract T4
TEST(DeadLetter, of_a_deleted_topic_goes_with_it) {
    LetterWorld world;
    const Death death = death_of(world.publish("v"));
    const LetterWorld::Answer waiting = world.start_write(death);
    world.table.retire_topic(TWIN.topic_id);
    world.pass(milliseconds(1));
    EXPECT_TRUE(is_error(waiting, ErrorCode::UNKNOWN_TOPIC));
    EXPECT_TRUE(is_error(world.start_write(death), ErrorCode::UNKNOWN_TOPIC));
}

// A node that is killed or loses power, on its own disk.
class CrashWorld {
  public:
    explicit CrashWorld(std::uint64_t seed)
        : world_(seed, stacks_), node_(world_.add_node("n")), env_(node_.env()) {
        metadata_.state.apply({MutationId(1), LeaderEpoch(1), 0, TopicCreated{"orders", 1}});
        start();
        run([this](Fiber& fiber) {
            Record record;
            record.leader_epoch = LeaderEpoch(life_);
            record.value = as_byte_span("v");
            Partition* source = table_->find(SOURCE);
            const Sequence sequence = source->append(record).value();
            while (source->commit_seq() < sequence)
                ASSERT_TRUE(source->committed().wait(fiber).ok());
        });
        from_ = writer_->twin_next_sequence(SOURCE).value();
    }
    ~CrashWorld() { stop(); }

    // True when it was answered within so many steps of the world.
    bool write(Try which, std::uint64_t step_count) {
        auto is_written = std::make_shared<bool>(false);
        env_.scheduler.spawn("test.write", [=, this](Fiber& fiber) {
            const Result<Fate> fate = writer_->write(fiber, death_of(Sequence(1)), from_, which);
            *is_written = fate.ok() && *fate == Fate::WRITTEN;
        });
        for (std::uint64_t i = 0; i < step_count && !*is_written; ++i) {
            if (!world_.step(world_.now() + seconds(1000))) break;
        }
        return *is_written;
    }
    void kill() {
        stop();
        node_.restart();
        start();
    }
    void power_loss(std::uint64_t seed) {
        node_.power_loss(sim::PowerImage::random(seed, true));
        drop();
        node_.restart();
        start();
    }
    std::size_t letter_count() {
        std::size_t count = 0;
        run([&](Fiber& fiber) {
            Partition* twin = table_->find(TWIN);
            if (twin->flushed() == Sequence(0)) return;
            count = twin->read(fiber, Sequence(1), twin->flushed(), 1u << 20)->records.size();
        });
        return count;
    }

  private:
    void start() {
        ++life_;
        run([this](Fiber& fiber) {
            table_ = std::make_unique<PartitionTable>(env_, LogOptions{});
            table_->set_replication(&sole_node_);
            for (const auto& [id, topic] : metadata_.state.topics())
                ASSERT_TRUE(table_->open_topic(fiber, topic).ok());
        });
        admission_.emplace(env_, metadata_, *table_, false);
        Appender::Options made;
        made.term.leader_epoch = LeaderEpoch(life_);
        writer_.emplace(env_, *table_, messages_.emplace(env_, metadata_, *table_), *admission_,
                        std::move(made));
    }
    void stop() {
        if (node_.alive()) node_.kill();
        drop();
    }
    void drop() {
        writer_.reset();
        messages_.reset();
        admission_.reset();
        table_.reset();
    }
    void run(FiberBody body) {
        bool ended = false;
        env_.scheduler.spawn("test", [&ended, inner = std::move(body)](Fiber& fiber) {
            inner(fiber);
            ended = true;
        });
        while (!ended)
            ASSERT_TRUE(world_.step(world_.now() + seconds(1000)));
    }

    sim::HeapStackPool stacks_;
    sim::SimWorld world_;
    sim::SimNode& node_;
    Env env_;
    testing::FakeMetadata metadata_;
    SoleNode sole_node_;
    std::uint64_t life_ = 0;
    std::unique_ptr<PartitionTable> table_;
    std::optional<Admission> admission_;
    std::optional<MessageReader> messages_;
    std::optional<DeadLetterWriter> writer_;
    Sequence from_;
};

constexpr std::uint64_t STEPS_MAX = 100'000;

// contract L1: a crash after each step of a write, until one is late enough for the answer.
TEST(DeadLetter, is_there_exactly_once_after_a_crash_anywhere) {
    bool was_answered = false;
    for (std::uint64_t step_count = 0; !was_answered; ++step_count) {
        ASSERT_LT(step_count, STEPS_MAX);
        for (const bool has_power : {true, false}) {
            CrashWorld world(step_count + 1);
            was_answered = world.write(Try::FIRST, step_count);
            if (has_power) {
                world.kill();
            } else {
                world.power_loss(step_count);
            }
            if (was_answered) {
                EXPECT_EQ(world.letter_count(), 1u);
            }
            EXPECT_TRUE(world.write(Try::LOOK_FOR_IT, STEPS_MAX));
            EXPECT_EQ(world.letter_count(), 1u) << "after " << step_count << " steps";
        }
    }
}

TEST(DeadLetter, is_there_exactly_once_after_many_crashes) {
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        Rng rng(seed);
        CrashWorld world(seed);
        Try which = Try::FIRST;
        while (!world.write(which, rng.below(60))) {
            which = Try::LOOK_FOR_IT;
            if (rng.below(2) == 0) {
                world.kill();
            } else {
                world.power_loss(rng.next());
            }
        }
        EXPECT_EQ(world.letter_count(), 1u) << "seed " << seed;
    }
}

}  // namespace
}  // namespace mortar::dead_letter_test
