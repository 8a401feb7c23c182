// A client's loop thread, and the ways between it and the application's threads.
// Owns:      the thread and its RealEnv. The client stops it; consumers and readers may keep the stopped object.
// Errors:    CONNECTION_CLOSED once stopped; INVALID_ARGUMENT in a forked child, and for a blocking call from a callback.
// Invariant: application code never runs on a fiber's stack. A forked child takes no lock and destroys nothing: the threads do
//            not exist there, their locks may be held, and the epoll instance is still the parent's.
#pragma once

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "io-real/client/convert.h"
#include "io-real/real_env.h"
#include "io-real/tls/dialer.h"

namespace mortarmq::detail {

using mortar::ErrorCode;
using mortar::Fiber;
using mortar::MonoTime;

struct CloseDeadlines {
    MonoTime work;  // for handlers and publishes
    MonoTime acks;
    MonoTime end;
};

class Runtime {
  public:
    using Body = std::function<mortar::Result<void>(Fiber&)>;

    // dialer: null without TLS.
    Runtime(ClientOptions options, std::unique_ptr<mortar::RealEnv> real,
            std::unique_ptr<mortar::tls::Dialer> dialer);

    const ClientOptions& options() const { return options_; }
    const mortar::client::ClientEnv& env() const { return env_; }
    mortar::client::LinkOptions link_options(const std::string& role);
    MonoTime deadline_after(std::chrono::milliseconds timeout) const;
    CloseDeadlines close_deadlines() const;

    // Must be checked before any lock is taken.
    bool is_inherited() const;
    bool is_in_callback() const;
    // Why the calling thread must not wait for the loop, if it must not.
    Result<void> check_may_block() const;

    // Application threads. Runs body as a fiber and waits for it, so it may borrow from the caller.
    Result<void> call(const Body& body);
    // Any thread. Runs task on the loop between fibers, in order. False once stopped.
    bool post(std::function<void()> task);
    // Fibers. Runs application code before anything else happens on the loop.
    void run_callback_now(const std::function<void()>& callback);
    // Any stack that is not a fiber's.
    void run_callback(const std::function<void()>& callback);
    // False at the deadline.
    bool wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
              MonoTime deadline, const std::function<bool()>& is_done) const;
    // Waits for the calls and tasks under way, and ends the thread. Close every link first.
    void stop();

  private:
    const std::uint64_t fork_depth_;
    const ClientOptions options_;
    const std::unique_ptr<mortar::RealEnv> real_;
    const std::unique_ptr<mortar::tls::Dialer> dialer_;
    const mortar::client::ClientEnv env_;
    std::atomic<std::uint64_t> link_count_ = 0;

    std::mutex mutex_;
    std::condition_variable call_ended_;
    std::size_t call_count_ = 0;
    bool is_stopped_ = false;
    std::thread thread_;
};

// A consumer or a reader. Its client closes it in steps, each for all before the next, so that they share one timeout.
class Participant {
  public:
    virtual ~Participant() = default;
    // Hands out no more messages.
    virtual void stop_handing_out() = 0;
    virtual void wait_for_handler(MonoTime /*deadline*/) {}
    // A fiber. Idempotent, also while another fiber is in it.
    virtual void disconnect(Fiber& fiber, const CloseDeadlines& deadlines, bool has_failed) = 0;
    // After disconnect.
    virtual void end_threads() {}
    virtual mortar::Result<void> flush(Fiber& /*fiber*/, MonoTime /*deadline*/) { return {}; }
};

// The client whose consumer owns this thread, if it is a handler's.
inline thread_local const Runtime* handling_for = nullptr;

Error fork_error();
void print_warning(const std::string& text);
// Only in a catch block.
std::string describe_current_exception();

// For calls that have no result to fail with.
template <class Callback, class... Arguments>
void report_fork_error(const Callback& callback, Arguments... arguments) {
    if (callback) {
        callback(arguments..., fork_error());
    } else {
        print_warning(fork_error().to_string());
    }
}

// Like make_shared, except that a forked child never destroys the object.
template <class Impl, class... Arguments>
std::shared_ptr<Impl> make_impl(Arguments&&... arguments) {
    return {new Impl(std::forward<Arguments>(arguments)...), [](Impl* impl) {
                if (!impl->runtime->is_inherited()) delete impl;
            }};
}

}  // namespace mortarmq::detail
