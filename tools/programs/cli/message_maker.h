// Turns the lines or files that `produce` reads into messages, and counts those that the user may not have meant.
// Errors: INVALID_ARGUMENT or INVALID_HEADERS, naming the option or the cause.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/client/producer.h"
#include "tools/programs/cli/cli.h"
#include "tools/programs/cli/line_reader.h"

namespace mortar::cli {

class MessageMaker {
  public:
    // Borrows the arguments.
    static Result<MessageMaker> create(const Produce& arguments);

    LineReader::Mode reader_mode() const;
    std::size_t line_bytes_max() const;
    CsvOptions csv_options() const { return {separator_, arguments_->skips_header}; }
    // What the reader returns: a line, a row or a file.
    const char* unit() const;

    // Nothing for a line that is skipped.
    Result<std::optional<client::Outgoing>> make(std::string line, std::uint64_t number);

    std::uint64_t keyless_count() const { return keyless_.count; }
    std::uint64_t empty_count() const { return empty_.count; }
    void print_notes() const;

  private:
    struct Tally {
        std::uint64_t count = 0;
        std::uint64_t first_line = 0;
        void add(std::uint64_t line) {
            if (count++ == 0) first_line = line;
        }
    };

    explicit MessageMaker(const Produce& arguments) : arguments_(&arguments) {}
    client::Outgoing split(std::string line, std::uint64_t number);
    client::Outgoing split_row(std::string_view row, std::uint64_t number);
    void print_note(const Tally& tally, std::string_view one, std::string_view many,
                    std::string_view rest) const;

    const Produce* arguments_;
    std::string separator_;
    std::vector<wire::Header> headers_;
    Tally keyless_;
    Tally empty_;
    Tally with_return_;
    Tally quoted_;
    Tally wide_;
    Tally late_quote_;
    Tally not_utf8_;
    Tally null_value_;
    Tally null_header_;
};

}  // namespace mortar::cli
