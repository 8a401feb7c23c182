#include "tools/programs/cli/output.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <optional>

#include "io-real/threads.h"

namespace mortar::cli {

struct Output::Shared {
    std::shared_ptr<Inbox> inbox;
    Event written;              // the loop's
    MonoTime deadline = NEVER;  // the loop's

    std::mutex mutex;  // for what follows
    std::condition_variable changed;
    std::optional<std::string> text;  // to write
    std::optional<Result<void>> result;
    bool is_ended = false;

    static Result<void> write_all(const std::string& text) {
        std::size_t done = 0;
        while (done < text.size()) {
            const ssize_t count = ::write(STDOUT_FILENO, text.data() + done, text.size() - done);
            if (count < 0 && errno == EINTR) continue;
            if (count < 0 && errno == EAGAIN) {
                // Another program made the terminal that we share non-blocking.
                pollfd room{STDOUT_FILENO, POLLOUT, 0};
                (void)::poll(&room, 1, -1);
                continue;
            }
            if (count < 0) return make_error(ErrorCode::IO_ERROR, std::strerror(errno));
            done += static_cast<std::size_t>(count);
        }
        return {};
    }

    static void work(const std::shared_ptr<Shared>& shared) {
        while (true) {
            std::string text;
            {
                std::unique_lock lock(shared->mutex);
                shared->changed.wait(lock, [&] { return shared->text || shared->is_ended; });
                if (!shared->text) return;
                text = std::move(*shared->text);
                shared->text.reset();
            }
            Result<void> result = write_all(text);
            {
                const std::lock_guard lock(shared->mutex);
                shared->result = std::move(result);
            }
            shared->inbox->post([shared] { shared->written.notify_all(); });
        }
    }
};

Output::Output(RealScheduler& loop) : shared_(std::make_shared<Shared>()) {
    shared_->inbox = loop.inbox();
    start_thread("output", [shared = shared_] { Shared::work(shared); }).detach();
}

Output::~Output() {
    const std::lock_guard lock(shared_->mutex);
    shared_->is_ended = true;
    shared_->changed.notify_all();
}

void Output::give_up_at(MonoTime deadline) {
    shared_->deadline = deadline;
    shared_->written.notify_all();
}

Result<void> Output::write(Fiber& fiber, std::string text) {
    {
        const std::lock_guard lock(shared_->mutex);
        shared_->text = std::move(text);
        shared_->result.reset();
        shared_->changed.notify_all();
    }
    while (true) {
        {
            const std::lock_guard lock(shared_->mutex);
            if (shared_->result) return std::move(*shared_->result);
        }
        const Result<void> waited = shared_->written.wait(fiber, shared_->deadline);
        if (waited.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::TIMED_OUT, "nobody reads it");
        MORTAR_TRY(waited);
    }
}

}  // namespace mortar::cli
