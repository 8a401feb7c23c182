// Dead letters, and the group member that reads them. `dlq replay` settles what it has published in that group, so a dead
// letter is open until it was replayed.
// Suspends: start, next, stop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/client/consumer.h"
#include "core/wire/envelope.h"
#include "tools/programs/cli/cli.h"
#include "tools/programs/cli/connection_notes.h"

namespace mortar::cli {

inline constexpr std::uint16_t LETTER_WINDOW_COUNT = 65'535;
inline constexpr Duration LETTER_IDLE_TIMEOUT = seconds(2);

struct Letter {
    client::Message message;
    std::vector<wire::Hop> hops;
    std::size_t original_bytes = 0;
    std::string_view original() const {
        return std::string_view(message.value).substr(message.value.size() - original_bytes);
    }
    // failed, rejected or undeliverable.
    std::string_view reason(std::size_t hop_index) const;
};
Result<Letter> decode_letter(client::Message message);

struct LetterNames {
    explicit LetterNames(const DeadLetters& arguments);
    std::string source_topic;
    std::string topic;
    std::string group;
};
int report_letters(const Error& error, const LetterNames& names);

// Reads from the first open dead letter on. It ends early once session.is_interrupted is set.
class LetterMember {
  public:
    LetterMember(Session& session, const DeadLetters& arguments, std::uint32_t window_bytes);

    // EXIT_DONE once it owns all partitions: some letters alone would look like all.
    int start(Fiber& fiber);
    // Nothing when there are no more. While is_busy says so, silence does not count.
    Result<std::optional<Letter>> next(Fiber& fiber, const std::function<bool()>& is_busy);
    // Settles what was acknowledged, and leaves: what was not comes to the next reader, uncounted.
    void stop(Fiber& fiber);

    client::Consumer& consumer() { return *consumer_; }

  private:
    void connect();
    Result<void> join(Fiber& fiber);
    Error not_joined() const;

    Session& session_;
    Duration timeout_;
    LetterNames names_;
    std::uint32_t window_bytes_;
    std::unique_ptr<client::Consumer> consumer_;
    std::unique_ptr<ConnectionNotes> notes_;
};

}  // namespace mortar::cli
