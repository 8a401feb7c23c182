// lone_store: what stands behind deliveries on a node that leads alone: metadata, partitions and the logs of the ledger, over many lives.
// Shape:     open() begins a life in the next leader_epoch, drop() ends what it built; in between the node may be killed or lose
//            power. Whatever stands on top is made after open() and gone before drop().
// Owns:      the simulated world and its one node.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/partition/topic_keeper.h"
#include "io-sim/node.h"
#include "io-sim/stack_pool.h"
#include "tests/unit/meta/open_alone.h"
#include "tests/unit/replica/sole_node.h"

namespace mortar::testing {

// Of the bytes of the first segment of a log. Between records may stand gaps, and behind the last one old copies.
inline void for_each_record(ByteSpan segment, const std::function<void(const Record&)>& on_record) {
    Sequence next(1);
    for (std::size_t at = SEGMENT_HEAD_BYTES; at < segment.size();) {
        const ByteSpan rest = segment.subspan(at);
        const Result<Record> record =
            looks_like_record(rest) ? parse_record(rest) : make_error(ErrorCode::NOT_FOUND);
        if (record.ok() && record->sequence == next) {
            on_record(*record);
            next = next.next();
        }
        at += record.ok() ? record_bytes(*record) : 1;
    }
}

class LoneStore {
  public:
    explicit LoneStore(std::uint64_t seed)
        : world_(seed, stacks_), node_(world_.add_node("n")), env_(node_.env()) {}
    ~LoneStore() {
        if (node_.alive()) node_.kill();
    }
    LoneStore(const LoneStore&) = delete;
    LoneStore& operator=(const LoneStore&) = delete;

    // False when the node died meanwhile.
    bool open() {
        ++epoch_number_;
        return run([this](Fiber& fiber) {
            auto metadata = open_alone(fiber, env_, "metadata", 8192, leader_epoch());
            ASSERT_TRUE(metadata.ok()) << metadata.error().to_string();
            metadata_ = std::move(metadata).value();
            table_ = std::make_unique<PartitionTable>(env_, log_options);
            table_->set_replication(&sole_node_);
            keeper_ = std::make_unique<TopicKeeper>(env_, *metadata_, *table_);
            const Result<void> opened = keeper_->open_all(fiber);
            ASSERT_TRUE(opened.ok()) << opened.error().to_string();
            env_.scheduler.spawn("test.keeper", [this](Fiber& own) { keeper_->run(own); });
        });
    }
    // The node goes on and leads in the next leader_epoch.
    void begin_next_term() {
        ++epoch_number_;
        metadata_->end_term();
        ASSERT_TRUE(metadata_->begin_term(leader_epoch()).ok());
    }
    void drop() {
        keeper_ = nullptr;
        table_ = nullptr;
        metadata_ = nullptr;
    }

    // To the end of the body; false when the node died before it.
    bool run(FiberBody body) {
        const std::uint64_t life = node_.life();
        bool has_ended = false;
        env_.scheduler.spawn("test", [&has_ended, inner = std::move(body)](Fiber& fiber) {
            inner(fiber);
            has_ended = true;
        });
        for (int steps = 0; !has_ended; ++steps) {
            if (!node_.alive() || node_.life() != life) return false;
            if (steps == 3'000'000 || !world_.step(world_.now() + seconds(1000))) {
                ADD_FAILURE() << "the test's fiber does not come to its end";
                return false;
            }
        }
        return true;
    }
    // OK once it is committed and carried out.
    void propose(const MutationBody& body) {
        run([&](Fiber& fiber) {
            const Result<MutationId> committed = metadata_->propose(fiber, body);
            ASSERT_TRUE(committed.ok()) << committed.error().to_string();
            ASSERT_TRUE(keeper_->wait_done(fiber, *committed).ok());
        });
    }
    // The node dies where this operation ends, and everything with it.
    void kill_after(std::uint64_t operation_number) {
        node_.disk().set_operation_hook(
            [this, operation_number](sim::OperationPoint point, const sim::DiskOperation& done) {
                if (point == sim::OperationPoint::AFTER && done.number >= operation_number &&
                    !node_.stopping())
                    node_.stop_after_step([this] { node_.kill(); });
            });
    }

    LeaderEpoch leader_epoch() const { return LeaderEpoch(epoch_number_); }
    sim::SimWorld& world() { return world_; }
    sim::SimNode& node() { return node_; }
    sim::SimDisk& disk() { return node_.disk(); }
    Env& env() { return env_; }
    MonoTime now() const { return world_.now(); }
    MetadataLog& metadata() { return *metadata_; }
    PartitionTable& table() { return *table_; }
    TopicKeeper& keeper() { return *keeper_; }

    LogOptions log_options;

  private:
    sim::HeapStackPool stacks_;
    sim::SimWorld world_;
    sim::SimNode& node_;
    Env env_;
    std::uint64_t epoch_number_ = 0;
    SoleNode sole_node_;
    std::unique_ptr<MetadataLog> metadata_;
    std::unique_ptr<PartitionTable> table_;
    std::unique_ptr<TopicKeeper> keeper_;
};

}  // namespace mortar::testing
