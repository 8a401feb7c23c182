// dlq: dead letters of a topic: list, show, publish again. All read as one group, in which replay settles what it has
// published: so a letter is open until it was replayed.
// Invariant: list and show settle nothing. All have left the group before anything is printed: a reader of the output who takes
//            his time costs no delivery. replay acknowledges a letter after its PUB was answered with OK, never before.
#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "core/fiber/deadline.h"
#include "core/meta/catalog.h"
#include "core/wire/envelope.h"
#include "tools/cli/cli.h"
#include "tools/cli/connection_notes.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

constexpr std::uint16_t WINDOW_COUNT_MAX = 65'535;
// Of letters that are published and not yet acknowledged.
constexpr std::uint32_t REPLAY_WINDOW_BYTES = 64 * 1024 * 1024;
constexpr std::size_t REPLAY_ERRORS_SHOWN_MAX = 5;

struct Letter {
    client::Message message;
    std::vector<wire::Hop> hops;
    std::size_t original_bytes = 0;
    std::string original() const {
        return message.value.substr(message.value.size() - original_bytes);
    }
};

// One line of a table, whatever the bytes are.
std::string one_line(std::string_view text) {
    std::string line;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte < 0x20 || byte == 0x7f || c == '\\') {
            line += fmt::format("\\x{:02x}", byte);
        } else {
            line += c;
        }
    }
    return line;
}

std::string dump(const ordered_json& json) {
    return json.dump(-1, ' ', false, ordered_json::error_handler_t::replace);
}

ordered_json as_json(const wire::Hop& hop) {
    return {{"topic_id", hop.topic_id.value},
            {"partition", hop.partition.value},
            {"sequence", hop.sequence.value},
            {"group_id", hop.group_id.value},
            {"failures", hop.failures},
            {"first_failure_unix_ms", hop.first_failure_unix_ms},
            {"last_failure_unix_ms", hop.last_failure_unix_ms},
            {"reason", wire::death_reason_name(hop.reason)}};
}

// The member that reads the letters of a topic, from the first open one on.
class LetterReader {
  public:
    LetterReader(Session& session, const DeadLetters& arguments, std::uint32_t window_bytes)
        : session_(session),
          arguments_(arguments),
          topic_(topic_name(arguments)),
          consumer_(session.env, session.link_options(),
                    consumer_options(arguments, topic_, window_bytes)),
          notes_(session, consumer_.link()) {}

    const std::string& topic() const { return topic_; }
    client::Consumer& consumer() { return consumer_; }
    bool is_interrupted() const { return interrupted_; }

    // EXIT_DONE when the broker is there.
    int start(Fiber& fiber) {
        const Result<void> caught = session_.loop.catch_signals(
            {SIGINT, SIGTERM, hangup_signal()}, [this](int) { interrupted_ = true; });
        if (!caught.ok()) return report(caught.error());
        consumer_.start();
        notes_.start();
        return wait_connected(fiber, session_, consumer_.link(), interrupted_);
    }

    // Nothing when there are no more, or at Ctrl-C. While is_busy says so a silence means nothing.
    Result<std::optional<Letter>> next(Fiber& fiber, const std::function<bool()>& is_busy) {
        const Clock& clock = session_.env.clock;
        MonoTime give_up = deadline_after(clock, seconds(arguments_.timeout_s));
        const MonoTime join_deadline = session_.connect_deadline();
        while (!interrupted_) {
            const MonoTime now = clock.now();
            const bool has_joined = consumer_.owns_all_partitions();
            if (!has_joined && now >= join_deadline) return not_joined();
            if (!has_joined || is_busy()) {
                give_up = deadline_after(clock, seconds(arguments_.timeout_s));
            } else if (now >= give_up) {
                break;
            }
            Result<client::Message> message = consumer_.next(fiber, now + LOOK_UP_EVERY);
            if (message.is(ErrorCode::TIMED_OUT)) continue;
            if (!message.ok()) return std::move(message).error();
            const wire::Envelope envelope =
                MORTAR_TRY(wire::decode_envelope(as_byte_span(message->value)));
            return std::optional(
                Letter{std::move(*message), envelope.hops, envelope.original.size()});
        }
        return std::optional<Letter>();
    }

    // Settles what was acknowledged, and leaves: what was not comes to the next reader, uncounted.
    void stop(Fiber& fiber) {
        notes_.stop(fiber);
        consumer_.close(fiber);
    }

  private:
    static std::string topic_name(const DeadLetters& arguments) {
        const std::string& name = arguments.topic;
        return name.ends_with(DLQ_SUFFIX) ? name.substr(0, name.size() - DLQ_SUFFIX.size()) : name;
    }
    static client::ConsumerOptions consumer_options(const DeadLetters& arguments,
                                                    const std::string& topic,
                                                    std::uint32_t window_bytes) {
        client::ConsumerOptions options;
        options.topic = topic + std::string(DLQ_SUFFIX);
        options.group = arguments.group.empty() ? options.topic : arguments.group;
        options.credit_count = WINDOW_COUNT_MAX;
        options.credit_bytes = window_bytes;
        return options;
    }
    // Some letters alone would look like all.
    Error not_joined() const {
        if (const std::optional<Error>& refusal = consumer_.join_refusal())
            return make_error(ErrorCode::TIMED_OUT,
                              "the group was not joined: " + refusal->to_string());
        return make_error(ErrorCode::TIMED_OUT,
                          consumer_.stats().subscriptions == 0
                              ? "the group was not joined: no leader"
                              : "another member of the group has some of the partitions: wait "
                                "until it ends, or give another --group");
    }

    Session& session_;
    const DeadLetters& arguments_;
    std::string topic_;
    client::Consumer consumer_;
    ConnectionNotes notes_;
    bool interrupted_ = false;
};

bool never_busy() {
    return false;
}

// --- list

// Of a letter, without its value.
struct Row {
    wire::Hop death;  // the last one
    std::size_t death_count = 0;
    std::size_t value_bytes = 0;
    std::string key;
};

void print_row(const Session& session, PartitionIndex partition, Sequence sequence,
               const Row& row) {
    if (session.options.json) {
        const ordered_json line = {
            {"partition", partition.value},   {"sequence", sequence.value},
            {"deaths", row.death_count},      {"last_death", as_json(row.death)},
            {"value_bytes", row.value_bytes}, {"key", row.key}};
        fmt::print("{}\n", dump(line));
        return;
    }
    fmt::print("{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\t{}\n", partition.value, sequence.value,
               row.death.sequence.value, row.death.group_id.value, row.death.failures,
               wire::death_reason_name(row.death.reason), row.death.last_failure_unix_ms,
               row.death_count, row.value_bytes, one_line(row.key));
}

}  // namespace

int dlq_list(Fiber& fiber, Session& session, const DeadLetters& arguments) {
    LetterReader reader(session, arguments, client::WINDOW_BYTES_MAX);
    std::map<std::pair<PartitionIndex, Sequence>, Row> rows;  // they come again after a reconnect
    std::size_t window_bytes = 0;
    const auto read_all = [&]() -> Result<void> {
        while (arguments.limit == 0 || rows.size() < arguments.limit) {
            std::optional<Letter> letter = MORTAR_TRY(reader.next(fiber, never_busy));
            if (!letter) break;
            client::Message& message = letter->message;
            window_bytes += message.key.size() + message.value.size();
            rows.insert_or_assign({message.partition, message.sequence},
                                  Row{letter->hops.back(), letter->hops.size(),
                                      letter->original_bytes, std::move(message.key)});
        }
        return {};
    };
    int exit_code = reader.start(fiber);
    const Result<void> read = exit_code == EXIT_DONE ? read_all() : Result<void>();
    reader.stop(fiber);
    if (!read.ok()) return report(read.error(), "dead letters of " + reader.topic() + ": ");
    if (exit_code != EXIT_DONE) return exit_code;
    if (!session.options.json && !rows.empty() && isatty(STDOUT_FILENO) == 1) {
        fmt::print(
            "partition\tsequence\tsource_sequence\tgroup_id\tfailures\treason\tlast_failure_unix_ms"
            "\tdeaths\tvalue_bytes\tkey\n");
    }
    for (const auto& [place, row] : rows)
        print_row(session, place.first, place.second, row);
    const bool is_window_full =
        rows.size() == WINDOW_COUNT_MAX ||
        window_bytes + wire::MAX_KEY_LEN + wire::MAX_MSG_VALUE_LEN > client::WINDOW_BYTES_MAX;
    const bool may_be_more = is_window_full || reader.is_interrupted() ||
                             (arguments.limit != 0 && rows.size() == arguments.limit);
    fmt::print(stderr, "{} dead letters{}\n", rows.size(),
               may_be_more ? "; there may be more: these are the first ones" : "");
    return EXIT_DONE;
}

// --- show

namespace {

void print_letter(const Session& session, const Letter& letter, bool value_only) {
    const std::string value = letter.original();
    if (value_only) {
        std::fwrite(value.data(), 1, value.size(), stdout);
        return;
    }
    if (session.options.json) {
        ordered_json deaths = ordered_json::array();
        for (const wire::Hop& hop : letter.hops)
            deaths.push_back(as_json(hop));
        fmt::print("{}\n", dump({{"partition", letter.message.partition.value},
                                 {"sequence", letter.message.sequence.value},
                                 {"deaths", deaths},
                                 {"key", letter.message.key},
                                 {"value", value}}));
        return;
    }
    for (const wire::Hop& hop : letter.hops) {
        fmt::print("death\t{}\t{}\t{}\t{}\t{}\t{}\t{}\n", hop.partition.value, hop.sequence.value,
                   hop.group_id.value, hop.failures, wire::death_reason_name(hop.reason),
                   hop.first_failure_unix_ms, hop.last_failure_unix_ms);
    }
    fmt::print("key\t{}\nvalue\t{}\n", one_line(letter.message.key), one_line(value));
}

}  // namespace

int dlq_show(Fiber& fiber, Session& session, const DeadLetters& arguments) {
    LetterReader reader(session, arguments, client::WINDOW_BYTES_MAX);
    const auto find = [&]() -> Result<std::optional<Letter>> {
        while (true) {
            std::optional<Letter> letter = MORTAR_TRY(reader.next(fiber, never_busy));
            if (!letter || (letter->message.partition.value == arguments.partition &&
                            letter->message.sequence.value == arguments.sequence))
                return letter;
        }
    };
    const int exit_code = reader.start(fiber);
    const Result<std::optional<Letter>> found =
        exit_code == EXIT_DONE ? find() : Result<std::optional<Letter>>(std::optional<Letter>());
    reader.stop(fiber);
    if (!found.ok()) return report(found.error(), "dead letters of " + reader.topic() + ": ");
    if (exit_code != EXIT_DONE) return exit_code;
    if (!found->has_value()) {
        fmt::print(
            stderr,
            "mortarmq: {} has no open dead letter {} in partition {}: `mortarmq dlq list {}` "
            "shows them; one that was replayed is read again with a new --group, "
            "unless retention has removed it\n",
            reader.topic(), arguments.sequence, arguments.partition, reader.topic());
        return EXIT_REFUSED;
    }
    print_letter(session, **found, arguments.value_only);
    return EXIT_DONE;
}

// --- replay

namespace {

class Replay {
  public:
    Replay(Session& session, const DeadLetters& arguments)
        : session_(session),
          arguments_(arguments),
          reader_(session, arguments, REPLAY_WINDOW_BYTES),
          producer_(session.env, session.link_options()) {}

    int run(Fiber& fiber) {
        int exit_code = reader_.start(fiber);
        const bool is_up = exit_code == EXIT_DONE;
        producer_.start();
        if (is_up) {
            const Result<void> replayed = replay_all(fiber);
            if (!replayed.ok())
                exit_code = report(replayed.error(), "dead letters of " + reader_.topic() + ": ");
            // Whatever ended the reading, what is under way is finished and acknowledged.
            (void)producer_.flush(fiber);
        }
        producer_.close(fiber);
        reader_.stop(fiber);
        if (!is_up) return exit_code;
        print_published();
        if (exit_code != EXIT_DONE || failed_count_ == 0) return exit_code;
        return refused_ ? EXIT_REFUSED : EXIT_UNREACHABLE;
    }

  private:
    // What a letter tells of: the group and the record that died in it.
    using Death = std::tuple<GroupId, PartitionIndex, Sequence>;
    static Death death_of(const wire::Hop& hop) {
        return {hop.group_id, hop.partition, hop.sequence};
    }
    struct Taken {
        client::Message letter;  // its latest delivery, without key and value
        std::optional<client::Published> published;
    };

    Result<void> replay_all(Fiber& fiber) {
        const auto is_busy = [this] { return producer_.unresolved_count() > 0; };
        while (arguments_.limit == 0 || taken_.size() < arguments_.limit) {
            std::optional<Letter> letter = MORTAR_TRY(reader_.next(fiber, is_busy));
            if (!letter) return {};
            // What dies again at once would go round for as long as this runs.
            const std::size_t hop_count = letter->hops.size();
            if (hop_count > 1 && taken_.contains(death_of(letter->hops[hop_count - 2]))) {
                ++died_again_count_;
                continue;
            }
            MORTAR_TRY(take(fiber, std::move(*letter)));
        }
        return {};
    }

    Result<void> take(Fiber& fiber, Letter letter) {
        const Death death = death_of(letter.hops.back());
        std::string key = std::exchange(letter.message.key, {});
        std::string value = std::exchange(letter.message.value, {});
        const auto [at, is_new] = taken_.try_emplace(death);
        Taken& taken = at->second;
        taken.letter = std::move(letter.message);
        if (!is_new) {
            // It came again after a reconnect, while it was published or after.
            if (taken.published) reader_.consumer().ack(taken.letter);
            return {};
        }
        const Result<void> accepted =
            producer_.replay_async(fiber, reader_.topic(), std::move(key), std::move(value),
                                   [this, &taken](Result<client::Published> published) {
                                       on_answer(taken, std::move(published));
                                   });
        if (!accepted.is(ErrorCode::INVALID_ARGUMENT)) return accepted;
        on_answer(taken, accepted.error());  // this letter alone
        return {};
    }

    void on_answer(Taken& taken, Result<client::Published> published) {
        if (published.ok()) {
            taken.published = *published;
            reader_.consumer().ack(taken.letter);
            return;
        }
        const Error& error = published.error();
        ++failed_count_;
        refused_ = refused_ || !is_local(error.code) || error.code == ErrorCode::INVALID_ARGUMENT;
        if (failed_count_ > REPLAY_ERRORS_SHOWN_MAX) return;
        (void)report(error, fmt::format("dead letter {} of partition {}: ",
                                        taken.letter.sequence.value, taken.letter.partition.value));
    }

    void print_published() {
        std::uint64_t published_count = 0;
        for (const auto& [death, taken] : taken_) {
            if (!taken.published) continue;
            ++published_count;
            const std::uint16_t partition = taken.letter.partition.value;
            const std::uint64_t sequence = taken.letter.sequence.value;
            const std::uint16_t new_partition = taken.published->partition.value;
            const std::uint64_t new_sequence = taken.published->sequence.value;
            if (session_.options.json) {
                fmt::print("{}\n", dump({{"partition", partition},
                                         {"sequence", sequence},
                                         {"new_partition", new_partition},
                                         {"new_sequence", new_sequence}}));
            } else {
                fmt::print("{}\t{}\t{}\t{}\n", partition, sequence, new_partition, new_sequence);
            }
        }
        fmt::print(stderr, "{} dead letters published to {} again, {} failed\n", published_count,
                   reader_.topic(), failed_count_);
        if (died_again_count_ > 0) {
            fmt::print(stderr, "{} of them died again meanwhile and are dead letters again\n",
                       died_again_count_);
        }
        const std::uint64_t acked_count = reader_.consumer().stats().acked;
        if (acked_count < published_count) {
            fmt::print(stderr,
                       "mortarmq: of {} of them it is not known whether they are settled: the next "
                       "replay may publish these once more\n",
                       published_count - acked_count);
        }
    }

    Session& session_;
    const DeadLetters& arguments_;
    LetterReader reader_;
    std::map<Death, Taken> taken_;  // by this run
    client::Producer producer_;     // its callbacks know what was taken
    std::uint64_t died_again_count_ = 0;
    std::uint64_t failed_count_ = 0;
    bool refused_ = false;
};

}  // namespace

int dlq_replay(Fiber& fiber, Session& session, const DeadLetters& arguments) {
    Replay replay(session, arguments);
    return replay.run(fiber);
}

}  // namespace mortar::cli
