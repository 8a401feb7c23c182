// kafka_tap: reads both directions of every Kafka connection as bytes enter the send path, and tells the checkers what was said.
// Shape:  responses are paired with requests in order. A request that does not decode is passed over, with its response.
// Owns:   the state of each connection for the whole run, because a broker may respond to a client that is gone.
#pragma once

#include <deque>

#include "sim/base/kafka_checker.h"
#include "sim/base/kafka_codec.h"
#include "sim/observe/call_tap.h"
#include "sim/observe/transaction_tap.h"

namespace mortar::sim {

// As docs/kafka.md describes it.
std::string native_name_of(const std::string& kafka_name);

class KafkaTap {
  public:
    // Nothing if no broker that is up knows the topic.
    using FindTopic = std::function<std::optional<TopicId>(const std::string& name)>;
    KafkaTap(std::vector<std::unique_ptr<Checker>>& checkers, FindTopic find_topic,
             std::function<MonoTime()> now)
        : checkers_(checkers), find_topic_(std::move(find_topic)), now_(std::move(now)) {}

    void on_client_bytes(ConnId conn, ByteSpan bytes);
    void on_broker_read(ConnId conn, std::size_t bytes) { calls_.on_read(conn, bytes); }
    void on_broker_bytes(ConnId conn, ByteSpan bytes, BrokerTerm term = {});

    std::uint64_t acked_records() const { return acked_records_; }

  private:
    // Returns whether the response decodes.
    using OnResponse = std::function<bool(KafkaTicks, ByteSpan body)>;
    struct Pending {
        std::uint32_t correlation_id = 0;
        std::uint64_t tick = 0;
        std::int16_t api_key = 0;
        ConnId conn = 0;
        int version = 0;
        bool may_stay_unanswered = false;
        OnResponse on_response = nullptr;
    };
    using FetchOffsets = std::map<std::pair<std::string, std::int32_t>,
                                  kafka_wire::FetchRequest::Partition>;  // by topic and partition
    struct Connection {
        ByteVector from_client;
        ByteVector from_broker;
        std::uint64_t request_bytes = 0;  // of its whole frames so far
        bool awaits_bare_token = false;   // after SaslHandshake 0
        std::deque<Pending> pending;
        FetchOffsets session_offsets;  // of its last fetch session
    };
    struct SentFetch {
        FetchOffsets offsets;
        int version = 0;
        std::int32_t bytes_max = 0;
        bool reads_committed = false;
        MonoTime sent_at;
        ConnId conn = 0;
        std::string rack = {};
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
    void allow_limits(const std::string& topic,
                      const std::vector<kafka_wire::ConfigChange>& settings);
    void allow_trims(const std::string& topic, const wire::Manage& request);
    void allow_deletion(const std::string& topic);
    void on_deletions_sent(const Pending& pending, const std::set<KafkaDeletion>& deletions);
    // results: the error code of each entry of the response.
    void on_deletions_answered(KafkaTicks ticks,
                               const std::multimap<KafkaDeletion, kafka_wire::Code>& results);
    void look_at_deleted_topics();

    // Each returns what the handler of the response needs.
    std::vector<SentBatch> on_sent(Pending& pending, const kafka_wire::ProduceRequest& request);
    kafka_wire::SyncGroupRequest on_sent(Pending& pending,
                                         const kafka_wire::SyncGroupRequest& request);
    kafka_wire::OffsetCommitRequest on_sent(Pending& pending,
                                            const kafka_wire::OffsetCommitRequest& request);
    kafka_wire::CreateTopicsRequest on_sent(Pending& pending,
                                            const kafka_wire::CreateTopicsRequest& request);
    kafka_wire::AlterConfigsRequest on_sent(Pending& pending,
                                            const kafka_wire::AlterConfigsRequest& request);
    kafka_wire::IncrementalAlterConfigsRequest on_sent(
        Pending& pending, const kafka_wire::IncrementalAlterConfigsRequest& request);
    kafka_wire::DeleteRecordsRequest on_sent(Pending& pending,
                                             const kafka_wire::DeleteRecordsRequest& request);
    kafka_wire::DeleteTopicsRequest on_sent(Pending& pending,
                                            const kafka_wire::DeleteTopicsRequest& request);
    kafka_wire::DeleteGroupsRequest on_sent(Pending& pending,
                                            const kafka_wire::DeleteGroupsRequest& request);
    kafka_wire::OffsetDeleteRequest on_sent(Pending& pending,
                                            const kafka_wire::OffsetDeleteRequest& request);
    kafka_wire::TxnOffsetCommitRequest on_sent(Pending& pending,
                                               const kafka_wire::TxnOffsetCommitRequest& request);
    kafka_wire::EndTxnRequest on_sent(Pending& pending, const kafka_wire::EndTxnRequest& request);
    SentFetch on_sent(Pending& pending, const kafka_wire::FetchRequest& request);
    template <class Request>
    Request on_sent(Pending&, const Request& request) {
        return request;
    }

    // Each returns false if the response does not fit its request.
    bool on_answered(KafkaTicks ticks, const std::vector<SentBatch>& sent,
                     const kafka_wire::ProduceResponse& response);
    bool on_answered(KafkaTicks ticks, const SentFetch& sent,
                     const kafka_wire::FetchResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::ListOffsetsRequest& request,
                     const kafka_wire::ListOffsetsResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::JoinGroupRequest& request,
                     const kafka_wire::JoinGroupResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::SyncGroupRequest& request,
                     const kafka_wire::SyncGroupResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::OffsetCommitRequest& request,
                     const kafka_wire::OffsetCommitResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::OffsetFetchRequest& request,
                     const kafka_wire::OffsetFetchResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::MetadataRequest& request,
                     const kafka_wire::MetadataResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::CreateTopicsRequest& request,
                     const kafka_wire::CreateTopicsResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::DeleteGroupsRequest& request,
                     const kafka_wire::DeleteGroupsResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::OffsetDeleteRequest& request,
                     const kafka_wire::OffsetDeleteResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::InitProducerIdRequest& request,
                     const kafka_wire::InitProducerIdResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::TxnOffsetCommitRequest& request,
                     const kafka_wire::TxnOffsetCommitResponse& response);
    bool on_answered(KafkaTicks ticks, const kafka_wire::EndTxnRequest& request,
                     const kafka_wire::EndTxnResponse& response);
    template <class Request>
    bool on_answered(KafkaTicks, const Request&, const kafka_wire::ResponseTo<Request>&) {
        return true;
    }
    void on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset);

    std::optional<PartitionKey> log_of(const std::string& topic, std::int32_t partition) const;
    void tell(const std::function<void(Checker&)>& call);
    void tell_kafka(const std::function<void(KafkaChecker&)>& call);

    std::vector<std::unique_ptr<Checker>>& checkers_;
    TransactionTap transactions_{checkers_};
    bool has_transactions_ = false;
    FindTopic find_topic_;
    std::function<MonoTime()> now_;
    CallTap calls_{checkers_, now_};
    BrokerTerm responder_;  // of the response that is being read
    std::map<ConnId, Connection> connections_;
    kafka_wire::TopicIds topic_ids_;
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
