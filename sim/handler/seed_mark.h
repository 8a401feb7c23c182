// seed_mark: the comment that marks a .seed file as that of a handler run. It names no command, because none is read from a file.
#pragma once

#include <string>
#include <string_view>

#include "sim/run/seed_file.h"

namespace mortar::sim {

inline constexpr std::string_view HANDLER_SEED_MARK =
    "handler run: replay it with the same --handler, --check and --messages";

// The story of a seed file with these options.
inline std::string marked_story(const std::string& story, const RunOptions& options) {
    return options.scenario == nullptr ? story : std::string(HANDLER_SEED_MARK) + "\n" + story;
}

inline bool is_handler_seed(const SeedFile& file) {
    return file.story.find(HANDLER_SEED_MARK) != std::string::npos;
}

// Refuses a handler's file without a scenario: the built-in workload would pass, and prove nothing.
inline Result<SeedFile> read_seed_file_for(const std::string& path,
                                           const std::shared_ptr<const Scenario>& scenario) {
    SeedFile file = MORTAR_TRY(read_seed_file(path));
    if (scenario == nullptr && is_handler_seed(file)) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          path + " is from a handler run: replay it with --handler and --check");
    }
    file.options.scenario = scenario;
    return file;
}

}  // namespace mortar::sim
