// RecordPump moves records from the source into the mirrors, and keeps two requests in flight.
// Errors: those of Target; OUT_OF_RANGE if either side does not continue at a position. After any, call reset.
#pragma once

#include <deque>

#include "tools/programs/migrate/fetch_rotation.h"
#include "tools/programs/migrate/migration.h"
#include "tools/programs/migrate/range_builder.h"

namespace mortar::migrate {

class RecordPump {
  public:
    struct Totals {
        std::uint64_t record_count = 0;
        std::uint64_t stored_bytes = 0;
    };
    struct Followed {
        TopicId topic_id;
        std::vector<std::uint64_t> positions = {};  // read, but perhaps not yet committed
        bool has_passed_gap = false;
    };

    RecordPump(const Migration& migration, std::unique_ptr<SourceReader> reader)
        : migration_(migration), reader_(std::move(reader)) {}

    // Starts the partitions that are not running, at the mirror's ends or the source's starts, whichever is later.
    Result<void> follow(const TopicPair& topic);
    // Only after flush.
    void unfollow(const std::string& topic);
    // False if it follows only an earlier mirror of that name.
    bool is_following(const TopicPair& topic) const;
    // Null unless it is followed.
    Followed* find(std::string_view topic);
    // Returns at the deadline, or once the source has nothing more.
    Result<void> run_until(SteadyClock::time_point deadline);
    // Afterwards all positions are committed.
    Result<void> flush();
    // Drops what has not been sent, and follows nothing.
    void reset();

    const Totals& committed() const { return committed_; }
    // The mirrors whose records cannot be read or stored, with the cause.
    const std::map<TopicId, std::string>& failures() const { return failures_; }

  private:
    using Topics = std::map<std::string, Followed, std::less<>>;
    struct Sent {
        std::future<Result<ByteVector>> result;
        Totals totals;
    };

    Result<void> take(const SourceEvent& event);
    Result<void> open_builder(Topics::iterator topic, std::uint16_t partition);
    Result<void> close_builder();
    Result<void> send();
    Result<void> await_sent(std::size_t count_left);

    const Migration& migration_;
    FetchRotation reader_;
    Topics topics_;
    std::map<TopicId, std::string> failures_;
    std::map<std::pair<TopicId, std::string>, int> read_failure_counts_;  // by topic and cause
    kafka::CodecPool codecs_;
    // Records arrive in runs of one partition, so one builder is enough.
    std::unique_ptr<RangeBuilder> builder_;
    Topics::iterator built_topic_;
    std::uint16_t built_partition_ = 0;
    wire::AppendToMirrors unsent_;
    Totals unsent_totals_;
    std::deque<Sent> sent_;
    Totals committed_;
};

}  // namespace mortar::migrate
