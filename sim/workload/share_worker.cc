// A member of the job queue's share group. It runs what one ShareFetch has acquired, and acknowledges that with its next fetch or
// in a request of its own. While the faults last it also releases, rejects, renews, hangs, crashes and closes its session.
#include <algorithm>
#include <array>

#include "sim/base/kafka_codec.h"
#include "sim/image/kafka_batch.h"
#include "sim/workload/job_queue.h"
#include "sim/workload/kafka_episode.h"

namespace mortar::sim {
namespace {

class ShareWorker final : public KafkaEpisode {
  public:
    ShareWorker(RunState& state, std::size_t index, std::shared_ptr<JobQueue> queue)
        : KafkaEpisode(state, "share-worker" + std::to_string(index), nullptr),
          queue_(std::move(queue)),
          report_(queue_->add_worker(JobQueue::SHARE_GROUP)),
          job_ms_max_(std::array{0, 20, 150, 400}.at(rng_.below(4))),
          count_max_(std::array{500, 500, 1, 5}.at(rng_.below(4))) {}

  private:
    using Session = kafka_wire::ShareRequest;
    // By partition and offset.
    using Answers = std::map<std::pair<std::int32_t, std::int64_t>, kafka_wire::AcknowledgeType>;
    static constexpr Duration HEARTBEAT_EVERY = seconds(1);
    static constexpr int METADATA_WITH_IDS = 12;  // a version

    Result<void> run(Fiber& fiber) override {
        while (queue_->topic_id == TopicId())
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        restart();
        const auto attempt = [&]() -> Result<bool> {
            MORTAR_TRY(step(fiber));
            return true;
        };
        while (!queue_->is_over)
            MORTAR_TRY(repeat(fiber, "fetch from its share group", attempt));
        disconnect();
        return {};
    }

    bool at_times(std::uint64_t one_in) { return faults_on() && rng_.one_in(one_in); }

    void disconnect() override {
        leader_.close();
        session_epoch_ = kafka_wire::OPEN_SESSION_EPOCH;
        answers_.clear();
        report_.is_idle = false;
    }
    // As a new process.
    void restart() {
        disconnect();
        member_id_ = next_value();
        member_epoch_ = kafka_wire::JOIN_EPOCH;
        assigned_.clear();
    }

    Result<void> step(Fiber& fiber) {
        if (!leader_.is_open()) MORTAR_TRY(connect(fiber));
        if (node_.clock().now() >= heartbeat_at_ || assigned_.empty()) MORTAR_TRY(heartbeat(fiber));
        if (assigned_.empty()) return sleep(fiber, milliseconds(300));
        if (!answers_.empty() && rng_.one_in(2)) MORTAR_TRY(acknowledge(fiber, at_times(15)));
        return fetch(fiber);
    }

    Result<void> connect(Fiber& fiber) {
        leader_.draw_version(kafka_wire::api::METADATA, METADATA_WITH_IDS, METADATA_WITH_IDS);
        MORTAR_TRY(route_.connect_to_leader(fiber, leader_, JobQueue::TOPIC));
        const auto metadata = MORTAR_TRY(route_.ask_metadata(fiber, leader_, {{JobQueue::TOPIC}}));
        leader_.topic_ids().learn(JobQueue::TOPIC, metadata.topics.at(0).id);
        return check("Metadata", metadata.topics.at(0).code);
    }

    Result<void> heartbeat(Fiber& fiber) {
        const auto response =
            MORTAR_TRY(leader_.call(fiber, kafka_wire::ShareGroupHeartbeatRequest{
                                               JobQueue::SHARE_GROUP,
                                               member_id_,
                                               member_epoch_,
                                               {},
                                               std::vector<std::string>{JobQueue::TOPIC}}));
        if (response.status.code == kafka_wire::UNKNOWN_MEMBER_ID ||
            response.status.code == kafka_wire::FENCED_MEMBER_EPOCH) {
            member_epoch_ = kafka_wire::JOIN_EPOCH;
            return make_error(ErrorCode::QUORUM_LOST, "the member must join again");
        }
        // Processes that have crashed stay members until their sessions end.
        if (response.status.code == kafka_wire::GROUP_MAX_SIZE_REACHED)
            return make_error(ErrorCode::QUORUM_LOST, "the group is full");
        MORTAR_TRY(check("ShareGroupHeartbeat", response.status.code));
        member_epoch_ = response.member_epoch;
        heartbeat_at_ = after(HEARTBEAT_EVERY);
        if (response.assignment) assigned_ = to_partition_set(response.assignment->topics);
        return {};
    }

    // --- the session

    // Takes the answers. Neighbors form one range, with one type if they all have the same.
    Session next_request(Answers& sent) {
        sent = std::exchange(answers_, {});
        Session request{JobQueue::SHARE_GROUP, member_id_, session_epoch_++};
        std::map<std::int32_t, std::vector<kafka_wire::ShareRequest::Acknowledgement>> ranges;
        for (const auto& [place, type] : sent) {
            queue_->checkers.on_share_answer(queue_->topic_id, place.first, place.second,
                                             std::to_underlying(type));
            std::vector<kafka_wire::ShareRequest::Acknowledgement>& of_partition =
                ranges[place.first];
            if (of_partition.empty() || of_partition.back().last_offset + 1 != place.second)
                of_partition.push_back({place.second});
            of_partition.back().last_offset = place.second;
            of_partition.back().types.push_back(type);
            request.renews = request.renews || type == kafka_wire::AcknowledgeType::RENEW;
        }
        for (auto& [index, of_partition] : ranges) {
            for (kafka_wire::ShareRequest::Acknowledgement& range : of_partition) {
                if (std::ranges::count(range.types, range.types[0]) == std::ssize(range.types))
                    range.types.resize(1);
            }
            kafka_wire::add_partition(request.topics, JobQueue::TOPIC,
                                      {index, std::move(of_partition)});
        }
        return request;
    }

    static Result<void> check_session(const char* api, kafka_wire::Code error) {
        if (error == kafka_wire::SHARE_SESSION_NOT_FOUND ||
            error == kafka_wire::INVALID_SHARE_SESSION_EPOCH ||
            error == kafka_wire::UNKNOWN_MEMBER_ID)
            return make_error(ErrorCode::QUORUM_LOST, "the share session has ended");
        return check(api, error);
    }

    GroupPartition place_of(std::int32_t partition) {
        for (const auto& broker : state_.brokers) {
            if (group_id_ != GroupId() || !broker->is_ready()) continue;
            for (const ConsumerGroup* queue :
                 broker->broker()->catalog().share_queues(JobQueue::SHARE_GROUP))
                group_id_ = queue->group_id;
        }
        return {JobQueue::SHARE_GROUP,
                {queue_->topic_id, PartitionIndex(static_cast<std::uint16_t>(partition))},
                group_id_};
    }

    Result<void> on_answered(const Answers& sent, std::int32_t partition, kafka_wire::Code error) {
        MORTAR_SOMETIMES(error == kafka_wire::INVALID_RECORD_STATE,
                         "queue: a share worker's acknowledgement comes too late");
        if (error == kafka_wire::INVALID_RECORD_STATE) return {};
        MORTAR_TRY(check_session("an acknowledgement", error));
        for (const auto& [place, type] : sent) {
            if (place.first != partition || type != kafka_wire::AcknowledgeType::ACCEPT) continue;
            const GroupPartition where = place_of(partition);
            if (where.group_id == GroupId()) continue;  // every broker is down
            queue_->checkers.on_acknowledged(
                where, Sequence(static_cast<std::uint64_t>(place.second) + 1));
        }
        return {};
    }

    Result<void> acknowledge(Fiber& fiber, bool closes) {
        Answers sent;
        kafka_wire::ShareAcknowledgeRequest request{next_request(sent)};
        if (closes) request.session_epoch = kafka_wire::CLOSE_SESSION_EPOCH;
        const auto response = MORTAR_TRY(leader_.call(fiber, request));
        MORTAR_TRY(check_session("ShareAcknowledge", response.status.code));
        if (closes) session_epoch_ = kafka_wire::OPEN_SESSION_EPOCH;
        for (const auto& topic : response.topics) {
            for (const auto& result : topic.partitions)
                MORTAR_TRY(on_answered(sent, result.index, result.acknowledged.code));
        }
        return {};
    }

    Result<void> fetch(Fiber& fiber) {
        Answers sent;
        kafka_wire::ShareFetchRequest request{next_request(sent)};
        request.wait_ms_max = 1'000;
        request.bytes_min = 1;
        request.bytes_max = 1 << 20;
        request.count_max = count_max_;
        if (rng_.one_in(2)) request.mode = kafka_wire::ShareFetchRequest::AcquireMode::RECORD_LIMIT;
        if (at_times(8)) request.bytes_max = static_cast<std::int32_t>(rng_.between(1, 500));
        for (const auto& [topic, index] : assigned_) {
            if (sent.lower_bound({index, 0}) == sent.lower_bound({index + 1, 0}))
                kafka_wire::add_partition(request.topics, topic, {index});
        }
        report_.is_idle = sent.empty() && assigned_.size() == queue_->partition_count;
        const auto response = MORTAR_TRY(leader_.call(fiber, request, seconds(1)));
        report_.is_idle = false;
        MORTAR_TRY(check_session("ShareFetch", response.status.code));
        std::vector<Job> jobs;
        for (const auto& topic : response.topics) {
            for (const kafka_wire::ShareResponse::Partition& fetched : topic.partitions) {
                MORTAR_TRY(on_answered(sent, fetched.index, fetched.acknowledged.code));
                MORTAR_TRY(check("ShareFetch", fetched.fetched.code));
                MORTAR_TRY(take(fetched, jobs));
            }
        }
        return run_jobs(fiber, jobs);
    }

    // --- jobs

    struct Job {
        std::pair<std::int32_t, std::int64_t> place;
        std::string value;
    };

    // An acquired offset without a record is a gap. The broker must not lease a message and leave it out.
    Result<void> take(const kafka_wire::ShareResponse::Partition& fetched, std::vector<Job>& jobs) {
        const auto batches = kafka_wire::decode_batches(fetched.batches);
        if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "an acquired batch");
        std::map<std::int64_t, const kafka_wire::Record*> records;
        for (const kafka_wire::Batch& batch : *batches) {
            for (const kafka_wire::Record& record : batch.records) {
                if (!batch.is_control) records[record.offset] = &record;
            }
        }
        const GroupPartition where = place_of(fetched.index);
        const ReadIsolation isolation =
            queue_->reads_committed ? ReadIsolation::COMMITTED : ReadIsolation::UNCOMMITTED;
        for (const kafka_wire::ShareResponse::Acquired& range : fetched.acquired) {
            MORTAR_SOMETIMES(true, "queue: a share worker acquires a record");
            MORTAR_SOMETIMES(range.delivery_count > 1, "queue: a share worker gets a record again");
            for (std::int64_t offset = range.first_offset; offset <= range.last_offset; ++offset) {
                const Sequence sequence(static_cast<std::uint64_t>(offset) + 1);
                const auto record = records.find(offset);
                if (record == records.end()) {
                    queue_->checkers.on_acquired_gap(where, sequence, isolation);
                    answers_[{fetched.index, offset}] = kafka_wire::AcknowledgeType::GAP;
                    continue;
                }
                queue_->checkers.on_received(where, sequence, record->second->digest(), isolation);
                jobs.push_back({{fetched.index, offset}, record->second->value.value_or("")});
            }
        }
        return {};
    }

    Result<void> run_jobs(Fiber& fiber, std::span<const Job> jobs) {
        // Jobs that are rejected together get their dead letters together.
        if (jobs.size() > 1 && at_times(5)) {
            const std::size_t count = std::min<std::size_t>(jobs.size(), 2 + rng_.below(3));
            for (const Job& job : jobs.first(count))
                answers_[job.place] = kafka_wire::AcknowledgeType::REJECT;
            jobs = jobs.subspan(count);
        }
        for (const Job& job : jobs) {
            if (job.value.starts_with(JobQueue::POISON) || at_times(60)) {
                restart();
                return sleep(fiber, milliseconds(rng_.between(50, 300)));
            }
            if (job.value.starts_with(JobQueue::LONG)) {
                ++report_.long_job_count;
                MORTAR_TRY(sleep(fiber, JobQueue::LONG_JOB));
            } else if (at_times(20)) {
                MORTAR_TRY(hang(fiber, job));
            } else if (faults_on()) {
                MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, job_ms_max_))));
            }
            if (at_times(50)) continue;  // it forgets the job
            answers_[job.place] = at_times(8)    ? kafka_wire::AcknowledgeType::RELEASE
                                  : at_times(25) ? kafka_wire::AcknowledgeType::REJECT
                                                 : kafka_wire::AcknowledgeType::ACCEPT;
        }
        return {};
    }

    // For about as long as its lock lasts.
    Result<void> hang(Fiber& fiber, const Job& job) {
        MORTAR_TRY(sleep(fiber, queue_->lease * rng_.between(3, 12) / 10));
        if (leader_.version_of(kafka_wire::api::SHARE_ACKNOWLEDGE) >=
            kafka_wire::SHARE_RENEWALS_SINCE) {
            answers_[job.place] = kafka_wire::AcknowledgeType::RENEW;
            MORTAR_TRY(acknowledge(fiber, false));
        }
        return sleep(fiber, queue_->lease * rng_.between(3, 12) / 10);
    }

    std::shared_ptr<JobQueue> queue_;
    JobQueue::Worker& report_;
    std::int64_t job_ms_max_;
    std::int32_t count_max_;
    std::string member_id_;
    std::int32_t member_epoch_ = 0;
    MonoTime heartbeat_at_;
    KafkaPartitions assigned_;
    GroupId group_id_;  // of its share queue
    std::int32_t session_epoch_ = kafka_wire::OPEN_SESSION_EPOCH;
    Answers answers_;  // that are still to be sent
};

}  // namespace

std::unique_ptr<Episode> make_share_worker(RunState& state, std::size_t index,
                                           std::shared_ptr<JobQueue> queue) {
    return std::make_unique<ShareWorker>(state, index, std::move(queue));
}

}  // namespace mortar::sim
