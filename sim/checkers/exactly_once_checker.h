// 95: a consume-transform-produce application yields each input once. Every reader of its output finds exactly the inputs before
// the committed offsets, in order, and its compacted output folds to the last of them.
#pragma once

#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {

// A record of the input topic, and what the application makes of it.
struct PipelineInput {
    static constexpr std::int32_t OUTPUT_PARTITION_COUNT = 2;
    static constexpr std::int64_t KEYS_PER_TASK = 5;

    std::int32_t task = 0;  // the input's partition
    std::int64_t offset = 0;

    static PipelineInput of_output(const std::string& value);
    // attempt: makes the output of each transaction unique.
    std::string output(const std::string& attempt) const;
    std::int32_t output_partition() const {
        return static_cast<std::int32_t>(offset % OUTPUT_PARTITION_COUNT);
    }
    std::string key() const;
};

class ExactlyOnceChecker final : public Checker {
  public:
    explicit ExactlyOnceChecker(Violations& violations)
        : Checker(EXACTLY_ONCE_CHECKER, violations) {}

    // In the order of each partition.
    void on_output(const std::string& reader, const std::string& value);
    // committed: by task.
    void on_output_end(const std::string& reader, const std::vector<std::int64_t>& committed);
    // values: of a scan of the compacted output.
    void on_table(const std::vector<std::string>& values,
                  const std::vector<std::int64_t>& committed);
    // Its transaction had ended before it arrived.
    void on_late_request(const char* api, bool is_accepted);

  private:
    void expect_next(const std::string& reader, PipelineInput input, const char* event);

    // Input offsets, by reader, task and output partition.
    std::map<std::tuple<std::string, std::int32_t, std::int32_t>, std::int64_t> next_;
};

}  // namespace mortar::sim
