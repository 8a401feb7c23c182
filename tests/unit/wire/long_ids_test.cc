#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/base/id_codec.h"
#include "core/wire/admin_ops.h"
#include "core/wire/codec.h"
#include "core/wire/envelope.h"
#include "core/wire/queries.h"

namespace mortar::wire::long_ids_test {
namespace {

constexpr TopicId LONG_ID{0x0102'0305};

template <class Request>
ByteVector payload_of(const Request& request) {
    ByteVector frame;
    encode(frame, request);
    return {frame.begin() + FRAME_HEAD_BYTES, frame.end()};
}

template <class Message>
ByteVector naming(TopicId topic_id) {
    Message message;
    message.topic_id = topic_id;
    return payload_of(message);
}

TEST(LongIds, need_the_flag_and_version_2) {
    EXPECT_EQ((Connect{2, CONNECT_FLAG_LONG_IDS, {}}).topic_ids(), TopicIds::LONG);
    EXPECT_EQ((Connect{1, CONNECT_FLAG_LONG_IDS, {}}).topic_ids(), TopicIds::SHORT);
    EXPECT_EQ((Connect{2, CONNECT_FLAG_NAME, {}}).topic_ids(), TopicIds::SHORT);
}

TEST(LongIds, every_frame_carries_them) {
    for (const TopicId id : {TopicId(65'534), TopicId(65'537), LONG_ID, TopicId(UINT32_MAX)}) {
        EXPECT_EQ(decode_pub_of(2, naming<Pub>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_sub(naming<Sub>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_ack(naming<Ack>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_nack(naming<Nack>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_locate(naming<Locate>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_read(naming<Read>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_seek(naming<Seek>(id), TopicIds::LONG).value().topic_id, id);
        EXPECT_EQ(decode_msg(naming<Msg>(id)).value().topic_id, id);
        EXPECT_EQ(decode_notice(naming<Notice>(id)).value().topic_id, id);
        BackupRequest backup;
        backup.log = {id, PartitionIndex(7)};
        EXPECT_EQ(decode_backup_request(payload_of(backup)).value().log, backup.log);
    }
}

TEST(LongIds, the_mark_is_an_ordinary_id_for_older_clients_and_for_groups) {
    const TopicId mark(LONG_ID_MARK);
    EXPECT_EQ(decode_pub_of(2, naming<Pub>(mark)).value().topic_id, mark);
    EXPECT_EQ(decode_read(naming<Read>(mark)).value().topic_id, mark);
    const List groups{Subject::GROUP, LONG_ID_MARK};
    EXPECT_EQ(decode_list(payload_of(groups), TopicIds::LONG).value().after_id, LONG_ID_MARK);
    const ListResult page{false, {{LONG_ID_MARK, "g", 1, "t"}}};
    EXPECT_EQ(decode_list_result(encode_result(page), Subject::GROUP).value().entries,
              page.entries);
}

TEST(LongIds, a_short_id_in_the_long_form_is_malformed) {
    ByteVector payload = naming<Locate>(LONG_ID);
    EXPECT_EQ(to_hex(ByteSpan(payload).first(6)), "ffff01020305");
    payload[2] = payload[3] = std::byte{0};
    EXPECT_TRUE(decode_locate(payload, TopicIds::LONG).is(ErrorCode::MALFORMED_PAYLOAD));
}

TEST(LongIds, a_declare_has_the_id_after_its_flags) {
    EXPECT_EQ(to_hex(payload_of(Declare{"t", LONG_ID.value, DECLARE_FLAG_DELETE})),
              "000174ffff000101020305");
    const Manage purge{ManageAction::PURGE, 0, {}, {Sequence(3)}};
    const ByteVector payload =
        payload_of(Declare{"t", LONG_ID.value, DECLARE_FLAG_LOOKUP | DECLARE_FLAG_MANAGE, purge});
    const Declare decoded = decode_declare(payload, TopicIds::LONG).value();
    EXPECT_EQ(decoded.partition_count, LONG_ID.value);
    EXPECT_EQ(decoded.manage.value().through, purge.through);
    // In a creation the field is a count.
    EXPECT_TRUE(decode_declare(payload_of(Declare{"t", LONG_ID_MARK, 0}), TopicIds::LONG).ok());
}

TEST(LongIds, an_envelope_has_version_2_only_if_it_needs_to) {
    std::vector<Hop> hops{{.topic_id = TopicId(1), .sequence = Sequence(1)}};
    EXPECT_EQ(encode_envelope(hops, {})[4], std::byte{1});
    hops.push_back({.topic_id = LONG_ID, .sequence = Sequence(2)});
    const ByteVector value = encode_envelope(hops, as_byte_span("v"));
    EXPECT_EQ(to_hex(ByteSpan(value).first(10)), "4d4d444c020200000001");
    EXPECT_EQ(decode_envelope(value).value().hops, hops);
    EXPECT_EQ(as_string_view(decode_envelope(value).value().original), "v");
}

TEST(LongIds, a_log_key_differs_from_that_of_every_ledger) {
    const auto stored = [](PartitionKey key) {
        ByteVector bytes;
        ByteWriter writer(bytes);
        write_log_key(writer, key);
        ByteReader reader(bytes);
        EXPECT_EQ(read_log_key(reader), key);
        EXPECT_TRUE(reader.finished());
        EXPECT_EQ(bytes.size(), log_key_bytes(key));
        return to_hex(bytes);
    };
    EXPECT_EQ(stored({TopicId(0xFFFF), PartitionIndex(0xFFFF)}), "ffffffff");
    EXPECT_EQ(stored({LONG_ID, PartitionIndex(7)}), "0000ffff010203050007");
}

}  // namespace
}  // namespace mortar::wire::long_ids_test
