// CLI11 2.5 changed the layout of --help: it reflows the examples, drops "Usage:" and renames the
// headings. tools/manpage and the tests read the earlier layout, so newer versions are told to keep it.
#pragma once

#include <CLI/CLI.hpp>
#include <locale>
#include <memory>
#include <string>

namespace mortar {

class HelpLayout final : public CLI::Formatter {
  public:
    std::string make_help(const CLI::App* app, std::string name,
                          CLI::AppFormatMode mode) const override {
        const std::string usage = CLI::detail::trim_copy(make_usage(app, name));
        std::string text = app->get_description();
        if (!text.empty()) text += "\n";
        text += (usage.starts_with("Usage:") ? "" : "Usage: ") + usage + "\n";
        text += make_positionals(app) + make_groups(app, mode) + make_subcommands(app, mode);
        for (const char* heading : {"\nPositionals:\n", "\nOptions:\n", "\nSubcommands:\n"}) {
            std::string capitals = heading;
            for (char& letter : capitals)
                letter = std::toupper(letter, std::locale::classic());
            text = CLI::detail::find_and_replace(text, capitals, heading);
        }
        const std::string footer = app->get_footer();
        return text + "\n" + footer + (footer.empty() ? "" : "\n");
    }

    std::string make_option(const CLI::Option* option, bool is_positional) const override {
        return row(make_option_name(option, is_positional) + make_option_opts(option),
                   make_option_desc(option));
    }

    std::string make_subcommand(const CLI::App* command) const override {
        return row(command->get_display_name(true), command->get_description());
    }

  private:
    std::string row(const std::string& name, const std::string& description) const {
        const std::string new_line = "\n" + std::string(column_width_, ' ');
        std::string text = "  " + name;
        if (text.size() < column_width_)
            text.resize(column_width_, ' ');
        else if (!description.empty())
            text += new_line;
        return text + CLI::detail::find_and_replace(description, "\n", new_line) + "\n";
    }
};

// Call it before adding subcommands; they inherit the layout.
inline void keep_help_layout(CLI::App& app) {
    if constexpr (CLI11_VERSION_MAJOR * 100 + CLI11_VERSION_MINOR >= 205)
        app.formatter(std::make_shared<HelpLayout>());
}

}  // namespace mortar
