// Groups, transactional ids and producers stay within their parts of the memory account, and a flood harms only its own application.
#include <fmt/format.h>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/kafka_group_client.h"
#include "sim/acceptance/test_client.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class StateMemoryTest {
  public:
    explicit StateMemoryTest(Site& site)
        : site_(site), cluster_(site.cluster()), client_(cluster_), kafka_(cluster_) {}

    Result<void> run() {
        for (const auto& broker : cluster_.brokers()) {
            broker->configure = [](BrokerOptions& options) {
                options.state_memory = LIMITS;
                options.retention_interval = seconds(1);
                options.config.kafka_producer_id_expiration_ms = 900'000;
            };
        }
        MORTAR_TRY(site_.restart_all());
        MORTAR_TRY(client_.create_topic("crowded"));
        MORTAR_TRY(client_.create_topic("calm"));
        const std::int64_t steady_id = MORTAR_TRY(kafka_.init_transactions("steady")).producer_id;
        MORTAR_TRY(flood_all());
        MORTAR_TRY(expect_taken(init("newcomer"), "another application gets a transactional id"));
        MORTAR_TRY(expect_taken(produce("calm", 1, 0), "another partition takes a new producer"));
        MORTAR_TRY(expect_taken(produce("crowded", 1, 1), "a known producer goes on"));
        MORTAR_TRY(expect_within_limits());

        cluster_.wait(seconds(700));
        MORTAR_TRY(expect_taken(init("job-0-100000"), "a job's old ids give way to its new ones"));
        const std::int64_t later_id = MORTAR_TRY(kafka_.init_transactions("steady")).producer_id;
        MORTAR_TRY(cluster_.expect(Got(later_id) == steady_id,
                                   "an older id of another application stays"));
        MORTAR_TRY(
            expect_taken(produce("crowded", 100'000, 0), "old producers give way to new ones"));
        const std::int64_t retried = MORTAR_TRY(kafka_.produce("calm", batch_of(1, 0)));
        MORTAR_TRY(cluster_.expect(Got(retried) == 0, "a producer is remembered until it expires"));
        MORTAR_TRY(expect_within_limits());

        cluster_.wait(seconds(300));
        site_.excuse(KAFKA_RECORDS_CHECKER, "an expired producer sends a batch again");
        const std::int64_t repeated = MORTAR_TRY(kafka_.produce("calm", batch_of(1, 0)));
        return cluster_.expect(Got(repeated) == 1, "an idle producer expires");
    }

  private:
    static constexpr MemoryBudgets::State LIMITS{64U << 10, 64U << 10, 4U << 10};
    // What each takes at least, by the size of its fields.
    static constexpr std::uint64_t GROUP_BYTES_MIN = 512;
    static constexpr std::uint64_t ID_BYTES_MIN = 512;
    static constexpr std::uint64_t PRODUCER_BYTES_MIN = 32;
    using Outcome = Result<kafka_wire::Code>;

    static kafka_wire::Batch batch_of(std::int64_t producer_id, std::int32_t number) {
        kafka_wire::Batch batch{producer_id, 0, number};
        batch.records.push_back({.value = "a record"});
        return batch;
    }
    Outcome produce(const std::string& topic, std::int64_t producer_id, std::int32_t number) {
        return MORTAR_TRY(kafka_.try_produce(topic, batch_of(producer_id, number))).status.code;
    }
    Outcome commit(const std::string& group) {
        return MORTAR_TRY(kafka_.try_commit(group, "calm", 0)).code;
    }
    Outcome init(const std::string& id) { return MORTAR_TRY(kafka_.init_transactions(id)).code; }

    Result<void> expect_taken(const Outcome& outcome, const char* rule) {
        const kafka_wire::Code error = MORTAR_TRY(outcome);
        return cluster_.expect(Got(error) == kafka_wire::NO_ERROR,
                               fmt::format("{}, but the error is {}", rule, error));
    }

    Result<void> flood(const char* what, std::uint64_t count_max,
                       const std::function<Outcome(std::int64_t)>& add) {
        std::uint64_t count = 0;
        while (count <= count_max &&
               MORTAR_TRY(add(static_cast<std::int64_t>(count + 1))) == kafka_wire::NO_ERROR)
            ++count;
        return cluster_.expect(
            count > count_max / 4 && count <= count_max,
            fmt::format("{} fill their part of the memory and no more, but {} were taken", what,
                        count));
    }

    Result<void> flood_all() {
        MORTAR_TRY(flood("groups", LIMITS.kafka_group_bytes / GROUP_BYTES_MIN,
                         [&](std::int64_t i) { return commit(fmt::format("group{}", i)); }));
        MORTAR_TRY(flood("transactional ids", LIMITS.transactional_id_bytes / ID_BYTES_MIN,
                         [&](std::int64_t i) { return init(fmt::format("job-{}-{}", i % 4, i)); }));
        return flood("producers", LIMITS.kafka_producer_bytes / PRODUCER_BYTES_MIN,
                     [&](std::int64_t i) { return produce("crowded", i, 0); });
    }

    Result<void> expect_within_limits() {
        const std::optional<MemoryAccount> account =
            MORTAR_TRY(cluster_.await_healthy())->broker()->node_status().memory;
        const auto is_within = [&account](MemoryUse use, std::uint64_t limit) {
            return account && account->used_bytes(use) > 0 && account->used_bytes(use) <= limit;
        };
        return cluster_.expect(
            is_within(MemoryUse::KAFKA_GROUPS, LIMITS.kafka_group_bytes) &&
                is_within(MemoryUse::TRANSACTIONAL_IDS, LIMITS.transactional_id_bytes) &&
                is_within(MemoryUse::KAFKA_PRODUCERS, LIMITS.kafka_producer_bytes / 4 * 5),
            "the account holds all state, within its limits");
    }

    Site& site_;
    DrillCluster& cluster_;
    TestClient client_;
    KafkaGroupClient kafka_;
};

}  // namespace

Result<void> accept_state_memory(Site& site) {
    return StateMemoryTest(site).run();
}

}  // namespace mortar::sim
