// CallTap follows the Kafka requests of sim/base/kafka_calls.h from their clients to a broker and back, and tells the checkers.
// Owns: every call of the run, at a fixed address.
#pragma once

#include <deque>

#include "sim/base/kafka_checker.h"
#include "sim/observe/call_summaries.h"

namespace mortar::sim {

class CallTap {
  public:
    CallTap(const std::vector<std::unique_ptr<Checker>>& checkers, std::function<MonoTime()> now)
        : checkers_(checkers), now_(std::move(now)) {}

    // Null if the summary is empty. stream_end: the bytes that the client has sent up to the end of this request.
    AnyKafkaCall* on_sent(ConnId conn, std::uint64_t stream_end, CallSummary summary);
    void on_read(ConnId conn, std::size_t bytes);
    template <class Response>
    void on_answered(AnyKafkaCall& call, BrokerTerm term, const Response& response) {
        add_result(call, response);
        on_answered(call, term, kafka_wire::first_error_in(response));
    }

  private:
    struct Stream {
        std::uint64_t read_bytes = 0;
        std::deque<std::pair<std::uint64_t, AnyKafkaCall*>> unread;  // with their ends
    };

    void on_answered(AnyKafkaCall& call, BrokerTerm term, kafka_wire::Code error);

    const std::vector<std::unique_ptr<Checker>>& checkers_;
    std::function<MonoTime()> now_;
    std::deque<AnyKafkaCall> calls_;
    std::map<ConnId, Stream> streams_;
    std::uint64_t tick_ = 0;
};

}  // namespace mortar::sim
