#include "core/retention/count_store.h"

#include <algorithm>

#include "core/base/id_codec.h"
#include "core/log/checked_file.h"
#include "core/log/whole_file.h"
#include "core/retention/size_limit.h"

namespace mortar {
namespace {

constexpr FileKind COUNTS_FILE{"MMCT"};
constexpr const char* COUNTS_DIRECTORY = "replica";
constexpr const char* COUNTS_NAME = "counts";
constexpr std::uint64_t COUNTS_BYTES_MAX = 256U << 20;
// A log of this size is counted again in one read.
constexpr std::uint64_t RECOUNTED_BYTES_MAX = 256U << 10;

bool is_readable(const Partition* partition) {
    return partition != nullptr && !partition->is_closed() && !partition->is_quarantined();
}

}  // namespace

Result<void> CountStore::load(Fiber& fiber) {
    const std::string path = join_path(COUNTS_DIRECTORY, COUNTS_NAME);
    const ByteVector file = MORTAR_TRY(read_whole_file(fiber, env_.disk, path, COUNTS_BYTES_MAX));
    ByteReader reader(MORTAR_TRY(decode_checked_file(COUNTS_FILE, file, path)));
    const ByteSpan cluster_id = reader.bytes(sizeof(peer::ClusterId));
    if (!std::ranges::equal(cluster_id, promises_.cluster_id())) return {};
    while (reader.remaining() > 0) {
        const PartitionKey key = read_log_key(reader);
        std::vector<SequenceJumps::Jump> jumps(reader.u16());
        for (SequenceJumps::Jump& jump : jumps)
            jump = {reader.id<Sequence>(), reader.id<Sequence>()};
        const auto last_epoch = reader.id<LeaderEpoch>();
        std::optional<RecordTally> tally = RecordTally::decode(reader);
        if (!tally) return make_error(ErrorCode::DAMAGED, path + " is malformed");
        Partition* partition = partitions_.find(key);
        for (const SequenceJumps::Jump& jump : jumps) {
            if (partition != nullptr && jump.last <= partition->trimmed().last)
                partition->restore_jump(jump);
        }
        restore_tally(fiber, key, std::move(*tally), last_epoch);
        env_.scheduler.yield_if_due(fiber);
    }
    return {};
}

// If the log still has the last record of the tally, it has the same records before it.
void CountStore::restore_tally(Fiber& fiber, PartitionKey key, RecordTally tally,
                               LeaderEpoch last_epoch) {
    Partition* partition = partitions_.find(key);
    if (!is_readable(partition) || tally.last() <= partition->trimmed().last ||
        tally.last() > partition->flushed())
        return;
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const Result<LeaderEpoch> found = log->epoch_at(fiber, tally.last());
    partition = partitions_.find(key);
    if (found.ok() && *found == last_epoch && is_readable(partition) &&
        &partition->log() == log.get())
        partition->restore_tally({std::move(tally), last_epoch});
}

Result<std::size_t> CountStore::save(Fiber& fiber) {
    ByteVector body;
    ByteWriter writer(body);
    writer.bytes(promises_.cluster_id());
    for (const PartitionKey key : partitions_.keys()) {
        env_.scheduler.yield_if_due(fiber);
        write_entry(writer, key);
    }
    // What an older file says stays true.
    if (body.size() == sizeof(peer::ClusterId)) return 0;
    MORTAR_TRY(replace_file(fiber, env_.disk, COUNTS_DIRECTORY, COUNTS_NAME,
                            encode_checked_file(COUNTS_FILE, body)));
    return body.size();
}

void CountStore::write_entry(ByteWriter& writer, PartitionKey key) {
    const Partition* partition = partitions_.find(key);
    const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
    if (partition == nullptr || topic == nullptr) return;
    std::vector<SequenceJumps::Jump> jumps = partition->jumps().all();
    std::erase_if(jumps, [&](const auto& jump) { return jump.last > partition->commit_seq(); });
    jumps.resize(std::min<std::size_t>(jumps.size(), UINT16_MAX));
    const bool has_tally = is_readable(partition) &&
                           limit_counts_records(metadata_.catalog().owner_of(*topic)) &&
                           partition->size_bytes() > RECOUNTED_BYTES_MAX;
    if (jumps.empty() && !has_tally) return;
    write_log_key(writer, key);
    writer.u16(static_cast<std::uint16_t>(jumps.size()));
    for (const SequenceJumps::Jump& jump : jumps) {
        writer.id(jump.first);
        writer.id(jump.last);
    }
    const Partition::SavedTally saved =
        has_tally ? partition->tally_to_save() : Partition::SavedTally{RecordTally(), {}};
    writer.id(saved.last_epoch);
    saved.tally.encode(writer);
}

}  // namespace mortar
