#include "tools/programs/cli/dlq_member.h"

#include "core/base/undeliverable.h"
#include "core/fiber/deadline.h"
#include "core/meta/catalog.h"

namespace mortar::cli {

Result<Letter> decode_letter(client::Message message) {
    wire::Envelope envelope = MORTAR_TRY(wire::decode_envelope(as_byte_span(message.value)));
    return Letter{std::move(message), std::move(envelope.hops), envelope.original.size()};
}

std::string_view Letter::reason(std::size_t hop_index) const {
    // A replay passes the header on, so it explains only the first death.
    const bool is_undeliverable = hop_index == 0 && !message.headers.empty() &&
                                  message.headers.front().name == UNDELIVERABLE_HEADER;
    return is_undeliverable ? "undeliverable" : wire::death_reason_name(hops.at(hop_index).reason);
}

LetterNames::LetterNames(const DeadLetters& arguments) : source_topic(arguments.topic) {
    if (source_topic.ends_with(DLQ_SUFFIX))
        source_topic.resize(source_topic.size() - DLQ_SUFFIX.size());
    topic = source_topic + std::string(DLQ_SUFFIX);
    group = arguments.group.empty() ? topic : arguments.group;
}

int report_letters(const Error& error, const LetterNames& names) {
    return report(error, "dead letters of " + names.source_topic + ": ");
}

LetterMember::LetterMember(Session& session, const DeadLetters& arguments,
                           std::uint32_t window_bytes)
    : session_(session),
      timeout_(arguments.timeout == Duration{} ? LETTER_IDLE_TIMEOUT : arguments.timeout),
      names_(arguments),
      window_bytes_(window_bytes) {}

void LetterMember::connect() {
    client::ConsumerOptions options;
    options.topic = names_.topic;
    options.group = names_.group;
    options.credit_count = LETTER_WINDOW_COUNT;
    options.credit_bytes = window_bytes_;
    options.repeats_acks = false;
    notes_.reset();
    consumer_ = std::make_unique<client::Consumer>(session_.env, session_.link_options(), options);
    notes_ = std::make_unique<ConnectionNotes>(session_, consumer_->link());
    consumer_->start();
    notes_->start();
}

int LetterMember::start(Fiber& fiber) {
    connect();
    const int exit_code =
        wait_connected(fiber, session_, consumer_->link(), session_.is_interrupted);
    if (exit_code != EXIT_DONE) return exit_code;
    const Result<void> joined = join(fiber);
    return joined.ok() ? EXIT_DONE : report_letters(joined.error(), names_);
}

// Two commands that each hold some partitions would wait for each other, so they take turns.
Result<void> LetterMember::join(Fiber& fiber) {
    constexpr int TURNS_MAX = 4;
    constexpr Duration POLL = milliseconds(10);
    const Clock& clock = session_.env.clock;
    Rng rng = session_.env.rng.stream("cli.dlq");
    MonoTime deadline = session_.connect_deadline();
    MonoTime subscribed_at = clock.now();
    for (int turn = 1; !session_.is_interrupted && !consumer_->owns_all_partitions();) {
        const MonoTime now = clock.now();
        if (now >= deadline) return not_joined();
        if (consumer_->stats().subscriptions == 0) {
            subscribed_at = now;
            const Result<client::Message> none = consumer_->next(fiber, now);
            if (!none.ok() && !none.is(ErrorCode::TIMED_OUT)) return none.error();
        } else if (turn <= TURNS_MAX && now - subscribed_at >= seconds(turn)) {
            ++turn;
            stop(fiber);
            pause_until(fiber, session_, now + timeout_ + milliseconds(rng.between(500, 2500)));
            deadline = deadline + (clock.now() - now);
            connect();
        }
        pause_until(fiber, session_, clock.now() + POLL);
    }
    return {};
}

Result<std::optional<Letter>> LetterMember::next(Fiber& fiber,
                                                 const std::function<bool()>& is_busy) {
    const Clock& clock = session_.env.clock;
    MonoTime give_up = deadline_after(clock, timeout_);
    MonoTime join_deadline = session_.connect_deadline();
    while (!session_.is_interrupted) {
        const MonoTime now = clock.now();
        const bool has_joined = consumer_->owns_all_partitions();
        if (has_joined) join_deadline = session_.connect_deadline();
        if (now >= join_deadline) return not_joined();
        if (!has_joined || is_busy()) {
            give_up = deadline_after(clock, timeout_);
        } else if (now >= give_up) {
            break;
        }
        Result<client::Message> message = consumer_->next(fiber, now + LOOK_UP_EVERY);
        if (message.is(ErrorCode::TIMED_OUT)) continue;
        if (!message.ok()) return std::move(message).error();
        return std::optional(MORTAR_TRY(decode_letter(std::move(*message))));
    }
    return std::optional<Letter>();
}

void LetterMember::stop(Fiber& fiber) {
    notes_->stop(fiber);
    consumer_->close(fiber);
}

Error LetterMember::not_joined() const {
    if (const std::optional<Error>& refusal = consumer_->join_refusal())
        return make_error(ErrorCode::TIMED_OUT,
                          "the group was not joined: " + refusal->to_string());
    return make_error(ErrorCode::TIMED_OUT,
                      consumer_->stats().subscriptions == 0
                          ? "the group was not joined: no leader"
                          : "another member of the group has some of the partitions: wait until "
                            "it ends, or give another --group");
}

}  // namespace mortar::cli
