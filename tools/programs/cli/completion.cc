#include "tools/programs/cli/completion.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "tools/programs/cli/words.h"

namespace mortar::cli {

namespace {

// Each takes a word and its description from a line. Exit code 1 says that file names belong there.
constexpr std::string_view BASH = R"SCRIPT(# mortarmq in bash: source <(mortarmq completion bash)
_mortarmq() {
    local line=${COMP_LINE:0:COMP_POINT} words word lines found kept
    read -ra words <<<"$line"
    [[ $line != *[[:space:]] ]] || words+=("")
    word=${words[-1]}
    COMPREPLY=()
    lines=$("$1" __complete "${words[@]:1}" 2>/dev/null) || { compopt -o default; return; }
    # Readline replaces only what stands behind the last of its word breaks, such as a colon.
    kept=${word%"${word##*[$COMP_WORDBREAKS]}"}
    while IFS=$'\t' read -r found _; do
        [[ -n $found && $found == "$word"* ]] || continue
        printf -v found %q "${found#"$kept"}"
        COMPREPLY+=("$found")
    done <<<"$lines"
}
complete -F _mortarmq mortarmq
)SCRIPT";

constexpr std::string_view ZSH = R"SCRIPT(#compdef mortarmq
# mortarmq in zsh, behind compinit: source <(mortarmq completion zsh)
_mortarmq() {
    local text line
    local -a found shown
    text=$("${words[1]}" __complete "${(@)words[2,CURRENT]}" 2>/dev/null) || { _files; return }
    for line in "${(@f)text}"; do
        [[ -n $line ]] || continue
        found+=("${line%%$'\t'*}")
        line=${line/$'\t'/  -- }
        shown+=("${line//$'\t'/ }")
    done
    compadd -l -d shown -a found
}
# In a folder of $fpath this file is the function itself.
if [[ ${funcstack[1]} == _mortarmq ]]; then _mortarmq "$@"; else compdef _mortarmq mortarmq; fi
)SCRIPT";

constexpr std::string_view FISH = R"SCRIPT(# mortarmq in fish: mortarmq completion fish | source
function __mortarmq_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l program $words[1]
    set -e words[1]
    $program __complete $words "$word" 2>/dev/null
    or __fish_complete_path "$word"
end
complete -c mortarmq -f -a '(__mortarmq_complete)'
)SCRIPT";

void add_line(std::string& lines, const std::string& word, const std::string& description) {
    lines += fmt::format("{}\t{}\n", word, description);
}

Suggestions suggest_options(const cmdline::App* command) {
    Suggestions suggestions;
    for (; command != nullptr; command = command->get_parent()) {
        for (const cmdline::Option* option : command->get_options()) {
            const std::string name = option->long_name();
            if (name.empty()) continue;
            if (suggestions.lines.find(name + '\t') == std::string::npos)
                add_line(suggestions.lines, name, option->get_description());
        }
    }
    return suggestions;
}

// A positional is called what it takes; of an option that is its type.
Suggestions suggest_values(const cmdline::Option& option) {
    const std::string type = option.get_type_name();
    const std::string what = option.positional_name().empty() ? type : option.positional_name();
    Suggestions suggestions;
    if (what == "FILE" || what == "DIR") suggestions.kind = Suggestions::Kind::FILES;
    if (what == "TOPIC") suggestions.kind = Suggestions::Kind::TOPICS;
    if (what == "GROUP") suggestions.kind = Suggestions::Kind::GROUPS;
    if (what == "POSITION") suggestions.lines = "earliest\t\nlatest\t\n";
    // The words of a choice are its type: TEXT:{earliest,latest}
    const std::size_t open = type.find('{');
    const std::size_t close = type.find('}');
    if (open == std::string::npos || close == std::string::npos) return suggestions;
    for (std::size_t start = open + 1; start < close;) {
        const std::size_t end = type.find_first_of(",}", start);
        add_line(suggestions.lines, type.substr(start, end - start), "");
        start = end + 1;
    }
    return suggestions;
}

Suggestions suggest_arguments(const cmdline::App& command, std::size_t given_count) {
    Suggestions suggestions;
    for (const auto& sub : command.subcommands())
        add_line(suggestions.lines, sub->get_name(), sub->get_description());
    if (!suggestions.lines.empty()) return suggestions;
    auto positionals = command.get_options();
    std::erase_if(positionals,
                  [](const auto* option) { return option->positional_name().empty(); });
    if (positionals.empty()) return suggestions;
    const cmdline::Option& next = *positionals[std::min(given_count, positionals.size() - 1)];
    const bool has_room = given_count < positionals.size() || next.get_items_expected_max() > 1;
    return has_room ? suggest_values(next) : suggestions;
}

}  // namespace

std::string completion_script(const std::string& shell) {
    return std::string(shell == "bash" ? BASH : shell == "zsh" ? ZSH : FISH);
}

Suggestions suggest(const cmdline::App& root, const std::vector<std::string>& words) {
    const cmdline::App* command = &root;
    const cmdline::Option* open = nullptr;  // waits for its value
    std::size_t argument_count = 0;
    std::vector<std::string> global_words;
    for (std::size_t i = 0; i + 1 < words.size(); ++i) {
        const std::string& word = words[i];
        if (open != nullptr) {
            if (root.find_option(words[i - 1]) == open)
                global_words.insert(global_words.end(), {words[i - 1], word});
            open = nullptr;
        } else if (word.starts_with('-')) {
            const cmdline::Option* option = find_option(command, word);
            if (option != nullptr && takes_value(*option)) open = option;
        } else if (const cmdline::App* sub = find_command(*command, word)) {
            command = sub;
        } else {
            ++argument_count;
        }
    }
    Suggestions suggestions = open != nullptr ? suggest_values(*open)
                              : !words.empty() && words.back().starts_with('-')
                                  ? suggest_options(command)
                                  : suggest_arguments(*command, argument_count);
    suggestions.global_words = std::move(global_words);
    return suggestions;
}

}  // namespace mortar::cli
