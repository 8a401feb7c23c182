// The bytes of each mutation, as catalog.h declares them.
#include "core/meta/catalog.h"
#include "core/meta/stored_name.h"

namespace mortar {
namespace {

template <class Id>
void put_ids(ByteWriter& writer, const std::vector<Id>& ids) {
    writer.u16(static_cast<std::uint16_t>(ids.size()));
    for (const Id id : ids)
        writer.id(id);
}
template <class Id>
std::vector<Id> take_ids(ByteReader& reader) {
    const std::size_t count = reader.u16();
    std::vector<Id> ids;
    if (count * sizeof(typename Id::rep) > reader.remaining()) {
        (void)reader.bytes(reader.remaining() + 1);  // marks it failed
        return ids;
    }
    ids.reserve(count);
    for (std::size_t i = 0; i < count; ++i)
        ids.push_back(reader.id<Id>());
    return ids;
}

void put(ByteWriter& writer, const TopicCreated& body) {
    put_name(writer, body.name);
    writer.u16(body.partition_count);
    const TopicSettings stored = with_id_salt(body.settings, body.id_salt);
    if (stored.empty()) return;
    encode_policy(writer, body.policy);
    encode_settings(writer, stored);
}
void put(ByteWriter& writer, const TopicDeleted& body) {
    writer.id(body.topic_id);
}
void put(ByteWriter& writer, const GroupCreated& body) {
    put_name(writer, body.name);
    writer.id(body.topic_id);
    put_ids(writer, body.start_after);
    if (!body.settings.empty()) encode_settings(writer, body.settings);
}
void put(ByteWriter& writer, const GroupDeleted& body) {
    writer.id(body.group_id);
}
void put(ByteWriter& writer, const MemberJoined& body) {
    writer.id(body.group_id);
    put_ids(writer, body.targets);
}
void put(ByteWriter& writer, const MembersLeft& body) {
    writer.id(body.group_id);
    put_ids(writer, body.left);
    put_ids(writer, body.targets);
}
void put(ByteWriter& writer, const PartitionsReleased& body) {
    writer.id(body.group_id);
    put_ids(writer, body.partitions);
}
void put(ByteWriter& writer, const TargetsChanged& body) {
    writer.id(body.group_id);
    put_ids(writer, body.targets);
}
void put(ByteWriter& writer, const LedgerStarted& body) {
    writer.u64(body.generation);
}
void put(ByteWriter& writer, const LedgerEnded& body) {
    writer.u64(body.generation);
}
void put(ByteWriter& writer, const FormatRaised& body) {
    writer.u16(body.format);
}
void put(ByteWriter& writer, const RetentionSet& body) {
    writer.id(body.topic_id);
    encode_policy(writer, body.policy);
}
void put(ByteWriter& writer, const TopicAged& body) {
    writer.id(body.topic_id);
    writer.u64(body.elapsed_ms);
    put_ids(writer, body.ends);
}
void put(ByteWriter& writer, const TopicTrimmed& body) {
    writer.id(body.topic_id);
    put_ids(writer, body.through);
}
void put(ByteWriter& writer, const TopicSettled& step) {
    writer.id(step.topic_id);
    put_ids(writer, step.through);
}
void put(ByteWriter& writer, const RetentionAdvanced& body) {
    const auto put_steps = [&writer](const auto& steps) {
        writer.u16(static_cast<std::uint16_t>(steps.size()));
        for (const auto& step : steps)
            put(writer, step);
    };
    put_steps(body.settled);
    put_steps(body.trimmed);
    put_steps(body.aged);
}
void put(ByteWriter& writer, const GroupMoved& body) {
    writer.id(body.group_id);
    put_ids(writer, body.start_after);
}
void put(ByteWriter& writer, const MembersJoined& body) {
    writer.id(body.group_id);
    writer.u16(body.count);
}
void put(ByteWriter& writer, const TokenCreated& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const SettingsReported& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const TokenRevoked& body) {
    writer.id(body.token_id);
}
void put(ByteWriter& writer, const BackupStarted& body) {
    writer.u64(body.backup_id);
}
void put(ByteWriter& writer, const BackupEnded& body) {
    writer.u64(body.backup_id);
}
void put(ByteWriter& writer, const PartitionsAdded& body) {
    writer.id(body.topic_id);
    writer.u16(body.partition_count);
    writer.u8(body.scales_size_limit ? 1 : 0);
}
void put(ByteWriter& writer, const TopicConfigured& body) {
    put(writer, RetentionSet{body.topic_id, body.policy});
    encode_settings(writer, with_id_salt(body.settings, body.id_salt));
}
void put(ByteWriter& writer, const CredentialChanged& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const AclsChanged& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const GroupConfigured& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const TierAdvanced& body) {
    body.encode(writer);
}
void put(ByteWriter& writer, const StoreClaimed& body) {
    body.ownership.encode(writer);
}
void put(ByteWriter& writer, const CompactionAdvanced& body) {
    writer.u16(static_cast<std::uint16_t>(body.steps.size()));
    for (const CompactionStep& step : body.steps) {
        writer.id(step.source.topic_id);
        writer.id(step.source.partition);
        step.state.encode(writer);
        writer.id(step.companion_trimmed);
    }
    writer.u16(static_cast<std::uint16_t>(body.ticks.size()));
    for (const CompactionTick& tick : body.ticks) {
        writer.id(tick.source);
        writer.u64(tick.clock_ms);
    }
}

void take_body(ByteReader& reader, TopicCreated& body) {
    body.name = take_name(reader);
    body.partition_count = reader.u16();
    if (reader.remaining() == 0) return;
    body.policy = decode_policy(reader);
    body.settings = decode_settings(reader);
    if (body.settings.empty()) (void)reader.bytes(reader.remaining() + 1);  // marks it failed
    body.id_salt = take_id_salt(body.settings);
}
void take_body(ByteReader& reader, TopicDeleted& body) {
    body.topic_id = reader.id<TopicId>();
}
void take_body(ByteReader& reader, GroupCreated& body) {
    body.name = take_name(reader);
    body.topic_id = reader.id<TopicId>();
    body.start_after = take_ids<Sequence>(reader);
    if (reader.remaining() == 0) return;
    body.settings = decode_settings(reader);
    if (body.settings.empty()) (void)reader.bytes(reader.remaining() + 1);  // marks it failed
}
void take_body(ByteReader& reader, GroupDeleted& body) {
    body.group_id = reader.id<GroupId>();
}
void take_body(ByteReader& reader, MemberJoined& body) {
    body.group_id = reader.id<GroupId>();
    body.targets = take_ids<MemberId>(reader);
}
void take_body(ByteReader& reader, MembersLeft& body) {
    body.group_id = reader.id<GroupId>();
    body.left = take_ids<MemberId>(reader);
    body.targets = take_ids<MemberId>(reader);
}
void take_body(ByteReader& reader, PartitionsReleased& body) {
    body.group_id = reader.id<GroupId>();
    body.partitions = take_ids<PartitionIndex>(reader);
}
void take_body(ByteReader& reader, TargetsChanged& body) {
    body.group_id = reader.id<GroupId>();
    body.targets = take_ids<MemberId>(reader);
}
void take_body(ByteReader& reader, LedgerStarted& body) {
    body.generation = reader.u64();
}
void take_body(ByteReader& reader, LedgerEnded& body) {
    body.generation = reader.u64();
}
void take_body(ByteReader& reader, FormatRaised& body) {
    body.format = reader.u16();
}
void take_body(ByteReader& reader, RetentionSet& body) {
    body.topic_id = reader.id<TopicId>();
    body.policy = decode_policy(reader);
}
void take_body(ByteReader& reader, TopicAged& body) {
    body.topic_id = reader.id<TopicId>();
    body.elapsed_ms = reader.u64();
    body.ends = take_ids<Sequence>(reader);
}
void take_body(ByteReader& reader, TopicTrimmed& body) {
    body.topic_id = reader.id<TopicId>();
    body.through = take_ids<Sequence>(reader);
}
void take_body(ByteReader& reader, TopicSettled& step) {
    step.topic_id = reader.id<TopicId>();
    step.through = take_ids<Sequence>(reader);
}
void take_body(ByteReader& reader, RetentionAdvanced& body) {
    const auto take_steps = [&reader](auto& steps) {
        for (std::size_t left = reader.u16(); left > 0 && !reader.failed(); --left)
            take_body(reader, steps.emplace_back());
    };
    take_steps(body.settled);
    take_steps(body.trimmed);
    take_steps(body.aged);
}
void take_body(ByteReader& reader, GroupMoved& body) {
    body.group_id = reader.id<GroupId>();
    body.start_after = take_ids<Sequence>(reader);
}
void take_body(ByteReader& reader, MembersJoined& body) {
    body.group_id = reader.id<GroupId>();
    body.count = reader.u16();
}
void take_body(ByteReader& reader, TokenCreated& body) {
    body = TokenCreated::decode(reader);
}
void take_body(ByteReader& reader, SettingsReported& body) {
    body = SettingsReported::decode(reader);
}
void take_body(ByteReader& reader, TokenRevoked& body) {
    body.token_id = reader.id<MutationId>();
}
void take_body(ByteReader& reader, BackupStarted& body) {
    body.backup_id = reader.u64();
}
void take_body(ByteReader& reader, BackupEnded& body) {
    body.backup_id = reader.u64();
}
void take_body(ByteReader& reader, PartitionsAdded& body) {
    body.topic_id = reader.id<TopicId>();
    body.partition_count = reader.u16();
    body.scales_size_limit = reader.u8() != 0;
}
void take_body(ByteReader& reader, TopicConfigured& body) {
    body.topic_id = reader.id<TopicId>();
    body.policy = decode_policy(reader);
    body.settings = decode_settings(reader);
    body.id_salt = take_id_salt(body.settings);
}
void take_body(ByteReader& reader, CredentialChanged& body) {
    body = CredentialChanged::decode(reader);
}
void take_body(ByteReader& reader, AclsChanged& body) {
    body = AclsChanged::decode(reader);
}
void take_body(ByteReader& reader, GroupConfigured& body) {
    body = GroupConfigured::decode(reader);
}
void take_body(ByteReader& reader, TierAdvanced& body) {
    body = TierAdvanced::decode(reader);
}
void take_body(ByteReader& reader, StoreClaimed& body) {
    body.ownership = StoreOwnership::decode(reader);
}
void take_body(ByteReader& reader, CompactionAdvanced& body) {
    for (std::size_t left = reader.u16(); left > 0 && !reader.failed(); --left) {
        CompactionStep& step = body.steps.emplace_back();
        step.source.topic_id = reader.id<TopicId>();
        step.source.partition = reader.id<PartitionIndex>();
        step.state = PartitionCompaction::decode(reader);
        step.companion_trimmed = reader.id<Sequence>();
    }
    for (std::size_t left = reader.u16(); left > 0 && !reader.failed(); --left)
        body.ticks.push_back({reader.id<TopicId>(), reader.u64()});
}

// A payload may begin with this tag and a payer. No name is that long, and no kind of group that high.
constexpr std::uint16_t PAYER_TAG = 0xFFFF;
constexpr std::size_t TAGGED_PAYER_BYTES = sizeof(PAYER_TAG) + sizeof(Payer);

template <class Body>
concept HasPayer = requires(Body body) {
    body.payer;
};

Payer payer_in(const MutationBody& body) {
    return std::visit(
        []<class Body>(const Body& each) {
            if constexpr (HasPayer<Body>) return each.payer;
            return NO_PAYER;
        },
        body);
}

template <class Body>
Result<MutationBody> decode_as(ByteSpan payload) {
    ByteReader reader(payload);
    Body body;
    const bool is_tagged = HasPayer<Body> && ByteReader(payload).u16() == PAYER_TAG;
    if (is_tagged) (void)reader.u16();
    const Payer payer = is_tagged ? reader.u64() : NO_PAYER;
    take_body(reader, body);
    if constexpr (HasPayer<Body>) body.payer = payer;
    if (is_tagged && payer == NO_PAYER)
        return make_error(ErrorCode::DAMAGED, "a mutation has the mark of a payer, but no payer");
    if (!reader.finished())
        return make_error(ErrorCode::DAMAGED, "the payload of a mutation has the wrong length");
    return MutationBody(std::move(body));
}

// Upper bound of the variable part, before anything is copied or squeezed into a length field.
struct PayloadSize {
    std::size_t operator()(const TopicCreated& body) const {
        const TopicSettings stored = with_id_salt(body.settings, body.id_salt);
        return 4 + body.name.size() +
               (stored.empty() ? 0 : RETENTION_POLICY_BYTES + settings_bytes(stored));
    }
    std::size_t operator()(const TopicDeleted&) const { return 2; }
    std::size_t operator()(const GroupCreated& body) const {
        return 6 + body.name.size() + 8 * body.start_after.size() +
               (body.settings.empty() ? 0 : settings_bytes(body.settings));
    }
    std::size_t operator()(const GroupDeleted&) const { return 2; }
    std::size_t operator()(const MemberJoined& body) const { return 4 + 8 * body.targets.size(); }
    std::size_t operator()(const MembersLeft& body) const {
        return 6 + 8 * (body.left.size() + body.targets.size());
    }
    std::size_t operator()(const PartitionsReleased& body) const {
        return 4 + 2 * body.partitions.size();
    }
    std::size_t operator()(const TargetsChanged& body) const { return 4 + 8 * body.targets.size(); }
    std::size_t operator()(const LedgerStarted&) const { return 8; }
    std::size_t operator()(const LedgerEnded&) const { return 8; }
    std::size_t operator()(const FormatRaised&) const { return 2; }
    std::size_t operator()(const RetentionSet&) const { return 2 + RETENTION_POLICY_BYTES; }
    std::size_t operator()(const TopicAged& body) const { return encoded_bytes(body); }
    std::size_t operator()(const TopicTrimmed& body) const { return encoded_bytes(body); }
    std::size_t operator()(const RetentionAdvanced& body) const {
        std::size_t bytes = 0;
        const auto add = [&bytes](const auto& steps) {
            bytes += 2;
            for (const auto& step : steps)
                bytes += encoded_bytes(step);
        };
        add(body.settled);
        add(body.trimmed);
        add(body.aged);
        return bytes;
    }
    std::size_t operator()(const GroupMoved& body) const { return 4 + 8 * body.start_after.size(); }
    std::size_t operator()(const MembersJoined&) const { return 4; }
    std::size_t operator()(const TokenCreated& body) const {
        return 2 + body.name.size() + body.digest.size() + body.permissions.encoded_bytes();
    }
    std::size_t operator()(const SettingsReported& body) const { return body.encoded_bytes(); }
    std::size_t operator()(const TokenRevoked&) const { return 8; }
    std::size_t operator()(const BackupStarted&) const { return 8; }
    std::size_t operator()(const BackupEnded&) const { return 8; }
    std::size_t operator()(const PartitionsAdded&) const { return 5; }
    std::size_t operator()(const TopicConfigured& body) const {
        return 2 + RETENTION_POLICY_BYTES +
               settings_bytes(with_id_salt(body.settings, body.id_salt));
    }
    std::size_t operator()(const CredentialChanged& body) const { return body.encoded_bytes(); }
    std::size_t operator()(const AclsChanged& body) const { return body.encoded_bytes(); }
    std::size_t operator()(const GroupConfigured& body) const { return body.encoded_bytes(); }
    std::size_t operator()(const TierAdvanced& body) const { return body.encoded_bytes(); }
    std::size_t operator()(const StoreClaimed& body) const {
        return body.ownership.encoded_bytes();
    }
    std::size_t operator()(const CompactionAdvanced& body) const {
        std::size_t bytes = 4;
        for (const CompactionTick& tick : body.ticks)
            bytes += encoded_bytes(tick);
        for (const CompactionStep& step : body.steps)
            bytes += encoded_bytes(step);
        return bytes;
    }
};

}  // namespace

void encode_mutation(ByteVector& into, const MutationBody& body) {
    ByteWriter writer(into);
    if (const Payer payer = payer_in(body); payer != NO_PAYER) {
        writer.u16(PAYER_TAG);
        writer.u64(payer);
    }
    std::visit([&writer](const auto& each) { put(writer, each); }, body);
}

Result<MutationBody> decode_mutation(std::uint16_t type, ByteSpan payload) {
    switch (type) {
        case 1:
            return decode_as<TopicCreated>(payload);
        case 2:
            return decode_as<TopicDeleted>(payload);
        case 3:
            return decode_as<GroupCreated>(payload);
        case 4:
            return decode_as<GroupDeleted>(payload);
        case 5:
            return decode_as<MemberJoined>(payload);
        case 6:
            return decode_as<MembersLeft>(payload);
        case 7:
            return decode_as<PartitionsReleased>(payload);
        case 8:
            return decode_as<TargetsChanged>(payload);
        case 9:
            return decode_as<LedgerStarted>(payload);
        case 10:
            return decode_as<LedgerEnded>(payload);
        case 11:
            return decode_as<FormatRaised>(payload);
        case 12:
            return decode_as<RetentionSet>(payload);
        case 13:
            return decode_as<TopicAged>(payload);
        case 14:
            return decode_as<TopicTrimmed>(payload);
        case 15:
            return decode_as<GroupMoved>(payload);
        case 16:
            return decode_as<MembersJoined>(payload);
        case 17:
            return decode_as<TokenCreated>(payload);
        case 18:
            return decode_as<TokenRevoked>(payload);
        case 19:
            return decode_as<BackupStarted>(payload);
        case 20:
            return decode_as<BackupEnded>(payload);
        case 21:
            return decode_as<RetentionAdvanced>(payload);
        case 22:
            return decode_as<PartitionsAdded>(payload);
        case 23:
            return decode_as<TopicConfigured>(payload);
        case 24:
            return decode_as<CredentialChanged>(payload);
        case 25:
            return decode_as<AclsChanged>(payload);
        case 26:
            return decode_as<CompactionAdvanced>(payload);
        case 27:
            return decode_as<GroupConfigured>(payload);
        case 28:
            return decode_as<TierAdvanced>(payload);
        case 29:
            return decode_as<StoreClaimed>(payload);
        case 30:
            return decode_as<SettingsReported>(payload);
        default:
            return make_error(ErrorCode::DAMAGED,
                              "unknown type of mutation: " + std::to_string(type));
    }
}

std::uint16_t mutation_type(const MutationBody& body) {
    return static_cast<std::uint16_t>(body.index() + 1);
}

std::string_view mutation_name(const MutationBody& body) {
    static constexpr std::string_view NAMES[] = {
        "topic_created",      "topic_deleted",       "group_created",       "group_deleted",
        "member_joined",      "members_left",        "partitions_released", "targets_changed",
        "ledger_started",     "ledger_ended",        "format_raised",       "retention_set",
        "topic_aged",         "topic_trimmed",       "group_moved",         "members_joined",
        "token_created",      "token_revoked",       "backup_started",      "backup_ended",
        "retention_advanced", "partitions_added",    "topic_configured",    "credential_changed",
        "acls_changed",       "compaction_advanced", "group_configured",    "tier_advanced",
        "store_claimed",      "settings_reported"};
    static_assert(std::size(NAMES) == std::variant_size_v<MutationBody>);
    return NAMES[body.index()];
}

Result<void> check_packable(const MutationBody& body) {
    const std::size_t payer_bytes = payer_in(body) == NO_PAYER ? 0 : TAGGED_PAYER_BYTES;
    if (payer_bytes + std::visit(PayloadSize{}, body) <= MUTATION_PAYLOAD_BYTES_MAX) return {};
    return make_error(ErrorCode::MUTATION_NOT_PACKABLE,
                      "the change does not fit in one metadata record of 65536 bytes");
}

}  // namespace mortar
