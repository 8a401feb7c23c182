#include "sim/search/run_pool.h"

#include <execinfo.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <sstream>
#include <utility>

#include "io-sim/stack_pool.h"
#include "sim/run/seed_file.h"

namespace mortar::sim {
namespace {

constexpr char END = '\0';  // of a request and of an answer
constexpr std::size_t SAID_BYTES_MAX = 64 * 1024;
constexpr std::size_t SIGNAL_STACK_BYTES = 64 * 1024;
constexpr int FATAL_SIGNALS[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};
constexpr std::string_view DEATH = "sim: died ";

bool send_text(int socket, const std::string& text) {
    // With the zero behind it, which is END.
    for (std::size_t sent = 0; sent <= text.size();) {
        const ssize_t n = ::send(socket, text.c_str() + sent, text.size() + 1 - sent, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR) continue;
        if (n <= 0) return false;
        sent += static_cast<std::size_t>(n);
    }
    return true;
}

// Takes what there is. False when the other end is closed.
bool receive(int socket, std::string& text) {
    char buffer[4096];
    const ssize_t n = ::recv(socket, buffer, sizeof buffer, 0);
    if (n > 0) text.append(buffer, static_cast<std::size_t>(n));
    return n > 0 || (n < 0 && errno == EINTR);
}

double cpu_seconds_of(pid_t pid) {
    clockid_t clock = 0;
    timespec time{};
    if (::clock_getcpuclockid(pid, &clock) != 0 || ::clock_gettime(clock, &time) != 0) return 0;
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

// The cause of a death comes last.
std::string end_of(int file) {
    const off_t size = std::max<off_t>(0, ::lseek(file, 0, SEEK_END));
    std::string text(std::min<std::size_t>(SAID_BYTES_MAX, static_cast<std::size_t>(size)), '\0');
    const ssize_t n =
        ::pread(file, text.data(), text.size(), size - static_cast<off_t>(text.size()));
    text.resize(n > 0 ? static_cast<std::size_t>(n) : 0);
    return text;
}

std::string format_answer(const RunReport& report) {
    const MonoTime failed_at =
        report.violations.empty() ? MonoTime{} : report.violations.front().time;
    std::string text =
        fmt::format("{}\n{} {}\n", report.line(), report.events, (failed_at - MonoTime{}).to_us());
    for (const Fault& fault : report.schedule)
        text += format_fault(fault) + "\n";
    return text;
}

RunReport parse_answer(const std::string& text) {
    std::istringstream in(text);
    std::string line;
    std::getline(in, line);
    RunReport report = RunReport::parse(line);
    std::int64_t failed_at_us = 0;
    in >> report.events >> failed_at_us >> std::ws;
    if (!report.violations.empty())
        report.violations.front().time = MonoTime{} + microseconds(failed_at_us);
    while (std::getline(in, line)) {
        const Result<Fault> fault = parse_fault(line);
        MORTAR_ASSERT(fault.ok());
        report.schedule.push_back(*fault);
    }
    return report;
}

// How far it got, and where it was, is known only here.
void tell_death(int number) {
    const RunProgress at = run_progress();
    char line[128];
    const int size = std::snprintf(line, sizeof line, "%s%llu %llu %lld signal %d at ",
                                   DEATH.data(), static_cast<unsigned long long>(at.steps),
                                   static_cast<unsigned long long>(at.events),
                                   static_cast<long long>(at.time_us), number);
    if (size > 0) (void)!::write(STDERR_FILENO, line, static_cast<std::size_t>(size));
    void* frames[3] = {};  // this one, the kernel's, and the one that died
    if (::backtrace(frames, std::size(frames)) == std::size(frames))
        ::backtrace_symbols_fd(frames + 2, 1, STDERR_FILENO);
    ::raise(number);
}

void tell_of_deaths() {
    // The stack in use may be what has run over.
    static std::byte signal_stack[SIGNAL_STACK_BYTES];
    stack_t own_stack{};
    own_stack.ss_sp = signal_stack;
    own_stack.ss_size = sizeof signal_stack;
    ::sigaltstack(&own_stack, nullptr);
    void* frame = nullptr;
    ::backtrace(&frame, 1);  // loads what it needs, which a signal handler may not
    for (const int number : FATAL_SIGNALS) {
        struct sigaction action {};
        // A sanitizer tells more.
        if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler != SIG_DFL) continue;
        action.sa_handler = tell_death;
        action.sa_flags = static_cast<int>(SA_ONSTACK | SA_RESETHAND);
        ::sigaction(number, &action, nullptr);
    }
}

std::string behind(std::string_view mark, const std::string& said) {
    const std::size_t at = said.find(mark);
    if (at == std::string::npos) return "";
    const std::size_t begin = at + mark.size();
    return said.substr(begin, said.find('\n', begin) - begin);
}

// Where and what broke, out of what a dying process said; empty when it said nothing of it.
std::string broken_place(const std::string& said) {
    // "a < b at core/x.cc:12 seed 7 at 31 us"
    const std::string assertion = behind("MORTAR_ASSERT failed: ", said);
    for (std::size_t at = assertion.rfind(" at "); at != std::string::npos && at > 0;
         at = assertion.rfind(" at ", at - 1)) {
        const std::string place = assertion.substr(at + 4, assertion.find(' ', at + 4) - at - 4);
        if (place.find(':') != std::string::npos) return place + ": " + assertion.substr(0, at);
    }
    const std::string sanitizer = behind("SUMMARY: ", said);
    return sanitizer.empty() ? behind("runtime error: ", said) : sanitizer;
}

RunReport report_death(int status, const std::string& said) {
    RunReport report;
    std::istringstream death(behind(DEATH, said));
    std::int64_t time_us = 0;
    death >> report.steps >> report.events >> time_us >> std::ws;
    std::string seen = broken_place(said);
    report.exit_code = WIFSIGNALED(status) || !seen.empty() ? EXIT_VIOLATION : EXIT_HARNESS;
    // "signal 11 at build/bin/sim(+0x1234)[0x55d0c0de1234]": the last part is another one in each start of the program.
    if (seen.empty()) std::getline(death, seen, '[');
    if (seen.empty()) {
        seen = WIFSIGNALED(status) ? fmt::format("signal {}", WTERMSIG(status))
                                   : fmt::format("status {}", WEXITSTATUS(status));
    }
    report.violations.push_back({0, "a broken promise of our own stops the process", seen,
                                 MonoTime{} + microseconds(time_us)});
    return report;
}

RunReport report_endless(double cpu_seconds) {
    RunReport report;
    report.exit_code = EXIT_VIOLATION;
    report.violations.push_back(
        {0,
         "a seed comes to its end",
         fmt::format("it was still at work after {:.0f} s of a processor", cpu_seconds),
         {}});
    return report;
}

}  // namespace

RunPool::RunPool(const RunOptions& common, unsigned jobs, Run run)
    : common_(common), run_(std::move(run)), processes_(jobs) {
    common_.log = false;
}

RunPool::~RunPool() {
    stop(0);
    for (const Process& process : processes_) {
        if (process.said >= 0) ::close(process.said);
    }
}

bool RunPool::has_idle() const {
    return std::any_of(processes_.begin(), processes_.end(),
                       [](const Process& process) { return !process.at_work; });
}

bool RunPool::has_busy() const {
    return std::any_of(processes_.begin(), processes_.end(),
                       [](const Process& process) { return process.at_work.has_value(); });
}

void RunPool::give(const RunOptions& options) {
    const auto idle = std::find_if(processes_.begin(), processes_.end(),
                                   [](const Process& process) { return !process.at_work; });
    MORTAR_ASSERT(idle != processes_.end());
    if (idle->pid == 0) start(*idle);
    idle->at_work = options;
    // What it said about earlier runs. It waits now, and its stderr shares this position.
    if (::ftruncate(idle->said, 0) != 0 || ::lseek(idle->said, 0, SEEK_SET) != 0) std::abort();
    idle->cpu_seconds_before = cpu_seconds_of(idle->pid);
    // One that has died is noticed by wait().
    send_text(idle->socket,
              fmt::format("{}\n{}", options.steps_max, format_seed_file({"", options})));
}

std::vector<RunPool::Ended> RunPool::wait(std::chrono::milliseconds longest) {
    std::vector<pollfd> polls;
    for (const Process& process : processes_)
        polls.push_back({process.at_work ? process.socket : -1, POLLIN, 0});
    std::vector<Ended> ended;
    if (::poll(polls.data(), polls.size(), static_cast<int>(longest.count())) <= 0) return ended;
    for (std::size_t i = 0; i < polls.size(); ++i) {
        Process& process = processes_[i];
        if (polls[i].revents == 0) continue;
        if (!receive(process.socket, process.unread)) {
            ended.push_back(take(process, report_death(reap(process), end_of(process.said))));
        } else if (process.unread.ends_with(END)) {
            process.unread.pop_back();
            ended.push_back(take(process, parse_answer(process.unread)));
        }
    }
    return ended;
}

std::vector<RunPool::Ended> RunPool::stop(double cpu_seconds_max) {
    std::vector<Ended> ended;
    for (Process& process : processes_) {
        if (process.pid == 0) continue;
        const double cpu_seconds = cpu_seconds_of(process.pid) - process.cpu_seconds_before;
        ::kill(process.pid, SIGKILL);
        const int status = reap(process);
        if (!process.at_work) continue;
        const bool is_ours = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
        Ended last = take(process, is_ours ? report_endless(cpu_seconds_max)
                                           : report_death(status, end_of(process.said)));
        if (!is_ours || cpu_seconds > cpu_seconds_max) ended.push_back(std::move(last));
    }
    return ended;
}

void RunPool::start(Process& process) {
    std::fflush(nullptr);
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) std::abort();
    if (process.said < 0) process.said = ::memfd_create("said", 0);
    process.pid = ::fork();
    if (process.said < 0 || process.pid < 0) std::abort();
    if (process.pid == 0) {
        // A Ctrl-C goes to the whole group: the parent decides.
        std::signal(SIGINT, SIG_IGN);
        std::signal(SIGTERM, SIG_DFL);
        ::dup2(process.said, STDERR_FILENO);
        // A process ends when nobody holds the other end of its socket.
        ::close(ends[0]);
        for (const Process& other : processes_) {
            if (other.socket >= 0) ::close(other.socket);
        }
        work(ends[1]);
    }
    ::close(ends[1]);
    process.socket = ends[0];
}

int RunPool::reap(Process& process) {
    ::close(std::exchange(process.socket, -1));
    process.unread.clear();
    int status = 0;
    while (::waitpid(process.pid, &status, 0) < 0 && errno == EINTR) {
    }
    process.pid = 0;
    return status;
}

RunPool::Ended RunPool::take(Process& process, RunReport report) {
    process.unread.clear();
    report.seed = process.at_work->seed;
    Ended ended{std::move(*process.at_work), std::move(report), end_of(process.said)};
    process.at_work.reset();
    return ended;
}

void RunPool::work(int socket) const {
    tell_of_deaths();
    HeapStackPool stacks;
    for (std::string request; receive(socket, request);) {
        if (!request.ends_with(END)) continue;
        char* text = nullptr;
        RunOptions options = common_;
        options.steps_max = std::strtoull(request.c_str(), &text, 10);
        const Result<SeedFile> file = parse_seed_file("request", text);
        if (!file.ok()) _exit(EXIT_HARNESS);
        options.seed = file->options.seed;
        options.nemesis = file->options.nemesis;
        options.pins = file->options.pins;
        options.script = file->options.script;
        if (!send_text(socket, format_answer(run_(options, stacks)))) break;
        request.clear();
    }
    _exit(0);
}

}  // namespace mortar::sim
