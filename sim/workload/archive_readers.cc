// The native readers of the object storage episode. One reads and searches by time in every topic that has objects. The other is a
// group that is moved back to old messages again and again. Checkers 27, 32, 33 and 91 judge what they get.
#include "core/client/consumer.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/workload/archive.h"

namespace mortar::sim {
namespace {

class ArchiveClient : public Episode {
  public:
    ArchiveClient(RunState& state, const std::string& name, std::shared_ptr<Archive> archive)
        : Episode(state, name), archive_(std::move(archive)), link_(env_, link_options()) {
        ++archive_->client_count;
    }

  protected:
    Result<void> run(Fiber& fiber) final {
        while (archive_->partition_count == 0)
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        link_.start();
        MORTAR_TRY(work(fiber));
        link_.close(fiber);
        --archive_->client_count;
        return {};
    }
    virtual Result<void> work(Fiber& fiber) = 0;

    // Faults and retention explain most errors.
    template <class Value>
    void judge(const Result<Value>& result, MonoTime asked_at) {
        if (!result.ok()) state_.tier->on_read_error(result.error(), asked_at);
    }
    client::QueryContext briefly() { return {env_, link_, after(seconds(4))}; }

    std::shared_ptr<Archive> archive_;
    client::Link link_;
};

class ArchiveReader final : public ArchiveClient {
  public:
    using ArchiveClient::ArchiveClient;

  private:
    Result<void> work(Fiber& fiber) override {
        while (faults_on()) {
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 300))));
            const std::vector<ColdPartition> all = cold_partitions(state_);
            if (all.empty()) continue;
            const ColdPartition& partition = all[rng_.below(all.size())];
            const MonoTime asked_at = state_.world.now();
            judge(rng_.one_in(3) ? search(fiber, partition) : read(fiber, partition.log), asked_at);
        }
        for (const ColdPartition& partition : cold_partitions(state_))
            MORTAR_TRY(read_all(fiber, partition));
        return {};
    }

    Result<void> search(Fiber& fiber, const ColdPartition& partition) {
        const bool counts = rng_.one_in(4);
        const std::uint64_t value =
            counts ? rng_.below(200) : draw_cold_time(state_, partition.log, false, rng_);
        const wire::Origin origin = counts ? wire::Origin::LAST : wire::Origin::TIME;
        const std::vector<wire::Location> found = MORTAR_TRY(client::locate(
            fiber, briefly(), partition.topic, {origin, value, partition.log.partition}));
        MORTAR_SOMETIMES(
            !counts && found.at(0).position.sequence <= state_.view.local_after(partition.log),
            "objects: a native search by time ends in the store");
        return {};
    }

    Result<void> read(Fiber& fiber, PartitionKey log) {
        Sequence next = draw_cold_position(state_, log, rng_);
        do {
            const auto count = static_cast<std::uint16_t>(rng_.one_in(2) ? rng_.below(12) : 0);
            next = MORTAR_TRY(read_once(fiber, log, next, count, briefly().deadline));
        } while (!rng_.one_in(3));
        return {};
    }

    // Returns the next position.
    Result<Sequence> read_once(Fiber& fiber, PartitionKey log, Sequence next, std::uint16_t count,
                               MonoTime deadline) {
        const wire::Read request{.topic_id = log.topic_id,
                                 .max_msgs = count,
                                 .positions = {{log.partition, next}},
                                 .passes_gaps = true};
        const Sequence local_after = state_.view.local_after(log);
        const ByteVector bytes = MORTAR_TRY(client::request_until(
            fiber, env_, link_, wire::Op::READ, [&request] { return client::encoded(request); },
            deadline, false));
        const wire::ReadResult result = MORTAR_TRY(wire::decode_read_result_with_gaps(bytes));
        MORTAR_SOMETIMES(!result.messages.empty() && next <= local_after,
                         "objects: a native reader gets messages from the store");
        if (!result.gap_ends.empty()) return result.gap_ends.front().sequence;
        return result.messages.empty() ? next : result.messages.back().sequence.next();
    }

    // After the faults, each message that is only in the store can be read.
    Result<void> read_all(Fiber& fiber, const ColdPartition& partition) {
        const PartitionKey log = partition.log;
        const Sequence last = state_.view.local_after(log);
        const MonoTime deadline = after(patience());
        Sequence next;
        while (!state_.view.may_be_deleted(log.topic_id)) {
            next = std::max(next, state_.view.trimmed_through(log).next());
            if (next > last) break;
            const MonoTime asked_at = state_.world.now();
            const Result<Sequence> read = read_once(fiber, log, next, 0, deadline);
            judge(read, asked_at);
            if (read.ok() && std::exchange(next, *read) != next) continue;
            if (node_.clock().now() >= deadline) {
                state_.tier->on_unreadable(log, next, read.ok() ? "" : read.error().to_string());
                break;
            }
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        }
        return {};
    }
};

class ArchiveGroup final : public ArchiveClient {
  public:
    using ArchiveClient::ArchiveClient;

  private:
    Result<void> work(Fiber& fiber) override {
        is_shared_ = !rng_.one_in(3);
        // Meanwhile the group holds the visible start, but must not hold the local one.
        MORTAR_TRY(consume(fiber, milliseconds(500)));
        if (is_shared_ && state_.has_faults()) {
            MORTAR_TRY(meet_lost_object(fiber));
            // Another reader may have brought that message into the leader's cache.
            given_back_.reset();
            MORTAR_TRY(meet_lost_object(fiber));
        } else {
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 8'000))));
        }
        while (faults_on()) {
            MORTAR_TRY(consume(fiber, milliseconds(rng_.between(500, 5'000))));
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 2'000))));
            // A SEEK would create an exclusive group.
            if (has_joined_) move_back(fiber);
        }
        return delete_group(fiber);
    }

    // A message that the group has given back leaves the disks, and its object is lost or corrupt for a while, as by store-rot.
    Result<void> meet_lost_object(Fiber& fiber) {
        constexpr Duration LOST_FOR = seconds(4);
        while (!given_back_ && faults_on())
            MORTAR_TRY(consume(fiber, milliseconds(500)));
        if (!given_back_) return {};
        const auto [log, sequence] = *given_back_;
        while (state_.view.freed_through(log) < sequence && faults_on())
            MORTAR_TRY(sleep(fiber, milliseconds(50)));
        const auto& partitions = state_.tier->objects().partitions();
        if (!faults_on() || !partitions.contains(log)) return {};
        const std::shared_ptr<SimBucket> bucket = state_.tier->bucket();
        for (const SeenEntry* entry : partitions.at(log).in_use()) {
            if (sequence.value < entry->first || sequence.value > entry->last) continue;
            if (bucket->find(entry->name) == nullptr) continue;
            bucket->corrupt(entry->name, static_cast<SimBucket::Corruption>(rng_.below(3)), rng_);
            state_.world.at(std::min(state_.world.now() + LOST_FOR, state_.faults_end),
                            [bucket, name = entry->name] { bucket->restore(name); });
        }
        return consume(fiber, LOST_FOR);
    }

    Result<void> consume(Fiber& fiber, Duration duration) {
        client::ConsumerOptions options;
        options.topic = Archive::TOPIC;
        options.group = Archive::GROUP;
        options.credit_count = rng_.one_in(2) ? 4 : 64;
        options.shared = is_shared_;
        options.on_assigned = [this](PartitionIndex) { has_joined_ = true; };
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), options);
        consumer_->start();
        const MonoTime began_at = state_.world.now();
        for (const MonoTime end = after(duration); node_.clock().now() < end;) {
            const Result<client::Message> message = consumer_->next(fiber, end);
            judge(message, began_at);
            if (!message.ok()) break;
            MORTAR_SOMETIMES(is_cold(*message) && !is_shared_,
                             "objects: a group gets a message from the store");
            MORTAR_SOMETIMES(is_cold(*message) && is_shared_,
                             "objects: a shared group gets a message from the store");
            if (is_shared_ && !given_back_) {
                given_back_ = {{archive_->topic_id, message->partition}, message->sequence};
                consumer_->nack(*message, wire::NackReason::RETRY);
                break;
            }
            if (message->attempt == 1 && is_shared_ && rng_.one_in(8)) {
                // It may be due only when it has left the disks, and the store has a fault.
                MORTAR_TRY(
                    consumer_->nack_with_delay(*message, milliseconds(rng_.between(0, 6'000))));
            } else if (message->attempt == 1 && rng_.one_in(20)) {
                consumer_->nack(
                    *message, rng_.one_in(2) ? wire::NackReason::RETRY : wire::NackReason::REJECT);
            } else {
                consumer_->ack(*message);
            }
        }
        consumer_->close(fiber);
        return {};
    }

    bool is_cold(const client::Message& message) const {
        return message.sequence <= state_.view.local_after({archive_->topic_id, message.partition});
    }

    void move_back(Fiber& fiber) {
        const PartitionKey log{archive_->topic_id, PartitionIndex(0)};
        client::StartPoint start;
        if (state_.tier->objects().partitions().contains(log) && !rng_.one_in(4))
            start = {wire::Origin::TIME, draw_cold_time(state_, log, false, rng_)};
        const MonoTime asked_at = state_.world.now();
        judge(client::seek_group(fiber, briefly(), Archive::GROUP, Archive::TOPIC, start),
              asked_at);
    }

    // Its last member may not have expired yet.
    Result<void> delete_group(Fiber& fiber) {
        for (const MonoTime deadline = after(patience());;) {
            Result<void> deleted =
                client::delete_group(fiber, env_, link_, Archive::GROUP, deadline);
            if (deleted.ok() || deleted.is(ErrorCode::UNKNOWN_TOPIC)) return {};
            if (node_.clock().now() >= deadline) return deleted;
            MORTAR_TRY(sleep(fiber, milliseconds(500)));
        }
    }

    bool is_shared_ = false;
    bool has_joined_ = false;
    std::optional<std::pair<PartitionKey, Sequence>> given_back_;  // the message that is to wait
    std::unique_ptr<client::Consumer> consumer_;
};

}  // namespace

std::unique_ptr<Episode> make_archive_reader(RunState& state, std::shared_ptr<Archive> archive) {
    return std::make_unique<ArchiveReader>(state, "archive-reader", std::move(archive));
}

std::unique_ptr<Episode> make_archive_group(RunState& state, std::shared_ptr<Archive> archive) {
    return std::make_unique<ArchiveGroup>(state, "archive-group", std::move(archive));
}

}  // namespace mortar::sim
