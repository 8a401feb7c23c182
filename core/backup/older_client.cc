#include "core/backup/older_client.h"

#include "core/log/record.h"
#include "core/meta/kafka_group_record.h"

namespace mortar::backup {
namespace {

constexpr std::uint16_t OLDER_FORMAT = 3;
constexpr std::uint64_t BACKUP_ID_TAG = 0x4D4D51;
static_assert(STORAGE_FORMAT_MAX == 4, "decide what older clients get of the new format");

bool follows_from_policy(std::string_view name, std::string_view value) {
    return name == SETTING_RETENTION_MS || name == SETTING_RETENTION_BYTES ||
           (name == "cleanup.policy" && value == "delete");
}

// In the encoded state of a catalog without settings or a gap (docs/file-formats.md, "Metadata snapshot").
std::size_t offset_of_format(const Catalog& catalog) {
    constexpr std::size_t COUNTER_BYTES = 46;
    constexpr std::size_t TOPIC_BYTES = 22;
    constexpr std::size_t GROUP_BYTES = 25;
    constexpr std::size_t OWNERSHIP_BYTES = 32;
    constexpr std::size_t MEMBER_BYTES = 12;
    std::size_t offset =
        COUNTER_BYTES + (pair_of(catalog.next_topic_id()) > SHORT_PAIR_COUNT ? 4 : 0);
    for (const auto& [topic_id, topic] : catalog.topics()) {
        if (topic.is_twin()) continue;
        offset += TOPIC_BYTES + topic.name.size() + (is_long(topic_id) ? 4 : 0) +
                  (topic.added_count > 0 ? 2 : 0);
    }
    for (const auto& [group_id, group] : catalog.groups()) {
        offset += GROUP_BYTES + group.name.size() + (is_long(group.topic_id) ? 4 : 0) +
                  OWNERSHIP_BYTES * group.ownership.size() + MEMBER_BYTES * group.members.size() +
                  (group.members.size() >= UINT8_MAX ? 2 : 0);
    }
    return offset;
}

}  // namespace

std::uint64_t new_backup_id(std::uint64_t random) {
    return (BACKUP_ID_TAG << 8 | STORAGE_FORMAT_MAX) << 32 | (random & UINT32_MAX);
}

bool needs_format_3(std::uint64_t backup_id, const Catalog& catalog) {
    const bool is_tagged = backup_id >> 40 == BACKUP_ID_TAG;
    return catalog.format() > OLDER_FORMAT &&
           (!is_tagged || (backup_id >> 32 & UINT8_MAX) < catalog.format());
}

Result<void> check_fits_format_3(const Catalog& catalog) {
    for (const auto& [topic_id, topic] : catalog.topics()) {
        for (const auto& [name, value] : topic.settings) {
            if (follows_from_policy(name, value)) continue;
            return make_error(ErrorCode::UPGRADE_REQUIRED,
                              "this client's backup would lose the setting " + name + " of topic " +
                                  topic.name + ": use the mortarmq of the broker's release");
        }
    }
    return {};
}

// No mutation lowers the format, so it is changed in the encoded state.
Result<Catalog> catalog_in_format_3(Catalog catalog) {
    MORTAR_TRY(check_fits_format_3(catalog));
    for (const auto& [topic_id, topic] : catalog.topics()) {
        if (topic.settings.empty()) continue;
        catalog.apply({catalog.last_mutation().next(), catalog.last_leader_epoch(), 0,
                       TopicConfigured{topic_id, topic.retention.policy, {}}});
    }
    catalog.leave_id_gap(0);
    ByteVector state;
    catalog.encode(state);
    const std::size_t offset = offset_of_format(catalog);
    MORTAR_ASSERT(offset + 2 <= state.size() &&
                  load_be<std::uint16_t>(&state[offset]) == catalog.format());
    store_be(&state[offset], OLDER_FORMAT);
    return Catalog::decode(state);
}

// Sequences are dense, so each such record becomes one that deletes no offsets.
Result<ByteVector> without_group_usage(ByteSpan records) {
    ByteVector result;
    while (!records.empty()) {
        Record record = MORTAR_TRY(parse_record(records));
        records = records.subspan(record_bytes(record));
        ByteReader reader(record.value);
        ByteVector replacement;
        if (const auto head = read_group_record_head(reader);
            head && head->type == GroupRecord::USAGE) {
            ByteWriter(replacement)
                .bytes(record.value.first(record.value.size() - reader.remaining()));
            replacement[sizeof(GROUP_RECORD_VERSION)] =
                static_cast<std::byte>(GroupRecord::OFFSETS_DELETED);
            record.value = replacement;
        }
        encode_record(result, record);
    }
    return result;
}

}  // namespace mortar::backup
