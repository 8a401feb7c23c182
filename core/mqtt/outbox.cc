#include "core/mqtt/outbox.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace mortar::mqtt {

void Outbox::add(Message message) {
    bytes_ += message.size_bytes;
    Message& added = messages_.emplace_back(std::move(message));
    if (added.qos > 0 && is_like_refused(added)) suspect(added);
}

Outbox::Message* Outbox::next(bool is_probed, MonoTime now) {
    while (cursor_ < messages_.size() && messages_[cursor_].state != State::WAITING)
        ++cursor_;
    if (cursor_ == messages_.size()) return nullptr;
    if (has_suspects()) return is_probed && in_flight_.empty() ? next_alone(now) : nullptr;
    return in_flight_.size() < window_ ? &messages_[cursor_] : nullptr;
}

Outbox::Message* Outbox::next_alone(MonoTime now) {
    Message& first = messages_[cursor_];
    const bool needs_witness = first.failures >= SUSPECT_FAILURES && !first.has_witness;
    if (!needs_witness || is_patience_over(first, now)) return &first;
    Message& chosen = choose_witness(first);
    const bool must_pause = chosen.failures >= SUSPECT_FAILURES &&
                            last_failure_ == Ending::CLOSED &&
                            now - last_failure_at_ < SUSPECT_RETRY_PAUSE;
    return must_pause ? nullptr : &chosen;
}

// The candidate with the fewest failures, so that all take turns during an outage.
Outbox::Message& Outbox::choose_witness(Message& suspect) {
    Message* chosen = &suspect;
    std::map<std::string_view, std::size_t> smallest_ahead;
    for (Message& message : messages_) {
        if (message.state != State::WAITING) continue;
        const auto [ahead, is_first] = smallest_ahead.emplace(message.topic, message.size_bytes);
        const bool may_overtake = is_first || (ahead->second >= OVERSIZE_BYTES_MIN &&
                                               message.size_bytes <= ahead->second / 2);
        ahead->second = std::min(ahead->second, message.size_bytes);
        if (may_overtake && message.qos > 0 && message.failures < chosen->failures)
            chosen = &message;
        if (chosen->failures == 0) break;
    }
    return *chosen;
}

void Outbox::on_sent(Message& message, std::uint16_t packet_id) {
    if (message.qos == 0) return finish(message);
    message.packet_id = packet_id;
    message.state = State::IN_FLIGHT;
    packet_ids_.insert(packet_id);
    in_flight_.push_back(&message);
    is_sent_alone_ = has_suspects();
}

bool Outbox::on_puback(std::uint16_t packet_id) {
    const auto found =
        std::find_if(in_flight_.begin(), in_flight_.end(),
                     [packet_id](const Message* sent) { return sent->packet_id == packet_id; });
    if (found == in_flight_.end()) return false;
    const bool is_oldest = found == in_flight_.begin();
    Message& message = **found;
    in_flight_.erase(found);
    unwitnessed_at_.reset();
    if (is_like_refused(message)) refused_.erase(message.topic);
    if (is_sent_alone_ || message.was_overtaken) note_accepted(message);
    finish(message);
    return is_oldest;
}

void Outbox::note_accepted(Message& accepted) {
    auto other = messages_.begin();
    for (; &*other != &accepted; ++other) {
        if (other->state != State::WAITING) continue;
        other->has_witness = other->failures > 0;
        other->was_overtaken = other->was_overtaken || other->topic == accepted.topic;
    }
    if (!accepted.was_overtaken) return;
    // Otherwise subscribers would be left with the older value.
    for (++other; other != messages_.end(); ++other) {
        if (other->state == State::FINISHED && !other->rejection && other->topic == accepted.topic)
            other->state = State::WAITING;
    }
    cursor_ = 0;
}

void Outbox::on_disconnect(Ending ending, MonoTime now) {
    cursor_ = 0;
    for (Message* message : std::exchange(in_flight_, {})) {
        message->state = State::WAITING;
        if (ending == Ending::UNRELATED) continue;
        suspect(*message);
        if (is_sent_alone_) note_failure(*message, ending, now);
    }
}

void Outbox::note_failure(Message& message, Ending ending, MonoTime now) {
    last_failure_ = ending;
    last_failure_at_ = now;
    if (++message.failures == 1) message.first_failure_at = now;
    if (message.has_witness) ++message.witnessed_failures;
    if (message.witnessed_failures >= SUSPECT_FAILURES) {
        if (refused_.size() >= REFUSED_TOPICS_MAX) refused_.clear();
        refused_[message.topic] = message.size_bytes;
    } else if (ending != Ending::CLOSED || !is_like_refused(message)) {
        if (!is_patience_over(message, now)) return;
        unwitnessed_at_ = now;
    }
    message.rejection = make_error(
        ErrorCode::PERMISSION_DENIED,
        fmt::format("the MQTT broker {} each time it gets this message (topic '{}', {} bytes)",
                    ending == Ending::CLOSED ? "closes the connection" : "sends no PUBACK",
                    message.topic, message.payload.size()));
    finish(message);
}

bool Outbox::is_patience_over(const Message& message, MonoTime now) const {
    if (message.failures < SUSPECT_FAILURES + 1) return false;
    const auto is_unfinished = [](const Message& other) { return other.state != State::FINISHED; };
    const bool is_lone =
        !unwitnessed_at_ && std::count_if(messages_.begin(), messages_.end(), is_unfinished) == 1;
    const Duration patience = last_failure_ == Ending::SILENT ? SILENT_SUSPECT_PATIENCE
                              : is_lone                       ? LONE_SUSPECT_PATIENCE
                                                              : SUSPECT_PATIENCE;
    const MonoTime since =
        std::max(message.first_failure_at, unwitnessed_at_.value_or(message.first_failure_at));
    return now - since >= patience;
}

bool Outbox::is_like_refused(const Message& message) const {
    const auto found = refused_.find(message.topic);
    return found != refused_.end() &&
           (found->second < OVERSIZE_BYTES_MIN || message.size_bytes >= found->second);
}

void Outbox::suspect(Message& message) {
    if (!std::exchange(message.is_suspect, true)) ++suspect_count_;
}

void Outbox::finish(Message& message) {
    message.state = State::FINISHED;
    packet_ids_.erase(std::exchange(message.packet_id, 0));
    if (std::exchange(message.is_suspect, false)) --suspect_count_;
}

std::size_t Outbox::complete() {
    std::size_t published = 0;
    while (!messages_.empty() && messages_.front().state == State::FINISHED) {
        const Message message = std::move(messages_.front());
        messages_.pop_front();
        bytes_ -= message.size_bytes;
        if (cursor_ > 0) --cursor_;
        if (!message.rejection) ++published;
        if (message.done) message.done(message.rejection ? *message.rejection : Result<void>());
    }
    return published;
}

void Outbox::cancel(const Error& why) {
    in_flight_.clear();
    std::set<std::string_view> unsent_topics;
    for (Message& message : messages_) {
        // A witness counts as unsent too: it must follow the messages that it overtook.
        if (message.state != State::FINISHED || unsent_topics.contains(message.topic)) {
            if (message.was_overtaken) unsent_topics.insert(message.topic);
            message.rejection = why;
            finish(message);
        }
    }
    complete();
}

}  // namespace mortar::mqtt
