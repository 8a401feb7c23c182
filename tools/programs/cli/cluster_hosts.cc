#include "tools/programs/cli/cluster_hosts.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "core/node/config.h"

namespace mortar::cli {
namespace {

constexpr std::uint16_t NODE_PORT_DEFAULT = 7188;
constexpr std::uint16_t NODE_PORT_MIN = 1024;  // the broker runs without privileges
constexpr std::size_t DNS_NAME_BYTES_MAX = 253;
constexpr std::size_t DNS_LABEL_BYTES_MAX = 63;
constexpr const char* NOT_UNICAST = "other nodes cannot connect to a wildcard or multicast address";

Error bad_host(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

Result<std::uint16_t> parse_node_port(std::string_view text, NodePort last_port) {
    const int port_max = UINT16_MAX - static_cast<int>(last_port);
    std::uint16_t port = 0;
    const auto [stopped, failure] = std::from_chars(text.begin(), text.end(), port);
    if (failure == std::errc() && stopped == text.end() && port >= NODE_PORT_MIN &&
        port <= port_max)
        return port;
    return bad_host(
        fmt::format("the port must be a number from {} to {}", NODE_PORT_MIN, port_max));
}

Result<ClusterHost> parse_ipv6_host(const std::string& text) {
    in6_addr address{};
    if (::inet_pton(AF_INET6, text.c_str(), &address) != 1)
        return bad_host("it is not an IPv6 address; with a port, write [2001:db8::1]:7188");
    if (IN6_IS_ADDR_UNSPECIFIED(&address) || IN6_IS_ADDR_MULTICAST(&address))
        return bad_host(NOT_UNICAST);
    if (IN6_IS_ADDR_LINKLOCAL(&address)) return bad_host("link-local addresses are not supported");
    if (IN6_IS_ADDR_V4MAPPED(&address)) return bad_host("write it as an IPv4 address");
    std::array<char, INET6_ADDRSTRLEN> canonical{};
    ::inet_ntop(AF_INET6, &address, canonical.data(), canonical.size());
    return ClusterHost{.host = canonical.data(), .is_loopback = IN6_IS_ADDR_LOOPBACK(&address)};
}

Result<ClusterHost> parse_host_name(std::string name) {
    if (name.empty()) return bad_host("the host is empty");
    if (name.size() > DNS_NAME_BYTES_MAX)
        return bad_host(fmt::format("a name has at most {} characters", DNS_NAME_BYTES_MAX));
    for (char& c : name)
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    if (name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") != std::string::npos)
        return bad_host("a name can contain only ASCII letters, digits, '-', '_' and '.'");
    std::string_view label;
    for (std::size_t start = 0; start <= name.size(); start += label.size() + 1) {
        label = std::string_view(name).substr(start, name.find('.', start) - start);
        if (label.empty() || label.size() > DNS_LABEL_BYTES_MAX || label.starts_with('-') ||
            label.ends_with('-')) {
            return bad_host(fmt::format(
                "each part between dots must have 1 to {} characters, and no '-' at either end",
                DNS_LABEL_BYTES_MAX));
        }
    }
    // The resolver would read 10.1 or 0x7f000001 as an address, but certificate checks would not.
    in_addr ignored{};
    if (label.find_first_not_of("0123456789") == std::string_view::npos ||
        ::inet_aton(name.c_str(), &ignored) != 0)
        return bad_host("an IPv4 address has four numbers from 0 to 255, without leading zeros");
    return ClusterHost{.host = name, .is_loopback = name == "localhost"};
}

Result<ClusterHost> parse_ipv4_or_name(const std::string& text) {
    in_addr address{};
    if (::inet_pton(AF_INET, text.c_str(), &address) != 1) return parse_host_name(text);
    const std::uint32_t number = ntohl(address.s_addr);
    if (number == INADDR_ANY || number == INADDR_BROADCAST || IN_MULTICAST(number))
        return bad_host(NOT_UNICAST);
    return ClusterHost{.host = text, .is_loopback = number >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET};
}

Result<ClusterHost> parse_cluster_host(const std::string& text, NodePort last_port) {
    if (text.find("://") != std::string::npos)
        return bad_host("write HOST or HOST:PORT, not a URL");
    std::string host = text;
    std::string rest;  // empty, or :PORT
    const bool is_ipv6 = text.starts_with('[') || std::ranges::count(text, ':') > 1;
    if (text.starts_with('[')) {
        const std::size_t close = text.find(']');
        if (close != std::string::npos) rest = text.substr(close + 1);
        if (close == std::string::npos || (!rest.empty() && !rest.starts_with(':')))
            return bad_host("write an IPv6 address as [2001:db8::1] or [2001:db8::1]:7188");
        host = text.substr(1, close - 1);
    } else if (const std::size_t colon = text.find(':'); !is_ipv6 && colon != std::string::npos) {
        host = text.substr(0, colon);
        rest = text.substr(colon);
    }
    ClusterHost parsed = MORTAR_TRY(is_ipv6 ? parse_ipv6_host(host) : parse_ipv4_or_name(host));
    parsed.client_port = NODE_PORT_DEFAULT;
    if (!rest.empty()) parsed.client_port = MORTAR_TRY(parse_node_port(rest.substr(1), last_port));
    return parsed;
}

bool is_same_host(const ClusterHost& a, const ClusterHost& b) {
    const auto is_alias = [](const ClusterHost& name, const ClusterHost& address) {
        return name.host == "localhost" && (address.host == "127.0.0.1" || address.host == "::1");
    };
    return a.host == b.host || is_alias(a, b) || is_alias(b, a);
}

// Empty if the two nodes can be in one cluster.
std::string host_conflict(const ClusterHost& a, const ClusterHost& b, NodePort last_port) {
    if (a.is_loopback != b.is_loopback)
        return "cannot reach each other: use loopback addresses for all nodes or for none";
    const int last_offset = static_cast<int>(last_port);
    if (!is_same_host(a, b) || std::abs(a.client_port - b.client_port) > last_offset) return {};
    return fmt::format(
        "are the same host with overlapping ports: a node needs its client port and the next "
        "{}, so give nodes on one host ports such as 7188, 7198 and 7208",
        last_offset);
}

}  // namespace

std::string ClusterHost::bracketed_host() const {
    return host.find(':') == std::string::npos ? host : "[" + host + "]";
}

std::string ClusterHost::address(NodePort port) const {
    return fmt::format("{}:{}", bracketed_host(), client_port + static_cast<int>(port));
}

std::string ClusterHost::listen_address(NodePort port) const {
    if (is_loopback) return address(port);
    const char* const wildcard = host.find(':') == std::string::npos ? "0.0.0.0" : "::";
    return ClusterHost{wildcard, client_port}.address(port);
}

Result<ClusterHost> parse_further_host(const std::string& argument, NodePort last_port) {
    Result<ClusterHost> host = parse_cluster_host(argument, last_port);
    if (host.ok()) return host;
    return bad_host(fmt::format("invalid host '{}': {}", argument, host.error().detail));
}

Result<std::vector<ClusterHost>> parse_cluster_hosts(const std::vector<std::string>& arguments,
                                                     NodePort last_port) {
    if (arguments.size() < CLUSTER_NODE_COUNT_MIN || !is_cluster_size(arguments.size())) {
        return bad_host(fmt::format("a cluster needs 3 or 5 hosts, not {}", arguments.size()));
    }
    std::vector<ClusterHost> hosts;
    for (const std::string& argument : arguments) {
        const ClusterHost host = MORTAR_TRY(parse_further_host(argument, last_port));
        for (std::size_t i = 0; i < hosts.size(); ++i) {
            const std::string conflict = host_conflict(hosts[i], host, last_port);
            if (!conflict.empty())
                return bad_host(fmt::format("'{}' and '{}' {}", arguments[i], argument, conflict));
        }
        hosts.push_back(host);
    }
    return hosts;
}

}  // namespace mortar::cli
