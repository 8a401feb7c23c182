#include "io-real/tls/server_net.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "io-real/tls/client_authorities.h"
#include "io-real/tls/dialer.h"
#include "io-real/tls/stream.h"

namespace mortar::tls {
namespace {

// No client frame, peer frame or HTTP request begins with it.
constexpr std::byte HANDSHAKE_RECORD{0x16};
constexpr std::int64_t PAUSE_PER_STEP_TIME = 2;
constexpr Duration STEP_PAUSE_MAX = milliseconds(50);
constexpr Duration REFUSAL_REPORT_INTERVAL = seconds(1);
constexpr Duration REFUSAL_LINGER = seconds(1);
constexpr const char* NO_CERTIFICATE =
    "it sent no certificate: it has none, or none whose issuer is a trusted authority";

bool lacks_certificate(const Error& error) {
    const char* const reason =
        ERR_reason_error_string(ERR_PACK(ERR_LIB_SSL, 0, SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE));
    return reason != nullptr && error.detail.ends_with(reason);
}

}  // namespace

class ServerNet::AcceptedConn final : public Conn {
  public:
    AcceptedConn(ServerNet& net, std::unique_ptr<Conn> socket)
        : net_(net),
          socket_(std::move(socket)),
          open_by_(net.env_.clock.now() + HANDSHAKE_TIME_MAX) {}

    Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override {
        MORTAR_TRY(open_once(fiber, deadline));
        if (!first_byte_ || into.empty()) return current().read(fiber, into, deadline);
        into.front() = *first_byte_;
        first_byte_.reset();
        return 1;
    }
    Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                   MonoTime deadline) override {
        MORTAR_TRY(open_once(fiber, deadline));
        return current().write_some(fiber, parts, deadline);
    }
    Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts, MonoTime deadline) override {
        MORTAR_TRY(open_once(fiber, deadline));
        return current().write(fiber, parts, deadline);
    }
    void shutdown_write() override { (is_open_ ? current() : *socket_).shutdown_write(); }
    void close() override { current().close(); }
    std::string peer_address() const override { return socket_->peer_address(); }
    Result<ClientIdentity> identify(Fiber& fiber, MonoTime deadline) override {
        if (!net_.policy_.user_of_subject) return ClientIdentity{};
        MORTAR_TRY(open_once(fiber, deadline));
        if (stream_ == nullptr) return ClientIdentity{.why_no_user = "it did not use TLS"};
        if (verdict_.anchor.empty()) return ClientIdentity{.why_no_user = NO_CERTIFICATE};
        Result<std::string> user = net_.policy_.user_of_subject(verdict_.subject);
        if (user.ok()) return ClientIdentity{true, std::move(*user)};
        return ClientIdentity{true, std::nullopt,
                              "its certificate " + quoted_name(verdict_.subject) +
                                  " names no user: " + user.error().detail};
    }
    bool is_still_trusted() const override {
        return verdict_.anchor.empty() ||
               net_.context_->client_authorities()->has_anchor(verdict_.anchor);
    }

  private:
    Conn& current() const { return stream_ != nullptr ? *stream_ : *socket_; }

    // The reading and the writing fiber may both come here.
    Result<void> open_once(Fiber& fiber, MonoTime deadline) {
        if (is_open_) return {};
        const Mutex::Guard opening = MORTAR_TRY(opening_.lock(fiber, deadline));
        if (is_open_) return {};
        if (failure_) return *failure_;
        Result<void> opened = open(fiber, std::min(deadline, open_by_));
        is_open_ = opened.ok();
        if (is_open_) return {};
        failure_ = make_error(ErrorCode::CONNECTION_CLOSED, opened.error().detail);
        socket_->close();
        if (!opened.is(ErrorCode::CONNECTION_REFUSED)) return opened;
        net_.report_refusal(peer_address(), opened.error());
        return *failure_;
    }

    Result<void> open(Fiber& fiber, MonoTime deadline) {
        std::array<std::byte, 1> first{};
        if (MORTAR_TRY(socket_->read(fiber, first, deadline)) == 0)
            return make_error(ErrorCode::CONNECTION_CLOSED, "closed before the first byte");
        if (first.front() == HANDSHAKE_RECORD) return accept_tls(fiber, first, deadline);
        if (net_.policy_.allows_plain && !net_.policy_.requires_certificate) {
            first_byte_ = first.front();
            return {};
        }
        const ByteSpan refusal = net_.policy_.plain_refusal;
        if (!refusal.empty() && socket_->write(fiber, {&refusal, 1}, deadline).ok())
            linger(fiber, deadline);
        return make_error(ErrorCode::CONNECTION_REFUSED, "plain text on a port that requires TLS");
    }

    Result<void> accept_tls(Fiber& fiber, ByteSpan received, MonoTime deadline) {
        const std::vector<std::string>& hosts = net_.policy_.client_hosts;
        SslPointer ssl(SSL_new(net_.context_->get()));
        if (ssl == nullptr)
            return make_error(ErrorCode::CONNECTION_REFUSED, "TLS: " + take_reason());
        SSL_set_accept_state(ssl.get());
        if (!hosts.empty())
            SSL_set_verify(ssl.get(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
        if (net_.policy_.user_of_subject)
            net_.context_->client_authorities()->ask(ssl.get(), net_.policy_.requires_certificate,
                                                     verdict_);
        stream_ = std::make_unique<Stream>(socket_, std::move(ssl), received);
        Result<void> done = stream_->shake_hands(
            fiber, deadline, [&](Fiber& own, const std::function<void()>& step) {
                return net_.run_paced(own, step, deadline);
            });
        if (done.is(ErrorCode::CONNECTION_REFUSED)) linger(fiber, deadline);
        if (net_.policy_.user_of_subject) return judge_client(std::move(done));
        if (!done.ok() || hosts.empty()) return done;
        X509* const certificate = SSL_get0_peer_certificate(stream_->ssl());
        const auto is_named = [certificate](const std::string& host) {
            return is_valid_for(certificate, host);
        };
        if (certificate != nullptr &&
            (net_.policy_.accepts_other_hosts || std::ranges::any_of(hosts, is_named)))
            return {};
        return make_error(ErrorCode::CONNECTION_REFUSED,
                          "TLS: the certificate of the peer names no other node of this cluster");
    }

    Result<void> judge_client(Result<void> handshake) const {
        const auto refuse = [](const std::string& why) {
            return make_error(ErrorCode::CONNECTION_REFUSED, "TLS: " + why);
        };
        if (!verdict_.refusal.empty()) return refuse(verdict_.refusal);
        if (!handshake.ok() && lacks_certificate(handshake.error()))
            return refuse(std::string("the client is refused, because ") + NO_CERTIFICATE);
        if (!handshake.ok() || is_still_trusted()) return handshake;
        return refuse("the client certificate " + quoted_name(verdict_.subject) +
                      " is refused: its authority was removed during the handshake");
    }

    // Closing with unread bytes would reset the connection before the client has read why.
    void linger(Fiber& fiber, MonoTime deadline) {
        socket_->shutdown_write();
        deadline = std::min(deadline, net_.env_.clock.now() + REFUSAL_LINGER);
        std::array<std::byte, 1024> dropped{};
        while (net_.env_.clock.now() < deadline) {
            const Result<std::size_t> count = socket_->read(fiber, dropped, deadline);
            if (!count.ok() || *count == 0) return;
        }
    }

    ServerNet& net_;
    std::shared_ptr<Conn> socket_;
    ClientVerdict verdict_;
    std::unique_ptr<Stream> stream_;
    MonoTime open_by_;
    Mutex opening_;
    bool is_open_ = false;
    std::optional<Error> failure_;
    std::optional<std::byte> first_byte_;  // of a plain connection, until it is read
};

class ServerNet::PortListener final : public Listener {
  public:
    PortListener(ServerNet& net, std::unique_ptr<Listener> inner)
        : net_(net), inner_(std::move(inner)) {}

    Result<std::unique_ptr<Conn>> accept(Fiber& fiber) override {
        return std::unique_ptr<Conn>(
            std::make_unique<AcceptedConn>(net_, MORTAR_TRY(inner_->accept(fiber))));
    }
    std::uint16_t port() const override { return inner_->port(); }
    void close() override { inner_->close(); }

  private:
    ServerNet& net_;
    std::unique_ptr<Listener> inner_;
};

Result<std::unique_ptr<Listener>> ServerNet::listen(const std::string& address) {
    return std::unique_ptr<Listener>(
        std::make_unique<PortListener>(*this, MORTAR_TRY(env_.net.listen(address))));
}

Result<std::unique_ptr<Conn>> ServerNet::connect(Fiber& fiber, const std::string& address,
                                                 MonoTime deadline) {
    if (!policy_.dials_tls) return env_.net.connect(fiber, address, deadline);
    return Dialer(env_.net, context_).connect(fiber, address, deadline);
}

Result<void> ServerNet::run_paced(Fiber& fiber, const std::function<void()>& step,
                                  MonoTime deadline) {
    const Mutex::Guard turn = MORTAR_TRY(turn_.lock(fiber, deadline));
    if (next_step_at_ > env_.clock.now())
        MORTAR_TRY(env_.scheduler.sleep_until(fiber, next_step_at_));
    const MonoTime began = env_.clock.now();
    step();
    const MonoTime now = env_.clock.now();
    // The cap is for a process that was descheduled during the step.
    next_step_at_ = now + std::min((now - began) * PAUSE_PER_STEP_TIME, STEP_PAUSE_MAX);
    return {};
}

void ServerNet::report_refusal(const std::string& peer, const Error& error) {
    const MonoTime now = env_.clock.now();
    if (now < next_report_at_) {
        ++unreported_count_;
        return;
    }
    next_report_at_ = now + REFUSAL_REPORT_INTERVAL;
    env_.log.warn("tls_refused",
                  {{"port", policy_.name},
                   {"addr", peer},
                   {"reason", error.detail},
                   {"not_logged", std::to_string(std::exchange(unreported_count_, 0))}});
}

}  // namespace mortar::tls
