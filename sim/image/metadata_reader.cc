#include "sim/image/metadata_reader.h"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/replica/replicated_log.h"

namespace mortar::sim {
namespace {

constexpr std::size_t SNAPSHOT_CHECKSUM_AT = 5;
constexpr std::size_t SNAPSHOT_MUTATION_AT = 9;
constexpr std::size_t SNAPSHOT_TOPIC_PAIRS_AT = 41;
constexpr std::size_t SNAPSHOT_BYTES_MIN = 63;
constexpr std::uint64_t PAIRS_WITH_SHORT_IDS = 32'767;
constexpr std::size_t MUTATION_ALIGNMENT = 512;
constexpr std::size_t MUTATION_CHECKSUM_AT = 4;
constexpr std::size_t MUTATION_TYPE_AT = 8;
constexpr std::size_t MUTATION_ID_AT = 10;
constexpr std::size_t MUTATION_EPOCH_AT = 18;
constexpr std::size_t MUTATION_TIME_AT = 26;
constexpr std::size_t MUTATION_HEAD_BYTES = 34;
constexpr std::uint16_t TOPIC_CREATED = 1;
constexpr std::uint16_t LEDGER_STARTED = 9;
constexpr std::uint16_t COMPACTION_ADVANCED = 26;
constexpr std::uint16_t TIER_ADVANCED = 28;

class MetadataReader {
  public:
    // Takes the snapshot if it is valid and newer than what was read so far.
    void read_snapshot(ByteSpan file) {
        if (file.size() < SNAPSHOT_BYTES_MIN) return;
        const auto checksum = load_be<std::uint32_t>(&file[SNAPSHOT_CHECKSUM_AT]);
        const auto mutation = load_be<std::uint64_t>(&file[SNAPSHOT_MUTATION_AT]);
        if (crc32c(file.subspan(SNAPSHOT_MUTATION_AT)) != checksum || mutation < last_) return;
        last_ = mutation;
        ByteReader reader(file.subspan(SNAPSHOT_TOPIC_PAIRS_AT));
        pair_count_ = reader.u16();
        gap_range_ = pair_count_ == UINT16_MAX - 1 ? reader.u32() : 0;
        if (gap_range_ > 0) pair_count_ = reader.u16();
        if (pair_count_ == UINT16_MAX) pair_count_ = reader.u32();
        (void)reader.u32();  // the next group id
        (void)reader.u64();  // the first ledger
        last_ledger_ = reader.u64();
    }

    // end: the first mutation of the next file, which overrides this one from there on.
    void read_log(ByteSpan file, std::uint64_t end) {
        for (std::size_t at = MUTATION_ALIGNMENT; at + MUTATION_HEAD_BYTES <= file.size();
             at += MUTATION_ALIGNMENT) {
            const std::size_t size = sizeof(std::uint32_t) + load_be<std::uint32_t>(&file[at]);
            if (size >= MUTATION_HEAD_BYTES && size <= file.size() - at && last_ + 1 < end)
                read_mutation(file.subspan(at, size));
        }
    }

    CreatedLogs created() const {
        // No topic has the id 65535 or 65536.
        const std::uint64_t skipped = pair_count_ > PAIRS_WITH_SHORT_IDS ? 2 : 0;
        return {2 * pair_count_ + skipped, last_ledger_, MutationId(last_)};
    }

  private:
    void read_mutation(ByteSpan record) {
        const auto checksum = load_be<std::uint32_t>(&record[MUTATION_CHECKSUM_AT]);
        if (load_be<std::uint64_t>(&record[MUTATION_ID_AT]) != last_ + 1) return;
        if (crc32c(record.subspan(MUTATION_TYPE_AT)) != checksum) return;
        ++last_;
        const std::uint64_t pairs_before = pair_count_;
        const auto type = load_be<std::uint16_t>(&record[MUTATION_TYPE_AT]);
        if (type == TOPIC_CREATED) ++pair_count_;
        if (pair_count_ > pairs_before && gap_range_ > 0) {
            pair_count_ += load_be<std::uint64_t>(&record[MUTATION_TIME_AT]) % gap_range_;
            gap_range_ = 0;
        }
        if (type == LEDGER_STARTED) ++last_ledger_;
    }

    std::uint64_t last_ = 0;  // the last mutation that was read
    std::uint64_t pair_count_ = 0;
    std::uint64_t gap_range_ = 0;  // of a restored cluster that has created no topic
    std::uint64_t last_ledger_ = CreatedLogs{}.last_ledger;
};

std::vector<ByteSpan> intact_mutations(ByteSpan bytes) {
    std::vector<ByteSpan> records;
    for (std::size_t at = 0; at + MUTATION_HEAD_BYTES <= bytes.size(); at += MUTATION_ALIGNMENT) {
        const std::size_t size = sizeof(std::uint32_t) + load_be<std::uint32_t>(&bytes[at]);
        if (size < MUTATION_HEAD_BYTES || size > bytes.size() - at) continue;
        const ByteSpan record = bytes.subspan(at, size);
        if (crc32c(record.subspan(MUTATION_TYPE_AT)) ==
            load_be<std::uint32_t>(&record[MUTATION_CHECKSUM_AT]))
            records.push_back(record);
    }
    return records;
}

PartitionKey read_step_partition(ByteReader& reader) {
    const std::uint32_t short_id = reader.u16();
    const TopicId topic_id(short_id == UINT16_MAX ? reader.u32() : short_id);
    return {topic_id, PartitionIndex(reader.u16())};
}

}  // namespace

bool CreatedLogs::contains(PartitionKey key) const {
    return key.topic_id == LEDGER_TOPIC ? key.partition.value <= last_ledger
                                        : key.topic_id.value <= last_topic_id;
}

CreatedLogs read_created_logs(const Image& image) {
    const auto read = [&image](const std::string& name) {
        return image.read("metadata/" + name, 0, UINT32_MAX);
    };
    const std::string log_prefix = "log-";
    MetadataReader reader;
    std::map<std::uint64_t, std::string> logs;  // by first mutation
    for (const std::string& name : image.names("metadata")) {
        if (name.starts_with("mmms-") && name.ends_with(".bin")) reader.read_snapshot(read(name));
        if (name.starts_with(log_prefix) && name.ends_with(".mml"))
            logs[std::strtoull(&name[log_prefix.size()], nullptr, 10)] = name;
    }
    for (auto log = logs.begin(); log != logs.end(); ++log) {
        const auto next = std::next(log);
        reader.read_log(read(log->second), next == logs.end() ? UINT64_MAX : next->first);
    }
    return reader.created();
}

MutationId last_intact_mutation(ByteSpan bytes) {
    MetadataReader snapshot;
    if (as_string_view(bytes).starts_with("MMMS")) snapshot.read_snapshot(bytes);
    MutationId last = snapshot.created().last_mutation;
    for (const ByteSpan record : intact_mutations(bytes))
        last = std::max(last, MutationId(load_be<std::uint64_t>(&record[MUTATION_ID_AT])));
    return last;
}

std::vector<SeenSwitch> read_switches(ByteSpan bytes) {
    constexpr std::size_t NUMBER_BYTES = sizeof(std::uint64_t);
    std::vector<SeenSwitch> switches;
    for (const ByteSpan record : intact_mutations(bytes)) {
        if (load_be<std::uint16_t>(&record[MUTATION_TYPE_AT]) != COMPACTION_ADVANCED) continue;
        ByteReader reader(record.subspan(MUTATION_HEAD_BYTES));
        for (std::size_t left = reader.u16(); left > 0; --left) {
            SeenSwitch& step = switches.emplace_back();
            step.source = read_step_partition(reader);
            (void)reader.bytes(6 * NUMBER_BYTES);  // the pass and its other positions
            step.last_chunk = Sequence(reader.u64());
            (void)reader.u64();                                  // the bytes of the pass
            (void)reader.bytes(2 * NUMBER_BYTES * reader.u8());  // tombstone marks
            (void)reader.u64();                                  // the companion's trim
        }
    }
    return switches;
}

std::vector<SeenTierStep> read_tier_steps(ByteSpan bytes) {
    constexpr std::size_t NUMBER_BYTES = sizeof(std::uint64_t);
    std::vector<SeenTierStep> steps;
    for (const ByteSpan record : intact_mutations(bytes)) {
        if (load_be<std::uint16_t>(&record[MUTATION_TYPE_AT]) != TIER_ADVANCED) continue;
        ByteReader reader(record.subspan(MUTATION_HEAD_BYTES));
        for (std::size_t left = reader.u16(); left > 0; --left) {
            SeenTierStep& step = steps.emplace_back();
            step.mutation = MutationId(load_be<std::uint64_t>(&record[MUTATION_ID_AT]));
            step.leader_epoch = LeaderEpoch(load_be<std::uint64_t>(&record[MUTATION_EPOCH_AT]));
            step.source = read_step_partition(reader);
            step.local_after = Sequence(reader.u64());
            (void)reader.bytes(NUMBER_BYTES);  // the last uploaded record
            step.index_expired = Sequence(reader.u64());
            step.index_last = Sequence(reader.u64());
            (void)reader.bytes(4 * NUMBER_BYTES);  // three counts, and the index's trim
        }
    }
    return steps;
}

MutationId read_saved_commit(const Image& image) {
    MutationId saved;
    for (const std::string& name : image.names("metadata")) {
        if (!name.starts_with("mmms-") && !name.starts_with("committed-")) continue;
        saved = std::max(saved, MutationId(std::strtoull(&name[name.find('-') + 1], nullptr, 10)));
    }
    return saved;
}

bool has_unsynced_metadata_log(const Image& cached, const Image& durable) {
    const std::vector<std::string> synced = durable.names("metadata");
    return std::ranges::any_of(cached.names("metadata"), [&synced](const std::string& name) {
        return name.ends_with(".mml") && std::ranges::count(synced, name) == 0;
    });
}

}  // namespace mortar::sim
