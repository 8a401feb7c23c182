// Parses the host:port addresses of a configuration.
#include <algorithm>
#include <charconv>

#include "core/node/config.h"

namespace mortar {
namespace {

constexpr std::size_t HOST_BYTES_MAX = 253;
constexpr std::size_t SHOWN_ADDRESS_BYTES_MAX = 120;

}  // namespace

Result<ListenAddress> parse_address(std::string_view address) {
    const auto bad = [address](std::string_view why) {
        return make_error(
            ErrorCode::ADDRESS_INVALID,
            std::string(address.substr(0, SHOWN_ADDRESS_BYTES_MAX)) + ": " + std::string(why));
    };
    const std::size_t colon = address.rfind(':');
    if (colon == std::string_view::npos) return bad("no port");
    std::string_view host = address.substr(0, colon);
    const std::string_view digits = address.substr(colon + 1);
    ListenAddress result;
    const auto [end, error] =
        std::from_chars(digits.data(), digits.data() + digits.size(), result.port);
    if (digits.empty() || error != std::errc{} || end != digits.data() + digits.size()) {
        return bad("the port is not a number 0..65535");
    }
    const bool is_v6 = host.size() > 2 && host.front() == '[' && host.back() == ']';
    if (is_v6) host = host.substr(1, host.size() - 2);
    if (host.empty() || host.size() > HOST_BYTES_MAX) return bad("no host");
    const auto is_host_letter = [is_v6](char c) {
        const bool is_hex =
            (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
        if (is_v6) return is_hex || c == ':' || c == '.';
        return is_hex || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' || c == '-' ||
               c == '_';
    };
    if (!std::all_of(host.begin(), host.end(), is_host_letter)) return bad("not a host");
    result.host = std::string(host);
    return result;
}

bool is_loopback_host(std::string_view host) {
    if (host == "localhost" || host == "::1") return true;
    const auto is_v4_letter = [](char c) { return (c >= '0' && c <= '9') || c == '.'; };
    return host.starts_with("127.") && std::all_of(host.begin(), host.end(), is_v4_letter);
}

bool is_wildcard_host(std::string_view host) {
    return host == "0.0.0.0" || host == "::";
}

}  // namespace mortar
