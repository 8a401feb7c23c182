# Turns a header of core/kafka/protocol/messages into the simulator's. CMake runs it with `sed -E`.
# The broker's requests borrow from their frames. The simulator builds requests from temporaries and keeps them in its models, so
# here every message owns its values. The names that the headers take from common.h come from sim/base/kafka_api.h.
s|core/kafka/protocol/messages/common[.]h|sim/base/kafka_api.h|
s|core/kafka/protocol/messages/|sim/base/kafka_messages/|
s/namespace mortar::kafka/namespace mortar::sim::kafka_wire/
s/std::string_view/std::string/g
s/\b(ByteSpan|NullableBytes|Batches)\b/ByteVector/g
s/\bLazyArray\b/std::vector/g
# An initializer may leave out any member.
s/^( +[A-Za-z][A-Za-z0-9_:<>]* [a-z_]+);/\1 = {};/

# The broker takes null and empty metadata for the same. Clients send both.
/^struct OffsetCommitRequest/,/^};/s/std::string metadata/NullableString metadata/
# In version 0 of DescribeConfigs, `source` tells whether a setting has its default.
s/f[.]ignored\("IsDefault", [^,]*/f("IsDefault", config.source/

# What clients send in the fields that the broker ignores.
s/(ignored\("ClientSoftwareName"), std::string\(\)/\1, std::string(CLIENT_ID)/
s/(ignored\("ClientSoftwareVersion"), std::string\(\)/\1, std::string("1")/
s/(ignored\("ReplicaId"), [^,)]*/\1, std::int32_t{-1}/
s/(ignored\("TimeoutMs"), [^,)]*/\1, ADMIN_TIMEOUT_MS/
s/(ignored\("BatchSize"), [^,)]*/\1, count_max/
# What the model expects in the constant fields of responses, whatever the broker declares.
s/(ignored\("(IsInternal|IsFenced)"), [^,)]*/\1, false/
s/(ignored\("ErrorCode"), [^,)]*/\1, NO_ERROR/
