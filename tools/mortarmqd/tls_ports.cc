#include "tools/mortarmqd/tls_ports.h"

#include <utility>

#include "core/wire/codec.h"

namespace mortar {
namespace {

ByteVector client_refusal() {
    ByteVector frame;
    // Every released client gives up on this code and shows its text.
    wire::encode_err(frame, ErrorCode::AUTH_FAILED, static_cast<std::uint8_t>(wire::Op::CONNECT),
                     "this port requires TLS: turn it on in the client");
    return frame;
}

ByteVector http_refusal() {
    const std::string body =
        "this port requires TLS: use https:// or wss://, or mortarmq --ca-file FILE\n";
    const std::string response =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: "
        "close\r\nContent-Length: " +
        std::to_string(body.size()) + "\r\n\r\n" + body;
    const ByteSpan bytes = as_byte_span(response);
    return {bytes.begin(), bytes.end()};
}

std::vector<std::string> peer_hosts(const Config& config, bool own) {
    std::vector<std::string> hosts;
    for (const PeerConfig& peer : config.peers) {
        if ((peer.node_id == config.node_id) == own)
            hosts.push_back(parse_address(peer.addr).value().host);
    }
    return hosts;
}

}  // namespace

Result<std::shared_ptr<const tls::Context>> load_tls_context(const Config& config) {
    if (config.tls_cert_file.empty()) return std::shared_ptr<const tls::Context>();
    Result<std::shared_ptr<const tls::Context>> context =
        tls::Context::load({config.tls_ca_file, config.tls_cert_file, config.tls_key_file});
    if (!context.ok()) return make_error(ErrorCode::INVALID_CONFIG, context.error().detail);
    const std::string host = peer_hosts(config, true).at(0);
    if (config.peers.size() > 1 && config.tls_peer != "off" && !(*context)->names(host)) {
        return make_error(ErrorCode::INVALID_CONFIG, config.tls_cert_file +
                                                         ": the certificate does not name " + host +
                                                         ", which is this node's host in peers");
    }
    return context;
}

void TlsPorts::install(BrokerOptions& options) {
    if (context_ == nullptr) return;
    const Config& config = options.config;
    options.nets.client =
        add(config.tls_client, {.name = "client", .plain_refusal = client_refusal()});
    options.nets.websocket = add(config.tls_ws, {.name = "ws", .plain_refusal = http_refusal()});
    options.nets.admin = add(config.tls_admin, {.name = "admin", .plain_refusal = http_refusal()});
    options.nets.peer =
        add(config.tls_peer, {.name = "peer", .client_hosts = peer_hosts(config, false)});
    options.tls_expires_unix_s = [this] { return context_->expires_unix_s(); };
}

Net* TlsPorts::add(const std::string& mode, tls::PortPolicy policy) {
    if (mode == "off") return nullptr;
    policy.allows_plain = mode == "allow" || mode == "prefer";
    policy.dials_tls = mode != "allow";
    return nets_.emplace_back(std::make_unique<tls::ServerNet>(env_, context_, std::move(policy)))
        .get();
}

}  // namespace mortar
