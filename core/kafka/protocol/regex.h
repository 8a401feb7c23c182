// Regex is a regular expression in the syntax of RE2/J, which Kafka uses. A match takes at most the text's length times REGEX_SIZE_MAX steps.
// Errors: INVALID_ARGUMENT, with the cause.
#pragma once

#include <memory>
#include <string_view>

#include "core/base/result.h"

namespace re2 {
class RE2;
}

namespace mortar::kafka {

// Both in bytes of text and in compiled instructions.
inline constexpr int REGEX_SIZE_MAX = 8192;

class Regex {
  public:
    static Result<Regex> compile(std::string_view pattern);
    bool matches_whole(std::string_view text) const;

  private:
    std::shared_ptr<const re2::RE2> compiled_;
};

}  // namespace mortar::kafka
