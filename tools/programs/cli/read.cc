// `consume` without a group: prints a topic from a position, and changes nothing on the broker.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "core/base/kafka_fields.h"
#include "core/fiber/deadline.h"
#include "core/kafka/protocol/topic_names.h"
#include "tools/programs/cli/format.h"
#include "tools/programs/cli/message_json.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/output.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {
namespace {

// A record without a timestamp gets 0, which stands for an unknown time.
void use_record_time(client::Message& message) {
    if (const std::optional<KafkaFields> fields = KafkaFields::decode(message.kafka_fields))
        message.timestamp_unix_ms =
            static_cast<std::uint64_t>(std::max<std::int64_t>(fields->timestamp_unix_ms, 0));
}

class Reading {
  public:
    Reading(Session& session, const Consume& arguments, const Format& format,
            const client::StartPoint& start)
        : session_(session),
          arguments_(arguments),
          format_(format),
          start_(start),
          follows_(arguments.follows || start.origin == wire::Origin::LATEST),
          output_(session.loop) {}

    int run(Fiber& fiber) {
        const int exit_code = with_link_until_signal(
            fiber, session_,
            [this](Fiber& own, client::Link& link) { return print_all(own, link); });
        if (exit_code == EXIT_INTERRUPTED && follows_) return EXIT_DONE;
        if (exit_code == EXIT_DONE && isatty(STDERR_FILENO) == 1)
            print_stderr("{}\n", counted(printed_count_, "message"));
        return exit_code;
    }

  private:
    int print_all(Fiber& fiber, client::Link& link) {
        mention_kafka_topic(fiber, link);
        const PositionOptions& position = arguments_.position;
        warn_about_native_position(fiber, session_, link, arguments_.topic, position, start_);
        Result<client::Reader> reader =
            client::Reader::open(fiber, session_.query(link), arguments_.topic, start_, follows_);
        if (!reader.ok())
            return report_position(reader.error(), arguments_.topic, position, start_);
        reader->ask_for_kafka_fields();
        const Clock& clock = session_.env.clock;
        MonoTime give_up = idle_deadline();
        while (!reader->is_at_end() && remaining_count() > 0 && clock.now() < give_up) {
            client::QueryContext context = session_.query(link);
            if (follows_) context.deadline = std::max(context.deadline, give_up);
            const Duration wait = give_up == NEVER ? seconds(1) : give_up - clock.now();
            const auto count_max = static_cast<std::uint16_t>(
                std::min<std::uint64_t>(remaining_count(), wire::READ_COUNT_DEFAULT));
            Result<std::vector<client::Message>> messages =
                reader->read(fiber, context, wait, count_max);
            if (!messages.ok()) return report(messages.error(), about_topic(arguments_.topic));
            if (messages->empty()) continue;
            const Result<void> written = output_.write(fiber, text_of(*messages));
            if (!written.ok()) return report_output(written.error());
            printed_count_ += messages->size();
            give_up = idle_deadline();
        }
        return EXIT_DONE;
    }

    void mention_kafka_topic(Fiber& fiber, client::Link& link) const {
        const std::optional<std::string> native = kafka::native_topic_name(arguments_.topic);
        if (!native || native == arguments_.topic) return;
        if (client::lookup_topic(fiber, session_.env, link, *native, session_.connect_deadline())
                .ok())
            complain(fmt::format("the topic that Kafka clients call {} is {} here",
                                 arguments_.topic, *native));
    }

    std::string text_of(std::vector<client::Message>& messages) const {
        std::string text;
        for (client::Message& message : messages) {
            message.attempt = 0;
            if (arguments_.position.uses_record_time) use_record_time(message);
            if (session_.options.json) {
                text +=
                    message_as_json(arguments_.topic, message, arguments_.position.uses_offsets);
            } else {
                format_.append(text, arguments_.topic, message);
            }
        }
        return text;
    }

    static int report_output(const Error& error) {
        if (error.code == ErrorCode::CANCELLED) return EXIT_INTERRUPTED;
        // `| head` has all that it wants.
        if (error.detail == std::strerror(EPIPE)) return EXIT_DONE;
        complain("cannot write to the standard output: " + error.detail);
        return EXIT_ARGUMENTS;
    }

    std::uint64_t remaining_count() const {
        return arguments_.count == 0 ? UINT64_MAX : arguments_.count - printed_count_;
    }

    // Without --follow the end is known, and stopping before it would look like reaching it.
    MonoTime idle_deadline() const {
        if (!follows_ || arguments_.timeout == Duration{}) return NEVER;
        return deadline_after(session_.env.clock, arguments_.timeout);
    }

    Session& session_;
    const Consume& arguments_;
    const Format& format_;
    client::StartPoint start_;
    bool follows_;
    Output output_;
    std::uint64_t printed_count_ = 0;
};

}  // namespace

int consume_without_group(Fiber& fiber, Session& session, const Consume& arguments,
                          const Format& format, const client::StartPoint& start) {
    return Reading(session, arguments, format, start).run(fiber);
}

}  // namespace mortar::cli
