#include "sim/checkers/synced_copies.h"

#include "sim/image/metadata_reader.h"

namespace mortar::sim {

bool SyncedCopies::is_on_disk(std::size_t broker, PartitionKey log, Sequence sequence, Read read,
                              const Accept& accept) {
    const SeenRecord* record = logs_.find(broker, log, sequence, read);
    if (record != nullptr && accept(*record)) return true;
    // Where nobody has kept the trimmed records, the start file stands for them.
    if (const Image& image = world_.durable[broker];
        image.trimmed == nullptr && record == nullptr) {
        const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
        if (sequence.value <= read_start_file(image, directory + "/start.mqs").sequence)
            return true;
    }
    if (!world_.corruptions.affects(broker, log)) return false;
    SalvagedRecords& salvaged = *world_.corruptions.salvaged(broker);
    if (salvaged.contains(log, sequence, accept)) return true;
    if (read == Read::ON) {
        salvaged.add_appended(world_.durable[broker], log, sequence);
        return salvaged.contains(log, sequence, accept);
    }
    salvaged.add_log(world_.durable[broker], log);
    // Only the start file stands for trimmed records, and it may be the corrupt one.
    return salvaged.contains(log, sequence, accept) || sequence <= world_.freed_through(log);
}

bool SyncedCopies::was_on_replaced_disk(std::size_t broker, PartitionKey log, Sequence sequence,
                                        const Accept& accept) const {
    const ReplacedDisk* disk = world_.disk_before_blank(broker, log);
    if (disk == nullptr) return false;
    if (disk->salvaged != nullptr &&
        (disk->salvaged->contains(log, sequence, accept) || sequence <= world_.freed_through(log)))
        return true;
    const std::vector<Image> images = {disk->logs};
    DurableLogs logs(images);
    const SeenRecord* record = logs.find(0, log, sequence, Read::ON);
    return record != nullptr && accept(*record);
}

bool SyncedCopies::has_synced(std::size_t broker, PartitionKey log, Sequence sequence, Read read,
                              const Accept& accept) {
    return is_on_disk(broker, log, sequence, read, accept) ||
           (read == Read::FROM_START && was_on_replaced_disk(broker, log, sequence, accept));
}

std::optional<LeaderEpoch> SyncedCopies::find_synced(std::size_t broker, PartitionKey log,
                                                     Sequence sequence, Read read,
                                                     const Accept& accept) {
    LeaderEpoch written_in;
    const auto note_epoch = [&accept, &written_in](const SeenRecord& record) {
        if (!accept(record)) return false;
        written_in = LeaderEpoch(record.leader_epoch);
        return true;
    };
    if (!has_synced(broker, log, sequence, read, note_epoch)) return std::nullopt;
    return written_in;
}

bool SyncedCopies::is_on_majority(PartitionKey log, Sequence sequence, Read read,
                                  const Accept& accept) {
    return world_.is_on_majority(
        [&](std::size_t broker) { return find_synced(broker, log, sequence, read, accept); });
}

bool is_mutation_on_disk(const WorldView& world, std::size_t broker, MutationId mutation) {
    if (read_created_logs(world.durable[broker]).last_mutation >= mutation) return true;
    if (!world.corruptions.affects(broker, METADATA_LOG)) return false;
    SalvagedRecords& salvaged = *world.corruptions.salvaged(broker);
    salvaged.add_log(world.durable[broker], METADATA_LOG);
    return salvaged.last_mutation() >= mutation;
}

bool has_synced_mutation(const WorldView& world, std::size_t broker, MutationId mutation) {
    if (is_mutation_on_disk(world, broker, mutation)) return true;
    const ReplacedDisk* disk = world.disk_before_blank(broker, METADATA_LOG);
    if (disk == nullptr) return false;
    return read_created_logs(disk->logs).last_mutation >= mutation ||
           (disk->salvaged != nullptr && disk->salvaged->last_mutation() >= mutation);
}

}  // namespace mortar::sim
