// Object storage on a quiet cluster, through two of these: exact local limits and a replaced node, an object that is lost for good,
// a long outage of the store, the requests of a search by time, and uploads after every object has expired.
#include <fmt/format.h>

#include <array>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/tiered_topic.h"
#include "sim/base/phases.h"
#include "sim/checkers/store_checker.h"
#include "sim/workload/kafka_connection.h"

namespace mortar::sim {
namespace {

class ObjectStorageTest {
  public:
    explicit ObjectStorageTest(Site& site)
        : site_(site), cluster_(site.cluster()), rng_(cluster_.rng()) {
        bucket_->observer = [this](const StoreEvent& event) {
            checkers_(event);
            if (event.op != StoreEvent::Op::GET || event.stage != StoreEvent::Stage::SENT ||
                !is_data_object(event.name))
                return;
            // Only the reads before records leave the disks reach the end of an object.
            const ObjectBytes object = bucket_->last_put(event.name);
            if (!event.range || event.range->offset + event.range->size_bytes < object->size())
                ++get_count_;
        };
    }
    ~ObjectStorageTest() { bucket_->observer = checkers_; }
    ObjectStorageTest(const ObjectStorageTest&) = delete;
    ObjectStorageTest& operator=(const ObjectStorageTest&) = delete;

    Result<void> run() {
        std::vector cases = {&ObjectStorageTest::keep_local_bytes, &ObjectStorageTest::lose_object,
                             &ObjectStorageTest::outlast_outage, &ObjectStorageTest::search_by_time,
                             &ObjectStorageTest::keep_local_age};
        MORTAR_TRY(site_.restart_all());
        for (int i = 0; i < 3; ++i) {
            const auto next = cases.begin() + static_cast<std::ptrdiff_t>(rng_.below(cases.size()));
            TieredTopic topic(cluster_, fmt::format("tiered{}", i));
            MORTAR_TRY((this->**next)(topic));
            cases.erase(next);
            MORTAR_TRY(cluster_.delete_topic(topic.name()));
            MORTAR_TRY(cluster_.await_healthy());
        }
        return await_empty_store("the objects of deleted topics go");
    }

  private:
    static TopicSettings keep_nothing() { return {{"local.retention.ms", "0"}}; }

    Result<void> await_empty_store(const std::string& what) {
        return cluster_.await(what, TieredTopic::WORK_WITHIN,
                              [this] { return object_names(*bucket_).empty(); });
    }

    static std::uint64_t segment_bytes(BrokerNode& broker, PartitionKey log) {
        const Image image = broker.cached_image();
        const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
        std::uint64_t bytes = 0;
        for (const std::string& name : image.names(directory)) {
            if (name.ends_with(".seg"))
                bytes += image.read(directory + "/" + name, 0, UINT32_MAX).size();
        }
        return bytes;
    }

    // A group that has received nothing holds the messages, but not their place on the disks.
    Result<void> keep_local_bytes(TieredTopic& topic) {
        constexpr std::uint64_t LIMIT_BYTES = 100'000;
        // Two segments, the batch that ends one, and the space that is reserved for the last.
        constexpr std::uint64_t SLACK_BYTES = (64 + 64 + 16 + 64) << 10;
        MORTAR_TRY(topic.create({{"local.retention.bytes", std::to_string(LIMIT_BYTES)}}));
        MORTAR_TRY(topic.client().seek(topic.name(), "abandoned", Sequence(1)));
        MORTAR_TRY(topic.publish(500));
        const auto is_small = [&](const auto& broker) {
            return segment_bytes(*broker, topic.log()) <= LIMIT_BYTES + SLACK_BYTES;
        };
        MORTAR_TRY(
            cluster_.await("every disk shrinks to the local limit", TieredTopic::WORK_WITHIN,
                           [&] { return std::ranges::all_of(cluster_.brokers(), is_small); }));
        cluster_.wait(seconds(2));
        BrokerNode& leader = *MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(cluster_.expect(Got(segment_bytes(leader, topic.log())) >= LIMIT_BYTES * 3 / 4,
                                   "the disks keep what the local limit allows"));
        BrokerNode& replaced = cluster_.draw_other(leader);
        const std::uint64_t gets_before = get_count_;
        cluster_.kill(replaced);
        cluster_.start(replaced, true);
        MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(topic.read(topic.tier().local_after.next(), topic.last()));
        MORTAR_TRY(cluster_.expect(
            Got(get_count_) == gets_before,
            fmt::format(
                "neither a new node nor a local read takes records from the store, but {} GETs did",
                get_count_ - gets_before)));
        MORTAR_TRY(cluster_.expect(
            is_small(&replaced),
            fmt::format("a new node copies only the local part of at most {} bytes, but it has {}",
                        LIMIT_BYTES + SLACK_BYTES, segment_bytes(replaced, topic.log()))));
        MORTAR_TRY(site_.fail_over());
        MORTAR_TRY(topic.client().consume(topic.name(), "abandoned", "aaa"));
        return topic.read(Sequence(1), topic.last());
    }

    Result<void> keep_local_age(TieredTopic& topic) {
        MORTAR_TRY(topic.create({{"local.retention.ms", "6000"}}));
        MORTAR_TRY(topic.publish(40));
        cluster_.wait(seconds(4));
        MORTAR_TRY(cluster_.expect(Got(topic.tier().local_after) == Sequence(0),
                                   "messages stay on the disks until their local age limit"));
        MORTAR_TRY(topic.await_all_cold());
        MORTAR_TRY(topic.client().purge(topic.name()));
        MORTAR_TRY(await_empty_store("the objects of purged messages go"));
        const Sequence first = topic.last().next();
        if (rng_.one_in(2)) MORTAR_TRY(site_.fail_over());
        MORTAR_TRY(topic.publish(40));
        MORTAR_TRY(topic.await_all_cold());
        return topic.read(first, topic.last());
    }

    Result<void> search_by_time(TieredTopic& topic) {
        MORTAR_TRY(topic.create(keep_nothing()));
        std::vector<std::pair<std::uint64_t, Sequence>> marks;
        for (int i = 0; i < 12; ++i) {
            cluster_.wait(milliseconds(5));
            marks.emplace_back(topic.client().env().clock.wall_unix_ms(), topic.last().next());
            MORTAR_TRY(topic.publish(1 + rng_.below(20)));
        }
        MORTAR_TRY(topic.await_all_cold());
        MORTAR_TRY(site_.restart_all());
        const auto [unix_ms, expected] = marks[rng_.below(marks.size())];
        const std::uint64_t gets_before = get_count_;
        const std::vector<wire::Location> found = MORTAR_TRY(topic.client().run(
            client::locate, topic.name(), client::StartPoint{wire::Origin::TIME, unix_ms}));
        MORTAR_TRY(cluster_.expect(Got(found.at(0).position.sequence) == expected,
                                   "a search by time finds its message in the store"));
        return cluster_.expect(
            Got(get_count_ - gets_before) <= 3,
            fmt::format("a search by time needs at most three requests, but it made {}",
                        get_count_ - gets_before));
    }

    Result<void> lose_object(TieredTopic& topic) {
        MORTAR_TRY(topic.create(keep_nothing()));
        MORTAR_TRY(topic.publish(90));
        MORTAR_TRY(topic.await_all_cold());
        const std::vector<SeenEntry> objects = topic.objects();
        MORTAR_TRY(cluster_.expect(Got(objects.size()) >= 3, "the messages fill three objects"));
        const SeenEntry& lost = objects[1 + rng_.below(objects.size() - 2)];
        const Sequence unreadable(corrupt(lost));
        const Result<void> read = topic.read(Sequence(1), topic.last());
        MORTAR_TRY(cluster_.expect(!read.ok() &&
                                       read.error().detail.find(lost.name) != std::string::npos &&
                                       !read.is(ErrorCode::OUT_OF_RANGE),
                                   "a read of a lost object fails with its name, and not with " +
                                       (read.ok() ? "OK" : read.error().to_string())));
        MORTAR_TRY(cluster_.expect(Got(topic.next_to_read()) == unreadable,
                                   "all messages before the corruption are read"));
        MORTAR_TRY(topic.read(Sequence(lost.last + 1), topic.last()));
        MORTAR_TRY(cluster_.expect(!cluster_.leader()->is_healthy(), "health shows a lost object"));
        if (rng_.one_in(2)) cluster_.restart(*cluster_.leader());
        MORTAR_TRY(expect_storage_error(topic, unreadable));
        MORTAR_TRY(expect_group_to_receive(topic, Sequence(1), Sequence(unreadable.value - 1)));
        if (rng_.one_in(2)) {
            bucket_->restore(lost.name);
            return expect_group_to_receive(topic, unreadable, topic.last());
        }
        // The operator gives the messages up.
        MORTAR_TRY(topic.client().seek(topic.name(), topic.name(), Sequence(lost.last + 1)));
        return expect_group_to_receive(topic, Sequence(lost.last + 1), topic.last());
    }

    // Returns the first sequence that cannot be read.
    std::uint64_t corrupt(const SeenEntry& entry) {
        while (true) {
            bucket_->corrupt(entry.name, static_cast<SimBucket::Corruption>(rng_.below(3)), rng_);
            const SimBucket::Object& object = *bucket_->find(entry.name);
            if (object.served == nullptr) return entry.first;
            const auto intact_bytes = static_cast<std::uint64_t>(
                std::ranges::mismatch(*object.served, *object.written).in1 -
                object.served->begin());
            for (const SeenEntry::Block& block : entry.blocks) {
                if (intact_bytes >= block.offset && intact_bytes < block.offset + block.size_bytes)
                    return block.first;
            }
        }
    }

    // It must get no message after `last`.
    Result<void> expect_group_to_receive(TieredTopic& topic, Sequence first, Sequence last) {
        Sequence next = first;
        bool is_as_published = true;
        const auto consume = [&](Fiber& fiber,
                                 const client::QueryContext& context) -> Result<void> {
            client::ConsumerOptions options;
            options.topic = options.group = topic.name();
            client::Consumer consumer(context.env, cluster_.link_options(), options);
            consumer.start();
            while (is_as_published) {
                const Result<client::Message> message =
                    consumer.next(fiber, context.env.clock.now() + seconds(next > last ? 3 : 10));
                if (!message.ok()) break;
                is_as_published =
                    message->sequence == next && topic.is_published_as(next, message->value);
                next = next.next();
                consumer.ack(*message);
            }
            consumer.close(fiber);
            return {};
        };
        MORTAR_TRY(topic.client().run(consume));
        return cluster_.expect(is_as_published && next == last.next(),
                               fmt::format("a group receives exactly messages {} to {}, but it "
                                           "stops before {}",
                                           first.value, last.value, next.value));
    }

    // The offsets are by topic.
    Result<std::map<std::string, kafka_wire::FetchResponse::Partition>> fetch(
        const std::map<std::string, Sequence>& positions, std::int32_t wait_ms) {
        SimNode& node =
            cluster_.world().add_node(fmt::format("fetcher{}", cluster_.world().nodes().size()));
        const BrokerNode& leader = *MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN));
        kafka_wire::FetchRequest request{
            .wait_ms_max = wait_ms, .bytes_min = 1, .bytes_max = 1 << 20};
        for (const auto& [topic, position] : positions)
            kafka_wire::add_partition(request.topics, topic,
                                      {0, static_cast<std::int64_t>(position.value) - 1, 1 << 20});
        std::map<std::string, kafka_wire::FetchResponse::Partition> fetched;
        const auto ask = [&](Fiber& fiber) -> Result<void> {
            KafkaConnection connection(node, rng_);
            connection.draw_version(kafka_wire::api::FETCH, 6, 12);
            MORTAR_TRY(
                connection.open(fiber, kafka_address(leader.index(), cluster_.brokers().size())));
            auto response = MORTAR_TRY(connection.call(fiber, request, milliseconds(wait_ms)));
            for (auto& topic : response.topics)
                fetched[topic.name] = std::move(topic.partitions.at(0));
            return {};
        };
        MORTAR_TRY(cluster_.call(node, "a fetch is answered", ask));
        return fetched;
    }

    Result<void> expect_storage_error(TieredTopic& topic, Sequence unreadable) {
        const auto fetched =
            MORTAR_TRY(fetch({{topic.name(), unreadable}}, 2'000)).at(topic.name());
        return cluster_.expect(
            fetched.code == kafka_wire::KAFKA_STORAGE_ERROR && fetched.batches.empty(),
            fmt::format("a fetch of a lost object gets KAFKA_STORAGE_ERROR, "
                        "and not {}",
                        fetched.code));
    }

    Result<void> outlast_outage(TieredTopic& topic) {
        MORTAR_TRY(topic.create(keep_nothing()));
        MORTAR_TRY(topic.publish(40));
        MORTAR_TRY(topic.await_all_cold());
        const Sequence cold = topic.last();
        set_store_outage(cluster_, rng_.one_in(3) ? StoreOutage::REFUSES : StoreOutage::HANGS);
        MORTAR_TRY(topic.publish(40));
        // A node stops, starts and leads while its requests hang.
        BrokerNode& first_leader = *MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN));
        cluster_.wait(seconds(1));
        MORTAR_TRY(site_.stop(first_leader));
        for (const auto& broker : cluster_.brokers())
            cluster_.restart(*broker);
        MORTAR_TRY(cluster_.await_leader(seconds(5)));
        MORTAR_TRY(topic.publish(10));
        MORTAR_TRY(topic.read(cold.next(), topic.last(), seconds(1)));
        MORTAR_TRY(expect_local_part_of_fetch(topic));
        MORTAR_TRY(expect_limit_without_store());
        MORTAR_TRY(cluster_.expect(Got(topic.tier().local_after) == cold,
                                   "nothing leaves the disks while the store is down"));
        MORTAR_TRY(
            cluster_.await("the leader's health shows that the store is down", seconds(10), [this] {
                return cluster_.leader() != nullptr &&
                       cluster_.leader()->broker()->node_status().health != HealthStatus::HEALTHY;
            }));
        set_store_outage(cluster_, StoreOutage::NONE);
        MORTAR_TRY(topic.await_all_cold());
        MORTAR_TRY(cluster_.await_healthy());
        return topic.read(Sequence(1), topic.last());
    }

    Result<void> expect_local_part_of_fetch(TieredTopic& cold) {
        // A fetch names its topics in this order.
        const std::string local = rng_.one_in(2) ? "earlier" : "with-a-later-name";
        const PartitionKey log = MORTAR_TRY(cold.client().create_topic(local));
        MORTAR_TRY(cold.client().publish(log));
        const MonoTime asked_at = cluster_.world().now();
        const auto fetched =
            MORTAR_TRY(fetch({{cold.name(), Sequence(1)}, {local, Sequence(1)}}, 5'000));
        MORTAR_TRY(cluster_.expect(
            !fetched.at(local).batches.empty() && cluster_.world().now() < asked_at + seconds(1),
            "a fetch returns its local records while another partition waits for the store"));
        return cluster_.expect(Got(fetched.at(cold.name()).code) != kafka_wire::OFFSET_OUT_OF_RANGE,
                               "an outage of the store resets no consumer");
    }

    Result<void> expect_limit_without_store() {
        TieredTopic brief(cluster_, "brief");
        MORTAR_TRY(brief.create(keep_nothing()));
        MORTAR_TRY(brief.client().set_policy(brief.name(), {.max_age_ms = 1'000}));
        MORTAR_TRY(brief.publish(10));
        return cluster_.await("retention removes what was never uploaded", seconds(10), [&] {
            return trimmed_through(cluster_, brief.log()) == brief.last();
        });
    }

    Site& site_;
    DrillCluster& cluster_;
    Rng& rng_;
    std::shared_ptr<SimBucket> bucket_ = site_.add_store();
    std::function<void(const StoreEvent&)> checkers_ = bucket_->observer;
    std::uint64_t get_count_ = 0;  // of records
};

}  // namespace

Result<void> accept_object_storage(Site& site) {
    return std::make_unique<ObjectStorageTest>(site)->run();
}

}  // namespace mortar::sim
