// progress_checker: the part of 13 that bounds how long the client library takes. Every call ends by its deadline, work resumes
// soon after an outage, and a large message crosses a narrow link on one connection.
// The application's node has no faults of its own, so its clock is true.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

class ProgressChecker final : public Checker {
  public:
    ProgressChecker(Violations& violations, const Clock& clock, std::string group)
        : Checker(13, violations), clock_(clock), group_(std::move(group)) {}

    void on_call_ended(const char* call, MonoTime deadline);
    // The payload of the message that is published next.
    void watch(std::uint64_t digest) { digest_ = digest; }
    // The watched message has arrived at the consumer.
    void on_resumed(MonoTime healed_at);
    void on_crossed(MonoTime started_at, std::uint64_t reconnect_count);

    void on_pub(const PubRequest& request) override;
    void on_pub_error(const PubRequest& request, std::uint16_t code) override;
    void on_sub(const wire::Sub& sub) override;
    void on_broker_down() override { disturbed_at_ = clock_.now(); }

  private:
    // A slow disk can cause a failover or a timeout without any injected fault.
    bool was_undisturbed_since(MonoTime time) const;

    const Clock& clock_;
    std::string group_;
    std::optional<std::uint64_t> digest_;
    MonoTime last_pub_at_;
    MonoTime last_sub_at_;
    MonoTime disturbed_at_;
};

}  // namespace mortar::sim
