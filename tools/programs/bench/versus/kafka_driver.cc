// kafka_driver: Apache Kafka, used as a Java client that is tuned for it would.
// Shape:    a producer has a connection to each leader. A broker serves one request of a connection at a time, so a small
//           request behind another would only wait: what is ready leaves when none is in flight, or when it fills a request.
//           Producers are not idempotent, and the consumer neither joins a group nor commits offsets, which spares the broker.
#include <algorithm>
#include <chrono>

#include "tools/programs/bench/versus/driver.h"
#include "tools/programs/bench/versus/kafka_codec.h"

namespace mortar::bench::versus {
namespace {

// max.in.flight.requests.per.connection, and a little less than max.request.size.
constexpr std::size_t KAFKA_IN_FLIGHT_MAX = 5;
constexpr std::size_t KAFKA_REQUEST_BYTES_MAX = 1'040'000;

class KafkaDriver final : public Driver {
  public:
    KafkaDriver(Network& network, const Target& target)
        : network_(network),
          target_(target),
          request_count_max_(std::max<std::size_t>(
              KAFKA_REQUEST_BYTES_MAX / (target.filler.size() + kafka::RECORD_OVERHEAD_BYTES), 1)) {
    }

    Result<void> find_leaders() override {
        Connection& any = *MORTAR_TRY(network_.connect(target_.addresses.front()));
        kafka::encode_create_topic(any.out, target_.topic, target_.partitions,
                                   static_cast<std::uint16_t>(target_.addresses.size()));
        MORTAR_TRY(await(any, kafka::decode_create_topic));
        kafka::encode_metadata(any.out, target_.topic);
        const kafka::Metadata metadata = MORTAR_TRY(await(any, kafka::decode_metadata));
        MORTAR_TRY(assign(metadata));
        // Metadata names a leader before that broker has opened the log.
        for (const Leader& leader : leaders_) {
            Connection& connection = *MORTAR_TRY(network_.connect(leader.address));
            MORTAR_TRY(list_offsets(connection, leader, StartAt::END));
        }
        return {};
    }

    Result<void> drop_topic() override {
        Connection& any = *MORTAR_TRY(network_.connect(target_.addresses.front()));
        kafka::encode_delete_topic(any.out, target_.topic);
        return await(any, kafka::decode_delete_topic);
    }

    Result<void> add_producer() override {
        for (const Leader& leader : leaders_)
            senders_.push_back({MORTAR_TRY(network_.connect(leader.address))});
        return {};
    }

    Result<void> add_consumer(StartAt start) override {
        for (const Leader& leader : leaders_) {
            Connection& connection = *MORTAR_TRY(network_.connect(leader.address));
            fetchers_.push_back({&connection, MORTAR_TRY(list_offsets(connection, leader, start))});
            kafka::encode_fetch(connection.out, target_.topic, {}, fetchers_.back().offsets);
        }
        return {};
    }

    void publish(std::size_t producer, const Message& message) override {
        senders_[producer * leaders_.size() + leader_of_[message.partition]].ready.push_back(
            message);
    }

    void write() override {
        for (Sender& sender : senders_) {
            while (sender.in_flight.size() < KAFKA_IN_FLIGHT_MAX &&
                   sender.ready.size() >= (sender.in_flight.empty() ? 1 : request_count_max_))
                send_request(sender);
        }
    }

    Result<void> read(Listener& listener) override {
        for (std::size_t i = 0; i < senders_.size(); ++i) {
            Sender& sender = senders_[i];
            while (!sender.in_flight.empty()) {
                const ByteSpan response = sender.connection->take_frame();
                if (response.empty()) break;
                MORTAR_TRY(kafka::decode_produce(response));
                for (const Message& message : sender.in_flight.front())
                    listener.on_acknowledged(i / leaders_.size(), message);
                sender.in_flight.pop_front();
            }
        }
        for (Fetcher& fetcher : fetchers_)
            MORTAR_TRY(read_fetched(fetcher, listener));
        return {};
    }

  private:
    struct Leader {
        std::string address;
        kafka::Offsets partitions = {};
    };
    struct Sender {
        Connection* connection;
        std::vector<Message> ready = {};
        std::deque<std::vector<Message>> in_flight = {};
    };
    struct Fetcher {
        Connection* connection;
        kafka::Offsets offsets;
        kafka::FetchSession session = {};
    };

    template <class T>
    Result<T> await(Connection& from, Result<T> (*decode)(ByteSpan)) {
        return decode(MORTAR_TRY(network_.await_frame(from)));
    }

    Result<void> assign(const kafka::Metadata& metadata) {
        if (metadata.partitions.size() != target_.partitions) {
            return make_error(ErrorCode::TOPIC_EXISTS_MISMATCH,
                              target_.topic + " has " + std::to_string(metadata.partitions.size()) +
                                  " partitions");
        }
        leaders_.clear();
        leader_of_.clear();
        for (const kafka::Partition& partition : metadata.partitions) {
            const auto address = metadata.addresses.find(partition.leader_id);
            if (address == metadata.addresses.end() ||
                partition.in_sync_count < partition.replica_count)
                return make_error(ErrorCode::INTERNAL,
                                  "not all replicas of " + target_.topic + " are in sync");
            std::size_t index = 0;
            while (index < leaders_.size() && leaders_[index].address != address->second)
                ++index;
            if (index == leaders_.size()) leaders_.push_back({address->second});
            leaders_[index].partitions[static_cast<std::uint16_t>(leader_of_.size())] = 0;
            leader_of_.push_back(index);
        }
        return {};
    }

    Result<kafka::Offsets> list_offsets(Connection& connection, const Leader& leader,
                                        StartAt start) {
        kafka::encode_list_offsets(connection.out, target_.topic, leader.partitions,
                                   start == StartAt::END);
        return await(connection, kafka::decode_list_offsets);
    }

    void send_request(Sender& sender) {
        const auto end = sender.ready.begin() + static_cast<std::ptrdiff_t>(std::min(
                                                    sender.ready.size(), request_count_max_));
        std::vector<Message>& messages = sender.in_flight.emplace_back(sender.ready.begin(), end);
        sender.ready.erase(sender.ready.begin(), end);
        std::stable_sort(messages.begin(), messages.end(), [](const Message& a, const Message& b) {
            return a.partition < b.partition;
        });
        const auto unix_ms =
            std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
        kafka::encode_produce(sender.connection->out, target_.topic, messages, target_.filler,
                              static_cast<std::uint64_t>(unix_ms));
    }

    Result<void> read_fetched(Fetcher& fetcher, Listener& listener) {
        const ByteSpan response = fetcher.connection->take_frame();
        if (response.empty()) return {};
        const kafka::Fetched fetched = MORTAR_TRY(kafka::decode_fetch(response));
        for (const ByteSpan value : fetched.values)
            listener.on_delivered(value);
        for (const auto& [partition, offset] : fetched.advanced)
            fetcher.offsets[partition] = offset;
        const bool has_session = fetched.session_id != 0;
        fetcher.session = {fetched.session_id, has_session ? fetcher.session.request_count + 1 : 0};
        kafka::encode_fetch(fetcher.connection->out, target_.topic, fetcher.session,
                            has_session ? fetched.advanced : fetcher.offsets);
        return {};
    }

    Network& network_;
    const Target& target_;
    const std::size_t request_count_max_;  // messages
    std::vector<Leader> leaders_;
    std::vector<std::size_t> leader_of_;  // by partition: an index of leaders_
    std::deque<Sender> senders_;          // by producer, then by leader
    std::vector<Fetcher> fetchers_;
};

}  // namespace

std::unique_ptr<Driver> make_kafka_driver(Network& network, const Target& target) {
    return std::make_unique<KafkaDriver>(network, target);
}

}  // namespace mortar::bench::versus
