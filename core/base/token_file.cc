#include "core/base/token_file.h"

#include <algorithm>
#include <vector>

#include "core/base/text_input.h"

namespace mortar {
namespace {

// What follows `label` and a blank; empty if the line has another form.
std::string_view after_label(std::string_view line, std::string_view label) {
    if (!line.starts_with(label)) return {};
    const std::string_view rest = line.substr(label.size());
    return rest.starts_with(' ') || rest.starts_with('\t') ? trim_blanks(rest) : std::string_view{};
}

bool is_printed_digest(const TextLine& line) {
    const std::string_view digest = after_label(line.text, "digest");
    return digest.size() == 64 && digest.find_first_not_of("0123456789abcdefABCDEF") == digest.npos;
}

Error bad_token_file(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}
}  // namespace

Result<std::string> parse_token_file(std::string_view bytes) {
    std::vector<TextLine> lines = MORTAR_TRY(nonblank_lines(bytes));
    if (lines.empty()) return bad_token_file("the file is empty");
    // A token may itself begin with '#', so a single line is never a comment.
    if (lines.size() > 1)
        std::erase_if(lines, [](const TextLine& line) { return line.text.starts_with('#'); });
    const bool has_digest = std::erase_if(lines, is_printed_digest) > 0;
    if (lines.empty()) {
        return bad_token_file(has_digest ? "the file holds a digest, which is for the broker; a "
                                           "client needs the line that begins with `token`"
                                         : "the file holds only comments");
    }
    if (lines.size() > 1) {
        return bad_token_file("the file must hold one token, but line " +
                              std::to_string(lines[1].number) + " has more text");
    }
    std::string_view token = lines.front().text;
    // "token of mine" is a passphrase; the printed label is followed by two spaces.
    const std::string_view labelled = after_label(token, "token");
    if (!labelled.empty() && (has_digest || token.starts_with("token  "))) token = labelled;
    if (token.size() > TOKEN_LENGTH_MAX) {
        return bad_token_file("the token is longer than " + std::to_string(TOKEN_LENGTH_MAX) +
                              " bytes");
    }
    return std::string(token);
}

std::string_view verbatim_token(std::string_view bytes) {
    return bytes.substr(0, bytes.find_last_not_of("\r\n") + 1);  // npos + 1 is 0
}

}  // namespace mortar
