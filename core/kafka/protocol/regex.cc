#include "core/kafka/protocol/regex.h"

#include <re2/re2.h>

#include <algorithm>

namespace mortar::kafka {
namespace {

constexpr std::int64_t REGEX_MEMORY_BYTES_MAX = 1 << 20;
// RE2 expands each while it parses, before its own limit applies.
constexpr std::size_t UNICODE_CLASS_COUNT_MAX = 32;

std::size_t unicode_class_count(std::string_view pattern) {
    std::size_t count = 0;
    for (std::size_t at = 1; at < pattern.size(); ++at) {
        if (pattern[at - 1] == '\\' && (pattern[at] == 'p' || pattern[at] == 'P')) ++count;
    }
    return count;
}

// RE2 also unrolls x{n} and x{m,n} first. This adds up the numbers that precede a '}' or a ",}".
int repetition_count(std::string_view pattern) {
    int total = 0;
    int number = 0;
    bool follows_digit = false;
    for (const char each : pattern) {
        const bool is_digit = each >= '0' && each <= '9';
        if (is_digit)
            number = std::min((follows_digit ? 10 * number : 0) + (each - '0'), REGEX_SIZE_MAX);
        if (each == '}') total += number;
        if (!is_digit && each != ',') number = 0;
        follows_digit = is_digit;
    }
    return total;
}

// Of the character class that begins the text, or all of it if the class does not end.
std::size_t class_length(std::string_view text) {
    const std::size_t first = text.starts_with("[^") ? 2 : 1;
    for (std::size_t at = first; at < text.size(); ++at) {
        if (text[at] == ']' && at > first) return at + 1;
        if (text[at] == '\\') {
            ++at;
        } else if (text.substr(at).starts_with("[:")) {
            const std::size_t end = text.find(":]", at + 2);
            if (end != text.npos) at = end + 1;
        }
    }
    return text.size();
}

// RE2/J also has (?<name>x) for (?P<name>x), and lets a backslash quote a character beyond ASCII.
std::string in_re2_syntax(std::string_view pattern) {
    std::string result;
    std::size_t class_end = 0;
    for (std::size_t at = 0; at < pattern.size();) {
        const std::string_view rest = pattern.substr(at);
        const bool is_in_class = at < class_end;
        std::string_view piece = rest.substr(0, rest.front() == '\\' ? 2 : 1);
        if (!is_in_class && piece == "\\Q")
            piece = rest.substr(0, std::min(rest.find("\\E", 2), rest.size()) + 2);
        if (!is_in_class && piece == "[") class_end = at + class_length(rest);
        if (!is_in_class && rest.starts_with("(?<") && !rest.starts_with("(?<=") &&
            !rest.starts_with("(?<!")) {
            piece = rest.substr(0, 3);
            result += "(?P<";
        } else if (piece.size() == 2 && static_cast<unsigned char>(piece.back()) >= 0x80) {
            result += piece.back();
        } else {
            result += piece;
        }
        at += piece.size();
    }
    return result;
}

std::shared_ptr<const RE2> compile_as(const std::string& pattern, RE2::Options::Encoding encoding) {
    RE2::Options options;
    options.set_encoding(encoding);
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(REGEX_MEMORY_BYTES_MAX);
    return std::make_shared<const RE2>(pattern, options);
}

Error regex_too_large() {
    return make_error(
        ErrorCode::INVALID_ARGUMENT,
        "it has more than " + std::to_string(REGEX_SIZE_MAX) + " bytes or instructions");
}

}  // namespace

Result<Regex> Regex::compile(std::string_view pattern) {
    if (std::ssize(pattern) > REGEX_SIZE_MAX || repetition_count(pattern) > REGEX_SIZE_MAX)
        return regex_too_large();
    if (unicode_class_count(pattern) > UNICODE_CLASS_COUNT_MAX)
        return make_error(
            ErrorCode::INVALID_ARGUMENT,
            "it has more than " + std::to_string(UNICODE_CLASS_COUNT_MAX) + " Unicode classes");
    const std::string translated = in_re2_syntax(pattern);
    Regex regex;
    regex.compiled_ = compile_as(translated, RE2::Options::EncodingUTF8);
    // A class takes far fewer instructions in Latin-1, and means the same for ASCII, which is all that a topic's name has.
    const RE2::ErrorCode error = regex.compiled_->error_code();
    if (error == RE2::ErrorPatternTooLarge || error == RE2::ErrorBadUTF8 ||
        regex.compiled_->ProgramSize() > REGEX_SIZE_MAX)
        regex.compiled_ = compile_as(translated, RE2::Options::EncodingLatin1);
    if (!regex.compiled_->ok())
        return make_error(ErrorCode::INVALID_ARGUMENT, regex.compiled_->error());
    if (regex.compiled_->ProgramSize() > REGEX_SIZE_MAX) return regex_too_large();
    return regex;
}

bool Regex::matches_whole(std::string_view text) const {
    return RE2::FullMatch({text.data(), text.size()}, *compiled_);
}

}  // namespace mortar::kafka
