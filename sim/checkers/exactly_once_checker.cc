#include "sim/checkers/exactly_once_checker.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <sstream>

namespace mortar::sim {

PipelineInput PipelineInput::of_output(const std::string& value) {
    PipelineInput input;
    std::istringstream(value) >> input.task >> input.offset;
    return input;
}

std::string PipelineInput::output(const std::string& attempt) const {
    return fmt::format("{} {} {}", task, offset, attempt);
}

std::string PipelineInput::key() const {
    return fmt::format("{}-{}", task, offset % KEYS_PER_TASK);
}

void ExactlyOnceChecker::on_output(const std::string& reader, const std::string& value) {
    expect_next(reader, PipelineInput::of_output(value), "gets");
}

void ExactlyOnceChecker::on_output_end(const std::string& reader,
                                       const std::vector<std::int64_t>& committed) {
    std::int32_t task = 0;
    for (const std::int64_t offset : committed) {
        for (std::int32_t i = 0; i < PipelineInput::OUTPUT_PARTITION_COUNT; ++i)
            expect_next(reader, {task, offset + i}, "would next get");
        ++task;
    }
}

void ExactlyOnceChecker::on_table(const std::vector<std::string>& values,
                                  const std::vector<std::int64_t>& committed) {
    std::map<std::string, std::int64_t> table;
    for (const std::string& value : values) {
        const PipelineInput input = PipelineInput::of_output(value);
        table[input.key()] = input.offset;
    }
    std::map<std::string, std::int64_t> expected;
    PipelineInput input;
    for (const std::int64_t end : committed) {
        for (input.offset = 0; input.offset < end; ++input.offset)
            expected[input.key()] = input.offset;
        ++input.task;
    }
    judge(table == expected, "a compacted output has the last committed value of each key",
          [&] { return Seen{fmt::format("it has {} instead of {}", table, expected)}; });
}

void ExactlyOnceChecker::on_late_request(const char* api, bool is_accepted) {
    judge(!is_accepted, "a request that arrives after its transaction has no effect",
          [&] { return Seen{fmt::format("a late {} succeeds", api)}; });
}

void ExactlyOnceChecker::expect_next(const std::string& reader, PipelineInput input,
                                     const char* event) {
    const std::int32_t partition = input.output_partition();
    std::int64_t& next =
        next_.try_emplace({reader, input.task, partition}, partition).first->second;
    judge(input.offset == next, "each input yields its output once", [&] {
        return Seen{fmt::format("{} {} the output of offset {} of task {}, instead of {}", reader,
                                event, input.offset, input.task, next)};
    });
    next = input.offset + PipelineInput::OUTPUT_PARTITION_COUNT;
}

}  // namespace mortar::sim
