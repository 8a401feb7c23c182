// Fetch: its records, limits, waits and sessions.
#include <algorithm>

#include <fmt/format.h>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::int32_t AMPLE_BYTES = 1 << 20;

using FetchPositions = std::map<TopicPartition, FetchRequest::Partition>;

FetchRequest fetch_of(const FetchPositions& positions) {
    FetchRequest request{.bytes_min = 1, .bytes_max = 4 * AMPLE_BYTES};
    for (const auto& [partition, asked] : positions)
        add_partition(request.topics, partition.first, asked);
    return request;
}

FetchPositions positions_in(const FetchRequest& request) {
    FetchPositions positions;
    for (const auto& [name, partitions, topic_id] : request.topics) {
        for (const FetchRequest::Partition& asked : partitions)
            positions[{name, asked.index}] = asked;
    }
    return positions;
}

FetchRequest::Partition draw_position(Trial& trial, const TopicPartition& partition) {
    FetchRequest::Partition asked{partition.second, 0, AMPLE_BYTES, draw_leader_epoch(trial)};
    if (trial.model.partition_error(0, Need::SEE, partition) != NO_ERROR) return asked;
    const ModelPartition& log = trial.model.partition(partition);
    asked.offset = trial.rng.one_in(8) ? trial.one_of({log.start - 1, log.end() + 1})
                                       : trial.number(log.start, log.end());
    if (asked.offset > log.start && asked.offset <= log.end() && trial.rng.one_in(3))
        asked.last_fetched_epoch = log.leader_epochs[static_cast<std::size_t>(asked.offset - 1)];
    return asked;
}

// Without its records.
FetchResponse::Partition predict_fetched(Trial& trial, Route route, const TopicPartition& partition,
                                         const FetchRequest::Partition& asked) {
    const Code error = leader_error(trial, api::FETCH, route, Need::CONSUME, partition,
                                    route.version >= 9 ? asked.leader_epoch : -1);
    if (error != NO_ERROR) return {asked.index, error};
    const ModelPartition& log = trial.model.partition(partition);
    if (asked.offset < log.start || asked.offset > log.end())
        return {asked.index, OFFSET_OUT_OF_RANGE};
    return {asked.index, NO_ERROR, log.end(), log.stable(), log.start};
}

// A stored batch comes whole, unless the client cannot take it or must not see its beginning.
void compare_batch(Trial& trial, Route route, const TopicPartition& partition,
                   std::int32_t bytes_max, const Batch& batch) {
    const ModelPartition& log = trial.model.partition(partition);
    const auto found = log.batches.upper_bound(batch.base_offset);
    if (found == log.batches.end()) return;  // its records differ too
    const auto& [end, stored] = *found;
    if (stored.codec == Codec::ZSTD && route.version < FETCH_VERSION_OF_ZSTD)
        return trial.talk.expect(batch.codec == Codec::NONE, "an old Fetch gets no Zstandard");
    const auto& settings = trial.model.topics.at(partition.first).settings;
    if (const auto type = settings.find("compression.type");
        stored.codec != Codec::NONE && type != settings.end() && type->second == "uncompressed")
        return trial.talk.expect(batch.codec == Codec::NONE, "the topic is fetched uncompressed");
    if (stored.base_offset < log.start ||
        bytes_max < (stored.sent.empty() ? AMPLE_BYTES : std::ssize(stored.sent)))
        return;
    trial.talk.expect(batch.base_offset == stored.base_offset && batch.end_offset == end &&
                          batch.codec == stored.codec,
                      "a batch comes whole, in the codec of its producer or topic");
    const auto sent = decode_batches(stored.sent).value_or(std::vector<Batch>());
    trial.talk.expect(sent.empty() || sent.front().checksum == batch.checksum,
                      "a batch is fetched as it was sent");
}

// Returns the offset after them.
std::int64_t compare_records(Trial& trial, Route route, const TopicPartition& partition,
                             std::int64_t offset, std::int32_t bytes_max, ByteSpan bytes) {
    const ModelPartition& log = trial.model.partition(partition);
    const auto batches = decode_batches(bytes);
    trial.talk.expect(batches.has_value(), "fetched batches decode");
    if (!batches || batches->empty()) return offset;
    trial.talk.expect(batches->front().end_offset > offset, "the first batch has the offset");
    offset = std::clamp(batches->front().base_offset, log.start, offset);
    for (const Batch& batch : *batches) {
        compare_batch(trial, route, partition, bytes_max, batch);
        for (const Record& record : batch.records) {
            const auto at = static_cast<std::size_t>(offset++);
            if (at >= log.records.size() || record != log.records[at] ||
                batch.leader_epoch != log.leader_epochs[at])
                trial.talk.expect(false, fmt::format("offset {} as it was produced, in its leader "
                                                     "epoch, but got offset {} in epoch {}",
                                                     at, record.offset, batch.leader_epoch));
        }
    }
    return offset;
}

// The response must list exactly these partitions. Returns the positions that have advanced.
FetchPositions compare_fetch(Trial& trial, Route route, const FetchPositions& listed,
                             std::int32_t bytes_max, const FetchResponse& response) {
    FetchResponse predicted;
    for (const auto& [partition, asked] : listed)
        add_partition(predicted.topics, partition.first,
                      predict_fetched(trial, route, partition, asked));
    std::multimap<TopicPartition, FetchResponse::Partition> sorted;
    for (const auto& [name, partitions, topic_id] : response.topics) {
        for (const FetchResponse::Partition& fetched : partitions)
            sorted.emplace(TopicPartition(name, fetched.index), fetched);
    }
    FetchResponse seen{response.code};
    for (auto& [partition, fetched] : sorted) {
        if (fetched.code == NO_ERROR) fetched.batches.clear();
        add_partition(seen.topics, partition.first, fetched);
    }
    trial.talk.compare(predicted, seen);
    if (!trial.goes_on()) return {};

    FetchPositions advanced;
    std::int64_t total_bytes = 0;
    for (const auto& [name, partitions, topic_id] : response.topics) {
        for (const FetchResponse::Partition& fetched : partitions) {
            if (fetched.code != NO_ERROR) continue;
            const FetchRequest::Partition& asked = listed.at({name, fetched.index});
            const std::int64_t next =
                compare_records(trial, route, {name, fetched.index}, asked.offset,
                                std::min(bytes_max, asked.bytes_max), fetched.batches);
            const std::int64_t room =
                std::clamp<std::int64_t>(bytes_max - total_bytes, 0, asked.bytes_max);
            trial.talk.expect(std::ssize(fetched.batches) <= room ||
                                  (total_bytes == 0 && next == asked.offset + 1),
                              "only the first record of a response exceeds a limit");
            total_bytes += std::ssize(fetched.batches);
            trial.talk.expect(next == fetched.end || (total_bytes > 0 && room < AMPLE_BYTES),
                              "a response has at least one record, and all if there is room");
            if (next > asked.offset)
                advanced[{name, fetched.index}] = {fetched.index, next, asked.bytes_max};
        }
    }
    return advanced;
}

void check_fetch(Trial& trial, Route route, const FetchRequest& request) {
    const auto response = trial.talk.call(route, request);
    compare_fetch(trial, route, positions_in(request), request.bytes_max, response);
    const bool has_news = std::ranges::any_of(response.topics, [](const auto& topic) {
        return std::ranges::any_of(topic.partitions, [](const auto& each) {
            return each.code != NO_ERROR || !each.batches.empty();
        });
    });
    const Duration due = milliseconds(has_news || request.bytes_min == 0 ? 0 : request.wait_ms_max);
    trial.talk.expect(
        trial.talk.last_duration() >= due && trial.talk.last_duration() < due + DEADLINE_MARGIN,
        fmt::format("the response comes after {} ms", due.to_ms()));
}

// What a client remembers of its fetch session.
class SessionClient {
  public:
    explicit SessionClient(Trial& trial) : trial_(trial), route_(trial.draw_route(api::FETCH, 7)) {
        route_.broker = trial.leader;
        route_.has_session = true;
    }

    // It adds, moves and forgets partitions.
    void fetch() {
        if (session_epoch_ == 0 || trial_.rng.one_in(3)) {
            for (const TopicPartition& partition : trial_.draw_partitions())
                moved_[partition] = draw_position(trial_, partition);
        }
        FetchRequest request = next_request();
        if (positions_.size() > 1 && trial_.rng.one_in(2)) {
            const TopicPartition dropped = trial_.any_of(positions_).first;
            if (!moved_.contains(dropped)) {
                request.forgotten = by_topic({dropped});
                positions_.erase(dropped);
                told_.erase(dropped);
            }
        }
        const auto response = trial_.talk.call(route_, request);
        if (session_epoch_++ == 0) id_ = response.session_id;
        trial_.talk.expect(id_ != 0 && response.session_id == id_, "a session is created and kept");
        moved_ = compare_fetch(trial_, route_, take_news(), request.bytes_max, response);
    }

    // A response has room for one record, so the partitions must take turns.
    void expect_turns() {
        std::set<TopicPartition> unserved;
        for (const auto& [partition, asked] : positions_) {
            moved_[partition] = draw_position(trial_, partition);
            if (moved_[partition].offset >= 0 &&
                predict_fetched(trial_, route_, partition, moved_[partition]).end >
                    moved_[partition].offset)
                unserved.insert(partition);
        }
        for (std::size_t left = unserved.size(); left > 0; --left) {
            FetchRequest request = next_request();
            request.bytes_max = 1;
            moved_.clear();
            ++session_epoch_;
            for (const auto& [name, partitions, topic_id] :
                 trial_.talk.call(route_, request).topics) {
                for (const FetchResponse::Partition& fetched : partitions) {
                    if (!fetched.batches.empty()) unserved.erase({name, fetched.index});
                }
            }
        }
        trial_.talk.expect(unserved.empty(), "no partition of a session starves");
    }

    void expect_refusal() {
        FetchRequest request = next_request();
        const bool has_wrong_id = trial_.rng.one_in(2);
        if (has_wrong_id) request.session_id ^= 1 << 20;
        if (!has_wrong_id) request.session_epoch += trial_.one_of({-1, 1});
        trial_.talk.check(
            route_, request,
            {has_wrong_id ? FETCH_SESSION_ID_NOT_FOUND : INVALID_FETCH_SESSION_EPOCH});
    }

  private:
    FetchRequest next_request() {
        FetchRequest request = fetch_of(moved_);
        request.session_id = id_;
        request.session_epoch = session_epoch_;
        for (const auto& [partition, asked] : moved_)
            positions_[partition] = asked;
        return request;
    }

    // The partitions with an error, records, or another start or end.
    FetchPositions take_news() {
        FetchPositions news;
        for (const auto& [partition, asked] : positions_) {
            const FetchResponse::Partition fetched =
                predict_fetched(trial_, route_, partition, asked);
            const std::pair range(fetched.log_start, fetched.end);
            if (std::exchange(told_[partition], range) != range || fetched.code != NO_ERROR ||
                asked.offset < fetched.end)
                news[partition] = asked;
        }
        return news;
    }

    Trial& trial_;
    Route route_;
    std::int32_t id_ = 0;
    std::int32_t session_epoch_ = 0;
    FetchPositions positions_;  // as the broker has them
    FetchPositions moved_;      // since the last request
    std::map<TopicPartition, std::optional<std::pair<std::int64_t, std::int64_t>>>
        told_;  // start and end
};

}  // namespace

void step_fetch(Trial& trial) {
    FetchPositions positions;
    for (const TopicPartition& partition : trial.draw_partitions()) {
        positions[partition] = draw_position(trial, partition);
        if (trial.rng.one_in(3)) positions[partition].bytes_max = trial.number(1, 300);
    }
    FetchRequest request = fetch_of(positions);
    if (trial.rng.one_in(3)) request.bytes_max = trial.number(1, 400);
    request.wait_ms_max = trial.one_of({0, 60});
    request.bytes_min = trial.one_of({0, 1, 1});
    // step_fetch_committed knows what differs.
    if (!trial.has_transactions) request.isolation_level = trial.one_of<std::int8_t>({0, 1});
    check_fetch(trial, trial.draw_route(api::FETCH), request);
}

void read_back_records(Trial& trial) {
    FetchPositions positions;
    for (const TopicPartition& partition : trial.all_partitions())
        positions[partition] = {partition.second, trial.model.partition(partition).start,
                                AMPLE_BYTES};
    check_fetch(trial, trial.direct(api::FETCH), fetch_of(positions));
}

// A record in any partition ends the wait, unless the client wants more.
void step_long_poll(Trial& trial) {
    FetchPositions positions;
    for (const TopicPartition& partition : trial.all_partitions())
        positions[partition] = {partition.second, trial.model.partition(partition).end(),
                                AMPLE_BYTES};
    if (positions.empty()) return;
    FetchRequest request = fetch_of(positions);
    request.wait_ms_max = trial.one_of({300, 300, 300, 1'500});
    request.bytes_min = trial.one_of({1, 1, AMPLE_BYTES});
    const Route route = trial.direct(api::FETCH);
    const ExchangePtr poll = trial.talk.send(route, request);
    trial.cluster.wait(milliseconds(10));
    const auto& [partition, asked] = trial.any_of(positions);
    produce_to(trial, trial.direct(api::PRODUCE), {partition});
    const bool is_woken =
        request.bytes_min == 1 && trial.model.partition(partition).end() > asked.offset;
    const Duration wait = milliseconds(is_woken ? 0 : request.wait_ms_max);
    const auto response = trial.talk.receive<FetchRequest>(*poll, wait + DEADLINE_MARGIN);
    trial.talk.expect(trial.talk.last_duration() >= wait, "a Fetch waits for its minimum of bytes");
    compare_fetch(trial, route, positions, request.bytes_max, response);
}

void step_fetch_session(Trial& trial) {
    SessionClient session(trial);
    for (std::int32_t left = trial.number(2, 6); left > 0 && trial.goes_on(); --left) {
        session.fetch();
        if (trial.rng.one_in(2))
            trial.one_of({step_produce, step_produce, step_delete_records})(trial);
    }
    session.expect_turns();
    session.expect_refusal();
}

}  // namespace mortar::sim::kafka_wire
