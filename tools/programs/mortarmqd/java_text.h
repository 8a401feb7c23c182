// Java's regular expressions and changes of case, as far as RE2 and the C library give exactly Java's result.
// The results name users, so whatever might differ from Java is an error.
// Errors: INVALID_ARGUMENT, with the cause.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace re2 {
class RE2;
}

namespace mortar {

// A pattern and its replacement. All texts are UTF-8.
class JavaSubstitution {
  public:
    // As in Kafka, a reference to a group that the pattern lacks stands for itself.
    static Result<JavaSubstitution> compile(std::string_view pattern, std::string_view replacement);

    // Matcher.matches.
    Result<bool> matches(std::string_view text) const;
    // String.replaceAll, for a text that `matches` has accepted. It fails for a result of more than `bytes_max`.
    Result<std::string> replace_all(std::string_view text, std::size_t bytes_max) const;

  private:
    struct Piece {
        std::string text;
        int group = -1;  // which follows the text, if any
    };
    Result<void> parse_replacement(std::string_view replacement);

    std::shared_ptr<const re2::RE2> pattern_;
    std::vector<Piece> pieces_;
};

// In Locale.ENGLISH.
Result<std::string> java_lower_case(std::string_view text);
Result<std::string> java_upper_case(std::string_view text);

}  // namespace mortar
