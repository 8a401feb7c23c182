// The Kafka checkers, fed through their tap with histories that no broker of ours would produce.
#include "sim/checkers/kafka_checkers.h"

#include <gtest/gtest.h>

#include "core/log/record.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/transaction_checkers.h"
#include "sim/observe/kafka_tap.h"

namespace mortar::sim::kafka_checkers_test {
namespace {

using namespace kafka_wire;  // NOLINT(google-build-using-namespace)
using ::testing::IsSubstring;

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(0)};

Batch batch_of(std::int32_t base_sequence, std::initializer_list<const char*> values,
               std::int16_t producer_epoch = 0) {
    Batch batch{7, producer_epoch, base_sequence};
    for (const char* value : values)
        batch.records.push_back({.value = value, .timestamp_unix_ms = 100 + base_sequence++});
    return batch;
}

class KafkaCheckers : public ::testing::Test {
  protected:
    KafkaCheckers() {
        checkers.push_back(make_kafka_record_checker(view, violations));
        checkers.push_back(make_kafka_batch_checker(view, violations));
        checkers.push_back(make_kafka_fetch_checker(view, violations));
        checkers.push_back(make_kafka_bytes_checker(view, violations));
        checkers.push_back(make_kafka_offset_checker(view, violations));
        checkers.push_back(make_kafka_generation_checker(violations));
        ids.learn("t", make_uuid(1, 2));
        respond<MetadataRequest>(ask(MetadataRequest()),
                                 {.topics = {{NO_ERROR, "t", ids.id_of("t")}}});
        last_conn = 0;
    }

    // Each request has a connection of its own, which is returned.
    template <class Request>
    ConnId ask(Request request) {
        constexpr Api API = API_OF<Request>;
        tap.on_client_bytes(++last_conn,
                            request_frame(API.key, API.version_max, 1,
                                          encode(request, API.encoding(API.version_max, ids))));
        return last_conn;
    }
    template <class Request>
    void respond(ConnId conn, ResponseTo<Request> response) {
        const ByteVector body =
            encode(response, API_OF<Request>.encoding(API_OF<Request>.version_max, ids));
        ByteVector frame;
        ByteWriter writer(frame);
        writer.u32(static_cast<std::uint32_t>(body.size() + sizeof(std::uint32_t)));
        writer.u32(1);
        writer.bytes(body);
        tap.on_broker_bytes(conn, frame);
    }

    ConnId send(const Batch& batch) {
        return ask(ProduceRequest{{}, -1, 30'000, {{"t", {{0, encode_batch(batch)}}}}});
    }
    void produce(const Batch& batch, std::int64_t base_offset) {
        respond<ProduceRequest>(send(batch), {{{"t", {{0, {}, {NO_ERROR}, base_offset}}}}});
    }
    void fail(const Batch& batch, Code error, Duration after = {}) {
        const ConnId conn = send(batch);
        now = now + after;
        respond<ProduceRequest>(conn, {{{"t", {{0, {}, {error}}}}}});
    }
    void fetch(std::int64_t offset, std::int64_t high_watermark, std::optional<Batch> batch = {},
               std::int64_t base_offset = 0, Code error = NO_ERROR, std::int64_t start_offset = 0) {
        if (batch) batch->records.front().offset = base_offset;
        FetchResponse::Partition fetched{.index = 0,
                                         .code = error,
                                         .end = high_watermark,
                                         .stable_end = high_watermark,
                                         .batches = batch ? encode_batch(*batch) : ByteVector()};
        fetched.log_start = start_offset;
        respond<FetchRequest>(
            ask(FetchRequest{
                .bytes_min = 1, .bytes_max = 1000, .topics = {{"t", {{0, offset, 1000}}}}}),
            {.topics = {{"t", {fetched}}}});
    }
    void list(std::int64_t time, std::int64_t offset) {
        respond<ListOffsetsRequest>(
            ask(ListOffsetsRequest{.topics = {{"t", {{0, time}}}}, .timeout_ms = LIST_TIMEOUT_MS}),
            {{{"t",
               {{.code = NO_ERROR, .offset = offset, .timestamp_unix_ms = time, .index = 0}}}}});
    }
    ConnId send_commit(std::int64_t offset, std::int32_t generation = 1) {
        return ask(OffsetCommitRequest{{"g", generation, {"a"}}, {{"t", {{0, offset}}}}});
    }
    void answer_commit(ConnId conn, Code error = NO_ERROR) {
        respond<OffsetCommitRequest>(conn, {{{"t", {{0, error}}}}});
    }
    ConnId ask_offset() { return ask(OffsetFetchRequest{{{"g"}}}); }
    void answer_offset(ConnId conn, std::int64_t offset) {
        respond<OffsetFetchRequest>(
            conn, {{{.name = "g", .topics = {{"t", {{.index = 0, .offset = offset}}}}}}});
    }
    void sync(std::int32_t generation, const std::string& member, std::byte share,
              std::vector<NamedBytes> assignments = {}) {
        respond<SyncGroupRequest>(
            ask(SyncGroupRequest{{"g", generation, {member}}, std::move(assignments)}),
            {.assignment = {share}});
    }

    // Appends the batch's first records to the log, and shows that.
    void store(const Batch& batch, std::size_t count = SIZE_MAX) {
        for (std::size_t i = 0; i < std::min(count, batch.count()); ++i) {
            const std::uint64_t sequence = log.size() + 1;
            log[sequence] = {.sequence = sequence,
                             .producer_id = batch.stored_id().value,
                             .producer_seq = batch.stored_seq(i).value,
                             .digest = batch.records[i].digest(),
                             .is_published = false,
                             .is_from_kafka = true};
        }
        for (const auto& checker : checkers)
            checker->on_log_view(LOG, log, {});
    }
    void store_as_one_record(const Batch& batch, std::size_t skipped_count = 0) {
        const ByteVector bytes = encode_batch(batch);
        ByteVector stored;
        encode_record(stored, {Sequence(log.size() + 1),
                               batch.stored_id(),
                               batch.stored_seq(0),
                               1,
                               LeaderEpoch(1),
                               RecordKind::KAFKA_BATCH,
                               {},
                               ByteSpan(bytes).subspan(17),
                               {},
                               batch.count() + skipped_count});
        const ParsedRecord parsed = parse_seen_record(stored).value();
        for (const SeenRecord& message : parsed.messages())
            log[message.sequence] = message;
        store(batch, 0);
    }
    void end() {
        for (const auto& checker : checkers)
            checker->on_end({{LOG, Sequence(log.size())}}, {});
    }
    // The promise that was broken first, or nothing.
    std::string broken() const { return violations.any() ? violations.all().front().promise : ""; }

    Violations violations{[] { return MonoTime{}; }};
    WorldView view;
    std::vector<std::unique_ptr<Checker>> checkers;
    MonoTime now;
    KafkaTap tap{checkers, [](const std::string&) { return LOG.topic_id; }, [this] { return now; }};
    TopicIds ids;
    ConnId last_conn = 0;
    std::map<std::uint64_t, SeenRecord> log;
    const Batch first = batch_of(0, {"a", "b"});
    const Batch second = batch_of(2, {"c", "d"});
    const std::vector<NamedBytes> shares = {{"a", {std::byte{1}}}, {"b", {std::byte{2}}}};
};

TEST_F(KafkaCheckers, accept_retries_a_new_epoch_and_a_batch_that_is_being_written) {
    const Batch later = batch_of(0, {"e", "f"}, 1);
    produce(first, 0);
    produce(first, 0);
    send(second);
    send(later);
    store(first);
    store(later, 1);
    fetch(1, 2, first);
    list(101, 1);
    list(LATEST_TIME, 2);
    end();
    EXPECT_EQ(broken(), "");
    EXPECT_EQ(tap.acked_records(), 4u);
}

Batch compressed(Batch batch) {
    batch.codec = Codec::LZ4;
    return batch;
}

TEST_F(KafkaCheckers, report_a_batch_that_is_stored_in_another_codec) {
    produce(compressed(first), 0);
    fetch(1, 2, compressed(first));
    store_as_one_record(compressed(first));
    EXPECT_EQ(broken(), "");
    produce(compressed(second), 2);
    store_as_one_record(second);
    EXPECT_EQ(broken(), "a batch is stored as it was sent");
}

TEST_F(KafkaCheckers, report_a_batch_that_is_fetched_in_another_codec) {
    produce(compressed(first), 0);
    fetch(0, 2, first);
    store_as_one_record(compressed(first));
    EXPECT_EQ(broken(), "a batch is fetched as it is stored");
}

TEST_F(KafkaCheckers, report_a_batch_that_is_unpacked_for_a_fetch_inside_it) {
    produce(first, 0);
    fetch(1, 2, batch_of(1, {"b"}), 1);
    store_as_one_record(first);
    EXPECT_EQ(broken(), "a batch is fetched as it is stored");
}

TEST_F(KafkaCheckers, accept_an_unpacked_batch_with_gaps_only_for_a_fetch_inside_it) {
    checkers.clear();
    checkers.push_back(make_kafka_bytes_checker(view, violations));
    Batch sparse = first;
    sparse.keeps_offsets = true;
    sparse.records.front().offset = 0;
    sparse.records.back().offset = 2;
    fetch(1, 3, batch_of(1, {"b"}), 2);
    store_as_one_record(sparse, 1);
    EXPECT_EQ(broken(), "");
    fetch(0, 3, batch_of(0, {"a"}));
    store(sparse, 0);
    EXPECT_EQ(broken(), "a batch is fetched as it is stored");
}

TEST_F(KafkaCheckers, report_a_fetch_that_names_a_later_first_offset) {
    produce(first, 0);
    fetch(2, 2, {}, 0, NO_ERROR, 1);
    EXPECT_EQ(broken(), "a fetch names the first offset that retention has kept");
}

TEST_F(KafkaCheckers, report_a_fetched_record_that_was_purged) {
    view.trimmed_through = [](PartitionKey) { return Sequence(1); };
    list(EARLIEST_TIME, 1);
    fetch(1, 2, first);
    EXPECT_PRED_FORMAT2(IsSubstring, "removed before it", broken());
}

TEST_F(KafkaCheckers, report_a_high_watermark_inside_a_record) {
    checkers.push_back(make_boundary_checker(view, violations));
    send(first);
    fetch(1, 1);
    store_as_one_record(first);
    EXPECT_EQ(broken(), "a commit position falls between records");
}

TEST_F(KafkaCheckers, report_records_that_overlap) {
    checkers.clear();
    checkers.push_back(make_boundary_checker(view, violations));
    store_as_one_record(first);
    EXPECT_EQ(broken(), "");
    log.erase(2);
    store_as_one_record(second);
    EXPECT_PRED_FORMAT2(IsSubstring, "records tile", broken());
}

TEST_F(KafkaCheckers, report_a_lost_record) {
    produce(first, 0);
    store(first, 1);
    EXPECT_PRED_FORMAT2(IsSubstring, "is lost or altered", broken());
}

TEST_F(KafkaCheckers, report_a_retry_with_other_offsets) {
    produce(first, 0);
    produce(first, 2);
    EXPECT_PRED_FORMAT2(IsSubstring, "keeps its offsets", broken());
}

TEST_F(KafkaCheckers, report_a_doubled_batch) {
    send(first);
    send(first);
    store(first);
    store(first);
    EXPECT_PRED_FORMAT2(IsSubstring, "stored once, in order", broken());
}

TEST_F(KafkaCheckers, report_a_copy_after_an_early_timeout) {
    const Batch plain{.records = first.records};
    fail(plain, REQUEST_TIMED_OUT, seconds(30));
    store(plain);
    EXPECT_EQ(broken(), "");
    fail(plain, REQUEST_TIMED_OUT, seconds(2));
    store(plain);
    EXPECT_PRED_FORMAT2(IsSubstring, "and not refused", broken());
}

TEST_F(KafkaCheckers, report_a_copy_after_a_leader_was_not_really_lost) {
    checkers.front()->on_replica_views({{0, 1, now, true, LeaderEpoch(), NEVER}});
    now = now + seconds(1);
    fail(first, NOT_LEADER_OR_FOLLOWER);
    store(first);
    EXPECT_PRED_FORMAT2(IsSubstring, "and not refused", broken());
}

TEST_F(KafkaCheckers, report_a_copy_after_a_storage_error_of_a_sound_disk) {
    view.broker_of = {{1, 0}, {2, 1}};
    view.has_disk_error = [](std::size_t broker) { return broker == 0; };
    fail(first, KAFKA_STORAGE_ERROR);
    store(first);
    EXPECT_EQ(broken(), "");
    fail(second, KAFKA_STORAGE_ERROR);
    store(second);
    EXPECT_PRED_FORMAT2(IsSubstring, "and not refused", broken());
}

TEST_F(KafkaCheckers, report_a_lost_record_of_a_topic_whose_deletion_was_only_sent) {
    view.may_be_deleted = [](TopicId) { return false; };
    produce(first, 0);
    checkers.front()->on_topic_delete_sent(LOG.topic_id);
    store(first, 1);
    EXPECT_PRED_FORMAT2(IsSubstring, "is lost or altered", broken());
}

TEST_F(KafkaCheckers, report_a_gap_behind_a_batch_that_will_be_retried) {
    fail(first, NOT_ENOUGH_REPLICAS);
    --last_conn;
    fail(second, OUT_OF_ORDER_SEQUENCE_NUMBER);
    EXPECT_PRED_FORMAT2(IsSubstring, "is not out of order", broken());
}

TEST_F(KafkaCheckers, report_a_batch_that_overtakes_another) {
    send(first);
    send(second);
    store(second);
    EXPECT_PRED_FORMAT2(IsSubstring, "stored once, in order", broken());
}

TEST_F(KafkaCheckers, report_a_record_that_nobody_sent) {
    store(first);
    EXPECT_PRED_FORMAT2(IsSubstring, "as often as it was sent", broken());
}

TEST_F(KafkaCheckers, report_a_null_key_that_comes_back_empty) {
    produce(first, 0);
    Batch altered = first;
    altered.records[1].key = "";
    fetch(0, 2, altered);
    EXPECT_EQ(broken(), "an offset always has the same record");
}

TEST_F(KafkaCheckers, report_half_a_batch) {
    const Batch later = batch_of(0, {"e"}, 1);
    send(first);
    send(later);
    store(first, 1);
    store(later);
    EXPECT_PRED_FORMAT2(IsSubstring, "completely or not at all", broken());
}

TEST_F(KafkaCheckers, report_a_high_watermark_that_no_disk_backs) {
    view.durable.push_back({[](const std::string&) { return std::vector<std::string>(); },
                            [](const std::string&, std::uint64_t, std::uint64_t) {
                                return std::vector<std::byte>();
                            }});
    send(first);
    fetch(0, 1);
    EXPECT_PRED_FORMAT2(IsSubstring, "synced its whole batch", broken());
}

TEST_F(KafkaCheckers, report_a_fetch_that_skips) {
    fetch(1, 4, second, 2);
    EXPECT_PRED_FORMAT2(IsSubstring, "without gaps", broken());
}

TEST_F(KafkaCheckers, report_a_fetch_beyond_its_high_watermark) {
    fetch(0, 1, first);
    EXPECT_PRED_FORMAT2(IsSubstring, "below its high watermark", broken());
}

TEST_F(KafkaCheckers, report_a_stored_offset_that_is_out_of_range) {
    produce(first, 0);
    fetch(3, -1, {}, 0, OFFSET_OUT_OF_RANGE);
    EXPECT_EQ(broken(), "");
    fetch(2, -1, {}, 0, OFFSET_OUT_OF_RANGE);
    EXPECT_PRED_FORMAT2(IsSubstring, "OFFSET_OUT_OF_RANGE", broken());
}

TEST_F(KafkaCheckers, report_a_latest_offset_that_goes_back) {
    produce(first, 0);
    list(LATEST_TIME, 0);
    EXPECT_PRED_FORMAT2(IsSubstring, "the latest offset", broken());
}

TEST_F(KafkaCheckers, report_a_search_that_passes_over_a_record) {
    list(100, 1);
    fetch(0, 2, first);
    end();
    EXPECT_PRED_FORMAT2(IsSubstring, "a search by time", broken());
}

TEST_F(KafkaCheckers, accept_either_offset_while_a_commit_is_open) {
    answer_offset(ask_offset(), -1);
    answer_commit(send_commit(3));
    const ConnId early = ask_offset();
    const ConnId commit = send_commit(5);
    answer_offset(ask_offset(), 3);
    answer_offset(ask_offset(), 5);
    answer_commit(commit);
    answer_offset(early, 3);
    EXPECT_EQ(broken(), "");
}

TEST_F(KafkaCheckers, report_a_lost_commit) {
    answer_commit(send_commit(3));
    answer_offset(ask_offset(), -1);
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", broken());
}

TEST_F(KafkaCheckers, report_a_returned_offset_that_disappears) {
    answer_commit(send_commit(3));
    send_commit(5);
    answer_offset(ask_offset(), 5);
    answer_offset(ask_offset(), 3);
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", broken());
}

TEST_F(KafkaCheckers, report_a_refused_commit_that_takes_effect) {
    answer_commit(send_commit(3), ILLEGAL_GENERATION);
    answer_offset(ask_offset(), 3);
    EXPECT_PRED_FORMAT2(IsSubstring, "sent and not refused", broken());
}

TEST_F(KafkaCheckers, report_the_commit_of_a_stale_generation) {
    const ConnId in_time = send_commit(3, 1);
    sync(2, "a", std::byte{1}, shares);
    answer_commit(in_time);
    answer_commit(send_commit(4, 1), ILLEGAL_GENERATION);
    EXPECT_EQ(broken(), "");
    answer_commit(send_commit(4, 1));
    EXPECT_EQ(broken(), "the commit of a stale generation is refused");
}

TEST_F(KafkaCheckers, accept_a_member_that_returns_to_the_first_generation) {
    sync(1, "a", std::byte{1}, shares);
    checkers.back()->as_kafka_checker()->on_joined("g", 1);
    sync(1, "a", std::byte{1});
    EXPECT_EQ(broken(), "");
}

TEST_F(KafkaCheckers, judge_fetches_of_a_topic_whose_deletion_was_only_sent) {
    produce(first, 0);
    ask(DeleteTopicsRequest{.topics = {{"t"}}, .timeout_ms = ADMIN_TIMEOUT_MS});
    fetch(1, -1, {}, 0, OFFSET_OUT_OF_RANGE);
    EXPECT_EQ(broken(), "");
    view.may_be_deleted = [](TopicId) { return false; };
    fetch(1, -1, {}, 0, OFFSET_OUT_OF_RANGE);
    EXPECT_PRED_FORMAT2(IsSubstring, "OFFSET_OUT_OF_RANGE", broken());
}

TEST_F(KafkaCheckers, let_a_deletion_without_a_response_remove_an_offset_once) {
    ask(DeleteGroupsRequest{{"g"}});
    answer_commit(send_commit(3));
    answer_offset(ask_offset(), -1);
    answer_commit(send_commit(5));
    EXPECT_EQ(broken(), "");
    answer_offset(ask_offset(), -1);
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", broken());
}

TEST_F(KafkaCheckers, report_an_offset_that_is_lost_after_a_refused_deletion) {
    answer_commit(send_commit(3));
    respond<DeleteGroupsRequest>(ask(DeleteGroupsRequest{{"g"}}), {{{"g", {NON_EMPTY_GROUP}}}});
    answer_offset(ask_offset(), -1);
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", broken());
}

TEST_F(KafkaCheckers, report_an_offset_that_outlives_its_deletion) {
    answer_commit(send_commit(3));
    for (const std::int32_t partition : {1, 0}) {
        EXPECT_EQ(broken(), "");
        respond<OffsetDeleteRequest>(ask(OffsetDeleteRequest{"g", {{"t", {partition}}}}),
                                     {NO_ERROR, {{"t", {{partition, NO_ERROR}}}}});
        answer_offset(ask_offset(), 3);
    }
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", broken());
}

TEST_F(KafkaCheckers, judge_the_generations_of_a_group_that_replaces_a_deleted_one) {
    sync(2, "a", std::byte{1}, shares);
    answer_commit(send_commit(3, 2));
    respond<DeleteGroupsRequest>(ask(DeleteGroupsRequest{{"g"}}), {{{"g"}}});
    checkers.back()->as_kafka_checker()->on_joined("g", 1);
    answer_commit(send_commit(1, 1));
    sync(2, "a", std::byte{3}, {{"a", {std::byte{3}}}});
    EXPECT_EQ(broken(), "");
    answer_commit(send_commit(2, 1));
    EXPECT_EQ(broken(), "the commit of a stale generation is refused");
}

TEST_F(KafkaCheckers, report_two_assignments_in_one_generation) {
    sync(2, "a", std::byte{1}, shares);
    sync(2, "b", std::byte{2});
    EXPECT_EQ(broken(), "");
    sync(2, "b", std::byte{1}, {{"b", {std::byte{1}}}});
    EXPECT_EQ(broken(), "a generation has one assignment");
}

TEST_F(KafkaCheckers, report_a_response_that_does_not_fit_its_request) {
    checkers = make_checkers(view, violations);
    respond<HeartbeatRequest>(send(first), {});
    EXPECT_EQ(broken(), "every byte sent to a client decodes strictly");
}

// Offsets 0 and 1 are in an open transaction of producer 7.
class TransactionCheckers : public KafkaCheckers {
  protected:
    TransactionCheckers() {
        checkers.clear();
        checkers.push_back(make_atomicity_checker(view, violations));
        checkers.push_back(make_isolation_checker(view, violations));
        checkers.push_back(make_fencing_checker(view, violations));
        checkers.push_back(make_kafka_offset_checker(view, violations));
        checkers.push_back(make_transaction_end_checker([this] { return term; },
                                                        [this] { return now; }, violations));
        initialize(0);
        write(first);
    }

    std::optional<BrokerTerm> term = BrokerTerm();

    static Batch transactional(Batch batch) {
        batch.is_transactional = true;
        return batch;
    }
    void initialize(std::int16_t given) {
        respond<InitProducerIdRequest>(ask(InitProducerIdRequest{"x", 1'000}),
                                       {NO_ERROR, 7, given});
    }
    void write(const Batch& batch) {
        produce(transactional(batch), std::ssize(log));
        store_as_one_record(transactional(batch));
    }
    ConnId ask_to_commit() { return ask(EndTxnRequest{{"x", {7, 0}}, true}); }
    void mark(SeenMarker marker) {
        const std::uint64_t sequence = log.size() + 1;
        log[sequence] = {.sequence = sequence, .producer_id = 7, .is_gap = true, .marker = marker};
        store(first, 0);
    }
    void read_committed(std::int64_t stable,
                        std::vector<FetchResponse::AbortedTransaction> aborted = {}) {
        FetchResponse::Partition fetched{0, NO_ERROR, std::ssize(log), stable};
        if (stable > 0) fetched.batches = encode_batch(transactional(first));
        fetched.aborted = std::move(aborted);
        respond<FetchRequest>(ask(FetchRequest{.wait_ms_max = 0,
                                               .bytes_min = 1,
                                               .bytes_max = 1000,
                                               .topics = {{"t", {{0, 0, 1000}}}},
                                               .isolation_level = READ_COMMITTED}),
                              {.topics = {{"t", {fetched}}}});
        store(first, 0);
    }
    std::string take_broken() {
        std::string promise = broken();
        violations = Violations([] { return MonoTime{}; });
        return promise;
    }
};

TEST_F(TransactionCheckers, find_wrong_reads_and_a_transaction_that_hangs) {
    read_committed(0);
    EXPECT_EQ(take_broken(), "");
    // The time of an earlier leader does not count.
    now = now + seconds(60);
    term->leader_epoch = LeaderEpoch(2);
    read_committed(0);
    now = now + seconds(3);
    read_committed(0);
    EXPECT_EQ(take_broken(), "");
    now = now + milliseconds(1);
    read_committed(0);
    EXPECT_EQ(take_broken(), "every transaction ends");
    read_committed(2);
    EXPECT_PRED_FORMAT2(IsSubstring, "aborted or open", take_broken());
    mark(SeenMarker::ABORT);
    read_committed(3, {{7, 0}});
    EXPECT_EQ(take_broken(), "");
    read_committed(3);
    EXPECT_PRED_FORMAT2(IsSubstring, "aborted or open", take_broken());
    read_committed(0);
    EXPECT_PRED_FORMAT2(IsSubstring, "never falls", take_broken());
}

TEST_F(TransactionCheckers, find_an_unwanted_commit_and_torn_transactions) {
    mark(SeenMarker::COMMIT);
    EXPECT_PRED_FORMAT2(IsSubstring, "its producer asks", take_broken());
    ask_to_commit();
    write(second);
    tell_kafka_checkers(checkers, [](KafkaChecker& each) {
        each.on_backup({{{LOG, 5}}, {{LOG, 4}}});
    });
    end();
    EXPECT_EQ(take_broken(), "");
    tell_kafka_checkers(checkers, [](KafkaChecker& each) { each.on_backup({{{LOG, 5}}, {}}); });
    end();
    EXPECT_PRED_FORMAT2(IsSubstring, "whole or not at all", take_broken());
    mark(SeenMarker::ABORT);
    EXPECT_PRED_FORMAT2(IsSubstring, "one outcome", take_broken());
}

TEST_F(TransactionCheckers, find_early_and_lost_offsets_and_zombies) {
    respond<TxnOffsetCommitRequest>(
        ask(TxnOffsetCommitRequest{{"x", {7, 0}}, {"g"}, {{"t", {{0, 5}}}}}),
        {{{"t", {{0, NO_ERROR}}}}});
    answer_offset(ask_offset(), 5);
    EXPECT_PRED_FORMAT2(IsSubstring, "only a commit that was sent", take_broken());
    respond<EndTxnRequest>(ask_to_commit(), {NO_ERROR, {7, 1}});
    answer_offset(ask_offset(), -1);
    EXPECT_PRED_FORMAT2(IsSubstring, "never rolled back", take_broken());
    write(second);
    EXPECT_PRED_FORMAT2(IsSubstring, "fenced producer", take_broken());
    initialize(1);
    EXPECT_PRED_FORMAT2(IsSubstring, "given again", take_broken());
}

}  // namespace
}  // namespace mortar::sim::kafka_checkers_test
