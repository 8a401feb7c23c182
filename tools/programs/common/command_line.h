// Argument parsing for all programs. CLI11 is header-only and slow to compile, so only command_line.cc includes it.
// A method that has the name of a CLI11 method forwards to it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace mortar::cmdline {

// Why parsing stopped. --help and --version also stop it, with exit code 0.
struct ParseError : std::runtime_error {
    ParseError(std::string error_kind, const std::string& message, int code);
    std::string kind;  // the name of CLI11's exception
    int exit_code;
};

// For programs and their callbacks to throw.
ParseError success();
ParseError required_error(const std::string& what);
ParseError validation_error(const std::string& option, const std::string& message);

// Returns an error message, or an empty string if the value is valid.
using Check = std::function<std::string(const std::string&)>;

// An option, flag or positional argument. Its App owns it.
class Option {
  public:
    explicit Option(CLI::Option* option) : option_(option) {}

    Option* required();
    Option* expected(int min, int max);
    Option* allow_extra_args(bool allowed);
    Option* take_all();
    Option* delimiter(char separator);
    Option* envname(const std::string& name);
    Option* type_name(const std::string& name);
    Option* default_str(const std::string& text);
    Option* capture_default_str();
    Option* needs(Option* other);
    Option* excludes(Option* other);
    Option* excludes(const std::string& name);

    Option* check(Check is_valid, const std::string& description = "");
    // Both bounds are included. T is int, std::uint32_t or std::uint64_t.
    template <typename T>
    Option* range(T min, T max);
    Option* one_of(std::initializer_list<int> values);
    Option* one_of(std::initializer_list<const char*> values);

    std::size_t count() const;
    std::string long_name() const;        // with its dashes; empty if it has none
    std::string positional_name() const;  // empty unless it is positional
    std::string get_description() const;
    std::string get_type_name() const;
    int get_items_expected_max() const;

  private:
    CLI::Option* option_;
};

// A program or one of its subcommands.
class App {
  public:
    explicit App(const std::string& description, const std::string& name = "");
    App(const App&) = delete;
    App& operator=(const App&) = delete;

    App* add_subcommand(const std::string& name, const std::string& description);
    // T is one of the types listed at the end of command_line.cc.
    template <typename T>
    Option* add_option(const std::string& name, T& value, const std::string& description);
    Option* add_option_function(const std::string& name, const std::function<void(int)>& take,
                                const std::string& description);
    Option* add_text_option_function(const std::string& name,
                                     const std::function<void(const std::string&)>& take,
                                     const std::string& description);
    Option* add_flag(const std::string& name, bool& value, const std::string& description);
    Option* add_flag_function(const std::string& name, std::function<void(std::int64_t)> take,
                              const std::string& description);
    void set_help_flag(const std::string& name, const std::string& description);
    void set_version_flag(const std::string& name, const std::string& version);
    void footer(const std::string& text);
    void require_subcommand(std::size_t min, std::size_t max);
    void fallthrough();
    void callback(std::function<void()> run);

    // Both throw ParseError. `words` does not start with the program's name.
    void parse(int argc, char** argv);
    void parse(const std::vector<std::string>& words);
    // Prints the help, the version or the error, and returns the error's exit code.
    int exit(const ParseError& error) const;

    // Whether this command was given.
    explicit operator bool() const;
    // The first subcommand that was given, or null.
    const App* given_subcommand() const;
    // The words that neither this command nor a subcommand recognized.
    std::vector<std::string> remaining() const;

    std::string get_name() const;
    std::string get_description() const;
    const App* get_parent() const { return parent_; }
    const std::vector<std::unique_ptr<App>>& subcommands() const { return subcommands_; }
    std::vector<const Option*> get_options() const;
    // Null if this command has no such option.
    const Option* find_option(const std::string& name) const;

  private:
    App(std::shared_ptr<CLI::App> app, const App* parent);
    Option* wrap(CLI::Option* option) const;

    std::shared_ptr<CLI::App> app_;
    const App* parent_ = nullptr;
    std::vector<std::unique_ptr<App>> subcommands_;
    // Filled on demand, because CLI11 adds options of its own, such as --help.
    mutable std::map<const CLI::Option*, Option> options_;
};

}  // namespace mortar::cmdline
