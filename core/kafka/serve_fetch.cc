// Fetch. It gathers committed records until it has the client's minimum, and sleeps on the partitions' commits in between.
#include "core/batch/kafka_message.h"
#include "core/fiber/deadline.h"
#include "core/kafka/handlers.h"
#include "core/kafka/leader_epochs.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t FETCH_BYTES_MAX = 8u << 20;
constexpr Duration FETCH_WAIT_MAX = seconds(30);
// Read and encoded before others get their turn.
constexpr std::size_t FETCH_STEP_BYTES = 256u << 10;
constexpr std::size_t PARTITION_SHARE_BYTES_MIN = 4096;
// After a fetch that found no memory for its first record.
constexpr Duration FETCH_MEMORY_PAUSE = milliseconds(100);
constexpr std::int16_t FIRST_FETCH_WITH_HINTS = 16;

std::size_t clamped_bytes(std::int32_t bytes) {
    return std::min(static_cast<std::size_t>(std::max(bytes, 0)), FETCH_BYTES_MAX);
}

class Fetch {
  public:
    Fetch(Call& call, const FetchRequest& request)
        : call_(call),
          request_(request),
          env_(call.node.env),
          term_(call.node.terms.enter()),
          bytes_max_(clamped_bytes(request.bytes_max)) {}
    ~Fetch() { call_.memory.release(charged_bytes_); }
    Fetch(const Fetch&) = delete;
    Fetch& operator=(const Fetch&) = delete;

    FetchResponse run() {
        const MutationId resolved_at = call_.node.catalog().last_mutation();
        resolve();
        check_histories();
        const MonoTime deadline = deadline_after(
            env_.clock, std::min(milliseconds(request_.wait_ms_max), FETCH_WAIT_MAX));
        while (term_.ok()) {
            gather();
            if (is_satisfied() || !wait_for_records(deadline)) break;
        }
        if (resume_at_ > env_.clock.recent())
            (void)env_.scheduler.sleep_until(call_.fiber, resume_at_);
        if (call_.node.catalog().last_mutation() != resolved_at) check_rights_again();
        return respond();
    }

  private:
    struct Source {
        PartitionKey key;
        Code code = Code::NONE;
        Sequence next;
        std::size_t bytes_max = 0;
        // As last seen. Its pointer is valid until the next suspension.
        TopicView::Range range = {};
        bool knows_end = false;
        bool is_full = false;
        std::size_t bytes = 0;
        std::vector<ByteVector> batches = {};
        std::optional<FetchResponse::Divergence> divergence = {};

        bool is_readable() const { return code == Code::NONE && !divergence; }
        bool has_more() const {
            return is_readable() && knows_end && !is_full && next <= range.last;
        }
    };

    Term& term() const { return **term_; }

    void resolve() {
        sources_.reserve(entries_.size());
        const FetchSession::TopicName* named = nullptr;
        FoundTopic topic;
        for (const FetchSession::Entry& entry : entries_) {
            if (std::exchange(named, entry.topic.get()) != entry.topic.get())
                topic = call_.version >= FIRST_WITH_TOPIC_IDS
                            ? call_.find_topic(term_, named->id, Right::CONSUME)
                            : call_.find_topic(term_, named->name, Right::CONSUME);
            add_source(topic, entry.wanted);
        }
    }

    void add_source(const FoundTopic& topic, const FetchRequest::Partition& wanted) {
        const PartitionKey key = topic.key(wanted.index);
        const ReadPosition position{
            key.partition,
            Sequence(wanted.offset < 0 ? 0 : static_cast<std::uint64_t>(wanted.offset) + 1)};
        Code code = topic.code_of(wanted.index);
        if (code == Code::NONE) {
            term().retention.on_reader(key.topic_id, {&position, 1});
            code = check_epoch(call_.node, term(), wanted.leader_epoch);
        }
        sources_.push_back({key, code, position.sequence, clamped_bytes(wanted.bytes_max)});
    }

    // An ACL may have changed during the wait.
    void check_rights_again() {
        if (call_.user() == nullptr) return;
        for (Source& source : sources_) {
            const Topic* topic = call_.node.catalog().find_topic(source.key.topic_id);
            if (topic != nullptr && !call_.require(Right::CONSUME, topic->name))
                source.code = Code::TOPIC_AUTHORIZATION_FAILED;
        }
    }

    void check_histories() {
        if (!call_.node.catalog().features().kafka_leader_epochs) return;
        for (std::size_t i = 0; i < sources_.size(); ++i) {
            Source& source = sources_[i];
            const std::int32_t last_epoch = entries_[i].wanted.last_fetched_epoch;
            if (source.code != Code::NONE || last_epoch < 0) continue;
            const Result<void> checked = check_history(source, stored_epoch(last_epoch));
            if (!checked.ok()) source.code = partition_code(checked.error());
            env_.scheduler.yield_if_due(call_.fiber);
        }
    }

    // A client that names the epoch of its last record learns whether this log has that record.
    Result<void> check_history(Source& source, LeaderEpoch last_epoch) {
        if (last_epoch > term().leader_epoch) return make_error(ErrorCode::OUT_OF_RANGE);
        // One read settles it for a client that goes through a backlog.
        const TopicView::Range range = MORTAR_TRY(term().view.range_of(source.key));
        if (source.next >= range.first && source.next <= range.last) {
            const LeaderEpoch next_epoch =
                MORTAR_TRY(epoch_of_record(call_.fiber, term(), source.key, source.next));
            if (next_epoch <= last_epoch) return {};
        }
        const EpochEnd end =
            MORTAR_TRY(find_epoch_end(call_.fiber, term(), source.key, last_epoch));
        if (end.next < source.next)
            source.divergence = FetchResponse::Divergence{shown_epoch(call_.node, end.leader_epoch),
                                                          offset_of(end.next)};
        return {};
    }

    // Returns how many sources have records to read.
    std::size_t look() {
        const Result<void> leads = call_.node.gate.check_read();
        std::size_t count = 0;
        for (Source& source : sources_) {
            if (source.code != Code::NONE) continue;
            const Result<TopicView::Range> range =
                leads.ok() ? term().view.range_of(source.key) : leads.error();
            if (!range.ok()) {
                source.code = partition_code(range.error());
                continue;
            }
            source.range = *range;
            source.knows_end = term().knows_end(*range);
            if (source.divergence) continue;
            // A producer can know an offset before this node's own disk has made it readable.
            if (source.next < range->first ||
                source.next > std::max(range->last, range->partition->end().last).next())
                source.code = Code::OFFSET_OUT_OF_RANGE;
            if (source.has_more()) ++count;
        }
        return count;
    }

    void gather() {
        const std::size_t count = look();
        if (count == 0) return;
        // Clients expect their own limits to be met in order, but the broker's limit must not starve the last partitions.
        const std::size_t share = std::max(FETCH_BYTES_MAX / count, PARTITION_SHARE_BYTES_MIN);
        for (Source& source : sources_) {
            while (source.has_more()) {
                read_step(source, share);
                env_.scheduler.yield_if_due(call_.fiber);
            }
        }
    }

    std::size_t room_for(const Source& source) const {
        const std::size_t total =
            call_.memory.is_full() ? std::min(bytes_max_, OutboxBudget::SHARE_BYTES) : bytes_max_;
        return std::min(total - std::min(total, bytes_),
                        source.bytes_max - std::min(source.bytes_max, source.bytes));
    }

    void read_step(Source& source, std::size_t share) {
        const std::size_t wanted =
            std::min(room_for(source), share - std::min(share, source.bytes));
        const bool is_wasteful = dropped_bytes_ > std::max(2 * bytes_, FETCH_STEP_BYTES);
        // A small remainder is not worth another read.
        if (is_wasteful || (bytes_ > 0 && wanted <= std::max(BATCH_HEAD_BYTES, source.bytes / 8))) {
            source.is_full = true;
            return;
        }
        const std::uint64_t unread_count = sequence_distance(source.next, source.range.last) + 1;
        const Result<RecordBatch> read = term().reader.read_records(
            call_.fiber, source.key.topic_id, {source.key.partition, source.next}, unread_count,
            std::clamp(wanted, PARTITION_SHARE_BYTES_MIN, FETCH_STEP_BYTES));
        if (!read.ok()) {
            source.code = partition_code(read.error());
            return;
        }
        const std::size_t bytes_before = bytes_;
        const std::uint32_t count = add_batch(source, read->records);
        if (count > 0)
            term().coordinator.holds().on_fetched(source.key, source.next,
                                                  source.next.plus(count - 1));
        source.next = source.next.plus(count);
        source.is_full = count < read->records.size();
        // A record's size is known only once it is read, and each partition's next one may be too large.
        if (source.is_full) dropped_bytes_ += record_bytes(read->records[count]);
        if (bytes_ == 0) {
            resume_at_ = deadline_after(env_.clock, FETCH_MEMORY_PAUSE);
        } else if (unread_count > BacklogPace::BACKLOG_COUNT_MIN) {
            resume_at_ = term().serving.publisher.backlog_pace().on_delivered(
                env_.clock.recent(), bytes_ - bytes_before, count);
        }
    }

    // Returns how many of the records fit.
    std::uint32_t add_batch(Source& source, const std::vector<Record>& records) {
        const std::size_t room = room_for(source);
        // The first record of a response may exceed the client's limits, so that the client makes progress.
        const std::size_t first_room = bytes_ > 0               ? room
                                       : call_.memory.is_full() ? OutboxBudget::SHARE_BYTES
                                                                : SIZE_MAX;
        std::size_t expected_bytes = BATCH_HEAD_BYTES;
        for (const Record& record : records)
            expected_bytes += record_bytes(record);
        ByteVector batch;
        batch.reserve(std::min(expected_bytes, room));
        BatchWriter writer(batch, offset_of(source.next));
        LeaderEpoch stored;
        std::int32_t shown = NO_LEADER_EPOCH;
        for (const Record& record : records) {
            Message message = message_of(record, headers_);
            if (std::exchange(stored, record.leader_epoch) != record.leader_epoch)
                shown = shown_epoch(call_.node, stored);
            message.leader_epoch = shown;
            if (!writer.add(message, writer.count() == 0 ? first_room : room)) break;
        }
        if (writer.count() == 0) return 0;
        writer.finish();
        source.bytes += batch.size();
        bytes_ += batch.size();
        call_.memory.charge(batch.capacity());
        charged_bytes_ += batch.capacity();
        source.batches.push_back(std::move(batch));
        return writer.count();
    }

    bool has_error() const {
        return std::ranges::any_of(sources_,
                                   [](const Source& each) { return !each.is_readable(); });
    }

    bool is_satisfied() const {
        return sources_.empty() || bytes_ >= clamped_bytes(request_.bytes_min) || has_error() ||
               std::ranges::any_of(sources_, &Source::is_full);
    }

    // False at the deadline.
    bool wait_for_records(MonoTime deadline) {
        if (env_.clock.now() >= deadline) return false;
        // Records may have been committed while others were read.
        if (bytes_ > 0 && (look() > 0 || has_error())) return true;
        std::vector<Event*> events{&term().ended};
        for (const Source& source : sources_)
            events.push_back(&source.range.partition->committed());
        // A leader that is cut off stays in its term, while another may commit what the client waits for.
        const std::optional<OfficeHeld> office = call_.node.replica.office_held();
        if (office) deadline = std::min(deadline, office->lease_until);
        return !Event::wait_any(call_.fiber, events, deadline).is(ErrorCode::CANCELLED);
    }

    FetchResponse respond() {
        LeaderHints hints(call_);
        FetchResponse response = call_.fetch_session.finish([&](std::size_t i) {
            FetchResponse::Partition result = result_of(entries_[i].wanted.index, sources_[i]);
            if (call_.version >= FIRST_FETCH_WITH_HINTS)
                result.leader = hints.for_code(result.code);
            return result;
        });
        response.leaders = hints.addresses();
        return response;
    }

    static FetchResponse::Partition result_of(std::int32_t index, Source& source) {
        if (source.code != Code::NONE) return {index, source.code};
        if (!source.knows_end) return {index, Code::NOT_LEADER_OR_FOLLOWER};
        const std::int64_t end = offset_of(source.range.last.next());
        return {index,
                Code::NONE,
                end,
                end,
                offset_of(source.range.first),
                {std::move(source.batches)},
                {},
                source.divergence};
    }

    Call& call_;
    const FetchRequest& request_;
    Env& env_;
    Result<std::shared_ptr<Term>> term_;
    std::size_t bytes_max_;
    std::span<const FetchSession::Entry> entries_ = call_.fetch_session.entries();
    std::vector<Source> sources_;  // one for each entry
    std::size_t bytes_ = 0;
    std::size_t dropped_bytes_ = 0;  // of records that were read and did not fit
    std::size_t charged_bytes_ = 0;
    MonoTime resume_at_;  // the response is held back until then
    ByteVector headers_;
};

}  // namespace

FetchResponse serve(Call& call, const FetchRequest& request) {
    const Code code = call.fetch_session.begin(request, call.version >= FIRST_WITH_TOPIC_IDS);
    if (code != Code::NONE) return {code};
    return Fetch(call, request).run();
}

}  // namespace mortar::kafka
