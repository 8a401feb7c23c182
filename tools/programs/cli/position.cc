#include "tools/programs/cli/position.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <initializer_list>

#include "core/base/quantity.h"
#include "core/base/text_input.h"
#include "tools/programs/cli/cli.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/cli/times.h"

namespace mortar::cli {

Result<client::StartPoint> resolve_position(const PositionOptions& options,
                                            std::uint64_t now_unix_ms, bool number_is_offset) {
    const PartitionIndex partition =
        options.partition ? PartitionIndex(static_cast<std::uint16_t>(*options.partition))
                          : ANY_PARTITION;
    const auto at = [partition](wire::Origin origin, std::uint64_t value) {
        return client::StartPoint{origin, value, partition};
    };
    if (options.last_count) return at(wire::Origin::LAST, *options.last_count);
    if (!options.where) return at(wire::Origin::EARLIEST, 0);
    const std::string_view text = trim_blanks(*options.where);
    const auto is_any = [text](std::initializer_list<std::string_view> words) {
        return std::ranges::any_of(words,
                                   [text](auto word) { return equals_ignoring_case(text, word); });
    };
    if (is_any({"earliest", "beginning", "start", "oldest"})) return at(wire::Origin::EARLIEST, 0);
    if (is_any({"latest", "end"})) return at(wire::Origin::LATEST, 0);
    if (constexpr std::string_view OFFSET = "offset:"; text.starts_with(OFFSET)) {
        const Result<std::uint64_t> offset = parse_whole_number(text.substr(OFFSET.size()));
        if (!offset.ok() || *offset > INT64_MAX)
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "a Kafka offset is a whole number, as in offset:0");
        return at(wire::Origin::SEQUENCE, *offset + 1);
    }
    if (const Result<std::uint64_t> sequence = parse_whole_number(text); sequence.ok())
        return at(wire::Origin::SEQUENCE, *sequence + (number_is_offset ? 1 : 0));
    const Result<std::uint64_t> time = parse_time_unix_ms(text, now_unix_ms);
    if (!time.ok()) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          time.error().detail +
                              "; a position can also be earliest, latest or a "
                              "sequence, and --last N counts from the end");
    }
    print_stderr("starting at {}{}\n", local_text(std::max<std::uint64_t>(*time, 1)),
                 *time > now_unix_ms ? ", which is in the future: that is the same as latest" : "");
    return at(wire::Origin::TIME, *time);
}

int report_position(const Error& error, const std::string& topic, const client::StartPoint& start) {
    constexpr std::uint64_t LOOKS_LIKE_A_TIME_FROM = 1'000'000'000;
    const int exit_code = report(error, about_topic(topic));
    if (error.code != ErrorCode::OUT_OF_RANGE || start.origin != wire::Origin::SEQUENCE)
        return exit_code;
    if (start.value >= LOOKS_LIKE_A_TIME_FROM) {
        complain(fmt::format("a number is a sequence; write @{} for a Unix time", start.value));
    } else if (start.partition == ANY_PARTITION) {
        complain("each partition has its own sequences, from 1; --partition selects one");
    }
    return exit_code;
}

}  // namespace mortar::cli
