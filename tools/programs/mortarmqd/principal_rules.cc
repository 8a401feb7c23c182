#include "tools/programs/mortarmqd/principal_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

Error bad_rule(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

Error in_rule(std::size_t index, const Error& error) {
    return bad_rule(fmt::format("rule {}: {}", index + 1, error.detail));
}

bool skip_word(std::string_view& text, std::string_view word) {
    if (!text.starts_with(word)) return false;
    text.remove_prefix(word.size());
    return true;
}

void skip_any_of(std::string_view& text, std::string_view characters) {
    text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
}

// Up to a slash that is not escaped, which it also takes off the text.
Result<std::string_view> take_rule_part(std::string_view& text, std::string_view name) {
    for (std::size_t end = 0; end < text.size(); end += text[end] == '\\' ? 2U : 1U) {
        if (text[end] != '/') continue;
        const std::string_view part = text.substr(0, end);
        text.remove_prefix(end + 1);
        return part;
    }
    return bad_rule(fmt::format("no / ends its {}; a rule is RULE:pattern/replacement/", name));
}

}  // namespace

Result<PrincipalRules> PrincipalRules::parse(std::string_view text) {
    if (text.size() > PRINCIPAL_RULES_BYTES_MAX)
        return bad_rule(fmt::format("it has more than {} bytes", PRINCIPAL_RULES_BYTES_MAX));
    PrincipalRules parsed;
    // Kafka ignores empty rules.
    for (skip_any_of(text, ", \t\r\n\f\v"); !text.empty(); skip_any_of(text, ", \t\r\n\f\v")) {
        Result<Rule> rule = take_rule(text);
        if (!rule.ok()) return in_rule(parsed.rules_.size(), rule.error());
        parsed.rules_.push_back(std::move(*rule));
    }
    if (parsed.rules_.empty()) return bad_rule("it has no rule");
    return parsed;
}

Result<PrincipalRules::Rule> PrincipalRules::take_rule(std::string_view& text) {
    Rule rule;
    if (skip_word(text, "RULE:")) {
        const std::string_view pattern = MORTAR_TRY(take_rule_part(text, "pattern"));
        const std::string_view replacement = MORTAR_TRY(take_rule_part(text, "replacement"));
        rule.substitution = MORTAR_TRY(JavaSubstitution::compile(pattern, replacement));
        if (skip_word(text, "L")) {
            rule.change_case = java_lower_case;
        } else if (skip_word(text, "U")) {
            rule.change_case = java_upper_case;
        }
    } else if (!skip_word(text, "DEFAULT")) {
        return bad_rule("it is neither DEFAULT nor RULE:pattern/replacement/");
    }
    skip_any_of(text, " \t\r\n\f\v");
    if (text.empty() || text.starts_with(',')) return rule;
    return bad_rule(
        "text follows its end; only L or U may follow the replacement, a / within a rule is "
        "written \\/, and commas separate rules");
}

Result<std::string> PrincipalRules::user_of(const std::string& subject) const {
    for (std::size_t i = 0; i < rules_.size(); ++i) {
        Result<std::optional<std::string>> applied = rules_[i].apply(subject);
        if (!applied.ok()) return in_rule(i, applied.error());
        if (std::optional<std::string>& user = *applied; user) return std::move(*user);
    }
    return bad_rule("no rule of kafka_principal_mapping_rules matches it");
}

Result<std::optional<std::string>> PrincipalRules::Rule::apply(const std::string& subject) const {
    if (!substitution) return std::optional(subject);
    if (subject.size() > MAPPED_SUBJECT_BYTES_MAX)
        return bad_rule(
            fmt::format("the subject has more than {} bytes", MAPPED_SUBJECT_BYTES_MAX));
    if (!MORTAR_TRY(substitution->matches(subject))) return std::optional<std::string>();
    std::string user = MORTAR_TRY(substitution->replace_all(subject, MAPPED_SUBJECT_BYTES_MAX));
    if (change_case != nullptr) user = MORTAR_TRY(change_case(user));
    return std::optional(std::move(user));
}

}  // namespace mortar
