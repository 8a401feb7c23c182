// producer_checker: 29, what the client library tells a publishing application (guarantees P1 to P3).
// Each accepted message gets one true result by its deadline, and is stored at most once and in the order of the calls.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <unordered_map>

#include "core/client/producer.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class ProducerChecker final : public Checker {
  public:
    using Id = std::size_t;  // of a producer

    struct Call {
        std::uint64_t digest = 0;  // unique
        std::string topic;
        std::string key;
        std::size_t bytes = 0;
        std::uint16_t partition_count = 1;
        bool is_replay = false;
    };

    // clock: of the producers' node, which is never paused.
    ProducerChecker(Violations& violations, const Clock& clock)
        : Checker(29, violations), clock_(clock) {}

    // The producer stays valid until on_closed. One fiber makes all its calls.
    Id on_started(client::Producer& producer, const client::ProducerOptions& options);
    void on_call(Id id, Call call);
    void on_returned(std::uint64_t digest, const Result<void>& accepted);
    void on_result(std::uint64_t digest, const Result<client::Published>& result);
    void on_flushed(Id id, const Result<void>& flushed, MonoTime deadline);
    void on_closing(Id id) { producers_[id].is_closing = true; }
    void on_closed(Id id);
    // Messages to it that are not resolved yet, or are published before `on_topic_known`, may get UNKNOWN_TOPIC.
    void on_deleting(const std::string& topic) { deleted_.insert(topic); }
    void on_topic_known(const std::string& topic) { deleted_.erase(topic); }

    void on_pub(const PubRequest& request) override;
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_pub_error(const PubRequest& request, std::uint16_t code) override;
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>& found) override;
    void on_idle() override;

  private:
    struct Message {
        Id producer = 0;
        Call call;
        std::uint64_t number = 0;  // among all calls
        MonoTime called_at;
        MonoTime due;
        std::uint64_t session = 0;  // of the link, at the call
        bool had_room = false;
        std::set<std::uint64_t> avoidable;  // the partitions that it may pass over without a key
        bool is_resolved = false;
        bool is_withdrawn = false;  // the application was told that it was never sent
        std::optional<PartitionKey> sent_to;
        std::vector<wire::PubResult> confirmations;
        std::set<ErrorCode> unknown_outcomes;
    };
    struct Producer {
        client::Producer* library = nullptr;
        client::ProducerOptions options;
        bool is_closing = false;
        std::set<std::uint64_t> unresolved;  // digests
        std::size_t unresolved_bytes = 0;
        std::size_t timed_out_count = 0;  // the library may still hold them
        std::size_t timed_out_bytes = 0;
        std::set<std::string> known_topics;
        std::vector<std::uint64_t> keyless;   // the digests of its accepted calls without a key
        std::set<std::uint64_t> unavailable;  // the partitions that have refused it as such
        client::ProducerStats told;
    };

    Message* find(std::uint64_t digest);
    void judge_partition(const Message& message, PartitionIndex partition);
    bool takes_turns(const Producer& producer, std::uint64_t partition_count) const;
    void judge_error(Message& message, const Error& error);
    bool is_in_time(const Message& message) const;
    static Seen seen(const Message& message, const std::string& text);

    const Clock& clock_;
    std::deque<Producer> producers_;
    std::unordered_map<std::uint64_t, Message> messages_;  // by digest
    std::set<std::string> deleted_;
    std::set<PartitionKey> logs_;                                // that the messages went to
    std::map<PartitionKey, std::set<ProducerId>> producer_ids_;  // seen in those
    std::map<std::pair<ConnId, PartitionKey>, std::size_t> outstanding_;
};

}  // namespace mortar::sim
