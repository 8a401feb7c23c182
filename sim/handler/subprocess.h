// subprocess: a shell command of the user, connected by pipes.
// Shape:    it runs in a process group of its own. Every call blocks the whole simulator, so simulated time stands still.
// Owns:     the process group, which is killed with the object. The direct child also dies with this process.
// Errors:   start: IO_ERROR. Waiting never fails; it returns why it ended.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace mortar::sim {

class Subprocess {
  public:
    struct Options {
        std::string command;
        std::string extra_variable;  // NAME=value
        bool logs_stdout = false;    // standard output goes where standard error goes
        bool echoes_log = false;     // the log is also copied to our standard error
    };
    enum class Outcome : std::uint8_t { LINE, EXITED, TIMED_OUT, OUTPUT_TOO_LONG };
    static constexpr std::size_t OUTPUT_BYTES_MAX = 4096;
    static constexpr std::size_t LOG_BYTES_MAX = 2000;

    static Result<std::unique_ptr<Subprocess>> start(const Options& options);
    ~Subprocess();
    Subprocess(const Subprocess&) = delete;
    Subprocess& operator=(const Subprocess&) = delete;

    // Written while a later call waits.
    void queue_input(std::string_view text) { input_ += text; }
    Outcome wait_for_line(std::chrono::milliseconds timeout);
    // Closes the standard input after what is queued. Never returns LINE.
    Outcome wait_for_exit(std::chrono::milliseconds timeout);
    // After Outcome::LINE. Without the line feed.
    std::string take_line();

    // Standard output that has been read and not taken.
    const std::string& output() const { return output_; }
    // The end of what it wrote to standard error.
    const std::string& log() const { return log_; }
    // Null while it runs, and if a signal ended it.
    std::optional<int> exit_status() const;
    // After Outcome::EXITED: "exited with status 1" or "was killed by signal 11 (Segmentation fault)".
    std::string describe_exit() const;

  private:
    class Pipe {
      public:
        Pipe();
        ~Pipe();
        Pipe(const Pipe&) = delete;
        Pipe& operator=(const Pipe&) = delete;
        void close_reader();
        void close_writer();
        int reader = -1;  // both -1 if the pipe could not be created
        int writer = -1;
    };

    Subprocess() = default;
    Outcome wait(std::chrono::milliseconds timeout, bool stops_at_line);
    // False if no pipe was ready.
    bool transfer(int wait_ms);
    void append_log(std::string_view text);
    bool has_exited();

    pid_t pid_ = 0;
    // We keep the read end of the input open, so that writing to a dead process raises no SIGPIPE.
    Pipe input_pipe_;
    Pipe output_pipe_;
    Pipe log_pipe_;
    std::string input_;
    std::size_t input_written_ = 0;
    std::string output_;
    std::string log_;
    bool echoes_log_ = false;
    std::optional<int> exit_number_;  // the status or the signal
    bool was_signaled_ = false;
};

}  // namespace mortar::sim
