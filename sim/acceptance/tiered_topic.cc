#include "sim/acceptance/tiered_topic.h"

#include <fmt/format.h>

#include "sim/drill/inventory.h"

namespace mortar::sim {
namespace {

std::uint64_t digest_of_value(std::string_view value) {
    return payload_digest(nullptr, 0, as_byte_span(value).data(), value.size());
}

}  // namespace

void set_store_outage(DrillCluster& cluster, StoreOutage outage) {
    for (const auto& broker : cluster.brokers())
        broker->node().store()->set_outage(outage);
}

std::set<std::string> object_names(const SimBucket& bucket) {
    std::set<std::string> names;
    for (const auto& entry : bucket.objects()) {
        if (is_data_object(entry.first)) names.insert(entry.first);
    }
    return names;
}

Result<void> TieredTopic::create(const TopicSettings& local_limits) {
    log_ = MORTAR_TRY(client_.create_topic(name_));
    TopicSettings settings = local_limits;
    settings["remote.storage.enable"] = "true";
    return configure(settings);
}

void TieredTopic::continue_from(const TieredTopic& original) {
    log_ = original.log_;
    digests_ = original.digests_;
}

Result<void> TieredTopic::configure(const TopicSettings& settings) {
    MORTAR_TRY(
        client_.manage(name_, {.action = wire::ManageAction::CONFIGURE, .settings = settings}));
    return {};
}

Result<void> TieredTopic::publish(std::size_t count) {
    return client_.run([&](Fiber& fiber, const client::QueryContext& context) -> Result<void> {
        client::Producer producer(context.env, cluster_.link_options(), {});
        producer.start();
        Result<void> published;
        for (std::size_t i = 0; i < count && published.ok(); ++i) {
            std::string value = fmt::format("{:.<{}}", cluster_.rng().next(), VALUE_BYTES);
            digests_.push_back(digest_of_value(value));
            const Result<client::Published> sent = producer.publish(fiber, name_, "", value);
            if (!sent.ok()) published = sent.error();
        }
        producer.close(fiber);
        return published;
    });
}

PartitionTier TieredTopic::tier() const {
    BrokerNode* leader = cluster_.leader();
    const Topic* topic = leader ? leader->broker()->catalog().find_topic(log_.topic_id) : nullptr;
    return topic == nullptr ? PartitionTier{} : topic->tier.of(0);
}

Result<void> TieredTopic::await_all_cold() {
    return cluster_.await("all of " + name_ + " moves to the store", WORK_WITHIN,
                          [this] { return tier().local_after == last(); });
}

std::vector<SeenEntry> TieredTopic::objects() const {
    BrokerNode& leader = *cluster_.leader();
    return read_index(leader, *leader.broker()->catalog().find_topic(log_.topic_id), 0);
}

Result<void> TieredTopic::read(Sequence first, Sequence last, Duration within) {
    next_to_read_ = first;
    return client_.run([&](Fiber& fiber, const client::QueryContext& context) -> Result<void> {
        const MonoTime deadline = context.env.clock.now() + within;
        while (next_to_read_ <= last) {
            if (context.env.clock.now() >= deadline) return make_error(ErrorCode::TIMED_OUT);
            const wire::Read request{
                .topic_id = log_.topic_id,
                .max_msgs = static_cast<std::uint16_t>(last.value - next_to_read_.value + 1),
                .positions = {{log_.partition, next_to_read_}},
                .passes_gaps = true};
            const ByteVector bytes = MORTAR_TRY(client::request_until(
                fiber, context.env, context.link, wire::Op::READ,
                [&request] { return client::encoded(request); }, deadline, false));
            const wire::ReadResult result = MORTAR_TRY(wire::decode_read_result_with_gaps(bytes));
            for (const wire::StoredMessage& message : result.messages) {
                MORTAR_TRY(cluster_.expect(
                    message.sequence == next_to_read_ &&
                        is_published_as(message.sequence, as_string_view(message.value)),
                    fmt::format("message {} is read as it was published", next_to_read_.value)));
                next_to_read_ = next_to_read_.next();
            }
            MORTAR_TRY(cluster_.expect(result.gap_ends.empty(), "a read passes over no message"));
        }
        return {};
    });
}

bool TieredTopic::is_published_as(Sequence sequence, std::string_view value) const {
    return digests_.at(sequence.value - 1) == digest_of_value(value);
}

}  // namespace mortar::sim
