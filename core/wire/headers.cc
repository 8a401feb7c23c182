#include "core/wire/headers.h"

#include "core/base/utf8.h"

namespace mortar::wire {
namespace {

constexpr std::size_t HEADER_FIXED_BYTES = 3;

Error bad_header(std::size_t index, const std::string& why) {
    return make_error(ErrorCode::INVALID_HEADERS,
                      "header " + std::to_string(index + 1) + " " + why);
}

Result<void> check_header_name(std::size_t index, std::string_view name) {
    if (name.empty()) return bad_header(index, "has an empty name");
    if (name.size() > UINT8_MAX) return bad_header(index, "has a name of more than 255 bytes");
    while (!name.empty()) {
        std::uint32_t code_point = 0;
        if (!take_code_point(name, code_point))
            return bad_header(index, "has a name that is not UTF-8");
        if (code_point < 0x20 || (code_point >= 0x7F && code_point <= 0x9F))
            return bad_header(index, "has a control character in its name");
    }
    return {};
}

Result<void> check_header_bytes(std::size_t headers_bytes, std::size_t value_bytes) {
    const auto too_large = [](const char* what, std::size_t bytes, std::size_t bytes_max) {
        return make_error(
            ErrorCode::INVALID_HEADERS,
            what + std::to_string(bytes) + " bytes, and the limit is " + std::to_string(bytes_max));
    };
    if (headers_bytes > MAX_HEADERS_LEN)
        return too_large("the headers take ", headers_bytes, MAX_HEADERS_LEN);
    if (headers_bytes > 0 && headers_bytes + value_bytes > MAX_VALUE_LEN)
        return too_large("the value and headers take ", headers_bytes + value_bytes, MAX_VALUE_LEN);
    return {};
}

template <class Visit>
Result<void> for_each_header(ByteSpan encoded, const Visit& visit) {
    ByteReader reader(encoded);
    for (std::size_t index = 0; reader.remaining() > 0; ++index) {
        const std::string_view name = as_string_view(reader.bytes(reader.u8()));
        const std::string_view value = as_string_view(reader.bytes(reader.u16()));
        if (reader.failed()) return bad_header(index, "extends beyond headers_len");
        MORTAR_TRY(check_header_name(index, name));
        visit(name, value);
    }
    return {};
}

}  // namespace

Result<void> check_headers(ByteSpan encoded, std::size_t value_bytes) {
    MORTAR_TRY(check_header_bytes(encoded.size(), value_bytes));
    return for_each_header(encoded, [](std::string_view, std::string_view) {});
}

Result<ByteVector> encode_headers(std::span<const Header> headers, std::size_t value_bytes) {
    std::size_t bytes = 0;
    for (std::size_t index = 0; index < headers.size(); ++index) {
        MORTAR_TRY(check_header_name(index, headers[index].name));
        bytes += HEADER_FIXED_BYTES + headers[index].name.size() + headers[index].value.size();
    }
    MORTAR_TRY(check_header_bytes(bytes, value_bytes));
    ByteVector encoded;
    encoded.reserve(bytes);
    ByteWriter writer(encoded);
    for (const Header& header : headers) {
        writer.u8(static_cast<std::uint8_t>(header.name.size()));
        writer.bytes(as_byte_span(header.name));
        writer.u16(static_cast<std::uint16_t>(header.value.size()));
        writer.bytes(as_byte_span(header.value));
    }
    return encoded;
}

Result<std::vector<Header>> decode_headers(ByteSpan encoded) {
    std::vector<Header> headers;
    MORTAR_TRY(for_each_header(encoded, [&headers](std::string_view name, std::string_view value) {
        headers.push_back({std::string(name), std::string(value)});
    }));
    return headers;
}

}  // namespace mortar::wire
