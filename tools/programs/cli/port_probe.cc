#include "tools/programs/cli/port_probe.h"

#include <fmt/format.h>

#include <array>

#include "core/peer/peer_codec.h"

namespace mortar::cli {
namespace {

constexpr Duration GREETING_PATIENCE = seconds(3);
constexpr std::size_t REPLY_HEAD_BYTES = 8;
// ApiVersions of version 0, whose correlation id is "port", without a client id.
constexpr std::string_view KAFKA_GREETING{"\0\0\0\12\0\22\0\0port\0\0", 14};
constexpr std::string_view HTTP_GREETING = "HEAD / HTTP/1.0\r\n\r\n";

// The first bytes of the reply.
Result<std::string> greet(Fiber& fiber, const client::ClientEnv& env, const std::string& address,
                          ByteSpan greeting) {
    const MonoTime deadline = env.clock.now() + GREETING_PATIENCE;
    const std::unique_ptr<Conn> conn = MORTAR_TRY(env.net.connect(fiber, address, deadline));
    MORTAR_TRY(conn->write(fiber, {&greeting, 1}, deadline));
    std::array<std::byte, REPLY_HEAD_BYTES> head{};
    for (MutableByteSpan rest(head); !rest.empty();) {
        const std::size_t count = MORTAR_TRY(conn->read(fiber, rest, deadline));
        if (count == 0) return make_error(ErrorCode::CONNECTION_CLOSED);
        rest = rest.subspan(count);
    }
    return std::string(as_string_view(ByteSpan(head)));
}

}  // namespace

std::string explain_wrong_port(Fiber& fiber, const client::ClientEnv& env,
                               const std::string& address) {
    const auto explain = [&address](std::string_view kind, std::string_view usual_place) {
        return fmt::format(
            "{} is {}, but --addr needs a node's client port (listen_client), which is usually {}",
            address, kind, usual_place);
    };
    // First, because the other ports refuse a foreign greeting at once, and this one waits.
    const Result<std::string> http = greet(fiber, env, address, as_byte_span(HTTP_GREETING));
    if (http.ok() && http->starts_with("HTTP/"))
        return explain("an HTTP port, such as the admin or WebSocket port", "2 or 3 below it");
    const Result<std::string> kafka = greet(fiber, env, address, as_byte_span(KAFKA_GREETING));
    if (kafka.ok() && kafka->ends_with("port")) return explain("a Kafka port", "4 below it");
    const Result<std::string> peer = greet(fiber, env, address, peer::encode(peer::Hello{}));
    if (peer.ok() && (*peer)[peer::PEER_LENGTH_BYTES] == static_cast<char>(peer::Op::CHALLENGE))
        return explain("the peer port, which only other nodes use", "1 below it");
    return {};
}

}  // namespace mortar::cli
