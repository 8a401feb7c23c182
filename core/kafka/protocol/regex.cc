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
    RE2::Options options;
    options.set_encoding(RE2::Options::EncodingLatin1);
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(REGEX_MEMORY_BYTES_MAX);
    Regex regex;
    regex.compiled_ = std::make_shared<const RE2>(std::string(pattern), options);
    if (!regex.compiled_->ok())
        return make_error(ErrorCode::INVALID_ARGUMENT, regex.compiled_->error());
    if (regex.compiled_->ProgramSize() > REGEX_SIZE_MAX) return regex_too_large();
    return regex;
}

bool Regex::matches_whole(std::string_view text) const {
    return RE2::FullMatch({text.data(), text.size()}, *compiled_);
}

}  // namespace mortar::kafka
