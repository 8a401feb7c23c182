#include "core/base/json_syntax.h"

#include <algorithm>
#include <cstdint>

#include "core/base/text_input.h"
#include "core/base/utf8.h"

namespace mortar {
namespace {
constexpr std::string_view JSON_SPACE = " \t\r\n";
constexpr std::string_view JSON_PUNCTUATION = "{}[],:";
constexpr std::string_view JSON_WORD_ENDS = " \t\r\n{}[],:\"/#";

struct JsonMistake {
    std::size_t offset = 0;
    std::string_view cause;
};

// The text up to the token that the parser refused, which is valid so far.
struct JsonContext {
    std::size_t token = 0;     // where the refused token begins
    std::size_t previous = 0;  // where the one before it begins
    char before = 0;           // the first byte of that one; 0 if there is none
    bool follows_key = false;
    std::string open;  // unclosed brackets

    bool expects_key() const { return open.ends_with('{') && (before == '{' || before == ','); }
    bool follows_value() const {
        return before != 0 && std::string_view("{[,:").find(before) == std::string_view::npos;
    }
};

std::size_t json_token_end(std::string_view text, std::size_t start) {
    if (JSON_PUNCTUATION.find(text[start]) != text.npos) return start + 1;
    if (text[start] != '"')
        return std::min(text.find_first_of(JSON_WORD_ENDS, start + 1), text.size());
    for (std::size_t at = start + 1; at < text.size(); ++at) {
        if (text[at] == '"') return at + 1;
        if (text[at] == '\\') ++at;
    }
    return text.size() + 1;  // an unclosed string includes the end of the text
}

JsonContext json_context(std::string_view text, std::size_t offset) {
    JsonContext context;
    for (std::size_t at = 0;;) {
        context.token = std::min(text.find_first_not_of(JSON_SPACE, at), text.size());
        if (context.token == text.size()) return context;
        at = json_token_end(text, context.token);
        const char first = text[context.token];
        // The parser reads one byte past a word before it refuses it.
        const bool is_word = first != '"' && JSON_PUNCTUATION.find(first) == text.npos;
        const std::string_view word = text.substr(context.token, at - context.token);
        const bool is_complete = !is_word || word == "true" || word == "false" || word == "null" ||
                                 (word.back() >= '0' && word.back() <= '9');
        if (at > offset || !is_complete) return context;
        if (first == '{' || first == '[') context.open.push_back(first);
        if ((first == '}' || first == ']') && !context.open.empty()) context.open.pop_back();
        context.follows_key = first == '"' && context.expects_key();
        context.previous = context.token;
        context.before = first;
    }
}

bool has_curly_quote(std::string_view text) {
    for (const std::string_view quote : {"“", "”", "„", "‘", "’", "«", "»"}) {
        if (text.find(quote) != text.npos) return true;
    }
    return false;
}

constexpr std::string_view CURLY_QUOTES = "curly quotes; use straight double quotes (\")";

constexpr std::string_view MARKDOWN_FENCE =
    "a Markdown code fence; remove the fence lines around the JSON";

bool is_markdown_fence(std::string_view text) {
    return text.starts_with("```") || text.starts_with("~~~");
}

// Empty if the string that begins `rest` is well formed.
std::string_view json_string_mistake(std::string_view rest) {
    const std::string_view whole = rest;
    rest.remove_prefix(1);
    while (!rest.starts_with('"')) {
        std::uint32_t code_point = 0;
        if (rest.empty() || rest.starts_with('\n') || rest.starts_with('\r')) {
            if (has_curly_quote(whole.substr(0, whole.size() - rest.size()))) return CURLY_QUOTES;
            return "a string has no closing quote on its line";
        }
        if (!take_code_point(rest, code_point)) return "the text is not UTF-8; save it as UTF-8";
        if (code_point < ' ') return "a tab or another control character inside a string";
        if (code_point != '\\' || rest.empty()) continue;
        if (std::string_view("\"\\/bfnrtu").find(rest.front()) == rest.npos)
            return "a backslash in a string must be written twice";
        rest.remove_prefix(1);
    }
    return {};
}

JsonMistake find_json_mistake(std::string_view text, std::size_t offset) {
    const JsonContext context = json_context(text, offset);
    const std::string_view rest = text.substr(context.token);
    const auto here = [&context](std::string_view cause) {
        return JsonMistake{context.token, cause};
    };
    if (rest.empty()) {
        return here(context.before == 0 ? "the text is empty"
                                        : "the text ends early; a closing } or ] is missing");
    }
    const char first = rest.front();
    const bool is_closing = first == '}' || first == ']';
    if (rest.starts_with("//") || rest.starts_with("/*") || first == '#')
        return here("JSON has no comments");
    if (is_markdown_fence(rest)) return here(MARKDOWN_FENCE);
    if (first == '\'') return here("single quotes; use double quotes (\")");
    if (has_curly_quote(rest.substr(0, 3))) return here(CURLY_QUOTES);
    if (trim_blanks(rest).data() != rest.data())
        return here("an invisible character, such as a no-break space");
    if (is_closing && context.before == ',') return {context.previous, "trailing comma; remove it"};
    if (context.follows_value() && context.open.empty())
        return here("more text follows the end of the value");
    if (context.follows_value() && !is_closing) {
        if (has_curly_quote(text.substr(context.previous, context.token - context.previous)))
            return {context.previous, CURLY_QUOTES};
        return here(context.follows_key ? "a colon must follow the key"
                                        : "a comma is missing before this");
    }
    if (first == '"') return {offset, json_string_mistake(rest)};
    if (JSON_PUNCTUATION.find(first) != text.npos)
        return here(context.before == ':' ? "a value is missing"
                                          : "unexpected comma, colon or bracket");
    if (context.expects_key()) return here("a key must be in double quotes");
    const std::string_view word = rest.substr(0, json_token_end(rest, 0));
    if (word.size() > 1 && first == '0' && word.find_first_not_of("0123456789") == word.npos)
        return here("a number must not begin with 0");
    if (equals_ignoring_case(word, "true") || equals_ignoring_case(word, "false"))
        return here("write true and false in lower case");
    return here("a value that is not a plain number must be in double quotes");
}
}  // namespace

std::string describe_json_error(std::string_view text, std::size_t offset) {
    const JsonMistake mistake = find_json_mistake(text, offset);
    const std::string_view before = text.substr(0, std::min(mistake.offset, text.size()));
    const auto line = 1 + std::ranges::count(before, '\n');
    const std::size_t line_start = before.rfind('\n') + 1;  // npos + 1 is 0
    std::string message = "not JSON at line " + std::to_string(line) + ", column " +
                          std::to_string(before.size() - line_start + 1);
    if (!mistake.cause.empty()) message.append(": ").append(mistake.cause);
    return message;
}

std::string_view describe_json_lines_mistake(std::string_view line) {
    line = trim_blanks(line);
    if (is_markdown_fence(line)) return MARKDOWN_FENCE;
    if (line.find('\r') != line.npos) return "lines end in CR alone; save them with LF or CRLF";
    if (line.starts_with('['))
        return "a JSON array; write one object on each line, as `jq -c '.[]'` does";
    if (line == "{")
        return "an object spans several lines; write each on one line, as `jq -c .` does";
    return {};
}

}  // namespace mortar
