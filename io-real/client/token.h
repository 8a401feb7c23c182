// The token of ClientOptions, which may be the contents of a token file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace mortarmq::detail {

struct TokenForms {
    // To be tried in turn; none if all are too long. A token may really contain what looks like the
    // layout of a file, so the last is the one given.
    std::vector<std::string> forms;
    // For the text of AUTH_FAILED: why it cannot be a token file.
    std::string advice;
};

TokenForms token_forms(std::string_view given);

}  // namespace mortarmq::detail
