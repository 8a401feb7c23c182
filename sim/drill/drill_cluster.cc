#include "sim/drill/drill_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "core/admin/object_store_report.h"
#include "core/backup/copier.h"
#include "core/client/admin.h"
#include "core/client/queries.h"
#include "sim/base/phases.h"

namespace mortar::sim {
namespace {

constexpr Duration DRILL_POLL = milliseconds(20);
constexpr std::size_t DRILL_VALUE_BYTES = 4096;

std::string describe_health(const DrillCluster::Brokers& brokers) {
    std::string text;
    for (BrokerNode* broker : present_brokers(brokers)) {
        if (broker->is_healthy()) continue;
        text += "; " + broker->name() + " does not";
        const auto store =
            broker->is_ready() ? broker->broker()->node_status().object_store : nullptr;
        if (store == nullptr || !store->has_fault()) continue;
        text += store->is_unproved() ? ", because " + store->tier.leader->unproved
                : store->cold.fault  ? ", because of " + store->cold.unreadable_object
                                     : ", because of its store: " + store->tier.mismatch +
                                          store->tier.traffic.last_error;
    }
    return text;
}

}  // namespace

DrillCluster::DrillCluster(SimWorld& world, const Brokers& brokers, Control control)
    : world_(world),
      brokers_(brokers),
      control_(std::move(control)),
      node_(world.add_node("drill")),
      env_(client::client_env(node_.env())),
      rng_(world.stream("run", "drill")) {}

// The fibers use the members.
DrillCluster::~DrillCluster() {
    if (node_.alive()) node_.kill();
}

void DrillCluster::kill(BrokerNode& broker) {
    tell(broker.name() + " is killed");
    control_.kill(broker);
}

void DrillCluster::start(BrokerNode& broker, bool is_wiped) {
    tell(broker.name() + (is_wiped ? " is started with an empty disk" : " is started"));
    control_.start(broker, is_wiped);
}

void DrillCluster::restart(BrokerNode& broker) {
    kill(broker);
    start(broker);
}

std::vector<PathFaultId> DrillCluster::break_link(BrokerNode& one, BrokerNode& other,
                                                  const PathFault& fault) {
    return {world_.network().break_path(one.node(), other.node(), fault),
            world_.network().break_path(other.node(), one.node(), fault)};
}

std::vector<PathFaultId> DrillCluster::isolate(BrokerNode& broker) {
    std::vector<PathFaultId> cuts;
    for (const auto& peer : brokers_) {
        if (peer.get() == &broker) continue;
        const std::vector<PathFaultId> both_ways = break_link(broker, *peer);
        cuts.insert(cuts.end(), both_ways.begin(), both_ways.end());
    }
    return cuts;
}

void DrillCluster::heal(const std::vector<PathFaultId>& faults) {
    for (const PathFaultId fault : faults)
        world_.network().heal_path(fault);
}

void DrillCluster::reset_connections(BrokerNode& broker) {
    for (const std::uint64_t connection : world_.network().connections(broker.name()))
        world_.network().reset(connection, rng_);
}

void DrillCluster::wait(Duration duration) {
    control_.run_while([] { return true; }, world_.now() + duration);
}

Result<void> DrillCluster::expect(bool is_met, const std::string& what,
                                  std::source_location caller) {
    return expect(Comparison{is_met}, what, caller);
}

Result<void> DrillCluster::expect(const Comparison& comparison, const std::string& what,
                                  std::source_location caller) {
    ++check_count_;
    if (comparison.is_met) return {};
    const std::string_view path = caller.file_name();
    return make_error(
        ErrorCode::TIMED_OUT,
        fmt::format("expected: {}{}{} ({}:{})", what, comparison.values.empty() ? "" : ", but got ",
                    comparison.values, path.substr(path.rfind('/') + 1), caller.line()));
}

Result<void> DrillCluster::await(const std::string& what, Duration within,
                                 const std::function<bool()>& is_met, std::source_location caller) {
    const MonoTime limit = world_.now() + within;
    while (!is_met() && world_.now() < limit) {
        const MonoTime before = world_.now();
        wait(DRILL_POLL);
        if (world_.now() == before) break;
    }
    return expect(is_met(), fmt::format("{} within {} ms", what, within.to_ms()), caller);
}

Result<void> DrillCluster::step_until(const std::string& what, const std::function<bool()>& is_met,
                                      std::source_location caller) {
    const MonoTime limit = world_.now() + CALL_PATIENCE;
    while (!is_met() && world_.step(limit)) {
    }
    return expect(is_met(), what, caller);
}

BrokerNode* DrillCluster::leader() const {
    for (const auto& broker : brokers_) {
        const ReplicaView view = broker->replica_view();
        if (view.is_leader && view.lease_until > view.now) return broker.get();
    }
    return nullptr;
}

Result<BrokerNode*> DrillCluster::await_leader(Duration within) {
    MORTAR_TRY(await("a leader serves", within, [this] { return leader() != nullptr; }));
    BrokerNode* found = leader();
    MORTAR_ASSERT(found != nullptr);
    return found;
}

std::vector<BrokerNode*> DrillCluster::others_of(const BrokerNode& broker) const {
    std::vector<BrokerNode*> others;
    for (std::size_t step = 1; step < brokers_.size(); ++step) {
        BrokerNode* other = brokers_[(broker.index() + step) % brokers_.size()].get();
        if (other != lost_ && !other->is_retired) others.push_back(other);
    }
    return others;
}

BrokerNode& DrillCluster::draw_other(const BrokerNode& broker) {
    return *draw_others(broker).at(0);
}

std::vector<BrokerNode*> DrillCluster::draw_others(const BrokerNode& broker) {
    std::vector<BrokerNode*> others = others_of(broker);
    std::ranges::rotate(others,
                        others.begin() + static_cast<std::ptrdiff_t>(rng_.below(others.size())));
    return others;
}

std::size_t DrillCluster::minority_count() const {
    return (present_brokers(brokers_).size() - 1) / 2;
}

BrokerNode& DrillCluster::third(const BrokerNode& one, const BrokerNode& other) const {
    MORTAR_ASSERT(&one != &other);
    std::vector<BrokerNode*> others = others_of(one);
    std::erase(others, &other);
    return *others.at(0);
}

Result<BrokerNode*> DrillCluster::await_healthy() {
    const Result<void> healed = await("every broker reports healthy", CATCH_UP_WITHIN, [this] {
        if (leader() == nullptr) return false;
        const ReplicaStatus status = leader()->broker()->replica_status();
        return std::ranges::all_of(
                   status.followers,
                   [](const FollowerStatus& each) { return each.lag_records == 0; }) &&
               std::ranges::all_of(present_brokers(brokers_), &BrokerNode::is_healthy);
    });
    if (!healed.ok())
        return make_error(healed.error().code, healed.error().detail + describe_health(brokers_));
    return await_leader({});
}

// --- the client

client::LinkOptions DrillCluster::link_options() const {
    client::LinkOptions options;
    options.addresses = client_addresses(brokers_.size());
    // The others may hang.
    if (const BrokerNode* first = leader())
        std::swap(options.addresses.front(), options.addresses.at(first->index()));
    options.token = CLIENT_TOKEN;
    return options;
}

Result<void> DrillCluster::call(SimNode& node, const std::string& what,
                                std::function<Result<void>(Fiber&)> job) {
    if (!node.alive()) return expect(false, "the call before this one ends: " + what);
    const auto result = std::make_shared<std::optional<Result<void>>>();
    node.scheduler().spawn("app.drill",
                           [result, job = std::move(job)](Fiber& fiber) { *result = job(fiber); });
    control_.run_while([&result] { return !result->has_value(); },
                       world_.now() + CALL_PATIENCE * 2);
    const std::optional<Result<void>>& ended = *result;
    if (!ended) {
        node.kill();  // the job refers to its caller's variables
        return expect(false, what + " ends");
    }
    return expect(ended->ok(),
                  ended->ok() ? what : what + ", but got " + ended->error().to_string());
}

Result<void> DrillCluster::call_with_link(
    const std::string& what, const std::function<Result<void>(Fiber&, MonoTime)>& job) {
    return call(node_, what, [this, &job](Fiber& fiber) {
        link_ = std::make_unique<client::Link>(env_, link_options());
        link_->start();
        Result<void> done = job(fiber, node_.clock().now() + CALL_PATIENCE);
        link_->close(fiber);
        return done;
    });
}

Result<TopicId> DrillCluster::create_topic(const std::string& topic, std::uint16_t partition_count,
                                           Duration within) {
    TopicId topic_id;
    const auto create = [&](Fiber& fiber, MonoTime) -> Result<void> {
        const MonoTime deadline = node_.clock().now() + within;
        topic_id =
            MORTAR_TRY(client::create_topic(fiber, env_, *link_, topic, partition_count, deadline))
                .topic_id;
        return {};
    };
    MORTAR_TRY(call_with_link("topic " + topic + " is created", create));
    return topic_id;
}

Result<void> DrillCluster::delete_topic(const std::string& topic) {
    return call_with_link("topic " + topic + " is deleted", [&](Fiber& fiber, MonoTime deadline) {
        const Result<client::TopicInfo> deleted =
            client::delete_topic(fiber, env_, *link_, topic, deadline);
        return deleted.ok() || deleted.is(ErrorCode::UNKNOWN_TOPIC) ? Result<void>()
                                                                    : deleted.error();
    });
}

Result<void> DrillCluster::manage(const std::string& topic, const wire::Manage& request) {
    return call_with_link(
        "the retention of " + topic + " is changed",
        [&](Fiber& fiber, MonoTime deadline) -> Result<void> {
            MORTAR_TRY(client::manage(fiber, env_, *link_, topic, request, deadline));
            return {};
        });
}

Result<std::vector<DrillCluster::Stored>> DrillCluster::publish(const std::string& topic,
                                                                std::uint64_t bytes) {
    std::vector<Stored> stored;
    Result<void> outcome;
    const auto send = [&](Fiber& fiber) -> Result<void> {
        client::ProducerOptions options;
        options.delivery_timeout = CALL_PATIENCE;
        producer_ = std::make_unique<client::Producer>(env_, link_options(), options);
        producer_->start();
        for (std::uint64_t sent = 0; sent <= bytes && outcome.ok(); sent += DRILL_VALUE_BYTES) {
            std::string value = fmt::format("drill:{}:", ++value_count_);
            if (bytes > 0) value.resize(DRILL_VALUE_BYTES, 'd');
            const std::uint64_t digest =
                payload_digest(nullptr, 0, as_byte_span(value).data(), value.size());
            const auto on_result = [&, digest](const Result<client::Published>& published) {
                if (published.ok())
                    stored.push_back(
                        {{published->topic_id, published->partition}, published->sequence, digest});
                if (!published.ok()) outcome = published.error();
            };
            if (const Result<void> taken =
                    producer_->publish_async(fiber, topic, {}, std::move(value), on_result);
                !taken.ok())
                outcome = taken;
        }
        const Result<void> flushed = producer_->flush(fiber);
        producer_->close(fiber);
        return outcome.ok() ? flushed : outcome;
    };
    MORTAR_TRY(call(node_, "PUBs to " + topic + " are acknowledged", send));
    return stored;
}

Result<DrillCluster::Stored> DrillCluster::publish_first_of(ProducerId producer, PartitionKey log,
                                                            Duration within) {
    const std::string text = fmt::format("drill:producer:{}", producer.value);
    const ByteSpan value = as_byte_span(text);
    ByteVector frame;
    wire::encode(frame,
                 wire::Pub{log.topic_id, log.partition, producer, ProducerSeq(1), 0, {}, value});
    Stored stored{log, {}, payload_digest(nullptr, 0, value.data(), value.size())};
    const auto send = [&](Fiber& fiber, MonoTime) -> Result<void> {
        const auto encode = [&frame] { return frame; };
        const ByteVector result = MORTAR_TRY(client::request_until(
            fiber, env_, *link_, wire::Op::PUB, encode, node_.clock().now() + within));
        stored.sequence = MORTAR_TRY(wire::decode_pub_result(result)).sequence;
        return {};
    };
    MORTAR_TRY(call_with_link("a PUB is acknowledged", send));
    return stored;
}

Result<bool> DrillCluster::can_read(const std::string& topic, Sequence sequence) {
    bool is_stored = false;
    const auto read = [&](Fiber& fiber, MonoTime deadline) -> Result<void> {
        const client::QueryContext context{env_, *link_, deadline};
        Result<client::Reader> reader =
            client::Reader::open(fiber, context, topic,
                                 {wire::Origin::SEQUENCE, sequence.value, PartitionIndex(0)}, true);
        const Result<std::vector<client::Message>> messages =
            reader.ok() ? reader->read(fiber, context, {}, 1) : reader.error();
        is_stored = messages.ok() && !messages->empty();
        if (is_stored)
            MORTAR_TRY(expect(messages->front().sequence == sequence, "a READ skips no message"));
        return messages.ok() || messages.is(ErrorCode::OUT_OF_RANGE) ? Result<void>()
                                                                     : messages.error();
    };
    MORTAR_TRY(call_with_link("a READ of " + topic + " gets a response", read));
    return is_stored;
}

Result<void> DrillCluster::settle_one(const std::string& topic) {
    return call(node_, "a message of " + topic + " is settled", [&](Fiber& fiber) {
        client::ConsumerOptions options;
        options.topic = topic;
        options.group = fmt::format("drill{}", ++value_count_);
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), options);
        consumer_->start();
        const MonoTime deadline = node_.clock().now() + CALL_PATIENCE;
        const Result<client::Message> message = consumer_->next(fiber, deadline);
        Result<void> settled =
            message.ok() ? consumer_->ack_and_wait(fiber, *message, deadline) : message.error();
        consumer_->close(fiber);
        return settled;
    });
}

Result<ByteVector> DrillCluster::take_backup() {
    ByteVector archive;
    const auto copy = [&](Fiber& fiber, MonoTime) -> Result<void> {
        backup::ArchiveWriter writer([&archive](Fiber&, ByteSpan bytes) -> Result<void> {
            ByteWriter(archive).bytes(bytes);
            return {};
        });
        backup::Copier copier(env_, *link_, CALL_PATIENCE, writer);
        while (!writer.contents().is_complete())
            MORTAR_TRY(copier.copy_more(fiber));
        return copier.release(fiber, CALL_PATIENCE);
    };
    MORTAR_TRY(call_with_link("a backup is taken", copy));
    return archive;
}

bool has_synced(BrokerNode& broker, const DrillCluster::Stored& stored) {
    LogFollower reader(partition_folder(stored.log.topic_id.value, stored.log.partition.value));
    (void)reader.advance(broker.durable_image());
    const auto found = reader.records().find(stored.sequence.value);
    return found != reader.records().end() && found->second.digest == stored.digest;
}

}  // namespace mortar::sim
