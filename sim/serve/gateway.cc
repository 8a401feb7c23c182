#include "sim/serve/gateway.h"

#include <sys/socket.h>

#include <array>

#include "core/fiber/deadline.h"
#include "sim/base/broker_node.h"

namespace mortar::sim {
namespace {

constexpr std::size_t RELAY_BUFFER_BYTES = std::size_t{64} << 10;
constexpr Duration RELAY_CONNECT_TIMEOUT = seconds(5);
constexpr int ACCEPTS_AT_ONCE_MAX = 64;

}  // namespace

struct Gateway::Relay {
    Relay(realsim::Poller& poller, int accepted) : descriptor(accepted), socket(poller, accepted) {}

    int descriptor;  // owned by the socket
    realsim::Socket socket;
    std::unique_ptr<Conn> conn;
    bool is_client_gone = false;
    std::array<std::byte, RELAY_BUFFER_BYTES> to_broker{};
    std::array<std::byte, RELAY_BUFFER_BYTES> to_client{};
};

Gateway::Gateway(SimNode& node, const ServedPorts& ports) : node_(node) {
    const std::vector<std::string> brokers = client_addresses(ports.native.size());
    for (std::size_t i = 0; i < ports.native.size(); ++i)
        routes_.emplace_back(ports.native[i].get(), brokers[i]);
    for (std::size_t i = 0; i < ports.kafka.size(); ++i)
        routes_.emplace_back(ports.kafka[i].get(), kafka_address(i, ports.kafka.size()));
}

void Gateway::accept_waiting() {
    for (const auto& route : routes_) {
        for (int i = 0; i < ACCEPTS_AT_ONCE_MAX; ++i) {
            const int accepted = route.first->accept();
            if (accepted < 0) break;
            node_.scheduler().spawn(
                "gateway.to_broker",
                [this, &route, relay = std::make_shared<Relay>(poller_, accepted)](Fiber& fiber) {
                    connect(fiber, relay, route.second);
                });
        }
    }
}

void Gateway::close() {
    for (const auto& route : routes_)
        route.first->close();
    if (node_.alive()) node_.kill();
}

void Gateway::connect(Fiber& fiber, const std::shared_ptr<Relay>& relay,
                      const std::string& broker) {
    Result<std::unique_ptr<Conn>> conn =
        node_.net().connect(fiber, broker, deadline_after(node_.clock(), RELAY_CONNECT_TIMEOUT));
    if (!conn.ok()) return;
    relay->conn = std::move(*conn);
    node_.scheduler().spawn("gateway.to_client",
                            [this, relay](Fiber& other) { carry_to_client(other, *relay); });
    carry_to_broker(fiber, *relay);
}

void Gateway::carry_to_broker(Fiber& fiber, Relay& relay) {
    while (true) {
        const Result<std::size_t> count = relay.socket.read(fiber, relay.to_broker);
        if (!count.ok()) return relay.conn->close();
        relay.is_client_gone = *count == 0;
        if (relay.is_client_gone) return relay.conn->shutdown_write();
        received_bytes_ += *count;
        const ByteSpan bytes = ByteSpan(relay.to_broker).first(*count);
        if (!relay.conn->write(fiber, std::span(&bytes, 1), NEVER).ok()) return;
    }
}

void Gateway::carry_to_client(Fiber& fiber, Relay& relay) {
    while (true) {
        const Result<std::size_t> count = relay.conn->read(fiber, relay.to_client, NEVER);
        if (count.ok() && *count == 0) return relay.socket.end_writing();
        if (count.ok() && relay.is_client_gone)
            late_reads_us_.insert((node_.world().now() - MonoTime{}).to_us());
        if (!count.ok() || !relay.socket.write(fiber, ByteSpan(relay.to_client).first(*count)).ok())
            break;
    }
    // Ends the other fiber too, wherever it waits.
    relay.conn->close();
    ::shutdown(relay.descriptor, SHUT_RDWR);
}

}  // namespace mortar::sim
