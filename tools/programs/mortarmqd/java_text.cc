#include "tools/programs/mortarmqd/java_text.h"

#include <fmt/format.h>
#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <clocale>
#include <cwctype>
#include <set>
#include <utility>

#include "core/base/utf8.h"

namespace mortar {
namespace {

// Java's `.`, `$` and \s treat the first six otherwise than RE2 does, and RE2's (?i) takes the last two for s and k.
constexpr std::array<std::uint32_t, 8> UNMATCHABLE = {'\n',   '\r',   '\v',  0x85,
                                                      0x2028, 0x2029, 0x17f, 0x212a};
constexpr std::uint32_t ASCII_END = 0x80;

Error unlike_java(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

bool is_decimal(char c) {
    return c >= '0' && c <= '9';
}

// Translates a pattern to RE2's syntax, and refuses what RE2 would accept with another meaning.
class PatternTranslator {
  public:
    explicit PatternTranslator(std::string_view pattern) : rest_(pattern) {}

    Result<std::string> run() {
        while (!rest_.empty())
            MORTAR_TRY(rest_.front() == '\\' ? escape() : is_in_class_ ? in_class() : outside());
        if (ignores_case_ && may_exceed_ascii_)
            return unlike_java("(?i) is not supported together with \\p, \\x or non-ASCII text");
        return translated_;
    }
    // Java does not undo such a group's capture when it backtracks.
    bool is_within_repeated_group(int group) const { return repeated_groups_.contains(group); }

  private:
    struct OpenGroup {
        std::size_t start;  // in translated_
        int first_inner_group;
    };

    void copy(std::size_t count) {
        for (const char c : rest_.substr(0, count)) {
            may_exceed_ascii_ = may_exceed_ascii_ || static_cast<unsigned char>(c) >= ASCII_END;
            translated_ += c;
            rest_.remove_prefix(1);
        }
    }

    Result<void> escape() {
        const char letter = rest_.size() > 1 ? rest_[1] : '\\';
        if (is_decimal(letter))
            return unlike_java("back references and octal escapes are not supported");
        if (std::string_view("bBvC").find(letter) != std::string_view::npos)
            return unlike_java(fmt::format("\\{} is not supported", letter));
        if (letter == 'p' || letter == 'P' || letter == 'x') may_exceed_ascii_ = true;
        copy(letter == 'Q' ? std::min(rest_.find("\\E"), rest_.size()) + 2 : 2);
        return {};
    }

    Result<void> in_class() {
        if (rest_.starts_with('[') || rest_.starts_with("&&"))
            return unlike_java("[ and && within a character class are not supported");
        is_in_class_ = !rest_.starts_with(']');
        copy(1);
        return {};
    }

    Result<void> outside() {
        if (rest_.starts_with('(')) {
            if (!rest_.starts_with("(?") || rest_.starts_with("(?<")) ++group_count_;
            open_groups_.push_back({translated_.size(), group_count_ + 1});
        }
        if (rest_.starts_with("(?")) return group();
        if (rest_.starts_with(')') && !open_groups_.empty()) return end_of_group();
        is_in_class_ = rest_.starts_with('[');
        copy(rest_.starts_with("[^") ? 2 : 1);
        if (is_in_class_ && rest_.starts_with(']')) copy(1);
        return {};
    }

    Result<void> group() {
        copy(2);
        for (const std::string_view start : {"=", "!", "<=", "<!", ">"}) {
            if (rest_.starts_with(start))
                return unlike_java("lookahead, lookbehind and atomic groups are not supported");
        }
        if (rest_.starts_with('<')) {
            translated_ += 'P';
            return {};
        }
        const std::string_view flags = rest_.substr(0, rest_.find_first_of(":)"));
        if (flags.find_first_not_of("is-") != flags.npos)
            return unlike_java("only the flags i and s are supported");
        ignores_case_ = ignores_case_ || flags.find('i') != flags.npos;
        return {};
    }

    Result<void> end_of_group() {
        copy(1);
        const OpenGroup ended = open_groups_.back();
        open_groups_.pop_back();
        if (rest_.find_first_of("*+{") != 0) return {};
        for (int inner = ended.first_inner_group; inner <= group_count_; ++inner)
            repeated_groups_.insert(inner);
        // Java repeats such a group once more than RE2, and so captures other text.
        if (RE2::FullMatch("", RE2(translated_.substr(ended.start), RE2::Quiet)))
            return unlike_java("repeating a group that can be empty is not supported");
        return {};
    }

    std::string_view rest_;
    std::string translated_;
    std::vector<OpenGroup> open_groups_;
    std::set<int> repeated_groups_;
    int group_count_ = 0;
    bool is_in_class_ = false;
    bool ignores_case_ = false;
    bool may_exceed_ascii_ = false;
};

void append_code_point(std::string& text, std::uint32_t code_point) {
    const int tail_count = code_point < 0x80      ? 0
                           : code_point < 0x800   ? 1
                           : code_point < 0x10000 ? 2
                                                  : 3;
    constexpr std::array<std::uint32_t, 4> LEAD = {0, 0xc0, 0xe0, 0xf0};
    text += static_cast<char>(LEAD.at(static_cast<std::size_t>(tail_count)) |
                              code_point >> (6 * tail_count));
    for (int left = tail_count - 1; left >= 0; --left)
        text += static_cast<char>(0x80 | ((code_point >> (6 * left)) & 0x3f));
}

// The C library maps one character to one. Java also expands some, and looks at the neighbors of a sigma.
Result<std::string> change_case(std::string_view text, bool is_to_upper) {
    constexpr std::uint32_t SHARP_S = 0xdf;
    constexpr std::uint32_t DOTTED_I = 0x130;
    constexpr std::uint32_t SIGMA = 0x3a3;
    static const locale_t UNICODE = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
    static const locale_t ASCII = ::newlocale(LC_CTYPE_MASK, "C", nullptr);
    std::string changed;
    for (std::uint32_t c = 0; take_code_point(text, c);) {
        if (c == (is_to_upper ? SHARP_S : DOTTED_I)) {
            changed += is_to_upper ? "SS" : "i\u0307";
            continue;
        }
        const locale_t locale = c < ASCII_END ? ASCII : UNICODE;
        if (locale == nullptr)
            return unlike_java("the locale C.UTF-8 is missing, and non-ASCII names need it");
        const std::uint32_t next = is_to_upper ? ::towupper_l(c, locale) : ::towlower_l(c, locale);
        const bool has_iota_below = c >= 0x1f80 && c <= 0x1fff;
        if (is_to_upper ? has_iota_below || (next == c && ::iswlower_l(c, locale) != 0)
                        : c == SIGMA)
            return unlike_java(fmt::format("changing the case of U+{:04X} is not supported", c));
        append_code_point(changed, next);
    }
    return changed;
}

}  // namespace

Result<JavaSubstitution> JavaSubstitution::compile(std::string_view pattern,
                                                   std::string_view replacement) {
    JavaSubstitution compiled;
    PatternTranslator translator(pattern);
    compiled.pattern_ = std::make_shared<const RE2>(MORTAR_TRY(translator.run()), RE2::Quiet);
    if (!compiled.pattern_->ok())
        return unlike_java("the pattern is invalid or not supported: " +
                           compiled.pattern_->error());
    MORTAR_TRY(compiled.parse_replacement(replacement));
    for (const Piece& piece : compiled.pieces_) {
        if (translator.is_within_repeated_group(piece.group))
            return unlike_java("using a group that lies within a repeated group is not supported");
    }
    return compiled;
}

Result<void> JavaSubstitution::parse_replacement(std::string_view replacement) {
    const int group_count = pattern_->NumberOfCapturingGroups();
    const auto take = [&replacement] {
        const char first = replacement.front();
        replacement.remove_prefix(1);
        return first;
    };
    const auto has_digit = [&] { return !replacement.empty() && is_decimal(replacement.front()); };
    // Kafka fails at each login if there is a second one, or no group at all.
    bool may_lack_group = group_count > 0;
    Piece piece;
    while (!replacement.empty()) {
        const char c = take();
        if (c != '$') {
            piece.text += c == '\\' && !replacement.empty() ? take() : c;
            continue;
        }
        if (replacement.starts_with('{')) {
            const std::size_t end = replacement.find('}');
            const auto& names = pattern_->NamedCapturingGroups();
            const auto named = names.find(std::string(replacement.substr(1, end - 1)));
            if (end == replacement.npos || named == names.end())
                return unlike_java("the replacement names a group that the pattern lacks");
            replacement.remove_prefix(end + 1);
            piece.group = named->second;
        } else if (!has_digit()) {
            return unlike_java("no group follows a $ in the replacement; write \\$ for the sign");
        } else if (replacement.front() - '0' > group_count) {
            if (!std::exchange(may_lack_group, false))
                return unlike_java(fmt::format("the pattern has no group {}", replacement.front()));
            piece.text += c;
            continue;
        } else {
            piece.group = take() - '0';
            while (has_digit() && piece.group * 10 + (replacement.front() - '0') <= group_count)
                piece.group = piece.group * 10 + (take() - '0');
        }
        pieces_.push_back(std::exchange(piece, {}));
    }
    pieces_.push_back(std::move(piece));
    return {};
}

Result<bool> JavaSubstitution::matches(std::string_view text) const {
    std::string_view rest = text;
    for (std::uint32_t c = 0; take_code_point(rest, c);) {
        if (std::ranges::count(UNMATCHABLE, c) > 0)
            return unlike_java(fmt::format("patterns are not applied to text with U+{:04X}", c));
    }
    if (!rest.empty()) return unlike_java("the text is not UTF-8");
    return RE2::FullMatch({text.data(), text.size()}, *pattern_);
}

Result<std::string> JavaSubstitution::replace_all(std::string_view text,
                                                  std::size_t bytes_max) const {
    const int count = pattern_->NumberOfCapturingGroups() + 1;
    std::vector<re2::StringPiece> groups(static_cast<std::size_t>(count));
    std::string result;
    std::size_t copied = 0;
    // Unlike RE2's own replacement, Java's also takes an empty match right after another match.
    for (std::size_t from = 0; result.size() <= bytes_max &&
                               pattern_->Match({text.data(), text.size()}, from, text.size(),
                                               RE2::UNANCHORED, groups.data(), count);) {
        const auto begin = static_cast<std::size_t>(groups.front().data() - text.data());
        result += text.substr(copied, begin - copied);
        for (const Piece& piece : pieces_) {
            result += piece.text;
            if (piece.group < 0) continue;
            const re2::StringPiece& group = groups.at(static_cast<std::size_t>(piece.group));
            result.append(group.begin(), group.end());
        }
        copied = begin + groups.front().size();
        std::string_view rest = text.substr(copied);
        if (std::uint32_t skipped = 0; copied == begin && !take_code_point(rest, skipped)) break;
        from = text.size() - rest.size();
    }
    result += text.substr(copied);
    if (result.size() <= bytes_max) return result;
    return unlike_java(fmt::format("the result has more than {} bytes", bytes_max));
}

Result<std::string> java_lower_case(std::string_view text) {
    return change_case(text, false);
}

Result<std::string> java_upper_case(std::string_view text) {
    return change_case(text, true);
}

}  // namespace mortar
