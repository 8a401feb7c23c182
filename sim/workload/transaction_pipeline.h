// A consume-transform-produce application with transactions, and what its clients have in common.
// Shape:  each partition of the input is a task. Processors take over tasks whose owners are silent, which makes zombies of those.
//         An auditor reads the outputs. The topics stay, so that the end of the run checks them.
// Errors: as in KafkaEpisode.
#pragma once

#include <array>

#include "sim/base/kafka_codec.h"
#include "sim/checkers/exactly_once_checker.h"
#include "sim/workload/kafka_episode.h"

namespace mortar::sim {

struct Pipeline {
    static constexpr const char* INPUT = "txn-input";
    static constexpr const char* OUTPUT = "txn-output";
    static constexpr const char* TABLE = "txn-table";  // compacted
    static constexpr const char* BRIEF = "txn-brief";  // with a short retention
    static constexpr std::int32_t TASK_COUNT = 2;

    struct Task {
        const Episode* owner = nullptr;
        MonoTime heard_at;         // true time
        bool is_finished = false;  // it has committed after the faults
    };

    static std::string group_of(std::int32_t task) { return "task" + std::to_string(task); }

    ExactlyOnceChecker& checker;
    bool has_topics = false;
    std::array<Task, TASK_COUNT> tasks = {};
    std::size_t processor_count = 0;  // that are still running
    MonoTime stalled_until = {};      // a log that a commit needs; true time
};

class PipelineClient : public KafkaEpisode {
  public:
    PipelineClient(RunState& state, const std::string& name, std::shared_ptr<Pipeline> pipeline)
        : KafkaEpisode(state, name, nullptr), pipeline_(std::move(pipeline)) {}

  protected:
    // Makes the call on leader_ until its Kafka error is not a retriable one, and returns that.
    Result<kafka_wire::Code> ask(Fiber& fiber, const char* goal,
                                 const std::function<Result<kafka_wire::Code>()>& call);
    // Unless it is open.
    Result<void> connect_to_leader(Fiber& fiber, KafkaConnection& connection);
    // It waits for pending transactions. 0 if there is none.
    Result<std::int64_t> committed_offset(Fiber& fiber, std::int32_t task);
    kafka_wire::Record make_record(std::string key, std::string value) const;

    std::shared_ptr<Pipeline> pipeline_;
    bool has_abandoned_request_ = false;  // set by ask; the request may still arrive
};

std::unique_ptr<Episode> make_pipeline_processor(RunState& state, std::size_t index,
                                                 std::shared_ptr<Pipeline> pipeline);
std::unique_ptr<Episode> make_pipeline_auditor(RunState& state, std::shared_ptr<Pipeline> pipeline);
std::unique_ptr<Episode> make_pipeline_backups(RunState& state, std::shared_ptr<Pipeline> pipeline);

}  // namespace mortar::sim
