#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/kafka/controller_calls.h"
#include "core/kafka/record_rules.h"
#include "core/meta/catalog.h"
#include "core/service/setting_changes.h"
#include "core/service/setting_definitions.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::kafka::topic_settings_test {

constexpr TopicId ORDERS(1);

void commit(Catalog& catalog, const MutationBody& body) {
    ByteVector bytes;
    encode_mutation(bytes, body);
    EXPECT_TRUE(decode_mutation(mutation_type(body), bytes).value() == body);
    catalog.apply({catalog.last_mutation().next(), LeaderEpoch(1), 0, body});
    bytes.clear();
    catalog.encode(bytes);
    EXPECT_TRUE(Catalog::decode(bytes).value().topics() == catalog.topics());
}

Result<ChangedSettings> set_one(const std::string& name, const std::string& value) {
    return change_settings({}, {{SettingChange{name, value}}}, 4);
}

TEST(StoredSettings, need_format_4_and_survive_snapshots) {
    const TopicCreated created{
        "orders", 2, {.max_age_ms = 5}, {{"retention.ms", "5"}, {"segment.ms", "7"}}};
    Catalog catalog;
    commit(catalog, FormatRaised{3});
    EXPECT_TRUE(catalog.validate(created).is(ErrorCode::UPGRADE_REQUIRED));
    commit(catalog, FormatRaised{4});
    commit(catalog, created);
    commit(catalog, PartitionsAdded{ORDERS, PARTITION_COUNT_MAX});
    EXPECT_EQ(catalog.find_topic(ORDERS)->settings, created.settings);
    EXPECT_TRUE(catalog.find_topic(ORDERS)->retention.policy == created.policy);
    EXPECT_TRUE(catalog.find_topic(ORDERS.next())->retention.policy.keeps_everything());
    commit(catalog, RetentionSet{ORDERS, {.max_age_ms = 6}});
    EXPECT_EQ(catalog.find_topic(ORDERS)->settings, (TopicSettings{{"segment.ms", "7"}}));
    commit(catalog, TopicConfigured{ORDERS, {}, {}});
    EXPECT_TRUE(catalog.find_topic(ORDERS)->settings.empty());
}

TEST(StoredSettings, accept_every_default) {
    for (const SettingDefinition& setting : setting_definitions()) {
        if (!setting.default_value) continue;
        EXPECT_EQ(canonical_value(setting, *setting.default_value).value(), *setting.default_value);
    }
}

TEST(StoredSettings, turn_into_retention_limits) {
    EXPECT_EQ(set_one("retention.bytes", " 10")->retention.max_bytes, 40u);
    EXPECT_EQ(set_one("retention.bytes", "-7")->retention.max_bytes, 0u);
    EXPECT_EQ(set_one("retention.bytes", "9223372036854775807")->retention.max_bytes, 0u);
    EXPECT_EQ(set_one("retention.ms", "0")->retention.max_age_ms, 1u);
    EXPECT_TRUE(set_one("segment.ms", "1")->retention.is_empty());
    EXPECT_TRUE(set_one("message.format.version", std::string(TOPIC_SETTINGS_BYTES_MAX, '1'))
                    .is(ErrorCode::INVALID_CONFIG));
}

TEST(RulesOfRecords, include_their_limits) {
    const RecordRules rules(TopicSettings{{SETTING_BATCH_BYTES, "100"},
                                          {SETTING_TIMESTAMP_DIFFERENCE, "10"},
                                          {SETTING_TIMESTAMP_AFTER, "1"}});
    const auto code = [&rules](std::size_t bytes, std::int64_t unix_ms) {
        const ByteVector sent = testing::batch_of({Message{1000}, Message{unix_ms}});
        const BatchView batch = open_produced_batch(sent).value();
        Yielder never;
        CodecPool pool;
        return rules.check(batch, validate_messages(never, pool, batch).value(), bytes, 1000).code;
    };
    EXPECT_EQ(code(101, 1000), Code::MESSAGE_TOO_LARGE);
    for (const std::int64_t unix_ms : {990, 1001, -1})
        EXPECT_EQ(code(100, unix_ms), Code::NONE);
    for (const std::int64_t unix_ms : {989L, 1002L, INT64_MIN, INT64_MAX})
        EXPECT_EQ(code(100, unix_ms), Code::INVALID_TIMESTAMP);
}

TEST(ControllerCalls, keep_the_bytes_of_peer_protocol_5) {
    EXPECT_EQ(to_hex(encode_call(7, CatchUp())), "01000000000000000700000000");
    EXPECT_EQ(to_hex(encode_call(7, SetRetention{"a", {.max_bytes = 9}})),
              "03000000000000000700016100010000000000000009");
    EXPECT_EQ(to_hex(encode_outcome(7, CallOutcome{MutationId(5), {NodeId(2)}})),
              "0000000000000000070100000000000000050000000100000002");
}

TEST(ControllerCalls, round_trip_and_refuse_every_prefix) {
    const SettingChanges changes{{{"a", "b", SettingChange::Operation::APPEND}}, true};
    const std::vector<ControllerCall> calls{
        CatchUp(),
        CreateByUse{"t"},
        SetRetention{"t", {1, 2}},
        TopicCreation{"t", 3, changes},
        TopicConfiguration{TopicId(70'001), changes},
        TopicGrowth{ORDERS, 4, true},
        TopicDeletion{"t", ORDERS},
        ReportLogEnd(),
        CredentialChanged{"u", HashFunction::SHA_512, ScramCredential{4096, ByteVector(3)}},
        AclsChanged{true, {Acl{"u"}}}};
    ASSERT_EQ(calls.size(), std::variant_size_v<ControllerCall>);
    for (const ControllerCall& call : calls) {
        const ByteVector bytes = encode_call(7, call);
        const ControllerMessage message = decode_controller_message(bytes).value();
        EXPECT_EQ(encode_call(message.call_id, message.call.value_or(CatchUp())), bytes);
        for (std::size_t size = 0; size < bytes.size(); ++size)
            EXPECT_FALSE(decode_controller_message(ByteSpan(bytes).first(size)).ok());
    }
}

}  // namespace mortar::kafka::topic_settings_test
