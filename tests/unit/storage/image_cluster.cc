#include "tests/unit/storage/image_cluster.h"

#include <gtest/gtest.h>

#include "core/broker.h"
#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "core/client/queries.h"
#include "tests/unit/cluster_world.h"

namespace mortar::testing {
namespace {

constexpr std::uint16_t ORDER_PARTITION_COUNT = 3;

std::string image_host(std::size_t i) {
    return "n" + std::to_string(i);
}

std::string describe_place(const MessagePlace& place) {
    return place.topic + "/" + std::to_string(place.partition) + " at " +
           std::to_string(place.sequence);
}

bool has_sector_head(const std::string& path, ByteSpan file) {
    const std::size_t version_at = path.ends_with(".jnl") ? 8 : 5;
    const bool is_log = path.ends_with(".jnl") || path.ends_with(".seg") || path.ends_with(".mml");
    return is_log && file.size() > version_at && file[version_at] == std::byte{1};
}

}  // namespace

// One life of the application.
class ImageCluster::Client {
  public:
    explicit Client(ImageCluster& cluster)
        : cluster_(cluster),
          told_(cluster.told_),
          env_(client::client_env(cluster.app_->env())),
          producer_(env_, link_options()) {
        cluster.app_->restart();
    }
    ~Client() { cluster_.app_->kill(); }

    void check(Fiber& fiber) {
        producer_.start();
        // They are the last messages that the group gets.
        for (std::uint16_t partition = 0; partition < ORDER_PARTITION_COUNT; ++partition)
            ASSERT_TRUE(publish(fiber, partition));
        for (const std::string& topic : told_.deleted_topics)
            EXPECT_TRUE(
                client::describe_topic(fiber, context(), topic).is(ErrorCode::UNKNOWN_TOPIC))
                << topic;
        std::map<MessagePlace, std::string> found;
        for (const std::string& topic : told_.topics)
            read(fiber, topic, found);
        check_messages(found);
        told_.values = std::move(found);
        check_group(fiber);
    }

    void publish_for_ever(Fiber& fiber) {
        producer_.start();
        while (
            publish(fiber, static_cast<std::uint16_t>(cluster_.next_id_ % ORDER_PARTITION_COUNT))) {
        }
    }

  private:
    client::LinkOptions link_options() const {
        const char* servers = cluster_.node_count() == 1 ? "n0:7188" : "n0:7188,n1:7188,n2:7188";
        return {{servers}, std::string(TOKEN), "image"};
    }
    client::QueryContext context() {
        return {env_, producer_.link(), env_.clock.now() + seconds(60)};
    }

    bool publish(Fiber& fiber, std::uint16_t partition) {
        const std::string value = saved_value(cluster_.next_id_++, 300);
        bool is_stored = false;
        const auto note = [&](const Result<client::Published>& result) {
            is_stored = result.ok();
            if (is_stored) told_.values[{"orders", partition, result->sequence.value}] = value;
        };
        client::Outgoing message{.value = value, .partition = PartitionIndex(partition)};
        return producer_.send_async(fiber, "orders", std::move(message), note).ok() &&
               producer_.flush(fiber).ok() && is_stored;
    }

    void read(Fiber& fiber, const std::string& topic, std::map<MessagePlace, std::string>& found) {
        Result<client::Reader> reader = client::Reader::open(fiber, context(), topic, {}, false);
        ASSERT_TRUE(reader.ok()) << topic << ": " << reader.error().to_string();
        while (!reader->is_at_end()) {
            const auto messages = reader->read(fiber, context(), {});
            ASSERT_TRUE(messages.ok()) << topic << ": " << messages.error().to_string();
            for (const client::Message& each : *messages)
                found[{topic, each.partition.value, each.sequence.value}] = each.value;
        }
    }

    // Those that were not acknowledged may be there too, but whole, once and in order.
    void check_messages(const std::map<MessagePlace, std::string>& found) const {
        for (const auto& [place, value] : told_.values)
            EXPECT_TRUE(found.contains(place) && found.at(place) == value) << describe_place(place);
        std::set<std::uint64_t> ids;
        std::map<std::pair<std::string, std::uint16_t>, std::uint64_t> last_ids;
        for (const auto& [place, value] : found) {
            const std::uint64_t id = std::stoull(value);
            EXPECT_TRUE(value == saved_value(id, value.size())) << describe_place(place);
            EXPECT_TRUE(ids.insert(id).second) << describe_place(place);
            EXPECT_LT(std::exchange(last_ids[{place.topic, place.partition}], id), id);
            EXPECT_FALSE(told_.purged.contains(place)) << describe_place(place);
        }
    }

    void check_group(Fiber& fiber) {
        std::set<MessagePlace> owed;
        for (const auto& [place, value] : told_.values) {
            if (place.topic == "orders" && !told_.handled.contains(place) &&
                !told_.rejected.contains(place))
                owed.insert(place);
        }
        consumer_.emplace(env_, link_options(), client::ConsumerOptions{"orders", "billing"});
        consumer_->start();
        std::set<MessagePlace> delivered;
        // An ACK can be lost with its connection. Its message then comes again, unless the ACK was stored.
        for (Duration patience = seconds(1);; patience = seconds(60)) {
            std::uint64_t ack_count = consumer_->stats().acked;
            std::optional<std::uint64_t> first_session;
            while (true) {
                const auto message = consumer_->next(
                    fiber, env_.clock.now() + (owed.empty() ? patience : seconds(60)));
                if (!message.ok()) break;
                const MessagePlace place{"orders", message->partition.value,
                                         message->sequence.value};
                EXPECT_FALSE(told_.settled.contains(place)) << describe_place(place);
                EXPECT_TRUE(message->value == told_.values[place]) << describe_place(place);
                consumer_->ack(*message);
                ++ack_count;
                if (!first_session) first_session = message->session;
                delivered.insert(place);
                owed.erase(place);
            }
            ASSERT_TRUE(owed.empty()) << describe_place(*owed.begin()) << " was not delivered";
            ASSERT_TRUE(consumer_->flush(fiber, NEVER).ok());
            if (consumer_->stats().acked >= ack_count) break;
            const client::Link& link = consumer_->link();
            ASSERT_TRUE(!link.is_up() || link.session() != first_session)
                << "an ACK is not confirmed, although its connection is open";
        }
        consumer_->close(fiber);
        for (const MessagePlace& place : delivered) {
            told_.rejected.erase(place);
            told_.handled.insert(place);
            told_.settled.insert(place);
        }
        check_dead_letters(fiber);
    }

    void check_dead_letters(Fiber& fiber) {
        std::map<MessagePlace, std::string> letters;
        read(fiber, "orders.dlq", letters);
        for (const MessagePlace& place : told_.rejected) {
            const auto is_its_letter = [&](const auto& letter) {
                return letter.second.ends_with(told_.values[place]);
            };
            EXPECT_TRUE(std::ranges::any_of(letters, is_its_letter)) << describe_place(place);
        }
    }

    ImageCluster& cluster_;
    Told& told_;
    client::ClientEnv env_;
    client::Producer producer_;
    std::optional<client::Consumer> consumer_;
};

ImageCluster::ImageCluster(const SavedImage& image, std::uint64_t seed)
    : image_(image),
      told_(image.told),
      world_(seed, stacks_),
      brokers_(image.disks.size()),
      exits_(image.disks.size()) {
    world_.network().set_speed({});
    // A minute after the images were made.
    world_.set_wall_start_unix_ms(world_.wall_start_unix_ms() + 60'000);
    world_.set_log_sink([this](const sim::SimNode& from, LogLevel, std::string_view line) {
        log_.append(from.name()).append(": ").append(line).append("\n");
    });
    for (sim::DiskState disk : image.disks) {
        put_file(disk, "auth/peer.key", as_byte_span(std::string(64, 'a')));
        put_file(disk, "auth/client.sha256", as_byte_span(TOKEN_SHA256));
        nodes_.push_back(&world_.add_node(image_host(nodes_.size())));
        nodes_.back()->kill();
        nodes_.back()->disk().restore(std::move(disk));
    }
    app_ = &world_.add_node("app");
    app_->kill();
}

ImageCluster::~ImageCluster() {
    for (std::size_t i = 0; i < node_count(); ++i)
        crash(i, std::nullopt);
    if (::testing::Test::HasFailure()) std::fputs(log_.c_str(), stdout);
}

void ImageCluster::start(std::size_t i) {
    BrokerOptions options;
    options.config = member_config(i, first_ids(node_count()));
    options.reserve_bytes = reserve_bytes;
    node(i).restart();
    exits_.at(i).reset();
    brokers_.at(i) = std::make_unique<Broker>(node(i).env(), std::move(options));
    node(i).scheduler().spawn("test.broker", [this, i](Fiber& fiber) {
        if (const Result<void> ended = brokers_.at(i)->run(fiber); !ended.ok()) {
            exits_.at(i) = ended.error();
            log_.append(ended.error().to_string()).append("\n");
        }
    });
}

void ImageCluster::start_all() {
    for (std::size_t i = 0; i < node_count(); ++i) {
        if (!node(i).alive()) start(i);
    }
}

void ImageCluster::crash(std::size_t i, const std::optional<sim::PowerImage>& image) {
    if (!node(i).alive()) return;
    if (image) {
        node(i).power_loss(*image);
    } else {
        node(i).kill();
    }
    brokers_.at(i).reset();
}

bool ImageCluster::run_until(const std::function<bool()>& is_done, Duration limit) {
    const MonoTime end = world_.now() + limit;
    while (!is_done() && world_.step(end)) {
    }
    return is_done();
}

bool ImageCluster::is_migrated(std::size_t i) const {
    const Broker* broker = brokers_.at(i).get();
    return broker != nullptr && broker->is_ready() &&
           broker->catalog().format() == STORAGE_FORMAT_MIN;
}

void ImageCluster::expect_whole() {
    Client client(*this);
    bool is_done = false;
    app_->scheduler().spawn("check", [&](Fiber& fiber) {
        client.check(fiber);
        is_done = true;
    });
    ASSERT_TRUE(run_until([&] { return is_done; }, seconds(300)));
    for (std::size_t i = 0; i < node_count(); ++i) {
        EXPECT_TRUE(run_until([&] { return is_migrated(i); })) << "node " << i;
        EXPECT_EQ(as_string_view(node(i).disk().durable_read_part("identity", 0, 20)),
                  "mortarmq identity 5\n");
    }
}

void ImageCluster::cut_power_under_load(std::uint64_t write_count) {
    Client client(*this);
    app_->scheduler().spawn("load", [&](Fiber& fiber) { client.publish_for_ever(fiber); });
    sim::SimDisk& disk = node(write_count % node_count()).disk();
    std::uint64_t count = 0;
    disk.set_operation_hook([&](sim::OperationPoint point, const sim::DiskOperation& done) {
        if (point == sim::OperationPoint::AFTER && done.op == sim::DiskOp::WRITE) ++count;
    });
    EXPECT_TRUE(run_until([&] { return count > write_count; }));
    disk.set_operation_hook(nullptr);
    for (std::size_t i = 0; i < node_count(); ++i)
        crash(i, sim::PowerImage::random(world_.seed() + i, true));
}

// A file of the sector layout may only have become shorter.
void ImageCluster::expect_no_new_sectors() const {
    for (std::size_t i = 0; i < node_count(); ++i) {
        const sim::SimDisk& disk = nodes_[i]->disk();
        const sim::DiskState& saved = image_.disks[i];
        for (const std::string& path : disk.durable_files("")) {
            const ByteVector file = disk.durable_read(path).value();
            if (!has_sector_head(path, file)) continue;
            ByteVector before(file.size());
            if (const auto inode = saved.find(path)) saved.inode(*inode).durable.read(0, before);
            EXPECT_TRUE(file == before) << "node " << i << " has written " << path;
        }
    }
}

}  // namespace mortar::testing
