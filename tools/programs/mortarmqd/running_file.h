// data_dir/replica/running exists from the end of recovery until the shutdown. It has `name value`
// lines: version and started_at, and those that the crash handler appends. Release 0.1.0 ignores it
// there, but would warn about a file at the top of the data directory.
#pragma once

#include <string>

#include "core/env/env.h"
#include "core/node/run_marker.h"
#include "io-real/descriptor.h"

namespace mortar {

class RunningFile final : public RunMarker {
  public:
    RunningFile(Env env, std::string data_dir) : env_(env), data_dir_(std::move(data_dir)) {}
    ~RunningFile() override;

    // Logs `unclean_end` if the file exists.
    std::optional<UncleanEnd> begin_run(Fiber& fiber) override;
    void end_run(Fiber& fiber) override;

  private:
    Result<void> create(Fiber& fiber);
    void warn_on_failure(const Result<void>& result);

    Env env_;
    std::string data_dir_;
    bool has_begun_ = false;
    Descriptor crash_record_{-1};
};

}  // namespace mortar
