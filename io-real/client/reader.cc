// The public TopicReader. A fiber fetches one response ahead, so that a timeout of `next` never discards a response on its way.
#include "core/client/outcome.h"
#include "io-real/client/client_impl.h"

namespace mortarmq {

using detail::to_public;
using mortar::Fiber;

struct TopicReader::Impl final : detail::Participant,
                                 std::enable_shared_from_this<TopicReader::Impl> {
    explicit Impl(std::shared_ptr<detail::Runtime> loop)
        : runtime(std::move(loop)), fetcher_(runtime->env().scheduler) {}

    mortar::Result<void> open(Fiber& fiber, const ReaderOptions& options,
                              mortar::MonoTime deadline);
    Result<std::optional<Message>> next(mortar::MonoTime deadline);
    void close();

    void stop_handing_out() override;
    void disconnect(Fiber& fiber, const detail::CloseDeadlines& deadlines,
                    bool has_failed) override;

    const std::shared_ptr<detail::Runtime> runtime;

  private:
    void fetch(Fiber& fiber, mortar::client::Reader& reader);
    bool wants_more();

    // The loop's. A waiting READ delays the responses behind it, so a reader has its own link.
    std::unique_ptr<mortar::client::Link> link_;
    mortar::Group fetcher_;
    mortar::Event emptied_;
    bool is_disconnected_ = false;

    std::mutex mutex_;  // for what follows
    std::condition_variable changed_;
    std::deque<Message> ready_;
    std::optional<mortar::Error> error_;
    bool is_at_end_ = false;
    bool is_closed_ = false;
};

mortar::Result<void> TopicReader::Impl::open(Fiber& fiber, const ReaderOptions& options,
                                             mortar::MonoTime deadline) {
    const mortar::client::StartPoint start =
        MORTAR_TRY(detail::to_core(options.start, options.partition));
    if (is_disconnected_) return detail::closed_error();
    link_ = std::make_unique<mortar::client::Link>(runtime->env(), runtime->link_options("reader"));
    link_->start();
    mortar::client::Reader reader = MORTAR_TRY(mortar::client::Reader::open(
        fiber, {runtime->env(), *link_, deadline}, options.topic, start, options.follow));
    if (is_disconnected_) return detail::closed_error();
    fetcher_.spawn("app.read",
                   [this, reader = std::move(reader)](Fiber& own) mutable { fetch(own, reader); });
    return {};
}

void TopicReader::Impl::fetch(Fiber& fiber, mortar::client::Reader& reader) {
    const mortar::client::QueryContext context{runtime->env(), *link_, mortar::NEVER};
    while (true) {
        mortar::Result<std::vector<mortar::client::Message>> messages =
            reader.read(fiber, context, mortar::milliseconds(mortar::wire::READ_WAIT_MS_MAX));
        while (!wants_more()) {
            if (!emptied_.wait(fiber).ok()) return;
        }
        const std::lock_guard lock(mutex_);
        changed_.notify_all();
        if (!messages.ok()) {
            error_ = messages.error();
            return;
        }
        for (mortar::client::Message& message : *messages)
            ready_.push_back(to_public(std::move(message)));
        is_at_end_ = reader.is_at_end();
        if (is_at_end_) return;
    }
}

bool TopicReader::Impl::wants_more() {
    const std::lock_guard lock(mutex_);
    return ready_.empty();
}

Result<std::optional<Message>> TopicReader::Impl::next(mortar::MonoTime deadline) {
    if (const Result<void> allowed = runtime->check_may_block(); !allowed.ok())
        return allowed.error();
    std::unique_lock lock(mutex_);
    runtime->wait(changed_, lock, deadline,
                  [this] { return is_closed_ || !ready_.empty() || error_ || is_at_end_; });
    if (is_closed_) return to_public(detail::closed_error());
    if (!ready_.empty()) {
        std::optional<Message> message = std::move(ready_.front());
        ready_.pop_front();
        if (ready_.empty())
            runtime->post([self = shared_from_this()] { self->emptied_.notify_all(); });
        return message;
    }
    if (error_) return to_public(*error_);
    if (is_at_end_) return std::optional<Message>();
    return to_public(mortar::client::after_attempts(
        mortar::make_error(mortar::ErrorCode::TIMED_OUT, "no message arrived in time"), false));
}

void TopicReader::Impl::stop_handing_out() {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    changed_.notify_all();
}

void TopicReader::Impl::disconnect(Fiber& fiber, const detail::CloseDeadlines&, bool) {
    is_disconnected_ = true;
    fetcher_.cancel_and_join(fiber);
    if (link_) link_->close(fiber);
}

// There is nothing to wait for, so this works from a callback too.
void TopicReader::Impl::close() {
    if (runtime->is_inherited()) return;
    stop_handing_out();
    runtime->post([self = shared_from_this()] {
        self->runtime->env().scheduler.spawn(
            "app.close", [self](Fiber& fiber) { self->disconnect(fiber, {}, false); });
    });
}

Result<TopicReader> Client::read(const ReaderOptions& options) {
    detail::Runtime& runtime = *impl_->runtime;
    if (const Result<void> allowed = runtime.check_may_block(); !allowed.ok())
        return allowed.error();
    const mortar::MonoTime deadline = runtime.deadline_after(runtime.options().admin_timeout);
    TopicReader reader(detail::make_impl<TopicReader::Impl>(impl_->runtime));
    if (!impl_->add(reader.impl_)) return to_public(detail::closed_error());
    const Result<void> opened =
        runtime.call([&](Fiber& fiber) { return reader.impl_->open(fiber, options, deadline); });
    if (!opened.ok()) return opened.error();
    return reader;
}

TopicReader::TopicReader(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
TopicReader::TopicReader(TopicReader&&) noexcept = default;
TopicReader& TopicReader::operator=(TopicReader&& other) noexcept {
    if (this != &other) {
        close();
        impl_ = std::move(other.impl_);
    }
    return *this;
}
TopicReader::~TopicReader() {
    close();
}

Result<std::optional<Message>> TopicReader::next(std::chrono::milliseconds timeout) {
    return impl_->next(impl_->runtime->deadline_after(timeout));
}

void TopicReader::close() {
    if (impl_ != nullptr) impl_->close();
}

}  // namespace mortarmq
