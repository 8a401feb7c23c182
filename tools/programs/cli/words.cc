#include "tools/programs/cli/words.h"

#include <array>
#include <string_view>
#include <utility>

namespace mortar::cli {
namespace {

constexpr auto COMMAND_ALIASES =
    std::to_array<std::pair<std::string_view, std::string_view>>({{"topic", "topics"},
                                                                  {"group", "groups"},
                                                                  {"ls", "list"},
                                                                  {"add", "create"},
                                                                  {"rm", "delete"},
                                                                  {"remove", "delete"},
                                                                  {"info", "describe"},
                                                                  {"show", "describe"},
                                                                  {"describe", "show"},
                                                                  {"pub", "produce"},
                                                                  {"publish", "produce"},
                                                                  {"sub", "consume"}});

}  // namespace

const cmdline::App* find_command(const cmdline::App& parent, const std::string& word) {
    for (const auto& command : parent.subcommands()) {
        const std::string name = command->get_name();
        if (name == word) return command.get();
        for (const auto& [alias, meant] : COMMAND_ALIASES) {
            if (alias == word && meant == name) return command.get();
        }
    }
    return nullptr;
}

const cmdline::Option* find_option(const cmdline::App* command, const std::string& name) {
    for (; command != nullptr; command = command->get_parent()) {
        if (const cmdline::Option* option = command->find_option(name)) return option;
    }
    return nullptr;
}

bool takes_value(const cmdline::Option& option) {
    return option.get_items_expected_max() > 0;
}

std::vector<std::string> canonical_words(const cmdline::App& root,
                                         const std::vector<std::string>& words) {
    std::vector<std::string> canonical;
    const cmdline::App* command = &root;
    bool is_value = false;
    bool wants_help = false;
    for (const std::string& word : words) {
        if (std::exchange(is_value, false) || command == nullptr ||
            command->subcommands().empty()) {
            canonical.push_back(word);
        } else if (word.starts_with('-')) {
            const cmdline::Option* option = find_option(command, word);
            is_value = option != nullptr && takes_value(*option);
            canonical.push_back(word);
        } else if (word == "help") {
            wants_help = true;
        } else if (command == &root && word == "version") {
            canonical.emplace_back("--version");
        } else if (command == &root && word == "ls") {
            canonical.insert(canonical.end(), {"topics", "list"});
            command = nullptr;
        } else {
            command = find_command(*command, word);
            canonical.push_back(command == nullptr ? word : command->get_name());
        }
    }
    if (wants_help) canonical.emplace_back("--help");
    return canonical;
}

}  // namespace mortar::cli
