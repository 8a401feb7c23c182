#include "sim/workload/query_workload.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/wire/codec.h"
#include "core/wire/envelope.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

constexpr Duration QUERY_PATIENCE = seconds(2);
constexpr Duration MESSAGE_WAIT = milliseconds(200);
constexpr const char* MOVED_GROUP = "moved";

template <class Request>
Result<ByteVector> send_query(Fiber& fiber, const client::QueryContext& context, wire::Op op,
                              const Request& request) {
    const auto encode = [&request] { return client::encoded(request); };
    return client::request_until(fiber, context.env, context.link, op, encode, context.deadline);
}

// Mostly near the end, and now and then just outside of the partition.
std::vector<wire::Position> draw_positions(Rng& rng, const wire::TopicDescription& topic) {
    constexpr std::uint64_t NEAR_END = 20;
    constexpr std::size_t COUNT_MAX = 8;
    std::vector<wire::Position> positions;
    const std::size_t offset = rng.below(topic.partitions.size());
    for (std::size_t i = 0; i < std::min(topic.partitions.size(), COUNT_MAX); ++i) {
        if (i > 0 && rng.one_in(3)) continue;
        const std::size_t index = (offset + i) % topic.partitions.size();
        const std::uint64_t first = topic.partitions[index].first_seq.value;
        const std::uint64_t end = topic.partitions[index].last_seq.value + 1;
        const std::uint64_t back_max =
            rng.one_in(8) ? end - first : std::min(end - first, NEAR_END);
        std::uint64_t sequence = end - rng.below(back_max + 1);
        if (rng.one_in(24)) sequence = rng.one_in(2) ? first - 1 : end + 1;
        positions.push_back(
            {PartitionIndex(static_cast<std::uint16_t>(index)), Sequence(sequence)});
    }
    return positions;
}

// Errors that no fault explains.
bool is_client_failure(const Result<void>& result) {
    return result.is(ErrorCode::MALFORMED_PAYLOAD) || result.is(ErrorCode::INVALID_HEADERS) ||
           result.is(ErrorCode::UNKNOWN_OP) || result.is(ErrorCode::UNKNOWN_PARTITION);
}

}  // namespace

QueryWorkload::QueryWorkload(SimWorld& world, const Params& params, MonoTime faults_end)
    : params_(params),
      node_(world.add_node("queries")),
      faults_end_(faults_end),
      env_(client::client_env(node_.env())),
      reader_{nullptr, world.stream("queries", "reader")},
      seeker_{nullptr, world.stream("queries", "seeker")} {}

QueryWorkload::~QueryWorkload() {
    if (node_.alive()) node_.kill();
}

void QueryWorkload::start(const client::LinkOptions& link,
                          std::function<void(std::string)> on_failure) {
    link_options_ = link;
    on_failure_ = std::move(on_failure);
    spawn(reader_, &QueryWorkload::read_some, milliseconds(300));
    is_consumer_done_ = !may_seek_ || params_["seeks"] == 0 || params_["groups"] == 0;
    if (is_consumer_done_) return;
    spawn(seeker_, &QueryWorkload::seek_some, milliseconds(1'000));
    node_.scheduler().spawn("app.moved", [this](Fiber& fiber) {
        const Result<void> consumed = consume(fiber);
        if (!consumed.ok()) on_failure_("the moved group failed: " + consumed.error().to_string());
        is_consumer_done_ = true;
    });
}

void QueryWorkload::spawn(App& app, Step step, Duration pause_max) {
    ++querying_count_;
    node_.scheduler().spawn("app.queries", [this, &app, step, pause_max](Fiber& fiber) {
        app.link = std::make_unique<client::Link>(env_, link_options_);
        app.link->start();
        while (sleep_up_to(fiber, app.rng, pause_max).ok() && faults_on()) {
            const Result<void> done = (this->*step)(fiber, app);
            if (is_client_failure(done)) on_failure_("a query failed: " + done.error().to_string());
        }
        app.link->close(fiber);
        --querying_count_;
    });
}

Result<void> QueryWorkload::read_some(Fiber& fiber, App& app) {
    if (app.rng.one_in(6)) return replay_letters(fiber, app);
    const wire::Subject subject = app.rng.one_in(8) ? wire::Subject::GROUP : wire::Subject::TOPIC;
    const std::vector<wire::ListEntry> entries =
        MORTAR_TRY(client::list(fiber, context(app), subject));
    if (entries.empty()) return {};
    // The first topics are the busiest.
    const wire::ListEntry& entry = entries[app.rng.one_in(2) ? 0 : app.rng.below(entries.size())];
    if (subject == wire::Subject::GROUP) {
        MORTAR_TRY(client::describe_group(fiber, context(app), entry.name));
        return {};
    }
    if (app.rng.one_in(3)) return probe_edges(fiber, app, entry);
    return app.rng.one_in(2) ? follow(fiber, app, entry) : read_anywhere(fiber, app, entry);
}

Result<void> QueryWorkload::follow(Fiber& fiber, App& app, const wire::ListEntry& topic) {
    // Compilers evaluate arguments in different orders, so each draw has its own statement.
    const client::StartPoint start = draw_start(app.rng);
    client::Reader reader = MORTAR_TRY(
        client::Reader::open(fiber, context(app), topic.name, start, !app.rng.one_in(4)));
    for (std::int64_t left = app.rng.between(1, 6); left > 0 && faults_on(); --left) {
        const auto count_max = static_cast<std::uint16_t>(app.rng.below(40));
        MORTAR_TRY(
            reader.read(fiber, context(app), milliseconds(app.rng.between(0, 200)), count_max));
    }
    return {};
}

Result<void> QueryWorkload::read_anywhere(Fiber& fiber, App& app, const wire::ListEntry& topic) {
    const wire::TopicDescription described =
        MORTAR_TRY(client::describe_topic(fiber, context(app), topic.name));
    // Retention, a deletion or a failover may come in between.
    MORTAR_TRY(sleep_up_to(fiber, app.rng, milliseconds(200)));
    const wire::Read read{described.topic_id, static_cast<std::uint16_t>(app.rng.below(60)),
                          static_cast<std::uint32_t>(app.rng.one_in(2) ? 0 : app.rng.below(8'000)),
                          0, draw_positions(app.rng, described)};
    MORTAR_TRY(send_query(fiber, context(app), wire::Op::READ, read));
    return {};
}

// Each argument is exactly at a boundary of what the partition holds, or one beside it.
Result<void> QueryWorkload::probe_edges(Fiber& fiber, App& app, const wire::ListEntry& topic) {
    Rng& rng = app.rng;
    const wire::TopicDescription described =
        MORTAR_TRY(client::describe_topic(fiber, context(app), topic.name));
    const PartitionIndex partition(
        static_cast<std::uint16_t>(rng.below(described.partitions.size())));
    const std::uint64_t first = described.partitions[partition.value].first_seq.value;
    const std::uint64_t end = described.partitions[partition.value].last_seq.value + 1;
    const auto near = [&rng](std::uint64_t value) {
        return std::max<std::uint64_t>(value + rng.below(3), 1) - 1;
    };
    const auto near_edge = [&] { return near(rng.one_in(2) ? first : end); };
    const auto locate = [&](wire::Origin origin, std::uint64_t value) {
        (void)send_query(fiber, context(app), wire::Op::LOCATE,
                         wire::Locate{described.topic_id, partition, origin, value});
    };
    const auto read = [&](std::uint64_t from, std::uint64_t count_max, std::uint64_t bytes_max) {
        return send_query(fiber, context(app), wire::Op::READ,
                          wire::Read{described.topic_id,
                                     static_cast<std::uint16_t>(count_max),
                                     static_cast<std::uint32_t>(bytes_max),
                                     0,
                                     {{partition, Sequence(from)}}});
    };
    locate(wire::Origin::SEQUENCE, near_edge());
    locate(wire::Origin::LAST, near(rng.one_in(2) ? 1 : end - first));
    (void)read(near_edge(), 1, 0);
    const std::uint64_t from = first + rng.below(end - first + 1);
    const ByteVector result = MORTAR_TRY(read(from, 1 + rng.below(3), 0));
    const std::vector<wire::StoredMessage> messages = MORTAR_TRY(wire::decode_read_result(result));
    if (messages.empty()) return {};
    locate(wire::Origin::TIME, near(messages.back().properties.timestamp_unix_ms));
    MORTAR_TRY(read(from, 0, near(result.size())));
    return {};
}

// Each letter is sent once, because a copy that arrives late would be stored too.
Result<void> QueryWorkload::replay_letters(Fiber& fiber, App& app) {
    constexpr std::uint16_t LETTERS_MAX = 4;
    const wire::TopicDescription dlq = MORTAR_TRY(
        client::describe_topic(fiber, context(app), topic_name(0) + std::string(DLQ_SUFFIX)));
    const PartitionIndex partition(
        static_cast<std::uint16_t>(app.rng.below(dlq.partitions.size())));
    const Sequence from =
        std::max(replayed_through_[partition].next(), dlq.partitions[partition.value].first_seq);
    const ByteVector result =
        MORTAR_TRY(send_query(fiber, context(app), wire::Op::READ,
                              wire::Read{dlq.topic_id, LETTERS_MAX, 0, 0, {{partition, from}}}));
    for (const wire::StoredMessage& letter : MORTAR_TRY(wire::decode_read_result(result))) {
        replayed_through_[partition] = letter.sequence;
        wire::Pub pub;
        pub.topic_id = TopicId(dlq.topic_id.value - 1);
        pub.partition = partition;
        pub.flags = wire::PUB_FLAG_REPLAY | wire::PUB_FLAG_PROPERTIES;
        pub.key = letter.key;
        wire::Envelope envelope = MORTAR_TRY(wire::decode_envelope(letter.value));
        envelope.hops.back().group_id = GroupId();  // for all groups
        const ByteVector value = wire::encode_envelope(envelope.hops, envelope.original);
        pub.value = value;
        pub.properties = letter.properties;
        MORTAR_TRY(app.link->request(fiber, wire::Op::PUB, client::encoded(pub)));
    }
    return {};
}

// A group without a consumer would never drain, so the others are on topics that get deleted.
Result<void> QueryWorkload::seek_some(Fiber& fiber, App& app) {
    if (!app.rng.one_in(4)) return seek(fiber, app, MOVED_GROUP, topic_name(0));
    if (params_["raw_consumers"] != 0 && app.rng.one_in(2))
        return seek(fiber, app, "raw.group1", "raw");
    for (const wire::ListEntry& topic :
         MORTAR_TRY(client::list(fiber, context(app), wire::Subject::TOPIC))) {
        if (!topic.name.starts_with("churn") || !faults_on()) continue;
        // One that a late DECLARE has created again stays for good, but nobody has a group on it.
        MORTAR_TRY(client::describe_group(fiber, context(app), "of." + topic.name));
        return seek(fiber, app, "moved." + topic.name, topic.name);
    }
    return {};
}

Result<void> QueryWorkload::seek(Fiber& fiber, App& app, const std::string& group,
                                 const std::string& topic) {
    if (app.rng.one_in(2)) {
        MORTAR_TRY(client::seek_group(fiber, context(app), group, topic, draw_start(app.rng)));
        return {};
    }
    const wire::TopicDescription described =
        MORTAR_TRY(client::describe_topic(fiber, context(app), topic));
    const wire::Seek request{group, described.topic_id, draw_positions(app.rng, described)};
    MORTAR_TRY(send_query(fiber, context(app), wire::Op::SEEK, request));
    return {};
}

Result<void> QueryWorkload::consume(Fiber& fiber) {
    Rng rng = node_.world().stream("queries", "consumer");
    while (!is_finishing_) {
        MORTAR_TRY(sleep_up_to(fiber, rng, faults_on() ? seconds(3) : MESSAGE_WAIT));
        client::ConsumerOptions options;
        options.topic = topic_name(0);
        options.group = MOVED_GROUP;
        consumer_ = std::make_unique<client::Consumer>(env_, link_options_, options);
        consumer_->start();
        const Result<void> consumed = consume_for_a_while(fiber, rng);
        consumer_->close(fiber);
        // The topic may not exist yet, and members of lost connections may fill the group.
        if (!consumed.is(ErrorCode::UNKNOWN_TOPIC) && !consumed.is(ErrorCode::GROUP_MEMBER_LIMIT))
            MORTAR_TRY(consumed);
    }
    return {};
}

Result<void> QueryWorkload::consume_for_a_while(Fiber& fiber, Rng& rng) {
    const MonoTime leave_at = node_.world().now() + milliseconds(rng.between(1, 2'000));
    while (!is_finishing_ && (!faults_on() || node_.world().now() < leave_at)) {
        const Result<client::Message> message =
            consumer_->next(fiber, deadline_after(node_.clock(), MESSAGE_WAIT));
        if (message.is(ErrorCode::TIMED_OUT)) continue;
        if (!message.ok()) return message.error();
        if (!faults_on() || !rng.one_in(64)) {
            consumer_->ack(*message);
        } else {
            consumer_->nack(*message,
                            rng.one_in(3) ? wire::NackReason::RETRY : wire::NackReason::REJECT);
        }
        // It leaves some messages unsettled.
        if (faults_on() && rng.one_in(200)) break;
    }
    return {};
}

client::StartPoint QueryWorkload::draw_start(Rng& rng) const {
    switch (rng.below(8)) {
        case 0:
            return {wire::Origin::EARLIEST};
        case 1:
        case 2:
            return {wire::Origin::LATEST};
        case 3:
            return {wire::Origin::SEQUENCE, rng.below(100), PartitionIndex(0)};
        case 4:
        case 5:
            return {wire::Origin::TIME, node_.clock().wall_unix_ms() - rng.below(4'000)};
        default:
            return {wire::Origin::LAST, rng.below(30)};
    }
}

client::QueryContext QueryWorkload::context(App& app) const {
    return {env_, *app.link, deadline_after(node_.clock(), QUERY_PATIENCE)};
}

Result<void> QueryWorkload::sleep_up_to(Fiber& fiber, Rng& rng, Duration longest) {
    const Duration pause = milliseconds(rng.between(1, longest.to_ms()));
    return node_.scheduler().sleep_until(fiber, deadline_after(node_.clock(), pause));
}

}  // namespace mortar::sim
