// completion: what a shell shows when a word of a mortarmq command is to be completed.
// Shape:  the script of a shell is a few lines that ask `mortarmq __complete WORD...` at each completion. suggest answers from the
//         tree of commands that mortarmq parses with: what that tree knows is completed, and nothing else.
#pragma once

#include <string>
#include <vector>

#include "tools/programs/common/command_line.h"

namespace mortar::cli {

inline constexpr const char* COMPLETE_COMMAND = "__complete";

// For bash, zsh or fish.
std::string completion_script(const std::string& shell);

struct Suggestions {
    // What could stand there: WORDS, or names that the shell or a broker knows.
    enum class Kind { WORDS, FILES, TOPICS, GROUPS };
    Kind kind = Kind::WORDS;
    std::string lines;  // of WORDS: word, tab, description
    std::vector<std::string>
        global_words;  // options of mortarmq itself before it, with their values
};
// words: what stands behind `mortarmq`; the last one is to be completed, and may be empty.
Suggestions suggest(const cmdline::App& root, const std::vector<std::string>& words);

}  // namespace mortar::cli
