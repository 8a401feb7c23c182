#include "core/backup/older_client.h"

#include "core/log/record.h"
#include "core/meta/kafka_group_record.h"

namespace mortar::backup {
namespace {

constexpr std::uint16_t OLDER_FORMAT = 3;
constexpr std::uint64_t BACKUP_ID_TAG = 0x4D4D51;

bool follows_from_policy(std::string_view name, std::string_view value) {
    return name == SETTING_RETENTION_MS || name == SETTING_RETENTION_BYTES ||
           (name == "cleanup.policy" && value == "delete");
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

Result<Catalog> catalog_in_format_3(Catalog catalog) {
    MORTAR_TRY(check_fits_format_3(catalog));
    catalog.lower_to_format_3();
    return catalog;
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
