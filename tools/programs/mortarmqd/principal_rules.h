// Kafka's ssl.principal.mapping.rules, which turn the subject of a client's certificate into the name of a user.
// Errors: INVALID_ARGUMENT, with the number of the rule and the cause.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/programs/mortarmqd/java_text.h"

namespace mortar {

// Together they bound the time that a login takes on the event loop.
inline constexpr std::size_t PRINCIPAL_RULES_BYTES_MAX = 8192;
inline constexpr std::size_t MAPPED_SUBJECT_BYTES_MAX = 1024;

class PrincipalRules {
  public:
    static Result<PrincipalRules> parse(std::string_view text);

    // By the first rule that matches.
    Result<std::string> user_of(const std::string& subject) const;

  private:
    struct Rule {
        std::optional<JavaSubstitution> substitution = {};  // nothing: DEFAULT
        Result<std::string> (*change_case)(std::string_view) = nullptr;

        // Nothing if it does not match.
        Result<std::optional<std::string>> apply(const std::string& subject) const;
    };
    static Result<Rule> take_rule(std::string_view& text);

    std::vector<Rule> rules_;
};

}  // namespace mortar
