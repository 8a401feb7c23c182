// 111: the mutation that switches readers to new chunks is written only after a majority has synced them. Any later leader may
// commit it from then on, and checker 30 lets no broker trim their source before that.
#include <fmt/format.h>

#include "sim/checkers/compaction_checker.h"
#include "sim/checkers/subjects.h"
#include "sim/checkers/synced_copies.h"
#include "sim/image/metadata_reader.h"

namespace mortar::sim {
namespace {

class SwitchDurable final : public DiskChecker {
  public:
    SwitchDurable(const WorldView& world, std::shared_ptr<DurableLogs> logs, Violations& violations)
        : DiskChecker(SWITCH_CHECKER, violations), world_(world), logs_(std::move(logs)) {}

    void on_topic_settings(TopicId topic_id, const TopicSettings&, TopicId companion) override {
        if (companion != TopicId(0)) companions_[topic_id] = companion;
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (companions_.empty() || done.op != DiskOp::WRITE || !done.path.ends_with(".mml")) return;
        const ByteVector written =
            broker.cached_image().read(std::string(done.path), done.file_offset, done.bytes);
        for (const SeenSwitch& step : read_switches(written)) {
            const auto companion = companions_.find(step.source.topic_id);
            if (companion == companions_.end() || world_.may_be_deleted(step.source.topic_id))
                continue;
            judge_chunk({companion->second, step.source.partition}, step.last_chunk);
        }
    }

  private:
    void judge_chunk(PartitionKey log, Sequence chunk) {
        if (chunk <= judged_[log]) return;
        judged_[log] = chunk;
        judge(synced_.is_on_majority(log, chunk),
              "a source is given up only after its replacement is on a majority", [&] {
                  return Seen{
                      fmt::format("too few disks hold chunk {} of {}", chunk.value, name_of(log)),
                      about(log, chunk.value)};
              });
    }

    const WorldView& world_;
    std::shared_ptr<DurableLogs> logs_;
    SyncedCopies synced_{world_, *logs_};
    std::map<TopicId, TopicId> companions_;  // by source
    std::map<PartitionKey, Sequence> judged_;
};

}  // namespace

std::unique_ptr<DiskChecker> make_switch_checker(const WorldView& world,
                                                 std::shared_ptr<DurableLogs> logs,
                                                 Violations& violations) {
    return std::make_unique<SwitchDurable>(world, std::move(logs), violations);
}

}  // namespace mortar::sim
