#include "io-real/client/runtime.h"

#include <pthread.h>

#include <cstdio>

#include "core/fiber/deadline.h"
#include "io-real/client/token.h"
#include "io-real/threads.h"

namespace mortarmq::detail {
namespace {

// The end of the close timeout is kept for acknowledgements and the LEAVE. Without that, the broker would count failures.
constexpr mortar::Duration LEAVE_RESERVE_MAX = mortar::seconds(2);
constexpr std::int64_t LEAVE_RESERVE_PARTS = 4;
// It may be a load balancer, behind which only one node lacks a new token.
constexpr int ATTEMPTS_AT_ONE_ADDRESS = 3;

// The client whose loop waits for the code that runs on this thread.
thread_local const Runtime* calling_back = nullptr;

// Differs between a process and all its descendants, from the first call on. Unlike a pid it costs
// no system call and is never reused.
std::uint64_t fork_depth() {
    static std::atomic<std::uint64_t> depth = 0;
    static const int registered = pthread_atfork(nullptr, nullptr, [] { ++depth; });
    MORTAR_ASSERT(registered == 0);
    return depth;
}

}  // namespace

Runtime::Runtime(ClientOptions options, std::unique_ptr<mortar::RealEnv> real,
                 std::unique_ptr<mortar::tls::Dialer> dialer)
    : fork_depth_(fork_depth()),
      options_(std::move(options)),
      real_(std::move(real)),
      dialer_(std::move(dialer)),
      env_(mortar::tls::with_dialer(mortar::client::client_env(real_->env()), dialer_.get())),
      thread_(mortar::start_thread("client", [this] {
          calling_back = this;
          real_->run();
      })) {}

mortar::client::LinkOptions Runtime::link_options(const std::string& role) {
    mortar::client::LinkOptions link;
    link.addresses = options_.addresses;
    const std::vector<std::string> forms = token_forms(options_.token).forms;
    MORTAR_ASSERT(!forms.empty());
    link.token = forms.front();
    link.client_name = options_.client_name;
    link.other_tokens.assign(forms.begin() + 1, forms.end());
    if (link.addresses.size() == 1) link.refused_rounds_max = ATTEMPTS_AT_ONE_ADDRESS;
    link.rng_name = "app." + role + std::to_string(++link_count_);
    return link;
}

MonoTime Runtime::deadline_after(std::chrono::milliseconds timeout) const {
    return mortar::deadline_after(env_.clock, to_duration(timeout));
}

CloseDeadlines Runtime::close_deadlines() const {
    const MonoTime end = deadline_after(options_.close_timeout);
    if (end == mortar::NEVER) return {end, end, end};
    const mortar::Duration reserve =
        std::min(to_duration(options_.close_timeout) / LEAVE_RESERVE_PARTS, LEAVE_RESERVE_MAX);
    return {MonoTime{end.ns - reserve.ns}, MonoTime{end.ns - reserve.ns / 2}, end};
}

bool Runtime::is_inherited() const {
    return fork_depth() != fork_depth_;
}

bool Runtime::is_in_callback() const {
    return calling_back == this;
}

Result<void> Runtime::check_may_block() const {
    if (is_inherited()) return fork_error();
    if (!is_in_callback()) return {};
    return to_public(mortar::make_error(
        ErrorCode::INVALID_ARGUMENT,
        "a callback must not wait for its own client: use an asynchronous call or another thread"));
}

Result<void> Runtime::call(const Body& body) {
    if (Result<void> allowed = check_may_block(); !allowed.ok()) return allowed;
    const auto promise = std::make_shared<std::promise<mortar::Result<void>>>();
    std::future<mortar::Result<void>> future = promise->get_future();
    {
        const std::lock_guard lock(mutex_);
        if (is_stopped_) return to_public(closed_error());
        ++call_count_;
        real_->scheduler().post([this, promise, &body] {
            env_.scheduler.spawn(
                "app.call", [promise, &body](Fiber& fiber) { promise->set_value(body(fiber)); });
        });
    }
    const mortar::Result<void> result = future.get();
    const std::lock_guard lock(mutex_);
    if (--call_count_ == 0) call_ended_.notify_all();
    if (!result.ok()) return to_public(result.error());
    return {};
}

bool Runtime::post(std::function<void()> task) {
    const std::lock_guard lock(mutex_);
    if (!is_stopped_) real_->scheduler().post(std::move(task));
    return !is_stopped_;
}

// A fiber cannot reach the loop's own stack without suspending, so this borrows that of a new thread. Such callbacks are rare.
void Runtime::run_callback_now(const std::function<void()>& callback) {
    mortar::start_thread("callback", [this, &callback] {
        calling_back = this;
        run_callback(callback);
    }).join();
}

void Runtime::run_callback(const std::function<void()>& callback) {
    try {
        callback();
    } catch (...) {
        print_warning("a callback threw an exception: " + describe_current_exception());
    }
}

bool Runtime::wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
                   MonoTime deadline, const std::function<bool()>& is_done) const {
    while (!is_done()) {
        const MonoTime now = env_.clock.now();
        if (now >= deadline) return false;
        // In steps, because the standard clock would overflow at NEVER.
        const mortar::Duration step = std::min(deadline - now, mortar::seconds(3600));
        changed.wait_for(lock, std::chrono::nanoseconds(step.ns));
    }
    return true;
}

void Runtime::stop() {
    {
        std::unique_lock lock(mutex_);
        is_stopped_ = true;
        call_ended_.wait(lock, [this] { return call_count_ == 0; });
    }
    real_->scheduler().post([this] { real_->scheduler().stop(); });
    thread_.join();
    real_->shutdown();
}

Error fork_error() {
    return to_public(mortar::make_error(
        ErrorCode::INVALID_ARGUMENT,
        "this client was connected before fork(): connect a new one in the child process"));
}

void print_warning(const std::string& text) {
    // The text of an exception may quote a message.
    std::string line = text;
    std::replace_if(
        line.begin(), line.end(), [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
    (void)std::fprintf(stderr, "mortarmq: %s\n", line.c_str());
}

std::string describe_current_exception() {
    try {
        throw;
    } catch (const std::exception& error) {
        return error.what();
    } catch (...) {
        return "not a std::exception";
    }
}

}  // namespace mortarmq::detail
