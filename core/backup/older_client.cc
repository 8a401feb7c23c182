#include "core/backup/older_client.h"

#include <fmt/format.h>

#include "core/batch/extensions.h"
#include "core/log/record.h"
#include "core/meta/kafka_group_record.h"

namespace mortar::backup {
namespace {

constexpr std::uint16_t OLDER_FORMAT = 3;
constexpr std::uint64_t BACKUP_ID_TAG = 0x4D4D51;

}  // namespace

std::uint64_t new_backup_id(std::uint64_t random) {
    return (BACKUP_ID_TAG << 8 | STORAGE_FORMAT_MAX) << 32 | (random & UINT32_MAX);
}

bool needs_format_3(std::uint64_t backup_id, const Catalog& catalog) {
    const bool is_tagged = backup_id >> 40 == BACKUP_ID_TAG;
    return catalog.format() > OLDER_FORMAT &&
           (!is_tagged || (backup_id >> 32 & UINT8_MAX) < catalog.format());
}

Result<ByteVector> encode_for_format_3(BackupManifest manifest) {
    Catalog& catalog = manifest.catalog;
    ByteVector whole;
    catalog.encode(whole);
    catalog.lower_to_format_3();
    if (catalog.topics().empty()) {
        // The annex needs a topic, and clients do not see this one.
        const TopicCreated host{std::string(KAFKA_OFFSETS_TOPIC), 1};
        MORTAR_TRY(catalog.validate(host));
        catalog.apply({catalog.last_mutation().next(), manifest.leader_epoch, 0, host});
    }
    return manifest.encode(whole);
}

bool are_plain_records(ByteSpan records) {
    while (!records.empty()) {
        const Result<Record> record = parse_record(records);
        if (!record.ok() || has_span(record->kind)) return false;
        records = records.subspan(record_bytes(*record));
    }
    return true;
}

Error beyond_format_3(const Catalog& catalog, PartitionKey key, Sequence sequence,
                      std::string_view what) {
    const Topic* topic = catalog.find_topic(key.topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    return beyond_format_3(fmt::format("{} at sequence {} of topic {}, partition {}", what,
                                       sequence.value, topic->name, key.partition.value));
}

Error beyond_format_3(std::string_view what) {
    return make_error(ErrorCode::UPGRADE_REQUIRED,
                      fmt::format("this client's archives cannot hold {}: take the backup with the "
                                  "mortarmq command of the broker's release",
                                  what));
}

// Sequences are dense, so each such record becomes one that deletes no offsets.
Result<ByteVector> wrap_newer_group_records(ByteSpan records) {
    ByteVector result;
    while (!records.empty()) {
        Record record = MORTAR_TRY(parse_record(records));
        records = records.subspan(record_bytes(record));
        ByteReader reader(record.value);
        ByteVector value;
        ByteVector extensions;
        if (const auto head = read_group_record_head(reader);
            head && head->type > GroupRecord::GROUP_DELETED) {
            if (head->is_of_transaction()) return beyond_format_3("Kafka transactions");
            append_extension(extensions, Extension::WRAPPED_VALUE, record.value);
            ByteWriter(extensions).bytes(record.extensions);
            const bool fits = extensions.size() <= RECORD_EXTENSIONS_BYTES_MAX;
            if (fits) record.extensions = extensions;
            // Only an update of members can be too large. The group is then emptied, and they join again.
            const GroupRecord type = fits ? GroupRecord::OFFSETS_DELETED : GroupRecord::MEMBERSHIP;
            ByteWriter(value).bytes(record.value.first(record.value.size() - reader.remaining()));
            value[sizeof(GROUP_RECORD_VERSION)] = static_cast<std::byte>(type);
            record.value = value;
        }
        encode_record(result, record);
    }
    return result;
}

Result<ByteVector> unwrap_group_records(ByteSpan records) {
    ByteVector result;
    while (!records.empty()) {
        Record record = MORTAR_TRY(parse_record(records));
        records = records.subspan(record_bytes(record));
        ByteReader extensions(record.extensions);
        if (Extension{extensions.u8()} == Extension::WRAPPED_VALUE) {
            record.value = extensions.bytes(extensions.u32());
            record.extensions = extensions.rest();
        }
        encode_record(result, record);
    }
    return result;
}

}  // namespace mortar::backup
