// nats_driver: NATS JetStream. The topic is a stream in files, with one subject and default settings.
// Shape:    producers connect to the stream's leader and the consumer to its own, which saves a hop. Messages carry no id, so
//           the server does not look for duplicates. The consumer is durable, always has a pull request waiting, and
//           acknowledges each message without asking for a confirmation.
#include <nlohmann/json.hpp>

#include "io-real/real_rng.h"
#include "tools/programs/bench/versus/driver.h"
#include "tools/programs/bench/versus/nats_codec.h"

namespace mortar::bench::versus {
namespace {

constexpr std::size_t NATS_PULL_COUNT = CONSUMER_WINDOW / 2;

class NatsDriver final : public Driver {
  public:
    NatsDriver(Network& network, const Target& target) : network_(network), target_(target) {}

    Result<void> find_leaders() override {
        Client client;
        for (const std::string& address : target_.addresses)
            client = MORTAR_TRY(connect(address));
        const std::string settings = R"({"name":")" + target_.topic +
                                     R"(","storage":"file","num_replicas":)" +
                                     std::to_string(target_.addresses.size()) + "}";
        stream_leader_ = MORTAR_TRY(create(client, "STREAM.CREATE." + target_.topic, settings));
        return {};
    }

    Result<void> drop_topic() override {
        const Client client = MORTAR_TRY(connect(stream_leader_));
        MORTAR_TRY(ask(client, "STREAM.DELETE." + target_.topic, ""));
        return {};
    }

    Result<void> add_producer() override {
        producers_.push_back(MORTAR_TRY(connect(stream_leader_)));
        return {};
    }

    Result<void> add_consumer(StartAt start) override {
        const std::string name = target_.topic + ".bench";
        const std::string settings =
            R"({"stream_name":")" + target_.topic +
            R"(","config":{"durable_name":"bench","ack_policy":"explicit","deliver_policy":")" +
            (start == StartAt::FIRST ? "all" : "new") + R"("}})";
        const Client client = MORTAR_TRY(connect(stream_leader_));
        const std::string leader = MORTAR_TRY(create(client, "CONSUMER.CREATE." + name, settings));
        consumer_ = MORTAR_TRY(connect(leader));
        pull_subject_ = "$JS.API.CONSUMER.MSG.NEXT." + name;
        return {};
    }

    void publish(std::size_t producer, const Message& message) override {
        Client& client = producers_[producer];
        nats::encode_pub(client.connection->out, target_.topic, client.reply_to, target_.filler,
                         message.stamp);
        client.in_flight.push_back(message);
    }

    void write() override {
        if (consumer_.connection == nullptr) return;
        for (; pulled_count_ + NATS_PULL_COUNT <= CONSUMER_WINDOW;
             pulled_count_ += NATS_PULL_COUNT) {
            nats::encode_pub(consumer_.connection->out, pull_subject_, consumer_.reply_to,
                             R"({"batch":)" + std::to_string(NATS_PULL_COUNT) + "}");
        }
    }

    Result<void> read(Listener& listener) override {
        for (std::size_t i = 0; i < producers_.size(); ++i) {
            // A stream acknowledges the messages of a connection in their order.
            for (Client& client = producers_[i]; true; client.in_flight.pop_front()) {
                const nats::Frame frame = MORTAR_TRY(take(client, nats::Frame::Kind::MSG));
                if (frame.size == 0) break;
                if (client.in_flight.empty() ||
                    frame.payload.find(R"("error")") != std::string_view::npos)
                    return refusal(frame.payload);
                listener.on_acknowledged(i, client.in_flight.front());
            }
        }
        while (consumer_.connection != nullptr) {
            const nats::Frame frame = MORTAR_TRY(take(consumer_, nats::Frame::Kind::MSG));
            if (frame.size == 0) break;
            listener.on_delivered(as_byte_span(frame.payload));
            nats::encode_pub(consumer_.connection->out, frame.reply_to, "", "");
            --pulled_count_;
        }
        return {};
    }

  private:
    struct Client {
        Connection* connection = nullptr;
        std::string reply_to;
        std::deque<Message> in_flight = {};
    };

    static Error refusal(std::string_view text) {
        return make_error(ErrorCode::INTERNAL, "NATS responded with " + std::string(text));
    }

    // Empty if there is no such text.
    static std::string text_at(const nlohmann::json& object, const char* key) {
        const auto found = object.find(key);
        return found != object.end() && found->is_string() ? found->get<std::string>() : "";
    }

    // The next frame of that kind; its size is 0 if none has arrived.
    static Result<nats::Frame> take(const Client& client, nats::Frame::Kind kind) {
        while (true) {
            const nats::Frame frame =
                MORTAR_TRY(nats::decode(as_string_view(client.connection->unread())));
            client.connection->skip(frame.size);
            if (!frame.status.empty()) return refusal("status " + std::string(frame.status));
            if (frame.kind == kind || frame.size == 0) return frame;
            if (frame.kind == nats::Frame::Kind::PING) nats::encode_pong(client.connection->out);
        }
    }

    Result<nlohmann::json> await_json(const Client& client, nats::Frame::Kind kind) {
        Result<nats::Frame> frame = nats::Frame{};
        MORTAR_TRY(network_.await(*client.connection, [&] {
            frame = take(client, kind);
            return !frame.ok() || frame->size > 0;
        }));
        const std::string text(MORTAR_TRY(std::move(frame)).payload);
        nlohmann::json parsed = nlohmann::json::parse(text, nullptr, false);
        if (!parsed.is_object() || parsed.contains("error")) return refusal(text);
        return parsed;
    }

    Result<Client> connect(const std::string& address) {
        const std::string inbox = "_INBOX." + std::to_string(rng_.next());
        Client client{MORTAR_TRY(network_.connect(address)), inbox + ".r"};
        addresses_[text_at(MORTAR_TRY(await_json(client, nats::Frame::Kind::INFO)),
                           "server_name")] = address;
        nats::encode_connect(client.connection->out, inbox);
        return client;
    }

    Result<nlohmann::json> ask(const Client& client, const std::string& api,
                               const std::string& request) {
        nats::encode_pub(client.connection->out, "$JS.API." + api, client.reply_to, request);
        return await_json(client, nats::Frame::Kind::MSG);
    }

    // A stream or a consumer, unless it exists. Returns the address of its leader.
    Result<std::string> create(const Client& client, const std::string& api,
                               const std::string& settings) {
        const nlohmann::json info = MORTAR_TRY(ask(client, api, settings));
        if (target_.addresses.size() == 1) return target_.addresses.front();
        const auto cluster = info.find("cluster");
        const auto found =
            addresses_.find(cluster == info.end() ? "" : text_at(*cluster, "leader"));
        if (found == addresses_.end()) return refusal("no leader for " + target_.topic);
        return found->second;
    }

    Network& network_;
    const Target& target_;
    Rng rng_ = RealRng().stream("bench.nats");
    std::map<std::string, std::string> addresses_;  // by server name
    std::string stream_leader_;
    std::deque<Client> producers_;
    Client consumer_;
    std::string pull_subject_;
    std::size_t pulled_count_ = 0;  // asked for and not delivered
};

}  // namespace

std::unique_ptr<Driver> make_nats_driver(Network& network, const Target& target) {
    return std::make_unique<NatsDriver>(network, target);
}

}  // namespace mortar::bench::versus
