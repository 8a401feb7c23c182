// Conversation sends Kafka requests to a DrillCluster from outside its fibers, and compares the responses with predictions.
// Errors: the first difference is kept, with the exchanges that led to it. From then on every response is empty.
#pragma once

#include <deque>

#include "sim/drill/drill_cluster.h"
#include "sim/kafka/scram_client.h"

namespace mortar::sim::kafka_wire {

struct Route {
    std::size_t token = 0;  // in the order of add_token; 0 is the file token
    std::size_t broker = 0;
    int version = 0;
    bool has_session = false;  // so it needs the connection of its previous request
};

struct Exchange {
    std::uint64_t id = 0;
    Api api;
    Route route;
    std::string request;  // as text
    MonoTime sent_at;
    MonoTime ended_at = NEVER;
    Result<ByteVector> body = ByteVector();

    bool has_ended() const { return ended_at != NEVER; }
};
using ExchangePtr = std::shared_ptr<const Exchange>;

class Conversation {
  public:
    // For a response that waits for nothing but commits.
    static constexpr Duration PATIENCE = seconds(2);

    // host: its address, as the brokers see it.
    Conversation(DrillCluster& cluster, const std::string& host);
    ~Conversation();
    Conversation(const Conversation&) = delete;
    Conversation& operator=(const Conversation&) = delete;

    void add_token(std::string secret, const std::string& rights);
    // From now on, routes with this number log in as a user, on new connections.
    void set_login(std::size_t token, ScramLogin login);
    const std::string& last_challenge() const { return scram_.last_challenge(); }
    const std::string& secret(std::size_t token) const { return secrets_.at(token); }
    TopicIds& topic_ids() { return topic_ids_; }
    // One on which a request waits is closed after its response.
    void close_connections() {
        idle_.clear();
        ++close_count_;
    }

    // It uses a connection on which no other request waits.
    template <class Request>
    ExchangePtr send(Route route, const Request& request) {
        return start(API_OF<Request>, route,
                     encode(request, API_OF<Request>.encoding(route.version, topic_ids_)),
                     to_text(request, route.version));
    }
    // Runs the world until the exchange has ended. False if it has not.
    bool await(const Exchange& exchange, Duration within);
    template <class Request>
    ResponseTo<Request> receive(const Exchange& exchange, Duration within = PATIENCE) {
        if (!await_body(exchange, within)) return {};
        auto response = decode<ResponseTo<Request>>(
            *exchange.body, exchange.api.encoding(exchange.route.version, topic_ids_),
            Decoding::EXACT);
        expect(response.has_value(), "the response decodes, and encodes to the same bytes");
        return response ? std::move(*response) : ResponseTo<Request>();
    }
    template <class Request>
    ResponseTo<Request> call(Route route, const Request& request) {
        return receive<Request>(*send(route, request));
    }

    // These are about the exchange that was awaited last.
    template <class Message>
    void compare(const Message& predicted, const Message& seen) {
        compare_text(to_text(predicted, last_version_), to_text(seen, last_version_));
    }
    Duration last_duration() const { return last_duration_; }
    void expect(bool is_met, std::string_view rule);
    template <class Request>
    void check(Route route, const Request& request, const ResponseTo<Request>& predicted) {
        compare(predicted, call(route, request));
    }

    void note(const std::string& event);
    // False if it is an error, which then counts as the difference.
    bool require(const Result<void>& done);
    const Result<void>& verdict() const { return verdict_; }

  private:
    ExchangePtr start(const Api& api, Route route, ByteVector body, const std::string& text);
    Result<void> log_in(Fiber& fiber, KafkaConnection& connection, Route route);
    Result<ByteVector> transfer(Fiber& fiber, const Exchange& exchange, ByteSpan body);
    bool await_body(const Exchange& exchange, Duration within);
    void compare_text(const std::string& predicted, const std::string& seen);

    DrillCluster& cluster_;
    SimNode& node_;
    std::vector<std::string> secrets_{CLIENT_TOKEN};
    std::map<std::size_t, ScramLogin> logins_;
    ScramClient scram_;
    std::string token_legend_;
    TopicIds topic_ids_;
    // By the route without its version.
    std::multimap<std::tuple<std::size_t, std::size_t, bool>, std::unique_ptr<KafkaConnection>>
        idle_;
    std::uint64_t sent_count_ = 0;
    std::uint64_t close_count_ = 0;
    std::string last_request_;
    int last_version_ = 0;
    Duration last_duration_;
    std::deque<std::string> history_;
    Result<void> verdict_;
};

}  // namespace mortar::sim::kafka_wire
