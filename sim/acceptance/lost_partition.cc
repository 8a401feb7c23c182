// Beyond the fault budget: one partition loses the same messages on every node. Only that partition stops, nothing wrong is
// delivered, and it serves again once its files return or an operator gives the messages up. Or its topic is deleted.
#include <fmt/format.h>

#include <algorithm>

#include "core/log/whole_file.h"
#include "core/partition/partition.h"
#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"
#include "sim/acceptance/unopenable_log.h"

namespace mortar::sim {
namespace {

class LostPartitionTest {
  public:
    explicit LostPartitionTest(Site& site)
        : site_(site),
          cluster_(site.cluster()),
          rng_(cluster_.rng()),
          client_(cluster_),
          loss_(static_cast<Loss>(rng_.below(LOSS_NAMES.size()))) {}

    Result<void> run() {
        MORTAR_TRY(fill());
        MORTAR_TRY(lose());
        MORTAR_TRY(expect_only_it_stops());
        const std::uint64_t ending = rng_.below(5);
        MORTAR_TRY(disturb(ending >= 2));
        if (ending == 4) {
            MORTAR_TRY(cluster_.delete_topic(TOPIC));
        } else {
            MORTAR_TRY(ending < 2 ? return_files() : give_up());
            MORTAR_TRY(expect_service());
        }
        MORTAR_TRY(cluster_.await_healthy());
        return site_.expect_acknowledged();
    }

  private:
    enum class Loss : std::uint8_t { OLDEST, MIDDLE, NEWEST, DIRECTORY, BIT };
    static constexpr std::array LOSS_NAMES = {"oldest segment", "middle segment", "newest segment",
                                              "directory", "one record"};
    static constexpr const char* TOPIC = "lost";
    static constexpr const char* AWAY = "away";
    static constexpr std::uint64_t MIDDLE_SEQUENCE = 9;
    static constexpr std::uint64_t SETTLED_COUNT = 2;
    static constexpr Duration SETTLES_WITHIN = seconds(20);
    using Values = std::map<Sequence, std::string>;

    // Four segments. The last messages may be only in the journal, and on only two nodes.
    Result<void> fill() {
        log_ = MORTAR_TRY(client_.create_topic(TOPIC, 2));
        MORTAR_TRY(cluster_.create_topic("other"));
        MORTAR_TRY(client_.publish(log_, 21, 10'000));
        MORTAR_TRY(client_.consume(TOPIC, "workers", std::string(SETTLED_COUNT, 'a')));
        values_ = MORTAR_TRY(read(log_));
        MORTAR_TRY(cluster_.await_healthy());
        for (const auto& broker : cluster_.brokers())
            MORTAR_TRY(site_.stop(*broker));
        if (rng_.one_in(2)) return {};
        MORTAR_TRY(site_.restart_all());
        if (rng_.one_in(2)) cluster_.kill(*cluster_.leader());
        MORTAR_TRY(client_.publish(log_, 2));
        values_ = MORTAR_TRY(read(log_));
        cluster_.wait(milliseconds(100));
        for (const auto& broker : cluster_.brokers())
            cluster_.kill(*broker);
        return {};
    }

    Result<void> lose() {
        last_ = values_.rbegin()->first;
        cluster_.tell(
            fmt::format("every node loses: {}", LOSS_NAMES.at(static_cast<std::size_t>(loss_))));
        for (const auto& broker : cluster_.brokers()) {
            choose_file(*broker);
            MORTAR_TRY(toggle_loss(*broker, true));
        }
        for (const auto& broker : cluster_.brokers())
            cluster_.start(*broker);
        // Some losses are found only by a reader.
        const Result<Values> seen = read(log_);
        return cluster_.expect(Got(seen).is(ErrorCode::DIVERGENT_COMMITTED),
                               "a reader of a lost partition is told so, but got " +
                                   (seen.ok() ? "all" : seen.error().to_string()));
    }

    void choose_file(BrokerNode& broker) {
        const Sequence victim = loss_ == Loss::OLDEST ? Sequence(1)
                                : loss_ == Loss::MIDDLE || loss_ == Loss::BIT
                                    ? Sequence(MIDDLE_SEQUENCE)
                                    : last_;
        std::string chosen = partition_folder(log_);
        Sequence lost = last_;
        Sequence first_lost(1);
        for (const std::string& path : log_files(broker.node().disk(), chosen, ".seg")) {
            const Sequence base = *parse_log_file_name(path.substr(path.rfind('/') + 1), ".seg");
            if (base <= victim && loss_ != Loss::DIRECTORY) {
                chosen = path;
                first_lost = base;
            }
            if (base > victim) lost = std::min(lost, Sequence(base.value - 1));
        }
        paths_.push_back(chosen);
        lost_at_most_ = std::max(lost_at_most_, lost);
        first_lost_ = std::min(first_lost_, first_lost);
    }

    // The node is down.
    Result<void> toggle_loss(BrokerNode& broker, bool is_lost) {
        const std::string& path = paths_.at(broker.index());
        SimDisk& disk = broker.node().disk();
        if (loss_ == Loss::BIT) {
            const ByteVector bytes = disk.durable_read(path).value();
            const std::string start = values_.at(Sequence(MIDDLE_SEQUENCE)).substr(0, 20);
            const std::size_t at = as_string_view(bytes).find(start) + start.size();
            disk.overwrite(path, at, ByteVector{bytes.at(at) ^ std::byte{1}});
            return {};
        }
        broker.node().restart();
        const auto move = [&](Fiber& fiber) -> Result<void> {
            MORTAR_TRY(disk.rename(fiber, is_lost ? path : AWAY, is_lost ? AWAY : path));
            MORTAR_TRY(disk.sync_folder(fiber, ""));
            return disk.sync_folder(fiber, path.substr(0, path.rfind('/')));
        };
        MORTAR_TRY(cluster_.call(broker.node(), path + " is moved", move));
        Site::power_off(broker);
        return {};
    }

    Result<void> expect_only_it_stops() {
        MORTAR_TRY(cluster_.await("a leader names the offline partition", SETTLES_WITHIN, [this] {
            if (cluster_.leader() == nullptr) return false;
            const NodeStatus status = cluster_.leader()->broker()->node_status();
            const auto& named = status.quarantined_partitions;
            return status.health == HealthStatus::SOFT && named.size() == 1 &&
                   named[0].is_offline && named[0].topic == TOPIC &&
                   named[0].partition == log_.partition;
        }));
        MORTAR_TRY(cluster_.expect(
            Got(TestClient(cluster_).publish(log_)).is(ErrorCode::DIVERGENT_COMMITTED),
            "an offline partition refuses a PUB"));
        const Sequence last = MORTAR_TRY(client_.publish(sibling(log_, 1)));
        const Values beside = MORTAR_TRY(read(sibling(log_, 1)));
        MORTAR_TRY(cluster_.expect(Got(beside.size()) == last.value,
                                   "the topic's other partition serves"));
        MORTAR_TRY(client_.consume(TOPIC, "workers", "a"));
        MORTAR_TRY(site_.publish("other"));
        return {};
    }

    // The leader fails, and may return empty.
    Result<void> disturb(bool may_wipe) {
        BrokerNode& leader = *MORTAR_TRY(cluster_.await_leader(SETTLES_WITHIN));
        cluster_.wait(milliseconds(200));
        cluster_.kill(leader);
        MORTAR_TRY(expect_only_it_stops());
        MORTAR_TRY(cluster_.expect(Got(assess()).is(ErrorCode::DIVERGENT_COMMITTED),
                                   "nothing is given up while a node is down"));
        cluster_.start(leader, may_wipe && rng_.one_in(3));
        cluster_.wait(seconds(3));
        return expect_only_it_stops();
    }

    // Two nodes are enough.
    Result<void> return_files() {
        const std::size_t skipped = rng_.below(cluster_.brokers().size());
        for (const auto& broker : cluster_.brokers()) {
            if (broker->index() == skipped) continue;
            MORTAR_TRY(site_.stop(*broker));
            MORTAR_TRY(toggle_loss(*broker, false));
        }
        for (const auto& broker : cluster_.brokers()) {
            if (broker->index() != skipped) cluster_.start(*broker);
        }
        return {};
    }

    Result<wire::ManageResult> assess() {
        return client_.manage(TOPIC, {wire::ManageAction::ASSESS_LOSS});
    }

    Result<void> give_up() {
        const wire::ManageResult loss = MORTAR_TRY(assess());
        const Sequence through(loss.removed_count);
        const bool is_trimmed = through > Sequence(0);
        MORTAR_TRY(cluster_.expect(
            through <= lost_at_most_ && (!is_trimmed || first_lost_ == Sequence(1)) &&
                (!is_trimmed || through.value + loss.kept_count == values_.size()),
            fmt::format("all outside {} to {} is kept, and not {} messages after {}",
                        first_lost_.value, lost_at_most_.value, loss.kept_count, through.value)));
        site_.excuse_given_up_messages();
        wire::Manage request{.action = wire::ManageAction::GIVE_UP,
                             .lost_through = Sequence(through.value - 1)};
        MORTAR_TRY(cluster_.expect(Got(client_.manage(TOPIC, request)).is(ErrorCode::OUT_OF_RANGE),
                                   "no more is given up than was confirmed"));
        request.lost_through = through;
        const bool is_interrupted = rng_.one_in(2);
        if (is_interrupted) MORTAR_TRY(interrupt(request));
        MORTAR_TRY(client_.manage(TOPIC, request));
        MORTAR_TRY(cluster_.await_healthy());
        const Values left = MORTAR_TRY(read(log_));
        std::erase_if(values_, [&](const auto& each) {
            const bool may_be_lost = each.first >= first_lost_ && each.first <= lost_at_most_;
            return each.first <= through || (may_be_lost && !left.contains(each.first));
        });
        may_jump_ = !values_.contains(last_);
        // A crash can come between the stand-ins and the jump.
        must_jump_ = may_jump_ && !is_interrupted;
        return cluster_.expect(
            Got(values_.size()) == loss.kept_count,
            fmt::format("the {} messages that were promised are kept, and not {}", loss.kept_count,
                        values_.size()));
    }

    // The leader loses power somewhere in the request.
    Result<void> interrupt(const wire::Manage& request) {
        const Duration patience = microseconds(static_cast<std::int64_t>(rng_.below(30'000)));
        (void)client_.run([&](Fiber& fiber, const client::QueryContext& context) {
            return client::manage(fiber, context.env, context.link, TOPIC, request,
                                  context.env.clock.now() + patience);
        });
        cluster_.restart(*MORTAR_TRY(cluster_.await_leader(SETTLES_WITHIN)));
        cluster_.wait(seconds(3));
        return {};
    }

    Result<void> expect_service() {
        MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(expect_values("exactly the remaining messages are served"));
        const Sequence next = MORTAR_TRY(TestClient(cluster_).publish(log_));
        const bool has_jumped = next == last_.plus(JUMP_SPAN_MIN + 1);
        MORTAR_TRY(cluster_.expect(has_jumped ? may_jump_ : next == last_.next() && !must_jump_,
                                   "no sequence is used twice, and a jump follows a lost end"));
        values_ = MORTAR_TRY(read(log_));
        MORTAR_TRY(site_.fail_over());
        MORTAR_TRY(expect_values("another node serves the same messages"));
        const auto unsettled_count =
            std::distance(values_.upper_bound(Sequence(SETTLED_COUNT)), values_.end());
        return client_.consume(TOPIC, "workers",
                               std::string(static_cast<std::size_t>(unsettled_count), 'a'));
    }

    Result<void> expect_values(const std::string& what) {
        const Values served = MORTAR_TRY(read(log_));
        return cluster_.expect(Got(served) == values_, what);
    }

    // Even a read that fails later must deliver no altered message.
    Result<Values> read(PartitionKey log) {
        return client_.run([&](Fiber& fiber,
                               const client::QueryContext& context) -> Result<Values> {
            Values values;
            client::Reader reader = MORTAR_TRY(
                client::Reader::open(fiber, context, TOPIC, {.partition = log.partition}, false));
            while (!reader.is_at_end()) {
                for (const client::Message& message : MORTAR_TRY(reader.read(fiber, context, {}))) {
                    const auto known = values_.find(message.sequence);
                    if (log == log_ && known != values_.end() && known->second != message.value)
                        return make_error(ErrorCode::CHECKSUM_MISMATCH, "a message has changed");
                    values.emplace(message.sequence, message.value);
                }
            }
            return values;
        });
    }

    Site& site_;
    DrillCluster& cluster_;
    Rng& rng_;
    TestClient client_;
    Loss loss_;
    PartitionKey log_;
    Values values_;                   // what the partition must serve
    std::vector<std::string> paths_;  // by broker
    Sequence last_;                   // before the loss
    bool may_jump_ = false;
    bool must_jump_ = false;
    // Every node still has the messages outside this range.
    Sequence first_lost_{UINT64_MAX};
    Sequence lost_at_most_;
};

}  // namespace

Result<void> accept_lost_partition(Site& site) {
    MORTAR_TRY(LostPartitionTest(site).run());
    return site.cluster().rng().one_in(3) ? expect_unopenable_log_stays_local(site)
                                          : Result<void>();
}

}  // namespace mortar::sim
