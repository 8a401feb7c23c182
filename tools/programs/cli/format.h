// format: what `consume --format` takes: text with %letters for the fields of a message and backslash escapes.
// Errors: Format::parse: INVALID_ARGUMENT naming what is wrong and what is known.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/client/consumer.h"

namespace mortar::cli {

inline constexpr std::string_view FORMAT_HELP =
    "%t topic, %p partition, %s sequence, %o Kafka offset, %a attempt, %k key, %v value, %d 1 for "
    "a tombstone and otherwise 0, %h all "
    "headers, %{NAME} "
    "the last header of that name, %T time in UTC, %U Unix time in ms, %% a percent sign, "
    "\\n, \\t, \\0, \\\\";

class Format {
  public:
    // For a terminal, control characters in the fields of a message are escaped.
    static Result<Format> parse(std::string_view text, bool is_for_terminal);
    void append(std::string& out, const std::string& topic, const client::Message& message) const;

  private:
    struct Piece {
        char field = 0;  // a letter, '{' for the header named by text, or 0 for text
        std::string text;
    };
    void add_text(char c);
    void append_field(std::string& out, std::string_view bytes) const;
    std::vector<Piece> pieces_;
    bool is_for_terminal_ = false;
};

}  // namespace mortar::cli
