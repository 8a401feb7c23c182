#include "tools/programs/migrate/properties.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/json.h"
#include "core/base/text_input.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/common/program.h"
#include "tools/programs/migrate/java_security.h"
#include "tools/programs/migrate/kafka_handle.h"

namespace mortar::migrate {
namespace {

constexpr std::size_t PROPERTIES_BYTES_MAX = 1U << 20;

bool has_prefix(std::string_view text, std::initializer_list<std::string_view> prefixes) {
    return std::ranges::any_of(prefixes, [text](auto prefix) { return text.starts_with(prefix); });
}

// Java reads these files as ISO 8859-1, and other clients as UTF-8. Its accented letters are hardly ever valid UTF-8.
std::string as_utf8(std::string_view bytes) {
    if (cli::is_utf8(bytes)) return std::string(bytes);
    std::string text;
    for (const char c : bytes) {
        const auto code = static_cast<unsigned char>(c);
        if (code >= 0x80) text += static_cast<char>(0xC0 | code >> 6);
        text += static_cast<char>(code >= 0x80 ? 0x80 | (code & 0x3F) : code);
    }
    return text;
}

// Only Java gives a backslash a meaning, so the dialect decides what a password is.
bool is_java_line(const TextLine& line) {
    return has_prefix(line.text,
                      {"sasl.jaas.", "ssl.truststore.", "ssl.keystore.type", "ssl.keystore.key"}) ||
           line.text == "\\" || line.text.ends_with(",\\") || line.text.ends_with(", \\") ||
           (line.text.starts_with("bootstrap.servers") && line.text.find('\\') != line.text.npos);
}

// Anything else, such as a group or an isolation level, could change the source or the copy.
bool is_about_connecting(std::string_view name) {
    return has_prefix(
        name, {"bootstrap.servers", "metadata.broker.list", "security.", "ssl.", "sasl.",
               "enable.ssl.", "enable.sasl.", "socket.", "broker.", "api.version.", "client.id"});
}

bool is_continued(std::string_view line) {
    return (line.size() - (line.find_last_not_of('\\') + 1)) % 2 == 1;
}

// Nothing for an invalid \u escape.
std::optional<std::string> without_java_escapes(std::string_view text) {
    constexpr std::string_view LETTERS = "tnrf";
    constexpr std::string_view CONTROLS = "\t\n\r\f";
    constexpr std::size_t UNICODE_ESCAPE_BYTES = 6;
    std::string plain;
    while (!text.empty()) {
        std::size_t used = 0;
        while (used < text.size() && text.substr(used).starts_with("\\u"))
            used += UNICODE_ESCAPE_BYTES;
        if (used > 0) {
            // JSON has the same escape, with its surrogate pairs.
            const Result<JsonValue> decoded =
                parse_json(fmt::format("\"{}\"", text.substr(0, used)));
            if (!decoded.ok()) return std::nullopt;
            plain += decoded->text;
        } else if (text.size() > 1 && text[0] == '\\') {
            const std::size_t letter = LETTERS.find(text[1]);
            plain += letter == LETTERS.npos ? text[1] : CONTROLS[letter];
            used = 2;
        } else {
            plain += text[used++];
        }
        text.remove_prefix(used);
    }
    return plain;
}

struct ParsedProperties {
    Properties values;
    std::map<std::string, std::size_t>
        lone_names;  // with their lines; Java gives them an empty value
};

Result<ParsedProperties> parse_properties(const std::vector<TextLine>& lines, bool is_java) {
    ParsedProperties parsed;
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (has_prefix(lines[i].text, {"#", "!"})) continue;
        const std::size_t number = lines[i].number;
        const auto invalid = [number](std::string_view why) {
            return make_error(ErrorCode::INVALID_ARGUMENT, fmt::format("line {} {}", number, why));
        };
        std::string line(lines[i].text);
        while (is_java && is_continued(line)) {
            line.pop_back();
            if (i + 1 < lines.size() && lines[i + 1].number == lines[i].number + 1)
                line += lines[++i].text;
        }
        if (line.empty()) continue;
        const std::size_t name_end = std::min(line.find_first_of("=: \t\f"), line.size());
        if (name_end == 0) return invalid("is not NAME=VALUE");
        if (name_end == line.size()) parsed.lone_names[line] = number;
        std::string_view value = trim_blanks(std::string_view(line).substr(name_end));
        if (has_prefix(value, {"=", ":"})) value = trim_blanks(value.substr(1));
        const std::optional<std::string> plain =
            is_java ? without_java_escapes(value) : std::string(value);
        if (!plain) return invalid("has an invalid \\u escape");
        parsed.values[std::string(trim_blanks(std::string_view(line).substr(0, name_end)))] =
            *plain;
    }
    return parsed;
}

Result<ClientProperties> select_properties(std::string_view bytes) {
    const std::string text = as_utf8(MORTAR_TRY(decode_text(bytes)));
    const std::vector<TextLine> lines = MORTAR_TRY(nonblank_lines(text));
    const bool is_java = std::ranges::any_of(lines, is_java_line);
    auto [all, lone_names] = MORTAR_TRY(parse_properties(lines, is_java));
    // Only librdkafka has that property, and its programs refuse such a line. It may be the rest of the password.
    if (!lone_names.empty() && all.contains("sasl.password"))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          fmt::format("line {} is not NAME=VALUE", lone_names.begin()->second));
    MORTAR_TRY(translate_java_security(all));
    const auto protocol = all.find("security.protocol");
    if (protocol != all.end() && equals_ignoring_case(protocol->second.substr(0, 4), "sasl") &&
        all.contains("sasl.password") && !all.contains("sasl.mechanism") &&
        !all.contains("sasl.mechanisms"))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "sasl.mechanism is missing: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512");
    ClientProperties selected;
    for (const auto& [name, value] : all) {
        // Java and OpenSSL name cipher suites differently.
        const bool applies = is_about_connecting(name) && !(is_java && name == "ssl.cipher.suites");
        if (applies && MORTAR_TRY(KafkaHandle::knows_property(name, value))) {
            selected.used[name == "metadata.broker.list" ? "bootstrap.servers" : name] = value;
        } else {
            const auto lone = lone_names.find(name);
            selected.ignored.push_back(
                lone == lone_names.end() ? name : fmt::format("line {}", lone->second));
        }
    }
    return selected;
}

}  // namespace

Result<ClientProperties> read_client_properties(const std::string& path) {
    const std::string text = MORTAR_TRY(read_text_file(path, PROPERTIES_BYTES_MAX));
    Result<ClientProperties> selected = select_properties(text);
    if (selected.ok()) return selected;
    return make_error(ErrorCode::INVALID_ARGUMENT, path + ": " + selected.error().detail);
}

}  // namespace mortar::migrate
