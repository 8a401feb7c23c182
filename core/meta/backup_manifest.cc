#include "core/meta/backup_manifest.h"

#include "core/base/id_codec.h"
#include "core/log/checked_file.h"
#include "core/peer/peer_messages.h"
#include "core/replica/replicated_log.h"

namespace mortar {
namespace {

constexpr FileKind BACKUP_MANIFEST{"MMBM"};

}  // namespace

std::vector<BackupManifest::Log> logs_to_copy(const Catalog& catalog) {
    std::vector<BackupManifest::Log> logs{{ledger_log(catalog.ledger().first), {}, {}}};
    if (catalog.ledger().last != catalog.ledger().first)
        logs.push_back({ledger_log(catalog.ledger().last), {}, {}});
    for (const auto& [topic_id, topic] : catalog.topics()) {
        for (std::uint16_t i = 0; i < topic.partition_count; ++i)
            logs.push_back({{topic_id, PartitionIndex(i)}, topic.log_trimmed_through(i), {}});
    }
    return logs;
}

ByteVector BackupManifest::encode(ByteSpan annex) const {
    ByteVector body;
    ByteWriter writer(body);
    writer.u64(backup_id);
    writer.u64(taken_unix_ms);
    writer.id(leader_epoch);
    writer.u32(static_cast<std::uint32_t>(logs.size()));
    for (const Log& log : logs) {
        write_log_key(writer, log.key);
        writer.id(log.last);
    }
    catalog.encode(body, annex);
    return encode_checked_file(BACKUP_MANIFEST, body);
}

Result<BackupManifest> BackupManifest::decode(ByteSpan bytes) {
    const auto impossible = [] {
        return make_error(ErrorCode::DAMAGED, "the manifest is inconsistent");
    };
    ByteReader reader(MORTAR_TRY(decode_checked_file(BACKUP_MANIFEST, bytes, "the manifest")));
    BackupManifest manifest{reader.u64(), reader.u64(), reader.id<LeaderEpoch>()};
    std::vector<std::pair<PartitionKey, Sequence>> entries;
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        const PartitionKey key = read_log_key(reader);
        entries.emplace_back(key, reader.id<Sequence>());
    }
    ByteVector annex;
    const auto never_yield = [] {};
    manifest.catalog = MORTAR_TRY(Catalog::decode(reader.rest(), never_yield, &annex));
    if (!annex.empty()) manifest.catalog = MORTAR_TRY(Catalog::decode(annex));
    if (manifest.leader_epoch == LeaderEpoch(0) || manifest.leader_epoch.value > LEADER_EPOCH_MAX ||
        manifest.leader_epoch < manifest.catalog.last_leader_epoch())
        return impossible();
    auto entry = entries.begin();
    for (Log log : logs_to_copy(manifest.catalog)) {
        if (entry != entries.end() && entry->first == log.key) log.last = (entry++)->second;
        if (log.last < log.trimmed || log.last.value == UINT64_MAX) return impossible();
        if (log.last > Sequence(0)) manifest.logs.push_back(log);
    }
    if (entry != entries.end()) return impossible();
    return manifest;
}

}  // namespace mortar
