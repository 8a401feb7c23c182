// sim_mqtt_broker: a small MQTT 3.1.1 broker for simulated nodes: QoS 0 and 1, sessions that are kept, and the faults of
//            real brokers.
// Shape:     what a real one has on its disk is in MqttBrokerState and outlives a kill: a message is there before its PUBACK
//            leaves, and until the PUBACK of each subscriber came.
// Invariant: a message is sent again after a reconnect with the same packet id and DUP, in the old order.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/deadline.h"
#include "core/fiber/event.h"
#include "core/fiber/group.h"
#include "core/mqtt/packet.h"

namespace mortar::testing {

struct MqttBrokerState {
    struct Message {
        std::string topic;
        std::string payload;
        std::uint16_t packet_id = 0;  // 0: never sent
        bool retain = false;
    };
    struct Session {
        std::map<std::string, int> filters;
        std::deque<Message> undelivered;
        std::uint16_t last_packet_id = 0;
    };
    std::map<std::string, Session> sessions;
    std::vector<std::pair<std::string, std::string>> accepted;  // topic, payload: got their PUBACK
    std::set<std::string> refused_filters;
    std::size_t connect_count = 0;

    std::map<std::string, std::string> retained;
    std::vector<Message> acknowledged;  // by a subscriber

    using Predicate = std::function<bool(const std::string& topic, const std::string& payload)>;
    Predicate hangs_up_on;
    Predicate withholds_puback;  // of a message that it has accepted
    Predicate ignores;           // neither accepts nor acknowledges it
    bool drops_subscriber_pubacks = false;
    bool withholds_connack = false;
    bool withholds_suback = false;
    bool withholds_pingresp = false;
    bool stops_reading = false;
    // As NATS does: a copy for each matching filter, and a timer that resends unacknowledged messages.
    bool copies_per_filter = false;
    Duration resend_after;
    std::size_t in_flight_max = 20;

    static bool matches(const std::string& filter, const std::string& topic) {
        return mqtt_matches({filter.data(), filter.size()}, {topic.data(), topic.size()});
    }
    void publish(const std::string& topic, const std::string& payload, bool retain = false) {
        accepted.emplace_back(topic, payload);
        if (retain) retained[topic] = payload;
        for (auto& [client_id, session] : sessions) {
            for (const auto& [filter, qos] : session.filters) {
                if (!matches(filter, topic)) continue;
                session.undelivered.push_back({topic, payload, 0});
                if (!copies_per_filter) break;
            }
        }
    }
};

class SimMqttBroker {
  public:
    SimMqttBroker(const Env& env, MqttBrokerState& state) : env_(env), state_(state) {}

    // How soon it notices what a test has changed in the state.
    static constexpr Duration POLL_INTERVAL = milliseconds(100);

    void run(Fiber& fiber) {
        auto listener = env_.net.listen("0.0.0.0:1883");
        if (!listener.ok()) return;
        while (true) {
            auto conn = (*listener)->accept(fiber);
            if (!conn.ok()) return;
            auto client = std::make_shared<Client>();
            client->conn = std::move(*conn);
            env_.scheduler.spawn("mqtt.client",
                                 [this, client](Fiber& reader) { serve(reader, client); });
        }
    }

  private:
    struct Client {
        std::shared_ptr<Conn> conn;
        std::string client_id;
        bool is_gone = false;
        bool is_mute = false;       // what is sent to it gets lost
        std::size_t in_flight = 0;  // in front of undelivered, sent on this connection
        MonoTime resent_at;
        Event work;
        ByteVector out;
    };
    using Bytes = std::string;

    static std::uint16_t u16(const Bytes& bytes, std::size_t at) {
        return static_cast<std::uint16_t>(static_cast<unsigned char>(bytes.at(at)) << 8 |
                                          static_cast<unsigned char>(bytes.at(at + 1)));
    }
    static Bytes text(const Bytes& bytes, std::size_t at) {
        return bytes.substr(at + 2, u16(bytes, at));
    }
    static void say(Client& client, std::initializer_list<int> bytes) {
        for (const int byte : bytes)
            client.out.push_back(static_cast<std::byte>(byte));
        client.work.notify_all();
    }

    void serve(Fiber& fiber, const std::shared_ptr<Client>& client) {
        env_.scheduler.spawn("mqtt.out", [this, client](Fiber& writer) { write(writer, *client); });
        Bytes bytes;
        ByteVector chunk(4096);
        while (true) {
            while (const std::size_t size = packet_size(bytes)) {
                if (!on_packet(*client, bytes.substr(0, size))) return end(*client);
                bytes.erase(0, size);
            }
            while (state_.stops_reading)
                (void)env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, POLL_INTERVAL));
            const auto count = client->conn->read(fiber, chunk, NEVER);
            if (!count.ok() || *count == 0) return end(*client);
            bytes.append(reinterpret_cast<const char*>(chunk.data()), *count);
        }
    }
    void end(Client& client) {
        client.is_gone = true;
        client.conn->close();
        client.work.notify_all();
        if (clients_.count(client.client_id) > 0 && clients_[client.client_id] == &client)
            clients_.erase(client.client_id);
    }

    // 0: not whole yet.
    static std::size_t packet_size(const Bytes& bytes) {
        std::size_t remaining = 0;
        for (std::size_t at = 1; at < bytes.size() && at <= 4; ++at) {
            const auto byte = static_cast<unsigned char>(bytes[at]);
            remaining |= std::size_t{byte & 0x7FU} << 7 * (at - 1);
            if (byte < 0x80) return bytes.size() >= at + 1 + remaining ? at + 1 + remaining : 0;
        }
        return 0;
    }

    bool on_packet(Client& client, const Bytes& bytes) {
        const auto first = static_cast<unsigned char>(bytes[0]);
        std::size_t at = 1;
        while (static_cast<unsigned char>(bytes[at]) >= 0x80)
            ++at;
        const Bytes body = bytes.substr(at + 1);
        switch (first >> 4) {
            case MQTT_CONNECT:
                return on_connect(client, body);
            case MQTT_PUBLISH:
                return on_publish(client, first, body);
            case MQTT_PUBACK:
                if (!state_.drops_subscriber_pubacks) on_puback(client, u16(body, 0));
                break;
            case MQTT_SUBSCRIBE:
                on_subscribe(client, body);
                break;
            case MQTT_PINGREQ:
                if (!state_.withholds_pingresp) say(client, {0xD0, 0});
                break;
            case MQTT_UNSUBSCRIBE:
                state_.sessions[client.client_id].filters.erase(text(body, 2));
                say(client, {0xB0, 2, body[0], body[1]});
                break;
            default:
                return false;
        }
        return true;
    }

    bool on_connect(Client& client, const Bytes& body) {
        ++state_.connect_count;
        client.client_id = text(body, 10);
        const bool is_clean = (body[7] & 0x02) != 0;
        if (const auto other = clients_.find(client.client_id); other != clients_.end())
            end(*other->second);
        clients_[client.client_id] = &client;
        if (is_clean) state_.sessions.erase(client.client_id);
        const bool is_present = state_.sessions.count(client.client_id) > 0;
        state_.sessions[client.client_id];
        client.resent_at = env_.clock.now();
        client.is_mute = state_.withholds_connack;
        say(client, {0x20, 2, is_present ? 1 : 0, 0});
        return true;
    }

    bool on_publish(Client& client, unsigned char first, const Bytes& body) {
        const Bytes topic = text(body, 0);
        const bool has_id = (first & 0x06) != 0;
        const std::size_t payload_at = 2 + topic.size() + (has_id ? 2 : 0);
        const Bytes payload = body.substr(payload_at);
        const auto holds = [&](const MqttBrokerState::Predicate& fault) {
            return fault && fault(topic, payload);
        };
        if (holds(state_.hangs_up_on)) return false;
        if (holds(state_.ignores)) return true;
        state_.publish(topic, payload, (first & 0x01) != 0);
        for (auto& [client_id, other] : clients_)
            other->work.notify_all();
        if (has_id && !holds(state_.withholds_puback))
            say(client, {0x40, 2, body[payload_at - 2], body[payload_at - 1]});
        return true;
    }

    void on_puback(Client& client, std::uint16_t packet_id) {
        auto& undelivered = state_.sessions[client.client_id].undelivered;
        for (std::size_t i = 0; i < client.in_flight; ++i) {
            if (undelivered[i].packet_id != packet_id) continue;
            state_.acknowledged.push_back(undelivered[i]);
            undelivered.erase(undelivered.begin() + static_cast<std::ptrdiff_t>(i));
            --client.in_flight;
            break;
        }
        client.work.notify_all();
    }

    void on_subscribe(Client& client, const Bytes& body) {
        const Bytes filter = text(body, 2);
        const bool is_refused = state_.refused_filters.count(filter) > 0;
        const int qos = body[4 + filter.size()];
        if (state_.withholds_suback) return;
        if (!is_refused) {
            auto& session = state_.sessions[client.client_id];
            session.filters[filter] = qos;
            for (const auto& [topic, payload] : state_.retained)
                if (MqttBrokerState::matches(filter, topic))
                    session.undelivered.push_back({topic, payload, 0, true});
        }
        say(client, {0x90, 3, body[0], body[1], is_refused ? 0x80 : qos});
    }

    // Answers, and messages within the window.
    void write(Fiber& fiber, Client& client) {
        while (!client.is_gone) {
            add_messages(client);
            if (client.is_mute) client.out.clear();
            if (client.out.empty()) {
                const MonoTime poll_at = deadline_after(env_.clock, POLL_INTERVAL);
                if (client.work.wait(fiber, poll_at).is(ErrorCode::CANCELLED)) return;
                continue;
            }
            const ByteVector batch = std::exchange(client.out, {});
            const ByteSpan part = batch;
            if (!client.conn->write(fiber, {&part, 1}, NEVER).ok()) return;
        }
    }
    void add_messages(Client& client) {
        if (client.client_id.empty()) return;
        auto& session = state_.sessions[client.client_id];
        const MonoTime now = env_.clock.now();
        if (state_.resend_after > Duration() && now - client.resent_at >= state_.resend_after) {
            client.resent_at = now;
            client.in_flight = 0;
        }
        while (client.in_flight < std::min(session.undelivered.size(), state_.in_flight_max)) {
            auto& message = session.undelivered[client.in_flight++];
            const bool is_again = message.packet_id != 0;
            if (!is_again)
                message.packet_id = ++session.last_packet_id == 0 ? ++session.last_packet_id
                                                                  : session.last_packet_id;
            // The encoder would refuse an invalid topic, which some brokers pass on.
            const std::string filler(message.topic.size(), 'x');
            const MqttPublish publish{{filler.data(), filler.size()},
                                      {message.payload.data(), message.payload.size()},
                                      message.packet_id,
                                      1,
                                      is_again,
                                      message.retain};
            std::vector<std::uint8_t> packet(message.topic.size() + message.payload.size() + 16);
            std::size_t size = 0;
            MORTAR_ASSERT(mqtt_encode_publish(packet.data(), packet.size(), &publish, &size) ==
                          MQTT_OK);
            const std::size_t topic_at = size - message.payload.size() - 2 - filler.size();
            std::copy(message.topic.begin(), message.topic.end(), &packet[topic_at]);
            const auto* begin = reinterpret_cast<const std::byte*>(packet.data());
            client.out.insert(client.out.end(), begin, begin + size);
        }
    }

    Env env_;
    MqttBrokerState& state_;
    std::map<std::string, Client*> clients_;
};

}  // namespace mortar::testing
