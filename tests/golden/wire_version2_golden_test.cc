// The frames of wire version 2 as docs/protocol.md lays them out: left of ';' the bytes, right of it the field.
#include <gtest/gtest.h>

#include <sstream>

#include "tests/unit/wire/any_version2.h"

namespace mortar::wire::wire_version2_golden_test {
namespace {

const char* const CONNECT_FRAME = R"(
    00 00 00 0A              ; length 10
    01                       ; CONNECT
    02                       ; protocol_version 2
    00 00                    ; client_flags 0
    00 00                    ; token_len 0
    00 00 00 00              ; reserved 0
)";
const char* const PUB_FRAME = R"(
    00 00 00 36              ; length 54
    03                       ; PUB
    00 01                    ; topic_id 1
    00 02                    ; partition 2
    00 00 00 00 00 00 00 03  ; producer_id 3
    00 00 00 00 00 00 00 04  ; producer_seq 4
    00 02                    ; flags PROPERTIES
    00 01                    ; key_len 1
    6B                       ; key "k"
    00 00 00 01              ; value_len 1
    76                       ; value "v"
    00 00 00 00 00 00 00 00  ; timestamp_unix_ms 0
    00 00 00 0B              ; headers_len 11
    02                       ; name_len 2
    69 64                    ; name "id"
    00 02                    ; value_len 2
    00 FF                    ; value
    01                       ; name_len 1
    65                       ; name "e"
    00 00                    ; value_len 0
)";
const char* const MSG_FRAME = R"(
    00 00 00 4E              ; length 78
    0A                       ; MSG
    00 09                    ; subscription_id 9
    00 01                    ; topic_id 1
    00 02                    ; partition 2
    00 00 00 00 00 00 00 07  ; sequence 7
    00 00 00 00 00 00 00 05  ; delivery_id 5
    00 01                    ; attempt 1
    00 00 00 00 00 00 00 06  ; ownership_epoch 6
    00 00 00 00 00 00 00 03  ; producer_id 3
    00 00 00 00 00 00 00 04  ; producer_seq 4
    00 04                    ; flags PROPERTIES
    00 01                    ; key_len 1
    6B                       ; key "k"
    00 00 00 01              ; value_len 1
    76                       ; value "v"
    00 00 01 00 00 00 00 01  ; timestamp_unix_ms 1099511627777
    00 00 00 07              ; headers_len 7
    02                       ; name_len 2
    69 64                    ; name "id"
    00 02                    ; value_len 2
    00 FF                    ; value
)";
const char* const LIST_FRAME = R"(
    00 00 00 06              ; length 6
    10                       ; LIST
    01                       ; subject: groups
    00 04                    ; after_id 4
    00 00                    ; flags 0
)";
const char* const DESCRIBE_FRAME = R"(
    00 00 00 07              ; length 7
    11                       ; DESCRIBE
    01                       ; subject: a group
    00 01                    ; name_len 1
    67                       ; name "g"
    00 00                    ; flags 0
)";
const char* const LOCATE_FRAME = R"(
    00 00 00 10              ; length 16
    12                       ; LOCATE
    00 01                    ; topic_id 1
    FF FF                    ; partition: all
    03                       ; origin TIME
    00 00 01 00 00 00 00 01  ; value 1099511627777
    00 00                    ; flags 0
)";
const char* const READ_FRAME = R"(
    00 00 00 23              ; length 35
    13                       ; READ
    00 01                    ; topic_id 1
    00 0A                    ; max_msgs 10
    00 00 10 00              ; max_bytes 4096
    01 F4                    ; wait_ms 500
    00 02                    ; positions_len 2
    00 02                    ; partition 2
    00 00 00 00 00 00 00 07  ; sequence 7
    00 00                    ; partition 0
    00 00 00 00 00 00 00 01  ; sequence 1
    00 00                    ; flags 0
)";
const char* const SEEK_FRAME = R"(
    00 00 00 14              ; length 20
    14                       ; SEEK
    00 01                    ; group_len 1
    67                       ; group "g"
    00 01                    ; topic_id 1
    00 01                    ; positions_len 1
    00 02                    ; partition 2
    00 00 00 00 00 00 00 07  ; sequence 7
    00 00                    ; flags 0
)";
const char* const OK_LIST_FRAME = R"(
    00 00 00 13              ; length 19
    09                       ; OK
    10                       ; request_op LIST
    00 00 00 0D              ; result_len 13
    01                       ; has_more 1
    00 01                    ; entries_len 1
    00 05                    ; id 5
    00 01                    ; name_len 1
    67                       ; name "g"
    00 03                    ; count 3
    00 01                    ; topic_len 1
    74                       ; topic "t"
)";
const char* const OK_TOPIC_FRAME = R"(
    00 00 00 35              ; length 53
    09                       ; OK
    11                       ; request_op DESCRIBE
    00 00 00 2F              ; result_len 47
    00 01                    ; topic_id 1
    00 00 00 00 00 00 00 02  ; max_age_ms 2
    00 00 00 00 00 00 00 03  ; max_bytes 3
    01                       ; when_settled 1
    00                       ; drops_unsettled 0
    00 01                    ; partitions_len 1
    00 00 00 00 00 00 00 04  ; first_seq 4
    00 00 00 00 00 00 00 09  ; last_seq 9
    00 00 00 00 00 00 02 00  ; size_bytes 512
    01                       ; available 1
)";
const char* const OK_GROUP_FRAME = R"(
    00 00 00 37              ; length 55
    09                       ; OK
    11                       ; request_op DESCRIBE
    00 00 00 31              ; result_len 49
    00 05                    ; group_id 5
    00 01                    ; topic_len 1
    74                       ; topic "t"
    00 03                    ; member_count 3
    00 01                    ; cursors_len 1
    00 00 00 00 00 00 00 06  ; next_seq 6
    00 00 00 00 00 00 00 09  ; last_seq 9
    00 00 00 00 00 00 00 04  ; lag 4
    00 00 00 00 00 00 00 02  ; in_flight 2
    00 00 00 00 00 00 00 0B  ; owner 11
)";
const char* const OK_LOCATE_FRAME = R"(
    00 00 00 1A              ; length 26
    09                       ; OK
    12                       ; request_op LOCATE
    00 00 00 14              ; result_len 20
    00 01                    ; locations_len 1
    00 02                    ; partition 2
    00 00 00 00 00 00 00 07  ; sequence 7
    00 00 00 00 00 00 00 09  ; last_seq 9
)";
const char* const OK_READ_FRAME = R"(
    00 00 00 6D              ; length 109
    09                       ; OK
    13                       ; request_op READ
    00 00 00 67              ; result_len 103
    00 02                    ; messages_len 2
    00 02                    ; partition 2
    00 00 00 00 00 00 00 07  ; sequence 7
    00 00 00 00 00 00 00 03  ; producer_id 3
    00 00 00 00 00 00 00 04  ; producer_seq 4
    00 02                    ; flags REPLAYED
    00 01                    ; key_len 1
    6B                       ; key "k"
    00 00 00 01              ; value_len 1
    76                       ; value "v"
    00 00 01 00 00 00 00 01  ; timestamp_unix_ms 1099511627777
    00 00 00 07              ; headers_len 7
    02                       ; name_len 2
    69 64                    ; name "id"
    00 02                    ; value_len 2
    00 FF                    ; value
    00 02                    ; partition 2
    00 00 00 00 00 00 00 08  ; sequence 8
    00 00 00 00 00 00 00 00  ; producer_id 0
    00 00 00 00 00 00 00 00  ; producer_seq 0
    00 00                    ; flags 0
    00 00                    ; key_len 0
    00 00 00 00              ; value_len 0
    00 00 01 00 00 00 00 01  ; timestamp_unix_ms 1099511627777
    00 00 00 00              ; headers_len 0
)";
const char* const OK_SEEK_FRAME = R"(
    00 00 00 09              ; length 9
    09                       ; OK
    14                       ; request_op SEEK
    00 00 00 03              ; result_len 3
    00 06                    ; group_id 6
    01                       ; created 1
)";

constexpr std::uint64_t TIME = 1099511627777;
constexpr Position POSITION{PartitionIndex(2), Sequence(7)};
const char* const TOKEN_FRAME = R"(
    00 00 00 41              ; length 65
    15                       ; TOKEN
    01                       ; action CREATE
    00 01                    ; name_len 1
    6E                       ; name "n"
    00 00 00 00 00 00 00 02  ; expected 2
    07 00 00 00 00 00 00 00  ; digest
    00 00 00 00 00 00 00 00  ;
    00 00 00 00 00 00 00 00  ;
    00 00 00 00 00 00 00 00  ;
    00 10                    ; permissions_len 16
    01                       ; monitor
    00 01 00 02 74 2A        ; publish "t*"
    00 00                    ; consume
    00 00                    ; administer
    00 01 00 01 67           ; groups "g"
    00 00                    ; flags 0
)";
const char* const OK_TOKEN_FRAME = R"(
    00 00 00 36              ; length 54
    09                       ; OK
    15                       ; request_op TOKEN
    00 00 00 30              ; result_len 48
    00 00 00 00 00 00 00 02  ; revocation_count 2
    01                       ; anonymous
    00 01                    ; tokens_len 1
    00 00 00 00 00 00 00 05  ; token_id 5
    00 01                    ; name_len 1
    6E                       ; name "n"
    00 00 00 00 00 00 00 06  ; created_unix_ms 6
    00 10                    ; permissions_len 16
    01                       ; monitor
    00 01 00 02 74 2A        ; publish "t*"
    00 00                    ; consume
    00 00                    ; administer
    00 01 00 01 67           ; groups "g"
)";
const char* const BACKUP_FRAME = R"(
    00 00 00 20              ; length 32
    16                       ; BACKUP
    02                       ; action RECORDS
    00 00 00 00 00 00 00 05  ; backup_id 5
    00 01                    ; topic_id 1
    00 03                    ; partition 3
    00 00 00 00 00 00 00 07  ; from 7
    00 00 00 00 00 00 00 09  ; through 9
    00 00                    ; flags 0
)";

ByteVector bytes_of(const char* text) {
    ByteVector bytes;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
        std::istringstream words(line.substr(0, line.find(';')));
        for (unsigned byte = 0; words >> std::hex >> byte;)
            bytes.push_back(static_cast<std::byte>(byte));
    }
    return bytes;
}
ByteVector payload_of(const char* text) {
    const ByteVector frame = bytes_of(text);
    return {frame.begin() + FRAME_HEAD_BYTES, frame.end()};
}
ByteVector result_of(const char* text) {
    const ByteVector payload = payload_of(text);
    return {payload.begin() + OK_FIXED_BYTES, payload.end()};
}

template <class Message>
ByteVector frame_of(const Message& message) {
    ByteVector frame;
    encode(frame, message);
    return frame;
}
ByteVector ok_of(Op request_op, const ByteVector& result) {
    return frame_of(Ok{request_op, result});
}
Header id_header() {
    return {"id", std::string("\0\xff", 2)};
}

TEST(WireVersion2Golden, requests_have_these_bytes) {
    EXPECT_EQ(frame_of(Connect{.protocol_version = 2, .token = {}}), bytes_of(CONNECT_FRAME));
    EXPECT_EQ(frame_of(List{Subject::GROUP, 4}), bytes_of(LIST_FRAME));
    EXPECT_EQ(frame_of(Describe{Subject::GROUP, "g"}), bytes_of(DESCRIBE_FRAME));
    EXPECT_EQ(frame_of(Locate{TopicId(1), ANY_PARTITION, Origin::TIME, TIME}),
              bytes_of(LOCATE_FRAME));
    EXPECT_EQ(
        frame_of(Read{TopicId(1), 10, 4096, 500, {POSITION, {PartitionIndex(0), Sequence(1)}}}),
        bytes_of(READ_FRAME));
    EXPECT_EQ(frame_of(Seek{"g", TopicId(1), {POSITION}}), bytes_of(SEEK_FRAME));
}

TEST(WireVersion2Golden, messages_with_properties_have_these_bytes) {
    const ByteSpan key = as_byte_span("k");
    const ByteSpan value = as_byte_span("v");
    const ByteVector one = encode_headers(std::vector{id_header()}, 1).value();
    const ByteVector two = encode_headers(std::vector{id_header(), Header{"e", ""}}, 1).value();
    EXPECT_EQ(frame_of(Pub{TopicId(1), PartitionIndex(2), ProducerId(3), ProducerSeq(4),
                           PUB_FLAG_PROPERTIES, key, value, Properties{0, two}}),
              bytes_of(PUB_FRAME));
    EXPECT_EQ(frame_of(Msg{SubscriptionId(9), TopicId(1), PartitionIndex(2), Sequence(7),
                           DeliveryId(5), 1, OwnershipEpoch(6), ProducerId(3), ProducerSeq(4),
                           MSG_FLAG_PROPERTIES, key, value, Properties{TIME, one}}),
              bytes_of(MSG_FRAME));
    ReadResultWriter read;
    read.add({PartitionIndex(2),
              Sequence(7),
              ProducerId(3),
              ProducerSeq(4),
              MSG_FLAG_REPLAYED,
              key,
              value,
              {TIME, one}});
    read.add(
        {PartitionIndex(2), Sequence(8), ProducerId(0), ProducerSeq(0), 0, {}, {}, {TIME, {}}});
    EXPECT_EQ(ok_of(Op::READ, read.bytes()), bytes_of(OK_READ_FRAME));
}

TEST(WireVersion2Golden, results_have_these_bytes) {
    EXPECT_EQ(ok_of(Op::LIST, encode_result(ListResult{true, {{5, "g", 3, "t"}}})),
              bytes_of(OK_LIST_FRAME));
    TopicDescription topic{TopicId(1), {}, {{Sequence(4), Sequence(9), 512, true}}};
    topic.policy.max_age_ms = 2;
    topic.policy.max_bytes = 3;
    topic.policy.when_settled = true;
    EXPECT_EQ(ok_of(Op::DESCRIBE, encode_result(topic)), bytes_of(OK_TOPIC_FRAME));
    const GroupDescription group{
        GroupId(5), "t", 3, {{Sequence(6), Sequence(9), 4, 2, MemberId(11)}}};
    EXPECT_EQ(ok_of(Op::DESCRIBE, encode_result(group)), bytes_of(OK_GROUP_FRAME));
    EXPECT_EQ(ok_of(Op::LOCATE, encode_result(std::vector{Location{POSITION, Sequence(9)}})),
              bytes_of(OK_LOCATE_FRAME));
    EXPECT_EQ(ok_of(Op::SEEK, encode_result(SeekResult{GroupId(6), true})),
              bytes_of(OK_SEEK_FRAME));
}

TEST(WireVersion2Golden, tokens_and_backups_have_these_bytes) {
    const Permissions may{.publish = {"t*"}, .groups = {"g"}, .monitor = true};
    EXPECT_EQ(frame_of(TokenRequest{TokenAction::CREATE, "n", 2, {std::byte{7}}, may}),
              bytes_of(TOKEN_FRAME));
    EXPECT_EQ(ok_of(Op::TOKEN, encode_result(TokenList{2, true, {{5, "n", 6, may}}})),
              bytes_of(OK_TOKEN_FRAME));
    const PartitionKey log{TopicId(1), PartitionIndex(3)};
    EXPECT_EQ(frame_of(BackupRequest{BackupAction::RECORDS, 5, log, 7, Sequence(9)}),
              bytes_of(BACKUP_FRAME));
}

TEST(WireVersion2Golden, each_decodes_to_what_it_encodes_and_no_shorter_part_decodes) {
    // In the order of the reencoders. The headers are last, and any whole number of them is valid.
    const std::vector<ByteVector> inputs = {
        payload_of(CONNECT_FRAME),  payload_of(PUB_FRAME),     payload_of(MSG_FRAME),
        payload_of(OK_SEEK_FRAME),  payload_of(LIST_FRAME),    payload_of(DESCRIBE_FRAME),
        payload_of(LOCATE_FRAME),   payload_of(READ_FRAME),    payload_of(SEEK_FRAME),
        result_of(OK_LIST_FRAME),   result_of(OK_TOPIC_FRAME), result_of(OK_GROUP_FRAME),
        result_of(OK_LOCATE_FRAME), result_of(OK_SEEK_FRAME),  result_of(OK_READ_FRAME),
        payload_of(TOKEN_FRAME),    payload_of(BACKUP_FRAME),  result_of(OK_TOKEN_FRAME)};
    ASSERT_EQ(inputs.size() + 1, testing::VERSION_2_REENCODERS.size());
    for (std::size_t i = 0; i < inputs.size(); ++i) {
        const testing::Reencoder reencode = testing::VERSION_2_REENCODERS[i];
        EXPECT_EQ(reencode(inputs[i]).value(), inputs[i]) << i;
        for (ByteVector part = inputs[i]; !part.empty();) {
            part.pop_back();
            EXPECT_TRUE(reencode(part).is(ErrorCode::MALFORMED_PAYLOAD)) << i << " " << part.size();
        }
    }
}

TEST(WireVersion2Golden, version_1_ignores_properties_and_knows_no_query) {
    const ByteVector pub = payload_of(PUB_FRAME);
    EXPECT_FALSE(decode_pub(pub).value().properties.has_value());
    EXPECT_TRUE(decode_connect(payload_of(CONNECT_FRAME)).is(ErrorCode::UNSUPPORTED_VERSION));
    EXPECT_TRUE(decode_ok(payload_of(OK_SEEK_FRAME)).is(ErrorCode::MALFORMED_PAYLOAD));
}

}  // namespace
}  // namespace mortar::wire::wire_version2_golden_test
