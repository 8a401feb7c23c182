// One share group goes through its life: it is placed, joined, worked off, left and emptied. Every share API is sent, and each
// response is predicted. Races and faults are left to the job queue of the workload.
#include "sim/acceptance/test_client.h"
#include "sim/base/kafka_codec.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {
namespace {

class ShareTrial {
  public:
    explicit ShareTrial(Trial& trial) : trial_(trial), talk_(trial.talk) {}

    void run() {
        if (!create_topic()) return;
        const std::int64_t start = trial_.number(0, 3);
        move_to(start, NO_ERROR);
        expect_start(start);
        expect_heartbeat(JOIN_EPOCH, NO_ERROR);
        expect_members({MEMBER});
        move_to(0, NON_EMPTY_GROUP);
        delete_offsets(NON_EMPTY_GROUP);
        for (std::int64_t offset = start; offset < RECORD_COUNT && trial_.goes_on(); ++offset)
            work_off(offset);
        acknowledge(0, AcknowledgeType::ACCEPT, session_epoch_ + 1,
                    {{INVALID_SHARE_SESSION_EPOCH}});
        expect_heartbeat(LEAVE_EPOCH, NO_ERROR);
        expect_members({});

        expect_start(RECORD_COUNT);
        delete_offsets(NO_ERROR);
        expect_start(-1);
    }

  private:
    static constexpr const char* TOPIC = "work";
    static constexpr const char* GROUP = "sharers";
    static constexpr const char* MEMBER = "sharer";
    static constexpr std::int64_t RECORD_COUNT = 8;

    Route route_for(const Api& api, bool has_session = false) {
        return {0, trial_.leader, trial_.number(api.version_min, api.version_max), has_session};
    }

    bool create_topic() {
        TestClient native(trial_.cluster);
        const auto fill = [&native]() -> Result<void> {
            const PartitionKey log = MORTAR_TRY(native.create_topic(TOPIC));
            MORTAR_TRY(native.publish(log, RECORD_COUNT));
            return {};
        };
        if (!talk_.require(fill())) return false;
        for (const auto& topic :
             talk_
                 .call(trial_.direct(api::METADATA),
                       MetadataRequest{std::vector<MetadataRequest::Topic>{{TOPIC}}, false})
                 .topics)
            talk_.topic_ids().learn(topic.name.value_or(""), topic.id);
        return trial_.goes_on();
    }

    void expect_heartbeat(std::int32_t epoch, Code error) {
        const auto response = talk_.call(
            route_for(api::SHARE_GROUP_HEARTBEAT),
            ShareGroupHeartbeatRequest{GROUP, MEMBER, epoch, {}, std::vector<std::string>{TOPIC}});
        talk_.expect(response.status.code == error,
                     "the error is " + std::to_string(format_as(error)));
        if (error != NO_ERROR || epoch != JOIN_EPOCH) return;
        talk_.compare(ShareGroupHeartbeatResponse{{NO_ERROR},
                                                  MEMBER,
                                                  response.member_epoch,
                                                  5'000,
                                                  {{Topics<std::int32_t>{{TOPIC, {0}}}}}},
                      response);
    }

    void expect_members(const Names& members) {
        ShareGroupDescribeResponse::Group group{
            GROUP, {NO_ERROR}, members.empty() ? "Empty" : "Stable"};
        for (const std::string& member : members)
            group.members.push_back({.member_id = member,
                                     .client_id = CLIENT_ID,
                                     .topics = {TOPIC},
                                     .assignment = {{{TOPIC, {0}}}}});
        talk_.check(route_for(api::SHARE_GROUP_DESCRIBE),
                    ShareGroupDescribeRequest{{.groups = {GROUP}}}, {{group}});
    }

    void move_to(std::int64_t offset, Code error) {
        AlterShareGroupOffsetsResponse predicted{{error}};
        if (error == NO_ERROR) predicted.topics = {{TOPIC, {{0, {NO_ERROR}}}}};
        talk_.check(route_for(api::ALTER_SHARE_GROUP_OFFSETS),
                    AlterShareGroupOffsetsRequest{GROUP, {{TOPIC, {{0, offset}}}}}, predicted);
    }

    // -1 for none.
    void expect_start(std::int64_t offset) {
        const std::int64_t lag = offset < 0 ? -1 : RECORD_COUNT - offset;
        talk_.check(route_for(api::DESCRIBE_SHARE_GROUP_OFFSETS),
                    DescribeShareGroupOffsetsRequest{{{GROUP, Topics<std::int32_t>{{TOPIC, {0}}}}}},
                    {{{GROUP, {}, {{TOPIC, {{.index = 0, .start_offset = offset, .lag = lag}}}}}}});
    }

    void delete_offsets(Code error) {
        DeleteShareGroupOffsetsResponse predicted{{error}};
        if (error == NO_ERROR) predicted.topics = {{TOPIC}};
        talk_.check(route_for(api::DELETE_SHARE_GROUP_OFFSETS),
                    DeleteShareGroupOffsetsRequest{GROUP, {TOPIC}}, predicted);
    }

    // After its backoff, a record that is released comes again before any later one.
    void work_off(std::int64_t offset) {
        const int release_count = trial_.number(0, 2);
        for (int count = 1; count <= release_count + 1; ++count) {
            fetch(offset, static_cast<std::int16_t>(count));
            const bool rejects = offset + 1 < RECORD_COUNT && trial_.rng.one_in(4);
            const AcknowledgeType type = count <= release_count ? AcknowledgeType::RELEASE
                                         : rejects              ? AcknowledgeType::REJECT
                                                                : AcknowledgeType::ACCEPT;
            acknowledge(offset, type, session_epoch_++, {.topics = {{TOPIC, {{0}}}}});
            trial_.expect_synced();
            acknowledge(offset, AcknowledgeType::ACCEPT, session_epoch_++,
                        {.topics = {{TOPIC, {{0, {}, {INVALID_RECORD_STATE}}}}}});
            if (type == AcknowledgeType::RELEASE) trial_.cluster.wait(milliseconds(1'300) * count);
            if (type == AcknowledgeType::REJECT) await_dead_letter(offset);
        }
    }

    // A rejected record is settled only once its letter is committed.
    void await_dead_letter(std::int64_t offset) {
        talk_.require(trial_.cluster.await("the dead letter", seconds(5), [&] {
            Broker& leader = *trial_.cluster.brokers()[trial_.leader]->broker();
            const GroupId queue = leader.catalog().share_queues(GROUP).at(0)->group_id;
            return std::cmp_greater(leader.delivery()->group_state(queue).at(0).ack_floor.value,
                                    offset);
        }));
    }

    void fetch(std::int64_t offset, std::int16_t delivery_count) {
        ShareFetchRequest request{{GROUP, MEMBER, session_epoch_++, false, {{TOPIC, {{0}}}}}};
        request.wait_ms_max = 500;
        request.bytes_min = 1;
        request.bytes_max = 1 << 20;
        request.count_max = 1;
        auto seen = talk_.call(route_for(api::SHARE_FETCH, true), request);
        for (auto& topic : seen.topics) {
            for (ShareResponse::Partition& fetched : topic.partitions)
                fetched.batches.clear();
        }
        talk_.compare(
            ShareFetchResponse{
                {.topics = {{TOPIC, {{.acquired = {{offset, offset, delivery_count}}}}}}}},
            seen);
    }

    void acknowledge(std::int64_t offset, AcknowledgeType type, std::int32_t session_epoch,
                     const ShareResponse& predicted) {
        const ShareAcknowledgeRequest request{
            {GROUP, MEMBER, session_epoch, false, {{TOPIC, {{0, {{offset, offset, {type}}}}}}}}};
        talk_.check(route_for(api::SHARE_ACKNOWLEDGE, true), request, {predicted});
    }

    Trial& trial_;
    Conversation& talk_;
    std::int32_t session_epoch_ = OPEN_SESSION_EPOCH;
};

}  // namespace

void run_share_trial(Trial& trial) {
    if (trial.goes_on()) ShareTrial(trial).run();
}

}  // namespace mortar::sim::kafka_wire
