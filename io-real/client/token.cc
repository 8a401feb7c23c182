#include "io-real/client/token.h"

#include <algorithm>

#include "core/base/token_file.h"

namespace mortarmq::detail {

TokenForms token_forms(std::string_view given) {
    TokenForms token;
    const auto add = [&token](std::string_view form) {
        if (form.size() <= mortar::TOKEN_LENGTH_MAX && std::ranges::count(token.forms, form) == 0)
            token.forms.emplace_back(form);
    };
    if (const mortar::Result<std::string> parsed = mortar::parse_token_file(given); parsed.ok()) {
        add(*parsed);
        add(mortar::verbatim_token(given));
    } else if (!given.empty()) {
        token.advice = " (if it comes from a file: " + parsed.error().detail + ")";
    }
    add(given);
    return token;
}

}  // namespace mortarmq::detail
