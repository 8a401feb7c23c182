// Finds words in the command tree, and accepts the other names that people try: topic, ls, rm, help.
#pragma once

#include <string>
#include <vector>

#include "tools/programs/common/command_line.h"

namespace mortar::cli {

// By its name or an alias; null if there is none.
const cmdline::App* find_command(const cmdline::App& parent, const std::string& word);
// Of the command, or of one above it: those may stand anywhere.
const cmdline::Option* find_option(const cmdline::App* command, const std::string& name);
bool takes_value(const cmdline::Option& option);

// Replaces aliases where a command is expected, and nowhere else: a topic may be called ls.
std::vector<std::string> canonical_words(const cmdline::App& root,
                                         const std::vector<std::string>& words);

}  // namespace mortar::cli
