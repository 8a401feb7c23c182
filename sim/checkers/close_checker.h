// CloseChecker: the part of 28 that judges clients which are closed at any moment.
// Closing ends by its deadline and leaves nothing behind, and each accepted message gets one result, whose outcome is true.
#pragma once

#include "core/client/producer.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class CloseChecker final : public Checker {
  public:
    CloseChecker(Violations& violations, const Clock& clock)
        : Checker(28, violations), clock_(clock) {}

    // A message is known by the digest of its payload, which is unique.
    void on_call(std::uint64_t digest) { messages_.try_emplace(digest); }
    void on_returned(std::uint64_t digest, const Result<void>& accepted);
    void on_result(std::uint64_t digest, const Result<client::Published>& result);
    void on_closed(MonoTime deadline);
    void on_leftovers(std::size_t fiber_count, std::size_t connection_count);

    void on_pub(const PubRequest& request) override;
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_pub_error(const PubRequest& request, std::uint16_t code) override;

  private:
    struct Message {
        std::uint64_t unrefused_count = 0;  // PUBs that may have stored it
        std::optional<Sequence> confirmed;
        std::optional<Error> denial;  // the application was told that it is not stored
    };

    void on_failed(Message& message, const Error& error);
    void judge_denial(const Message& message);

    const Clock& clock_;
    std::map<std::uint64_t, Message> messages_;
    std::set<std::uint64_t> awaited_;  // accepted, and without a result
};

}  // namespace mortar::sim
