#include "tools/programs/cli/position.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <initializer_list>

#include "core/base/quantity.h"
#include "core/base/text_input.h"
#include "tools/programs/cli/cli.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/cli/times.h"

namespace mortar::cli {
namespace {

constexpr std::string_view OFFSET_PREFIX = "offset:";

}  // namespace

bool PositionOptions::takes_offset() const {
    return uses_offsets || (where && trim_blanks(*where).starts_with(OFFSET_PREFIX));
}

Result<client::StartPoint> resolve_position(const PositionOptions& options,
                                            std::uint64_t now_unix_ms) {
    const auto at = [&options](wire::Origin origin, std::uint64_t value) {
        return client::StartPoint{origin, value, options.partition.value_or(ANY_PARTITION),
                                  options.uses_record_time};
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
    if (text.starts_with(OFFSET_PREFIX)) {
        const Result<std::uint64_t> offset = parse_whole_number(text.substr(OFFSET_PREFIX.size()));
        if (!offset.ok() || *offset > INT64_MAX)
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "a Kafka offset is a whole number, as in offset:0");
        return at(wire::Origin::SEQUENCE, *offset + 1);
    }
    if (const Result<std::uint64_t> sequence = parse_whole_number(text); sequence.ok())
        return at(wire::Origin::SEQUENCE, *sequence + (options.uses_offsets ? 1 : 0));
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

void warn_about_native_position(Fiber& fiber, const Session& session, client::Link& link,
                                const std::string& topic, const PositionOptions& options,
                                const client::StartPoint& start) {
    const bool is_sequence = start.origin == wire::Origin::SEQUENCE && !options.takes_offset();
    const bool is_stored_time = start.origin == wire::Origin::TIME && !start.by_record_time;
    if ((!is_sequence && !is_stored_time) || !has_kafka_records(fiber, session, link, topic))
        return;
    if (is_sequence) {
        complain(fmt::format(
            "{0} is taken as a sequence, which counts from 1; write offset:{0} for Kafka's offset",
            start.value));
    } else {
        complain(
            "only migrated records are found by their own timestamps, and others by when they were "
            "stored; "
            "--record-time uses the timestamps of all Kafka records");
    }
}

int report_position(const Error& error, const std::string& topic, const PositionOptions& options,
                    const client::StartPoint& start) {
    constexpr std::uint64_t LOOKS_LIKE_A_TIME_FROM = 1'000'000'000;
    if (error.code != ErrorCode::OUT_OF_RANGE || start.origin != wire::Origin::SEQUENCE)
        return report(error, about_topic(topic));
    const bool is_one = start.partition != ANY_PARTITION;
    // The broker's text counts in sequences.
    if (options.takes_offset()) {
        complain(
            fmt::format("{0} of {1} does not have that offset: `mortarmq topics describe {1} "
                        "--offsets` shows the range{2}",
                        is_one ? fmt::format("partition {}", start.partition.value) : "a partition",
                        topic, is_one ? "" : ", and --partition selects one"));
        return EXIT_REFUSED;
    }
    const int exit_code = report(error, about_topic(topic));
    if (start.value >= LOOKS_LIKE_A_TIME_FROM) {
        complain(fmt::format("a number is a sequence; write @{} for a Unix time", start.value));
    } else if (!is_one) {
        complain("each partition has its own sequences, from 1; --partition selects one");
    }
    return exit_code;
}

}  // namespace mortar::cli
