// mortarmq_driver: MortarMQ, in wire version 1 so that older releases can be measured too.
// Shape:    producers number their messages in each partition, as the client libraries do. After a refusal a producer waits for
//           its other responses, and then sends all that were refused again, in order. The consumer is the only member of a
//           group with the topic's name, always has a PULL waiting, and sends an ACK for each message.
#include "core/wire/codec.h"
#include "io-real/real_rng.h"
#include "tools/programs/bench/disk_probe.h"
#include "tools/programs/bench/versus/driver.h"

namespace mortar::bench::versus {
namespace {

constexpr Duration RESEND_PAUSE = milliseconds(20);
constexpr std::uint32_t CREDIT_BYTES = 64u << 20;
constexpr std::uint16_t PULL_WAIT_MS = 5000;

class MortarmqDriver final : public Driver {
  public:
    MortarmqDriver(Network& network, const Target& target) : network_(network), target_(target) {}

    Result<void> find_leaders() override {
        Result<void> declared;
        for (const std::string& address : target_.addresses) {
            leader_ = address;
            declared = declare();
            if (!declared.is(ErrorCode::STALE_LEADER_EPOCH)) break;
        }
        return declared;
    }

    Result<void> drop_topic() override {
        Connection& connection = *MORTAR_TRY(connect());
        MORTAR_TRY(ask(connection, wire::Declare{target_.topic, 0, wire::DECLARE_FLAG_DELETE}));
        return {};
    }

    Result<void> add_producer() override {
        producers_.push_back({MORTAR_TRY(connect()), ProducerId(rng_.next() | 1),
                              std::vector<ProducerSeq>(target_.partitions)});
        return {};
    }

    Result<void> add_consumer(StartAt start) override {
        consumer_ = MORTAR_TRY(connect());
        const wire::Sub sub{.group = target_.topic,
                            .topic_id = topic_id_,
                            .start_policy = start == StartAt::FIRST ? wire::StartPolicy::EARLIEST
                                                                    : wire::StartPolicy::LATEST,
                            .credit_count = CONSUMER_WINDOW,
                            .credit_bytes = CREDIT_BYTES};
        const ByteSpan joined = MORTAR_TRY(ask(*consumer_, sub));
        member_ = MORTAR_TRY(wire::decode_sub_result(joined));
        // They are held back, so that no OK comes between the NOTICEs.
        ByteVector confirmations;
        for (std::size_t i = 0; i < target_.partitions; ++i) {
            const ByteSpan frame = MORTAR_TRY(network_.await_frame(*consumer_));
            if (op_of(frame) != wire::Op::NOTICE) return refusal(frame);
            const wire::Notice notice = MORTAR_TRY(wire::decode_notice(frame.subspan(1)));
            wire::encode(confirmations,
                         wire::ControlAck{notice.notice_id, notice.kind, notice.group_id,
                                          notice.membership_epoch, notice.assignment_epoch,
                                          notice.ownership_epoch});
        }
        consumer_->out = std::move(confirmations);
        for (std::size_t i = 0; i < target_.partitions; ++i)
            MORTAR_TRY(await_ok(*consumer_));
        pull();
        return {};
    }

    void publish(std::size_t index, const Message& message) override {
        Producer& producer = producers_[index];
        ProducerSeq& seq = producer.last_seqs[message.partition];
        seq = seq.next();
        producer.ready.push_back({message, seq});
    }

    void write() override {
        for (Producer& producer : producers_) {
            if (!producer.refused.empty()) {
                if (!producer.in_flight.empty() || now_ns() < producer.resend_at_ns) continue;
                send(producer, producer.refused);
            }
            send(producer, producer.ready);
        }
    }

    Result<void> read(Listener& listener) override {
        for (std::size_t i = 0; i < producers_.size(); ++i)
            MORTAR_TRY(read_responses(i, listener));
        return consumer_ == nullptr ? Result<void>() : read_deliveries(listener);
    }

  private:
    struct Numbered {
        Message message;
        ProducerSeq seq;
    };
    struct Producer {
        Connection* connection;
        ProducerId id;
        std::vector<ProducerSeq> last_seqs;  // by partition
        std::vector<Numbered> ready = {};
        std::deque<Numbered> in_flight = {};
        std::vector<Numbered> refused = {};
        std::int64_t resend_at_ns = 0;
    };

    static wire::Op op_of(ByteSpan frame) {
        return wire::Op{static_cast<std::uint8_t>(frame.front())};
    }

    Error refusal(ByteSpan frame) const {
        const Result<wire::Err> err = wire::decode_err(frame.subspan(1));
        if (op_of(frame) != wire::Op::ERR || !err.ok())
            return make_error(
                ErrorCode::MALFORMED_PAYLOAD,
                leader_ + " sent an unexpected " + std::string(wire::op_name(op_of(frame))));
        const ErrorInfo* info = find_error(err->code);
        return make_error(info == nullptr ? ErrorCode::INTERNAL : info->code,
                          leader_ + ": " + std::string(err->message));
    }

    Result<ByteSpan> await_ok(Connection& connection) {
        const ByteSpan frame = MORTAR_TRY(network_.await_frame(connection));
        if (op_of(frame) != wire::Op::OK) return refusal(frame);
        return MORTAR_TRY(wire::decode_ok(frame.subspan(1))).result;
    }

    template <class Request>
    Result<ByteSpan> ask(Connection& connection, const Request& request) {
        wire::encode(connection.out, request);
        return await_ok(connection);
    }

    Result<Connection*> connect() {
        Connection* connection = MORTAR_TRY(network_.connect(leader_));
        MORTAR_TRY(ask(*connection, wire::Connect{}));
        return connection;
    }

    Result<void> declare() {
        Connection& connection = *MORTAR_TRY(connect());
        const ByteSpan result =
            MORTAR_TRY(ask(connection, wire::Declare{target_.topic, target_.partitions}));
        topic_id_ = MORTAR_TRY(wire::decode_declare_result(result)).topic_id;
        return {};
    }

    void send(Producer& producer, std::vector<Numbered>& messages) {
        for (const Numbered& one : messages) {
            wire::encode_head(producer.connection->out,
                              wire::Pub{topic_id_,
                                        PartitionIndex(one.message.partition),
                                        producer.id,
                                        one.seq,
                                        0,
                                        {},
                                        target_.filler});
            append_value(producer.connection->out, target_.filler, one.message.stamp);
            producer.in_flight.push_back(one);
        }
        messages.clear();
    }

    Result<void> read_responses(std::size_t index, Listener& listener) {
        for (Producer& producer = producers_[index]; true; producer.in_flight.pop_front()) {
            const ByteSpan frame = producer.connection->take_frame();
            if (frame.empty()) return {};
            if (producer.in_flight.empty()) return refusal(frame);
            if (op_of(frame) == wire::Op::OK) {
                listener.on_acknowledged(index, producer.in_flight.front().message);
                continue;
            }
            Error error = refusal(frame);
            if (!may_retry(error)) return error;
            producer.refused.push_back(producer.in_flight.front());
            producer.resend_at_ns = now_ns() + RESEND_PAUSE.ns;
            listener.on_resent();
        }
    }

    static bool may_retry(const Error& error) {
        return find_error(static_cast<std::uint16_t>(error.code))->retryable &&
               error.code != ErrorCode::STALE_LEADER_EPOCH &&
               error.code != ErrorCode::LEASE_EXPIRED;
    }

    // For half of the credit, so that the broker delivers one half while it commits the ACKs of the other.
    void pull() {
        wire::encode(consumer_->out, wire::Pull{member_.subscription_id,
                                                member_.member_id,
                                                member_.membership_epoch,
                                                member_.assignment_epoch,
                                                {},
                                                CONSUMER_WINDOW / 2,
                                                0,
                                                PULL_WAIT_MS,
                                                1});
    }

    Result<void> read_deliveries(Listener& listener) {
        for (ByteSpan frame = consumer_->take_frame(); !frame.empty();
             frame = consumer_->take_frame()) {
            if (op_of(frame) == wire::Op::MSG) {
                const wire::Msg msg = MORTAR_TRY(wire::decode_msg(frame.subspan(1)));
                listener.on_delivered(msg.value);
                wire::encode(consumer_->out,
                             wire::Ack{msg.subscription_id, msg.topic_id, msg.partition,
                                       msg.sequence, msg.delivery_id, msg.ownership_epoch});
            } else if (op_of(frame) == wire::Op::OK) {
                if (MORTAR_TRY(wire::decode_ok(frame.subspan(1))).request_op == wire::Op::PULL)
                    pull();
            } else {
                Error error = refusal(frame);
                if (error.code != ErrorCode::NO_CREDIT) return error;
                pull();
            }
        }
        return {};
    }

    Network& network_;
    const Target& target_;
    Rng rng_ = RealRng().stream("bench.mortarmq");
    std::string leader_;
    TopicId topic_id_;
    std::deque<Producer> producers_;
    Connection* consumer_ = nullptr;
    wire::SubResult member_;
};

}  // namespace

std::unique_ptr<Driver> make_mortarmq_driver(Network& network, const Target& target) {
    return std::make_unique<MortarmqDriver>(network, target);
}

}  // namespace mortar::bench::versus
