// What a Client consists of, and the order in which it closes.
#pragma once

#include "io-real/client/publisher.h"
#include "io-real/client/runtime.h"

namespace mortarmq {

struct Client::Impl : std::enable_shared_from_this<Client::Impl> {
    using Query =
        std::function<mortar::Result<void>(mortar::Fiber&, const mortar::client::QueryContext&)>;

    explicit Impl(std::shared_ptr<detail::Runtime> loop)
        : runtime(std::move(loop)), publisher(*runtime) {}

    // Runs an administrative call.
    Result<void> query(const Query& body);
    // False if the client is closing.
    bool add(const std::shared_ptr<detail::Participant>& participant);
    std::vector<std::shared_ptr<detail::Participant>> participants();
    void close(bool has_failed);

    const std::shared_ptr<detail::Runtime> runtime;
    detail::Publisher publisher;
    const int uncaught_at_start = std::uncaught_exceptions();

  private:
    std::mutex mutex_;
    std::condition_variable closed_;
    std::vector<std::weak_ptr<detail::Participant>> participants_;
    bool is_closing_ = false;
    bool is_closed_ = false;
};

}  // namespace mortarmq
