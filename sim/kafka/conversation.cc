#include "sim/kafka/conversation.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace mortar::sim::kafka_wire {

Conversation::Conversation(DrillCluster& cluster, const std::string& host)
    : cluster_(cluster), node_(cluster.world().add_node(host)) {}

// The fibers use the members.
Conversation::~Conversation() {
    node_.kill();
}

void Conversation::add_token(std::string secret, const std::string& rights) {
    token_legend_ += fmt::format("\n      token{}:  {}", secrets_.size(), rights);
    secrets_.push_back(std::move(secret));
}

void Conversation::set_login(std::size_t token, ScramLogin login) {
    note(fmt::format("token{} logs in as User:{} by mechanism {}", token, login.secret.name.user,
                     login.secret.name.mechanism));
    logins_[token] = std::move(login);
    std::erase_if(idle_, [token](const auto& each) { return std::get<0>(each.first) == token; });
}

ExchangePtr Conversation::start(const Api& api, Route route, ByteVector body,
                                const std::string& text) {
    const std::uint64_t id = ++sent_count_;
    auto exchange = std::make_shared<Exchange>(
        Exchange{id, api, route,
                 fmt::format("#{} token{} to broker{}: {} v{} {}", id, route.token,
                             route.broker + 1, api.name, route.version, text),
                 cluster_.world().now()});
    note(exchange->request);
    node_.scheduler().spawn("app.kafka", [this, exchange, body = std::move(body)](Fiber& fiber) {
        exchange->body = transfer(fiber, *exchange, body);
        exchange->ended_at = cluster_.world().now();
    });
    return exchange;
}

Result<void> Conversation::log_in(Fiber& fiber, KafkaConnection& connection, Route route) {
    const std::string address = kafka_address(route.broker, cluster_.brokers().size());
    if (!logins_.contains(route.token))
        return connection.open(fiber, address, secrets_.at(route.token));
    MORTAR_TRY(connection.connect(fiber, address));
    return scram_.log_in(fiber, node_.clock(), connection, logins_.at(route.token));
}

Result<ByteVector> Conversation::transfer(Fiber& fiber, const Exchange& exchange, ByteSpan body) {
    const auto [token, broker, version, has_session] = exchange.route;
    auto idle = idle_.extract({token, broker, has_session});
    auto connection =
        idle ? std::move(idle.mapped()) : std::make_unique<KafkaConnection>(node_, cluster_.rng());
    if (!connection->is_open()) MORTAR_TRY(log_in(fiber, *connection, exchange.route));
    MORTAR_TRY(
        connection->write(fiber, exchange.api.key, static_cast<std::int16_t>(version), body));
    const std::uint64_t closed_before = close_count_;
    ByteVector response = MORTAR_TRY(connection->read_body(fiber, NEVER));
    if (close_count_ == closed_before)
        idle_.emplace(std::tuple(token, broker, has_session), std::move(connection));
    return response;
}

bool Conversation::await(const Exchange& exchange, Duration within) {
    last_request_ = exchange.request;
    last_version_ = exchange.route.version;
    const MonoTime limit = cluster_.world().now() + within;
    while (!exchange.has_ended() && cluster_.world().step(limit)) {
    }
    last_duration_ = std::min(exchange.ended_at, limit) - exchange.sent_at;
    return exchange.has_ended();
}

bool Conversation::await_body(const Exchange& exchange, Duration within) {
    if (!verdict_.ok()) return false;
    expect(await(exchange, within), "the response is due by now");
    if (!exchange.body.ok())
        expect(false, "a response, but got " + exchange.body.error().to_string());
    return verdict_.ok();
}

void Conversation::compare_text(const std::string& predicted, const std::string& seen) {
    expect(predicted == seen,
           predicted == seen
               ? ""
               : fmt::format("the model's response\n      model:   {}\n      broker:  {}",
                             predicted, seen));
    note(fmt::format("  {} gets {}", last_request_.substr(0, last_request_.find(' ')), seen));
}

void Conversation::expect(bool is_met, std::string_view rule) {
    if (!verdict_.ok()) return;
    verdict_ = cluster_.expect(
        is_met,
        is_met ? ""
               : fmt::format("{}\n      request: {}\n      at {} ms, after these exchanges "
                             "(--log shows all):\n{}",
                             rule, last_request_ + token_legend_,
                             cluster_.world().now().ns / 1'000'000, fmt::join(history_, "\n")));
}

bool Conversation::require(const Result<void>& done) {
    if (!done.ok()) expect(false, done.error().to_string());
    return verdict_.ok();
}

void Conversation::note(const std::string& event) {
    constexpr std::size_t HISTORY_LINES = 24;
    if (!verdict_.ok()) return;
    if (const auto& sink = cluster_.world().log_sink())
        sink(node_, LogLevel::INFO,
             fmt::format("{} ms {}", cluster_.world().now().ns / 1'000'000, event));
    history_.push_back(fmt::format("{:>12} ms  {}", cluster_.world().now().ns / 1'000'000, event));
    if (history_.size() > HISTORY_LINES) history_.pop_front();
}

}  // namespace mortar::sim::kafka_wire
