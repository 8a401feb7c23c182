// Comparer compares topics with their sources, which may be written, trimmed and compacted meanwhile. A difference stops the mirror
// (Migration::stop). What has not been copied yet is no difference, nor what retention and compaction have removed from a promoted topic.
// Errors: those of SourceReader and Target.
#pragma once

#include "tools/programs/migrate/migration.h"
#include "tools/programs/migrate/source_reader.h"

namespace mortar::migrate {

class Comparer {
  public:
    explicit Comparer(const Migration& migration) : migration_(migration) {}

    // Record by record. Returns how many are equal.
    Result<std::uint64_t> compare(TopicPair& topic);
    // Only the first and the last record of each partition, which shows a source that was re-created, or truncated and written again.
    // librdkafka 2.0 knows neither topic ids nor leader epochs. A later call looks where the earlier one ended.
    Result<void> compare_edges(std::vector<TopicPair>& topics);
    // The next call of compare_edges also looks at partitions whose copy has not grown.
    void doubt() { is_in_doubt_ = true; }

  private:
    struct Probe {
        TopicPair* topic = nullptr;
        std::uint64_t offset = 0;
    };
    using Probes = std::map<TopicPartition, Probe>;

    Result<std::uint64_t> compare_partition(TopicPair& topic, std::uint16_t partition);
    // Whether retention has moved it.
    Result<bool> refresh_start(TopicPair& topic, std::uint16_t partition);
    Result<void> run_probes(Probes probes);
    Result<void> compare_probed(TopicPair& topic, const SourceEvent& record);

    const Migration& migration_;
    std::unique_ptr<SourceReader> scanner_;
    std::unique_ptr<SourceReader> sampler_;
    std::map<PartitionKey, std::uint64_t> probed_ends_;
    bool is_in_doubt_ = false;
};

}  // namespace mortar::migrate
