#include "sim/handler/subprocess.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <utility>
#include <vector>

namespace mortar::sim {
namespace {

constexpr int EXEC_FAILED_STATUS = 127;
// A process that it started may keep the pipes open after its exit, so we also have to ask.
constexpr int EXIT_POLL_MS = 20;
constexpr int READS_AFTER_EXIT_MAX = 1024;

std::vector<char*> environment_with(std::string& variable) {
    const std::string_view name = std::string_view(variable).substr(0, variable.find('=') + 1);
    std::vector<char*> variables = {variable.data()};
    for (char** each = environ; *each != nullptr; ++each) {
        if (!std::string_view(*each).starts_with(name)) variables.push_back(*each);
    }
    variables.push_back(nullptr);
    return variables;
}

// In the child.
[[noreturn]] void exec_shell(const char* command, char* const* variables,
                             const std::array<int, 3>& standard_streams) {
    ::setpgid(0, 0);
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    std::signal(SIGINT, SIG_DFL);  // the workers of a sweep ignore it
    int stream = STDIN_FILENO;
    for (const int descriptor : standard_streams)
        ::dup2(descriptor, stream++);
    ::closefrom(stream);
    ::execle("/bin/sh", "sh", "-c", command, nullptr, variables);
    ::_exit(EXEC_FAILED_STATUS);
}

Error start_error() {
    return make_error(ErrorCode::IO_ERROR,
                      fmt::format("cannot start a process: {}", std::strerror(errno)));
}

}  // namespace

Subprocess::Pipe::Pipe() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return;
    reader = ends[0];
    writer = ends[1];
}

Subprocess::Pipe::~Pipe() {
    close_reader();
    close_writer();
}

void Subprocess::Pipe::close_reader() {
    if (reader >= 0) ::close(std::exchange(reader, -1));
}

void Subprocess::Pipe::close_writer() {
    if (writer >= 0) ::close(std::exchange(writer, -1));
}

Result<std::unique_ptr<Subprocess>> Subprocess::start(const Options& options) {
    std::unique_ptr<Subprocess> process(new Subprocess());
    Pipe& input = process->input_pipe_;
    Pipe& output = process->output_pipe_;
    Pipe& log = process->log_pipe_;
    if (input.reader < 0 || output.reader < 0 || log.reader < 0) return start_error();
    std::string variable = options.extra_variable;
    const std::vector<char*> variables = environment_with(variable);
    const pid_t pid = ::fork();
    if (pid < 0) return start_error();
    if (pid == 0) {
        exec_shell(options.command.c_str(), variables.data(),
                   {input.reader, options.logs_stdout ? log.writer : output.writer, log.writer});
    }
    ::setpgid(pid, pid);  // the child may not have run yet when we kill its group
    process->pid_ = pid;
    process->echoes_log_ = options.echoes_log;
    output.close_writer();
    log.close_writer();
    ::fcntl(input.writer, F_SETFL, O_NONBLOCK);
    return process;
}

Subprocess::~Subprocess() {
    if (pid_ == 0) return;
    ::kill(-pid_, SIGKILL);
    while (::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
    }
}

Subprocess::Outcome Subprocess::wait_for_line(std::chrono::milliseconds timeout) {
    return wait(timeout, true);
}

Subprocess::Outcome Subprocess::wait_for_exit(std::chrono::milliseconds timeout) {
    return wait(timeout, false);
}

Subprocess::Outcome Subprocess::wait(std::chrono::milliseconds timeout, bool stops_at_line) {
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    while (true) {
        const bool is_late = std::chrono::steady_clock::now() >= deadline;
        if (!stops_at_line && input_.empty()) input_pipe_.close_writer();
        const bool is_exiting = output_pipe_.reader < 0 && log_pipe_.reader < 0;
        transfer(is_exiting ? 1 : EXIT_POLL_MS);
        const bool is_gone = has_exited();
        for (int reads = 0; is_gone && reads < READS_AFTER_EXIT_MAX && transfer(0); ++reads) {
        }
        if (stops_at_line && output_.find('\n') < OUTPUT_BYTES_MAX) return Outcome::LINE;
        if (output_.size() >= OUTPUT_BYTES_MAX) return Outcome::OUTPUT_TOO_LONG;
        if (is_gone) return Outcome::EXITED;
        if (is_late) return Outcome::TIMED_OUT;
    }
}

bool Subprocess::transfer(int wait_ms) {
    std::array<pollfd, 3> polls = {{{input_.empty() ? -1 : input_pipe_.writer, POLLOUT, 0},
                                    {output_pipe_.reader, POLLIN, 0},
                                    {log_pipe_.reader, POLLIN, 0}}};
    if (::poll(polls.data(), polls.size(), wait_ms) <= 0) return false;
    if (polls[0].revents != 0) {
        const std::string_view rest = std::string_view(input_).substr(input_written_);
        const ssize_t count = ::write(input_pipe_.writer, rest.data(), rest.size());
        if (count > 0) input_written_ += static_cast<std::size_t>(count);
        if (input_written_ == input_.size()) {
            input_.clear();
            input_written_ = 0;
        }
    }
    std::array<char, 4096> buffer{};
    const auto read_from = [&buffer](Pipe& pipe) {
        const ssize_t count = ::read(pipe.reader, buffer.data(), buffer.size());
        if (count == 0) pipe.close_reader();
        return std::string_view(buffer.data(), count > 0 ? static_cast<std::size_t>(count) : 0);
    };
    if (polls[1].revents != 0) output_ += read_from(output_pipe_);
    if (polls[2].revents != 0) append_log(read_from(log_pipe_));
    return true;
}

void Subprocess::append_log(std::string_view text) {
    if (echoes_log_) std::fwrite(text.data(), 1, text.size(), stderr);
    log_ += text;
    if (log_.size() > LOG_BYTES_MAX) log_.replace(0, log_.size() - LOG_BYTES_MAX + 3, "...");
}

// The zombie stays until the destructor, so that nobody else can get the id of its process group.
bool Subprocess::has_exited() {
    if (exit_number_) return true;
    siginfo_t info{};
    const int flags = WEXITED | WNOHANG | WNOWAIT;
    if (::waitid(P_PID, static_cast<id_t>(pid_), &info, flags) != 0 || info.si_pid == 0)
        return false;
    was_signaled_ = info.si_code != CLD_EXITED;
    exit_number_ = info.si_status;
    return true;
}

std::string Subprocess::take_line() {
    const std::size_t end = output_.find('\n');
    std::string line = output_.substr(0, end);
    output_.erase(0, end + 1);
    return line;
}

std::optional<int> Subprocess::exit_status() const {
    return was_signaled_ ? std::nullopt : exit_number_;
}

std::string Subprocess::describe_exit() const {
    const int number = exit_number_.value_or(0);
    if (!was_signaled_) return fmt::format("exited with status {}", number);
    return fmt::format("was killed by signal {} ({})", number, ::strsignal(number));
}

}  // namespace mortar::sim
