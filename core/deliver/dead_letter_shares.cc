#include "core/deliver/dead_letter_shares.h"

#include <algorithm>
#include <set>

#include "core/base/shown_name.h"

namespace mortar {
namespace {

// Records that share one commit of the ledger.
constexpr std::size_t DROP_ROUND_COUNT_MAX = 2048;
constexpr std::size_t LETTER_ROUND_COUNT_MAX = 1024;
// Batches that are being filled with copies at one time. Each may meet a record of 16 MiB.
constexpr std::uint64_t COPYING_COUNT_MAX = 2;
constexpr std::uint64_t COPY_READ_BYTES = 256U << 10;
constexpr Duration SHARE_LOG_INTERVAL = seconds(10);

}  // namespace

// Records with the same INTENT.
struct ShareBurial::Round {
    GroupPartition& source;
    PartitionKey source_key;
    LetterOrigin origin;
    PartitionKey target = {};
    std::vector<ShareDeath> deaths = {};  // ascending

    bool is_open(const ShareDeath& death) const {
        return source.book().twin_next_sequence(death.sequence).has_value();
    }
    // Forgets those that are buried, or that retention has taken.
    void forget_settled() {
        std::erase_if(deaths, [this](const ShareDeath& death) { return !is_open(death); });
    }
};

ShareBurial::ShareBurial(Env& env, const MetadataLog& metadata, GroupStore& store,
                         MessageReader& messages, DeadLetterWriter& writer)
    : env_(env),
      metadata_(metadata),
      store_(store),
      messages_(messages),
      writer_(writer),
      copies_(std::make_shared<Quota>(COPYING_COUNT_MAX)) {}

Result<void> ShareBurial::bury_some(Fiber& fiber, const GroupProgress& group,
                                    PartitionIndex partition) {
    GroupPartition& source = group.partition(partition);
    MORTAR_TRY(check_going_on(source));
    const Catalog& catalog = metadata_.catalog();
    const ConsumerGroup* queue = catalog.find_group(group.group_id());
    if (queue == nullptr || queue->created_by != group.created_by())
        return make_error(ErrorCode::UNKNOWN_GROUP);
    Round round{source,
                {group.topic_id(), partition},
                {queue->share_group, catalog.find_topic(queue->topic_id)->name, partition}};
    const ShareLetterRoute route = share_letter_route(catalog, *queue);
    if (route.topic.empty())
        return drop_some(fiber, source, round.origin, dropped_[group.group_id()]);
    Result<void> written = write_some(fiber, round, route);
    if (written.ok() || written.is(ErrorCode::CANCELLED)) return written;
    MORTAR_TRY(check_going_on(source));
    round.forget_settled();
    for (const ShareDeath& death : round.deaths)
        source.postpone_burial(death.sequence, NEVER);
    if (const std::optional<Sequence> first = source.book().next_dying())
        log(postponed_[group.group_id()], "dead_letter_postponed", round.origin, *first, 0,
            written.error().detail);
    return written;
}

Result<void> ShareBurial::drop_some(Fiber& fiber, GroupPartition& source,
                                    const LetterOrigin& origin, LogPace& pace) {
    const Sequence first = source.book().next_dying().value_or(Sequence());
    std::uint64_t mark = 0;
    std::size_t count = 0;
    for (; count < DROP_ROUND_COUNT_MAX; ++count) {
        const std::optional<Sequence> sequence = source.book().next_dying();
        if (!sequence) break;
        mark = source.drop(*sequence);
    }
    log(pace, "share_records_dropped", origin, first, count,
        "rejected or delivered too often, and the group names no other topic in "
        "errors.deadletterqueue.topic.name");
    return store_.wait_committed(fiber, mark);
}

Result<void> ShareBurial::write_some(Fiber& fiber, Round& round, const ShareLetterRoute& route) {
    const DeliveryBook& book = round.source.book();
    const Topic* topic = MORTAR_TRY(find_share_letter_topic(metadata_.catalog(), route.topic));
    const std::optional<Sequence> intent =
        book.twin_next_sequence(book.next_dying().value_or(Sequence()));
    LetterPlace place =
        intent ? LetterPlace::unpack(*intent) : LetterPlace{round.origin.partition, {}};
    place.partition.value %= topic->partition_count;
    round.target = {topic->topic_id, place.partition};
    const Partition* target = MORTAR_TRY(writer_.find_served(round.target));
    if (!intent) {
        MORTAR_TRY(writer_.check_append(*target, 0));
        // Not the end of the log: what is not committed may be gone on the next leader.
        place.from = target->commit_seq().next();
    } else if (place.from > target->end().last.next()) {
        place.from = Sequence(1);  // the INTENT was for another topic
    }
    std::uint64_t mark = 0;
    while (round.deaths.size() < LETTER_ROUND_COUNT_MAX) {
        const std::optional<Sequence> sequence = book.next_dying();
        if (!sequence || book.twin_next_sequence(*sequence) != intent) break;
        const std::uint16_t failures = book.failures(*sequence);
        round.deaths.push_back({*sequence, std::max(book.deliveries(*sequence), failures),
                                failures >= book.options().max_attempts});
        mark = round.source.bury_begin(*sequence, intent.value_or(place.packed()));
    }
    MORTAR_TRY(store_.wait_committed(fiber, mark));
    if (intent) MORTAR_TRY(bury_written(fiber, round, place.from));
    while (true) {
        MORTAR_TRY(check_going_on(round.source));
        round.forget_settled();
        if (round.deaths.empty()) return {};
        MORTAR_TRY(write_batch(fiber, round, route.copies_record));
    }
}

// Nobody else writes these letters, so what is appended while this reads does not matter.
Result<void> ShareBurial::bury_written(Fiber& fiber, Round& round, Sequence from) {
    const std::shared_ptr<const PartitionLog> log =
        MORTAR_TRY(writer_.find_served(round.target))->shared_log();
    std::set<Sequence> found;
    Sequence last;
    MORTAR_TRY(writer_.scan(fiber, round.target, from, [&](const Record& record) {
        for (const Sequence sequence : letters_in(record, round.origin)) {
            if (!std::ranges::binary_search(round.deaths, sequence, {}, &ShareDeath::sequence))
                continue;
            found.insert(sequence);
            last = record.sequence.plus(record.span - 1);
        }
        return found.size() < round.deaths.size();
    }));
    MORTAR_TRY(writer_.wait_committed(fiber, round.target, *log, last));
    MORTAR_TRY(check_going_on(round.source));
    for (const ShareDeath& death : round.deaths) {
        if (found.contains(death.sequence) && round.is_open(death))
            round.source.bury(death.sequence);
    }
    return {};
}

// For the first deaths of the round.
Result<void> ShareBurial::write_batch(Fiber& fiber, Round& round, bool copies) {
    std::size_t count = 0;
    std::shared_ptr<const PartitionLog> log;
    Sequence last;
    {
        Quota::Claim turn(copies_, 1);
        MORTAR_TRY(turn.wait(fiber));
        LetterBatch batch(round.origin, env_.clock.wall_unix_ms());
        if (copies) count = MORTAR_TRY(fill_with_copies(fiber, round, batch));
        while (!copies && count < round.deaths.size() && batch.add(round.deaths[count], nullptr))
            ++count;
        MORTAR_TRY(check_going_on(round.source));
        log = MORTAR_TRY(writer_.find_served(round.target))->shared_log();
        last = MORTAR_TRY(writer_.append(round.target, batch.seal()));
    }
    MORTAR_TRY(writer_.wait_committed(fiber, round.target, *log, last));
    MORTAR_TRY(check_going_on(round.source));
    for (const ShareDeath& death : std::span(round.deaths).first(count)) {
        if (round.is_open(death)) round.source.bury(death.sequence);
    }
    return {};
}

// Returns how many letters it has added, at least one. That of a record which compaction has removed has no key or value.
Result<std::size_t> ShareBurial::fill_with_copies(Fiber& fiber, const Round& round,
                                                  LetterBatch& batch) {
    std::size_t count = 0;
    while (count < round.deaths.size()) {
        const Partition* source = MORTAR_TRY(writer_.find_served(round.source_key));
        const Sequence from = round.deaths[count].sequence;
        const Sequence through = std::min(round.deaths.back().sequence, source->flushed());
        if (from > through)
            return make_error(ErrorCode::DLQ_UNAVAILABLE, "the record cannot be read yet");
        const Messages read = MORTAR_TRY(
            messages_.read(fiber, round.source_key, from, through, COPY_READ_BYTES,
                           {.visibility = Visibility::UNCOMMITTED, .takes_excerpts = true}));
        for (; count < round.deaths.size() && round.deaths[count].sequence < read.next; ++count) {
            const ShareDeath& death = round.deaths[count];
            const auto at =
                std::ranges::lower_bound(read.records, death.sequence, {}, &Record::sequence);
            const bool is_there = at != read.records.end() && at->sequence == death.sequence;
            if (!batch.add(death, is_there ? &*at : nullptr)) return count;
        }
        env_.scheduler.yield_if_due(fiber);
    }
    return count;
}

Result<void> ShareBurial::check_going_on(const GroupPartition& source) const {
    if (!source.has_ended() && !writer_.has_ended()) return {};
    return make_error(ErrorCode::CANCELLED);
}

void ShareBurial::log(LogPace& pace, std::string_view event, const LetterOrigin& origin,
                      Sequence first, std::uint64_t count, const std::string& reason) {
    if (env_.clock.now() < pace.next_at) {
        pace.unlogged_count += count;
        return;
    }
    pace.next_at = env_.clock.now() + SHARE_LOG_INTERVAL;
    const LogField group{"share_group", kafka::shown_name(origin.share_group)};
    const LogField topic{"topic", origin.topic};
    const LogField partition{"partition", std::to_string(origin.partition.value)};
    const LogField offset{"offset", std::to_string(first.value - 1)};
    if (count == 0)
        return env_.log.warn(event, {group, topic, partition, offset, {"reason", reason}});
    env_.log.warn(event, {group,
                          topic,
                          partition,
                          offset,
                          {"records", std::to_string(count)},
                          {"not_logged", std::to_string(std::exchange(pace.unlogged_count, 0))},
                          {"reason", reason}});
}

}  // namespace mortar
