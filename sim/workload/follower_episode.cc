// A consumer reads from a follower, which is then often cut off from the leader. Meanwhile an operator purges the topic or revokes
// the consumer's token, and publishes. The consumer goes on asking that follower, also beyond the end of the partition.
#include "core/base/assert.h"
#include "core/base/hash.h"
#include "core/client/admin.h"
#include "core/client/tokens.h"
#include "sim/base/fetch_plan.h"
#include "sim/checkers/follower_checkers.h"
#include "sim/workload/episode.h"
#include "sim/workload/kafka_connection.h"

namespace mortar::sim {
namespace {

class FollowerEpisode final : public Episode {
  public:
    explicit FollowerEpisode(RunState& state)
        : Episode(state, "follower-reader"), checker_(add_checker<FollowerRightsChecker>()) {}

  private:
    static constexpr const char* TOPIC = "followed";
    static constexpr const char* TOKEN_NAME = "follower-reader";
    using Fetch = kafka_wire::FetchRequest;

    Result<void> run(Fiber& fiber) override {
        operator_ = std::make_unique<client::Link>(env_, link_options());
        operator_->start();
        topic_id_ =
            MORTAR_TRY(client::create_topic(fiber, env_, *operator_, TOPIC, 1, after(patience())))
                .topic_id;
        reader_.draw_version(kafka_wire::api::FETCH, 11, 12);
        do {
            MORTAR_TRY(use_new_token(fiber));
            reader_.close();
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(200, 2'000))));
        } while (faults_on());
        operator_->close(fiber);
        return delete_topic(fiber, TOPIC);
    }

    client::QueryContext context() const { return {env_, *operator_, after(patience())}; }

    Result<void> use_new_token(Fiber& fiber) {
        const std::string token = std::string(NAMED_TOKEN_PREFIX) + next_value();
        Permissions permissions;
        permissions.consume = {TOPIC};
        MORTAR_TRY(client::create_token(fiber, context(), TOKEN_NAME, token, permissions));
        publish(fiber);
        while (present_brokers(state_.brokers).empty())  // until an election is forced
            MORTAR_TRY(sleep(fiber, milliseconds(100)));
        follower_ = draw_follower();
        // It may not know the token yet.
        MORTAR_TRY(sleep(fiber, milliseconds(200)));
        const std::string address = kafka_address(follower_->index(), state_.brokers.size());
        if (!reader_.open(fiber, address, token).ok()) reader_.close();
        (void)fetch(fiber, start_);
        publish(fiber);
        (void)fetch(fiber, end_ + (rng_.one_in(4) ? 1'000 : 0));
        if (rng_.one_in(2)) MORTAR_TRY(purge_and_reread(fiber));
        return revoke_and_reread(fiber);
    }

    Result<void> purge_and_reread(Fiber& fiber) {
        maybe_cut_off();
        wire::Manage purge{wire::ManageAction::PURGE};
        purge.through = {Sequence(static_cast<std::uint64_t>(end_))};
        const std::int64_t purged = start_;
        if (client::manage(fiber, env_, *operator_, TOPIC, purge, after(seconds(2))).ok())
            start_ = end_;
        publish(fiber);
        (void)fetch(fiber, purged);
        return sleep(fiber, std::max(healed_at_ - state_.world.now(), Duration{}));
    }

    Result<void> revoke_and_reread(Fiber& fiber) {
        const bool waits = rng_.one_in(2) && ask(fiber, end_, seconds(2));
        maybe_cut_off();
        const bool is_revoked = MORTAR_TRY(client::revoke_token(fiber, context(), TOKEN_NAME));
        const std::string late_value = publish(fiber);
        MORTAR_SOMETIMES(is_revoked && reader_.is_open() && state_.world.now() < healed_at_,
                         "follower fetch: a revoked client asks a follower that is cut off");
        const std::vector<std::string> values = waits ? receive(fiber) : fetch(fiber, start_);
        // A deposed leader that still believes in its lease knows an older set of tokens.
        if (!is_revoked || !state_.view.clocks_keep_margin) return {};
        if (waits) {
            checker_.on_fetch_across_revocation(follower_->name(),
                                                std::ranges::count(values, late_value) > 0);
        } else {
            checker_.on_fetch_after_revocation(follower_->name(), !values.empty());
        }
        return {};
    }

    BrokerNode* draw_follower() {
        const std::vector<BrokerNode*> brokers = present_brokers(state_.brokers);
        const std::size_t first = rng_.below(brokers.size());
        const bool leads = brokers[first]->replica_view().is_leader;
        return brokers[(first + (leads ? 1 : 0)) % brokers.size()];
    }

    // Mostly for less than a lease, so that the follower has no other reason to stop serving.
    void maybe_cut_off() {
        const Duration length = milliseconds(rng_.between(100, rng_.one_in(4) ? 2'500 : 800));
        if (!state_.has_faults() || rng_.one_in(3) ||
            state_.world.now() + length >= state_.faults_end)
            return;
        healed_at_ = state_.world.now() + length;
        SimNetwork& network = state_.world.network();
        for (const auto& broker : state_.brokers) {
            if (broker.get() == follower_) continue;
            const PathFaultId id = network.break_path(broker->node(), follower_->node(),
                                                      {.is_blocked = true, .latency = {}});
            state_.world.after(length, [&network, id] { network.heal_path(id); });
        }
    }

    std::string publish(Fiber& fiber) {
        std::string value = next_value();
        wire::Pub pub;
        pub.topic_id = topic_id_;
        pub.value = as_byte_span(value);
        const Result<ByteVector> stored =
            operator_->request(fiber, wire::Op::PUB, client::encoded(pub), after(seconds(1)));
        if (stored.ok()) {
            const Sequence sequence = wire::decode_pub_result(*stored).value().sequence;
            end_ = static_cast<std::int64_t>(sequence.value);
        }
        return value;
    }

    bool ask(Fiber& fiber, std::int64_t offset, Duration wait) {
        Fetch request{.wait_ms_max = static_cast<std::int32_t>(wait.to_ms()),
                      .bytes_min = 1,
                      .bytes_max = 1 << 20};
        request.rack = rack_of(follower_->index());
        kafka_wire::add_partition(request.topics, TOPIC, {0, offset, request.bytes_max});
        if (reader_.is_open() && !reader_.send(fiber, std::move(request)).ok()) reader_.close();
        return reader_.is_open();
    }

    std::vector<std::string> receive(Fiber& fiber) {
        const Result<kafka_wire::FetchResponse> response =
            reader_.receive<Fetch>(fiber, after(seconds(4)));
        if (!response.ok()) reader_.close();
        std::vector<std::string> values;
        if (!response.ok() || response->topics.empty()) return values;
        const auto batches =
            kafka_wire::decode_batches(response->topics[0].partitions.at(0).batches);
        for (const kafka_wire::Batch& batch : batches.value()) {
            for (const kafka_wire::Record& record : batch.records)
                values.push_back(record.value.value_or(""));
        }
        return values;
    }

    std::vector<std::string> fetch(Fiber& fiber, std::int64_t offset) {
        return ask(fiber, offset, {}) ? receive(fiber) : std::vector<std::string>();
    }

    FollowerRightsChecker& checker_;
    std::unique_ptr<client::Link> operator_;
    KafkaConnection reader_{node_, rng_};
    TopicId topic_id_;
    BrokerNode* follower_ = nullptr;
    MonoTime healed_at_;
    // Offsets, as far as the operator knows.
    std::int64_t start_ = 0;
    std::int64_t end_ = 0;
};

}  // namespace

std::unique_ptr<Episode> make_follower_episode(RunState& state) {
    return std::make_unique<FollowerEpisode>(state);
}

}  // namespace mortar::sim
