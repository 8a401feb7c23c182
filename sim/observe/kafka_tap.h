// kafka_tap: reads both directions of every Kafka connection as bytes enter the send path, and tells the checkers what was said.
// Shape:  responses are paired with requests in order. A request that does not decode is passed over, with its response.
// Owns:   the state of each connection for the whole run, because a broker may respond to a client that is gone.
#pragma once

#include <deque>

#include "sim/base/kafka_checker.h"

namespace mortar::sim {

class KafkaTap {
  public:
    // Nothing if no broker that is up knows the topic.
    using FindTopic = std::function<std::optional<TopicId>(const std::string& name)>;
    KafkaTap(std::vector<std::unique_ptr<Checker>>& checkers, FindTopic find_topic,
             std::function<MonoTime()> now)
        : checkers_(checkers), find_topic_(std::move(find_topic)), now_(std::move(now)) {}

    void on_client_bytes(ConnId conn, ByteSpan bytes);
    void on_broker_bytes(ConnId conn, ByteSpan bytes);

    std::uint64_t acked_records() const { return acked_records_; }

  private:
    // Returns whether the response decodes.
    using OnResponse = std::function<bool(KafkaTicks, ByteSpan body)>;
    struct Pending {
        std::uint32_t correlation_id = 0;
        std::uint64_t tick = 0;
        std::int16_t api_key = 0;
        ConnId conn = 0;
        bool may_stay_unanswered = false;
        OnResponse on_response = nullptr;
    };
    struct Connection {
        ByteVector from_client;
        ByteVector from_broker;
        bool awaits_bare_token = false;  // after SaslHandshake 0
        std::deque<Pending> pending;
    };
    struct SentBatch {
        std::string topic;
        std::int32_t partition = 0;
        kafka_wire::Batch batch;
        ConnId conn = 0;
        MonoTime sent_at;
        Duration timeout;
    };

    void on_request(ConnId conn, Connection& connection, ByteSpan frame);
    void on_response(ConnId conn, Connection& connection, ByteSpan frame);
    // If the body is such a request, tells of it and prepares for its response.
    template <class Request>
    void watch(Pending& pending, int version, ByteSpan body);
    void on_admin_request(Pending& pending, int version, ByteSpan body);
    void allow_trims(const std::string& topic, const wire::Manage& request);
    void allow_deletion(const std::string& topic);
    // Gives the error code of each entry of a response.
    using ReadDeletionResults = std::multimap<KafkaDeletion, std::int16_t> (*)(
        const std::set<KafkaDeletion>& asked, ByteSpan response);
    void watch_deletions(Pending& pending, const std::set<KafkaDeletion>& deletions,
                         ReadDeletionResults read);
    void look_at_deleted_topics();

    // Each returns what the handler of the response needs.
    std::vector<SentBatch> on_sent(Pending& pending, const kafka_wire::Produce& request);
    kafka_wire::SyncGroup on_sent(Pending& pending, const kafka_wire::SyncGroup& request);
    kafka_wire::OffsetCommit on_sent(Pending& pending, const kafka_wire::OffsetCommit& request);
    template <class Request>
    Request on_sent(Pending&, const Request& request) {
        return request;
    }

    // Each returns false if the response does not fit its request.
    bool on_answered(KafkaTicks ticks, const std::vector<SentBatch>& sent,
                     const kafka_wire::Produce::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::Fetch& request,
                     const kafka_wire::Fetch::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::ListOffsets& request,
                     const kafka_wire::ListOffsets::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::JoinGroup& request,
                     const kafka_wire::JoinGroup::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::SyncGroup& request,
                     const kafka_wire::SyncGroup::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::OffsetCommit& request,
                     const kafka_wire::OffsetCommit::Response& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::OffsetFetch& request,
                     const kafka_wire::OffsetFetch::Response& response);
    void on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset);

    std::optional<PartitionKey> log_of(const std::string& topic, std::int32_t partition) const;
    void tell(const std::function<void(Checker&)>& call);
    void tell_kafka(const std::function<void(KafkaChecker&)>& call);

    std::vector<std::unique_ptr<Checker>>& checkers_;
    FindTopic find_topic_;
    std::function<MonoTime()> now_;
    std::map<ConnId, Connection> connections_;
    // What a name has stood for since a tick, once its deletion was sent.
    struct TopicName {
        std::optional<TopicId> topic_id;
        std::uint64_t since = 0;
    };
    std::map<std::string, TopicName> deleted_topics_;
    std::uint64_t asked_at_ = 0;  // the tick of the request whose response is being read
    std::uint64_t tick_ = 0;
    std::uint64_t acked_records_ = 0;
};

}  // namespace mortar::sim
