// Builds the broker's configuration. Options override environment variables, which override the file.
// Errors: INVALID_CONFIG names the file, variable or option.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/node/config.h"

namespace mortar {

struct SettingsArguments {
    std::string config_path;
    bool dev = false;
    // For --dev; empty if not given.
    std::string data_dir;
    std::string host;
    std::string port;
    bool kafka = false;
    bool test = false;  // needs dev and kafka
    bool allows_anonymous = false;
};

class Settings {
  public:
    // Reads the environment, and warns on stderr about variables that look misspelled.
    explicit Settings(SettingsArguments arguments);

    // False if there is no file, no --dev and no variable.
    bool has_source() const;
    // False if the file was a pipe, which can be read only once.
    bool can_load_again() const { return !is_from_pipe_; }
    // Blocks on the file system. Paths in the result are as configured, with ~ expanded.
    Result<Config> load() const;

  private:
    SettingsArguments arguments_;
    std::vector<ConfigOverride> variables_;
    bool is_from_pipe_ = false;
};

}  // namespace mortar
