#include "core/web/websocket_key.h"

#include <boost/uuid/detail/sha1.hpp>

#include <array>
#include <cstdint>

namespace mortar::web {
namespace {

constexpr std::string_view SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
constexpr std::string_view BASE64 =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

}  // namespace

std::string accept_of_key(std::string_view key) {
    boost::uuids::detail::sha1 sha1;
    sha1.process_bytes(key.data(), key.size());
    sha1.process_bytes(SUFFIX.data(), SUFFIX.size());
    boost::uuids::detail::sha1::digest_type digest;
    sha1.get_digest(digest);
    // The digest is five 32-bit words before Boost 1.86 and 20 bytes since.
    static_assert(sizeof digest == 20);
    constexpr int ELEMENT_BITS = 8 * sizeof digest[0];
    // 160 bits are 26 times six, four more, and one letter of padding.
    std::string text;
    std::uint64_t bits = 0;
    int bit_count = 0;
    for (const auto element : digest) {
        bits = bits << ELEMENT_BITS | element;
        for (bit_count += ELEMENT_BITS; bit_count >= 6; bit_count -= 6)
            text.push_back(BASE64[(bits >> (bit_count - 6)) & 63]);
    }
    text.push_back(BASE64[(bits << (6 - bit_count)) & 63]);
    text.push_back('=');
    return text;
}

}  // namespace mortar::web
