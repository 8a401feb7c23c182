// ServerNet is the Net of one port of a broker. Its listeners accept TLS and, if allowed, plain connections, told apart by their
// first byte. The handshake happens in a connection's first read or write, so a slow client never delays accept.
// Invariant: its handshakes run one step at a time and take at most a third of the loop's time.
#pragma once

#include <algorithm>
#include <functional>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/mutex.h"
#include "io-real/tls/context.h"

namespace mortar::tls {

inline constexpr Duration HANDSHAKE_TIME_MAX = seconds(10);

struct PortPolicy {
    std::string name;  // for the log
    bool allows_plain = false;
    bool dials_tls = false;
    // If not empty, a TLS client must show a trusted certificate for one of these hosts.
    std::vector<std::string> client_hosts = {};
    bool accepts_other_hosts = false;  // the certificate need only be trusted
    // Sent to a plain client before it is closed.
    ByteVector plain_refusal = {};
    // If not null, TLS clients are asked for a certificate from the context's client authorities, and this maps its subject.
    std::function<Result<std::string>(const std::string& subject)> user_of_subject = nullptr;
    bool requires_certificate = false;  // with user_of_subject
};

class ServerNet final : public Net {
  public:
    // context is read for each new connection, so assigning to it rotates the certificates. Both it and env outlive the connections.
    ServerNet(const Env& env, const std::shared_ptr<const Context>& context, PortPolicy policy)
        : env_(env), context_(context), policy_(std::move(policy)) {}

    Result<std::unique_ptr<Listener>> listen(const std::string& address) override;
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override;
    // Adds to the policy's client_hosts.
    void allow_client_host(const std::string& host) {
        if (std::ranges::count(policy_.client_hosts, host) == 0)
            policy_.client_hosts.push_back(host);
    }

  private:
    class AcceptedConn;
    class PortListener;

    Result<void> run_paced(Fiber& fiber, const std::function<void()>& step, MonoTime deadline);
    void report_refusal(const std::string& peer, const Error& error);

    Env env_;
    const std::shared_ptr<const Context>& context_;
    PortPolicy policy_;
    Mutex turn_;
    MonoTime next_step_at_;
    MonoTime next_report_at_;
    std::uint64_t unreported_count_ = 0;
};

}  // namespace mortar::tls
