// node_logs: all logs of this node that replication keeps equal to those of its peers: the metadata log and every partition.
// Owns:     nothing: metadata, partitions and keeper outlive it.
// Errors, Suspends: as ReplicatedLogs says.
// Source:   design 4.
#pragma once

#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "core/batch/marker.h"
#include "core/log/journal.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/partition/salvage.h"
#include "core/partition/topic_keeper.h"
#include "core/replica/replicated_log.h"

namespace mortar {

class NodeLogs final : public ReplicatedLogs {
  public:
    NodeLogs(MetadataLog& metadata, PartitionTable& partitions, TopicKeeper& keeper,
             Journal* journal = nullptr)
        : metadata_(metadata), partitions_(partitions), keeper_(keeper), journal_(journal) {}

    ReplicatedLog* find(PartitionKey key) override {
        if (key == METADATA_LOG) return &metadata_;
        return partitions_.find(key);
    }
    std::vector<PartitionKey> keys() const override {
        std::vector<PartitionKey> keys = partitions_.keys();
        keys.insert(keys.begin(), METADATA_LOG);
        return keys;
    }
    using OnOrphanKnown = std::function<void(Fiber&, PartitionKey)>;
    // At the start, before the first vote. wait_for_catalog calls on_known once for each, and it may suspend.
    void set_orphans(std::set<PartitionKey> orphans, OnOrphanKnown on_known) {
        orphans_ = std::move(orphans);
        on_orphan_known_ = std::move(on_known);
    }
    std::vector<PartitionKey> orphans() const override {
        std::vector<PartitionKey> unopened;
        for (const PartitionKey key : orphans_) {
            if (partitions_.find(key) == nullptr) unopened.push_back(key);
        }
        return unopened;
    }
    bool is_bookkeeping(PartitionKey key, ByteSpan records) const override {
        const Catalog& catalog = metadata_.catalog();
        const Topic* topic = catalog.find_topic(key.topic_id);
        if (topic == nullptr) return false;
        return catalog.owner_of(*topic).topic_id == catalog.kafka_offsets_topic() ||
               are_all_markers(records);
    }
    bool has_corrupt_journal() const override {
        return journal_ != nullptr && journal_->has_corrupt_file();
    }
    Result<void> wait_for_catalog(Fiber& fiber) override {
        MORTAR_TRY(keeper_.wait_unless_failing(fiber, metadata_.catalog().last_mutation()));
        MORTAR_TRY(keeper_.open_tail(fiber));
        for (const PartitionKey key : std::exchange(orphans_, {}))
            on_orphan_known_(fiber, key);
        return {};
    }
    Result<Sequence> find_last_lost(Fiber& fiber, Env& env, PartitionKey key) override {
        return salvage::find_last_lost(fiber, {env, partitions_, journal_, key});
    }
    Result<void> discard_through(Fiber& fiber, Env& env, PartitionKey key,
                                 LogEnd through) override {
        return salvage::discard_through(fiber, {env, partitions_, journal_, key}, through);
    }
    Result<std::shared_ptr<SurvivingRecords>> open_survivors(Fiber& fiber,
                                                             PartitionKey key) override {
        const Partition* partition = partitions_.find(key);
        if (partition == nullptr) return changed_meanwhile(key);
        return partition->open_survivors(
            fiber, journal_ == nullptr ? nullptr : journal_->table().find(key));
    }
    Result<MetadataSnapshot> metadata_snapshot(Fiber&) override { return metadata_.snapshot(); }
    Result<void> install_metadata_snapshot(Fiber& fiber, ByteSpan snapshot) override {
        return metadata_.install_snapshot(fiber, snapshot);
    }

  private:
    MetadataLog& metadata_;
    PartitionTable& partitions_;
    TopicKeeper& keeper_;
    Journal* journal_;
    std::set<PartitionKey> orphans_;
    OnOrphanKnown on_orphan_known_;
};

}  // namespace mortar
