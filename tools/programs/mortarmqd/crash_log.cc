#include "tools/programs/mortarmqd/crash_log.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>

#include "core/base/assert_hook.h"
#include "tools/programs/mortarmqd/timestamp.h"

// The handler runs on a possibly corrupt heap, so nothing here allocates.
namespace mortar {
namespace {

constexpr std::array CRASH_SIGNALS = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGSYS};
constexpr int FRAMES_MAX = 24;
// The handler itself and the kernel's signal trampoline.
constexpr std::size_t HANDLER_FRAMES = 2;
// Ends the process if the report hangs, for example on a full pipe.
constexpr unsigned REPORT_SECONDS_MAX = 5;

class FixedText {
  public:
    template <class... Arguments>
    void append(fmt::format_string<Arguments...> format, Arguments&&... arguments) {
        const char* end = fmt::format_to_n(bytes_.data() + size_, bytes_.size() - size_, format,
                                           std::forward<Arguments>(arguments)...)
                              .out;
        size_ = static_cast<std::size_t>(end - bytes_.data());
    }
    std::string_view view() const { return {bytes_.data(), size_}; }
    // There is nobody left to tell about a failure.
    void write_to(int fd) const {
        [[maybe_unused]] const auto n = ::write(fd, bytes_.data(), size_);
    }

  private:
    std::array<char, 2048> bytes_{};
    std::size_t size_ = 0;
};

struct FailedAssertion {
    const char* expression = nullptr;
    const char* file = nullptr;
    int line = 0;
};

thread_local FailedAssertion g_assertion;
std::atomic<int> g_record_fd = -1;
std::atomic<pid_t> g_crashing_thread = 0;
siginfo_t g_first_signal;
std::array<struct sigaction, NSIG> g_previous_actions;
// A fiber that overflowed its stack leaves no room for the handler.
alignas(16) std::array<char, std::size_t{128} * 1024> g_handler_stack;

// As addr2line takes it: the file and the offset in it.
void append_code_address(FixedText& text, const void* address) {
    Dl_info module{};
    if (::dladdr(address, &module) == 0 || module.dli_fname == nullptr)
        return text.append("{}", address);
    const std::string_view path = module.dli_fname;
    text.append("{}+{:#x}", path.substr(path.rfind('/') + 1).substr(0, 32),
                static_cast<const char*>(address) - static_cast<const char*>(module.dli_fbase));
}

void describe_crash(const siginfo_t& signal, std::span<void* const> frames, FixedText& cause,
                    FixedText& place) {
    if (g_assertion.expression != nullptr) {
        cause.append("assertion failed: {:.300}", g_assertion.expression);
        place.append("{:.300}:{}", g_assertion.file, g_assertion.line);
        return;
    }
    cause.append("SIG{}", ::sigabbrev_np(signal.si_signo));
    if (signal.si_code == SI_USER) cause.append(" sent by process {}", signal.si_pid);
    if (signal.si_code > 0) cause.append(" at address {}", signal.si_addr);
    if (frames.empty()) return place.append("unknown");
    append_code_address(place, frames.front());
}

void report_crash(const siginfo_t& signal, std::span<void* const> frames) {
    // One thread reports, once, so these need not take 8 KiB of its stack.
    static constinit FixedText cause;
    static constinit FixedText place;
    describe_crash(signal, frames, cause, place);
    const Timestamp now = current_timestamp();
    FixedText record;
    record.append("cause {}\nplace {}\nended_at {}\n", cause.view(), place.view(), now.data());
    if (const int fd = g_record_fd; fd >= 0) record.write_to(fd);

    FixedText line;
    line.append("{} error crashed cause=\"", now.data());
    for (const char c : cause.view())
        line.append("{}{}", c == '"' || c == '\\' ? "\\" : "", c);
    line.append("\" place={} version={}", place.view(), MORTAR_VERSION);
    for (std::size_t i = 0; i < frames.size(); ++i) {
        line.append("{}", i == 0 ? " stack=" : ",");
        append_code_address(line, frames[i]);
    }
    line.append("\n");
    line.write_to(STDERR_FILENO);
}

void on_crash_signal(int number, siginfo_t* signal, void*) {
    std::array<void*, FRAMES_MAX> frames{};
    std::size_t frame_count = 0;
    pid_t crashing = 0;
    if (g_crashing_thread.compare_exchange_strong(crashing, ::gettid())) {
        g_first_signal = *signal;
        ::alarm(REPORT_SECONDS_MAX);
        // On a corrupt stack this faults and enters the handler again, which reports no frames.
        frame_count = static_cast<std::size_t>(::backtrace(frames.data(), FRAMES_MAX));
    } else if (crashing != ::gettid()) {
        for (;;)
            ::pause();
    }
    for (const int each : CRASH_SIGNALS)
        ::sigaction(each, &g_previous_actions[static_cast<std::size_t>(each)], nullptr);
    report_crash(
        g_first_signal,
        std::span(frames).first(frame_count).subspan(std::min(frame_count, HANDLER_FRAMES)));
    // A fault happens again on return, which gives a core dump or a sanitizer the original context.
    if (signal->si_code <= 0 || number == SIGSYS) ::raise(number);
}

}  // namespace

void install_crash_log() {
    set_assert_hook([](const char* expression, const char* file, int line) {
        g_assertion = {expression, file, line};
    });
    // The first call loads the unwinder, which allocates.
    void* frame = nullptr;
    ::backtrace(&frame, 1);
    stack_t stack{};
    stack.ss_sp = g_handler_stack.data();
    stack.ss_size = g_handler_stack.size();
    ::sigaltstack(&stack, nullptr);
    struct sigaction action {};
    action.sa_sigaction = on_crash_signal;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER;
    for (const int number : CRASH_SIGNALS)
        ::sigaction(number, &action, &g_previous_actions[static_cast<std::size_t>(number)]);
}

void set_crash_record_descriptor(int fd) {
    g_record_fd = fd;
}

}  // namespace mortar
