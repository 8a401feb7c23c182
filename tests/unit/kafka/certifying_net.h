// CertifyingNet stands in for TLS: each accepted connection has the identity that the test has set at that moment.
#pragma once

#include "core/env/net.h"

namespace mortar::testing {

struct ClientCertificates {
    ClientIdentity next;
    bool are_trusted = true;
};

class CertifyingNet final : public Net {
  public:
    CertifyingNet(Net& net, const ClientCertificates& certificates)
        : net_(net), certificates_(certificates) {}

    Result<std::unique_ptr<Listener>> listen(const std::string& address) override {
        return std::unique_ptr<Listener>(
            std::make_unique<Port>(MORTAR_TRY(net_.listen(address)), certificates_));
    }
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override {
        return net_.connect(fiber, address, deadline);
    }

  private:
    struct Accepted final : Conn {
        Accepted(std::unique_ptr<Conn> conn, const ClientCertificates& all)
            : inner(std::move(conn)), identity(all.next), certificates(all) {}

        Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override {
            return inner->read(fiber, into, deadline);
        }
        Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                       MonoTime deadline) override {
            return inner->write_some(fiber, parts, deadline);
        }
        Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts,
                           MonoTime deadline) override {
            return inner->write(fiber, parts, deadline);
        }
        void shutdown_write() override { inner->shutdown_write(); }
        void close() override { inner->close(); }
        std::string peer_address() const override { return inner->peer_address(); }
        Result<ClientIdentity> identify(Fiber&, MonoTime) override { return identity; }
        bool is_still_trusted() const override { return certificates.are_trusted; }

        std::unique_ptr<Conn> inner;
        ClientIdentity identity;
        const ClientCertificates& certificates;
    };

    struct Port final : Listener {
        Port(std::unique_ptr<Listener> listener, const ClientCertificates& all)
            : inner(std::move(listener)), certificates(all) {}

        Result<std::unique_ptr<Conn>> accept(Fiber& fiber) override {
            return std::unique_ptr<Conn>(
                std::make_unique<Accepted>(MORTAR_TRY(inner->accept(fiber)), certificates));
        }
        std::uint16_t port() const override { return inner->port(); }
        void close() override { inner->close(); }

        std::unique_ptr<Listener> inner;
        const ClientCertificates& certificates;
    };

    Net& net_;
    const ClientCertificates& certificates_;
};

}  // namespace mortar::testing
