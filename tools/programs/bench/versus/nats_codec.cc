#include "tools/programs/bench/versus/nats_codec.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

namespace mortar::bench::versus::nats {
namespace {

constexpr std::string_view LINE_END = "\r\n";
constexpr std::string_view HEADER_VERSION = "NATS/1.0";

void append(ByteVector& out, std::initializer_list<std::string_view> parts) {
    for (const std::string_view part : parts)
        ByteWriter(out).bytes(as_byte_span(part));
}

void append_pub_line(ByteVector& out, std::string_view subject, std::string_view reply_to,
                     std::size_t size) {
    append(out, {"PUB ", subject, " ", reply_to, reply_to.empty() ? "" : " ", std::to_string(size),
                 LINE_END});
}

bool parse_size(std::string_view text, std::uint32_t& size) {
    const auto [rest, error] = std::from_chars(text.begin(), text.end(), size);
    return error == std::errc() && rest == text.end();
}

// MSG subject sid [reply_to] size, or HMSG subject sid [reply_to] header_size size.
Result<Frame> decode_message(std::string_view line, std::string_view after) {
    std::array<std::string_view, 6> words;
    std::size_t count = 0;
    std::size_t at = 0;
    while (at < line.size() && count < words.size()) {
        const std::size_t end = std::min(line.find(' ', at), line.size());
        if (end > at) words[count++] = line.substr(at, end - at);
        at = end + 1;
    }
    const bool has_header = words[0] == "HMSG";
    const std::size_t count_min = has_header ? 5 : 4;
    std::uint32_t size = 0;
    std::uint32_t header_size = 0;
    if (at < line.size() || count < count_min || count > count_min + 1 ||
        !parse_size(words[count - 1], size) ||
        (has_header && !parse_size(words[count - 2], header_size)) || header_size > size)
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "NATS sent " + std::string(line));
    if (after.size() < size + LINE_END.size()) return Frame{};
    Frame frame{.kind = Frame::Kind::MSG,
                .size = line.size() + size + 2 * LINE_END.size(),
                .subject = words[1]};
    if (count > count_min) frame.reply_to = words[3];
    const std::string_view first_line =
        after.substr(0, after.substr(0, header_size).find(LINE_END));
    if (has_header && first_line.size() > HEADER_VERSION.size())
        frame.status = first_line.substr(HEADER_VERSION.size() + 1);
    frame.payload = after.substr(header_size, size - header_size);
    return frame;
}

}  // namespace

Result<Frame> decode(std::string_view input) {
    const std::size_t end = input.find(LINE_END);
    if (end == std::string_view::npos) return Frame{};
    const std::string_view line = input.substr(0, end);
    const std::size_t size = end + LINE_END.size();
    if (line.starts_with("MSG ") || line.starts_with("HMSG "))
        return decode_message(line, input.substr(size));
    if (line.starts_with("-ERR"))
        return make_error(ErrorCode::INTERNAL, "NATS sent " + std::string(line));
    if (line.starts_with("INFO "))
        return Frame{
            .kind = Frame::Kind::INFO, .size = size, .payload = line.substr(line.find(' ') + 1)};
    return Frame{.kind = line == "PING" ? Frame::Kind::PING : Frame::Kind::OTHER, .size = size};
}

void encode_connect(ByteVector& out, std::string_view inbox) {
    append(out, {R"(CONNECT {"verbose":false,"headers":true,"no_responders":true})", LINE_END,
                 "SUB ", inbox, ".* 1", LINE_END});
}

void encode_pong(ByteVector& out) {
    append(out, {"PONG", LINE_END});
}

void encode_pub(ByteVector& out, std::string_view subject, std::string_view reply_to,
                std::string_view payload) {
    append_pub_line(out, subject, reply_to, payload.size());
    append(out, {payload, LINE_END});
}

void encode_pub(ByteVector& out, std::string_view subject, std::string_view reply_to,
                ByteSpan filler, const Stamp& stamp) {
    append_pub_line(out, subject, reply_to, filler.size());
    append_value(out, filler, stamp);
    append(out, {LINE_END});
}

}  // namespace mortar::bench::versus::nats
