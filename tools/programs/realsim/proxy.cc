#include "tools/programs/realsim/proxy.h"

#include <array>

#include "core/fiber/deadline.h"
#include "sim/base/broker_node.h"

namespace mortar::realsim {
namespace {

constexpr std::size_t BUFFER_BYTES = 16 * 1024;
constexpr Duration CONNECT_PATIENCE = seconds(5);

}  // namespace

struct Proxy::Relay {
    Relay(Proxy& of, std::unique_ptr<Conn> to_network, std::shared_ptr<Socket> to_process,
          bool is_of_client)
        : proxy(of), conn(std::move(to_network)), socket(std::move(to_process)) {
        if (!is_of_client) return;
        id = proxy.clients_.broker_of.size() + 1;
        proxy.clients_.broker_of.emplace(id, proxy.index_);
        proxy.clients_.view.broker_of.emplace(id, id);
        proxy.relays_.emplace(id, this);
    }
    ~Relay() {
        if (id == 0) return;
        proxy.relays_.erase(id);
        proxy.clients_.tap.on_end(id);
    }
    Relay(const Relay&) = delete;
    Relay& operator=(const Relay&) = delete;

    Proxy& proxy;
    std::unique_ptr<Conn> conn;
    std::shared_ptr<Socket> socket;
    sim::ConnId id = 0;  // 0: between brokers, nobody listens
    std::array<std::byte, BUFFER_BYTES> inward;
    std::array<std::byte, BUFFER_BYTES> outward;
};

void Proxy::lead_to(std::string client_address, std::string peer_address) {
    client_address_ = std::move(client_address);
    peer_address_ = std::move(peer_address);
}

const std::string& Proxy::way_to(const sim::SimNode& other) {
    const std::string address = other.name() + ":" + std::to_string(sim::PEER_PORT);
    std::unique_ptr<Listener>& way = ways_[address];
    if (way == nullptr) way = std::make_unique<Listener>(poller_);
    return way->address();
}

void Proxy::open() {
    take_in("proxy.clients", sim::CLIENT_PORT, client_address_, true);
    take_in("proxy.peers", sim::PEER_PORT, peer_address_, false);
    for (const auto& [address, listener] : ways_)
        let_out(*listener, address);
}

void Proxy::take_in(const char* name, std::uint16_t port, const std::string& address,
                    bool is_client) {
    node_.scheduler().spawn(name, [this, port, address, is_client](Fiber& fiber) {
        const Result<std::unique_ptr<mortar::Listener>> listener =
            node_.net().listen("0.0.0.0:" + std::to_string(port));
        MORTAR_ASSERT(listener.ok());
        while (true) {
            Result<std::unique_ptr<Conn>> conn = (*listener)->accept(fiber);
            if (!conn.ok()) return;
            Result<std::unique_ptr<Socket>> socket = Socket::connect(fiber, poller_, address);
            // It does not listen yet: who knocked finds the connection closed.
            if (!socket.ok()) continue;
            carry(std::make_shared<Relay>(*this, std::move(*conn), std::move(*socket), is_client));
        }
    });
}

void Proxy::let_out(Listener& listener, const std::string& address) {
    node_.scheduler().spawn("proxy.ways", [this, &listener, address](Fiber& fiber) {
        while (true) {
            Result<std::unique_ptr<Socket>> accepted = listener.accept(fiber);
            if (!accepted.ok()) return;
            const std::shared_ptr<Socket> socket = std::move(*accepted);
            // One that cannot be reached must not keep the process from trying again.
            node_.scheduler().spawn("proxy.dial", [this, socket, address](Fiber& dialing) {
                const MonoTime deadline = deadline_after(node_.clock(), CONNECT_PATIENCE);
                Result<std::unique_ptr<Conn>> conn =
                    node_.net().connect(dialing, address, deadline);
                if (!conn.ok()) return;
                carry(std::make_shared<Relay>(*this, std::move(*conn), socket, false));
            });
        }
    });
}

void Proxy::carry(const std::shared_ptr<Relay>& relay) {
    node_.scheduler().spawn("proxy.inward", [relay](Fiber& fiber) { carry_in(fiber, *relay); });
    node_.scheduler().spawn("proxy.outward", [relay](Fiber& fiber) { carry_out(fiber, *relay); });
}

void Proxy::carry_in(Fiber& fiber, Relay& relay) {
    while (true) {
        const Result<std::size_t> count = relay.conn->read(fiber, relay.inward, NEVER);
        if (!count.ok() || *count == 0) break;
        const ByteSpan bytes = ByteSpan(relay.inward).first(*count);
        if (relay.id != 0) relay.proxy.clients_.tap.on_client_bytes(relay.id, bytes);
        if (!relay.socket->write(fiber, bytes).ok()) break;
    }
    relay.socket->end_writing();
}

void Proxy::carry_out(Fiber& fiber, Relay& relay) {
    bool is_heard = true;
    while (true) {
        const Result<std::size_t> count = relay.socket->read(fiber, relay.outward);
        if (!count.ok() || *count == 0) break;
        const ByteSpan bytes = ByteSpan(relay.outward).first(*count);
        if (relay.id != 0) relay.proxy.clients_.tap.on_broker_bytes(relay.id, bytes);
        // Whoever does not live any more is told all the same: the process has let go of it.
        is_heard = is_heard && relay.conn->write(fiber, std::span(&bytes, 1), NEVER).ok();
    }
    relay.conn->shutdown_write();
}

void Proxy::hear_last_words() {
    for (const auto& [id, relay] : relays_) {
        while (const std::size_t count = relay->socket->read_now(relay->outward))
            clients_.tap.on_broker_bytes(id, ByteSpan(relay->outward).first(count));
    }
}

}  // namespace mortar::realsim
