// Seeded mixes of MQTT broker faults, crashes and outages of either side, under traffic in both directions.
// MORTAR_BRIDGE_SEEDS and MORTAR_BRIDGE_FIRST_SEED select the seeds. A failure begins with the name of its check.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <numeric>
#include <set>

#include "tests/unit/mqtt/bridge_faults_world.h"

namespace mortar::mqtt::bridge_test {
namespace {

std::vector<std::uint64_t> mix_seeds() {
    const auto setting = [](const char* name, std::uint64_t otherwise) -> std::uint64_t {
        const char* text = std::getenv(name);
        if (text == nullptr) return otherwise;
        char* end = nullptr;
        const std::uint64_t number = std::strtoull(text, &end, 10);
        if (*text < '0' || *text > '9' || *end != '\0') {
            std::fprintf(stderr, "%s must be a whole number, not '%s'\n", name, text);
            std::exit(2);
        }
        return number;
    };
    std::vector<std::uint64_t> seeds(setting("MORTAR_BRIDGE_SEEDS", 40));
    std::iota(seeds.begin(), seeds.end(), setting("MORTAR_BRIDGE_FIRST_SEED", 1));
    return seeds;
}

class MqttBridgeMixes : public MqttBridgeFaults,
                        public ::testing::WithParamInterface<std::uint64_t> {
  protected:
    using Sessions = std::map<std::string, testing::MqttBrokerState::Session>;
    using Owed = std::map<std::string, MonoTime>;  // when each payload was sent

    static constexpr int TICKS = 240;
    static constexpr Duration TICK = milliseconds(250);
    static constexpr std::int64_t OUTAGE_MS_MAX = 45'000;
    // Longer than stall_after_s.
    static constexpr Duration HEALTHY_WAIT_MAX = seconds(15);
    // From the end of the last fault. It allows for a response timeout, and for the group membership of a crashed bridge.
    static constexpr Duration RESUME_MAX = seconds(60);
    static constexpr const char* STALE_FILTER = "former/#";

    MqttBridgeMixes() : MqttBridgeFaults(GetParam()), rng(world.stream("mix")) {}

    void lasts(Duration duration) { healed_at = std::max(healed_at, world.now() + duration); }
    void for_a_while(const std::function<void(bool)>& set, std::int64_t ms_max = 6000) {
        const Duration duration = milliseconds(rng.between(200, ms_max));
        set(true);
        lasts(duration);
        world.after(duration, [set] { set(false); });
    }
    void for_a_while(bool& fault) {
        for_a_while([&fault](bool is_on) { fault = is_on; });
    }
    void for_a_while(testing::MqttBrokerState::Predicate& fault, std::int64_t ms_max) {
        for_a_while([&fault](bool is_on) { fault = is_on ? always : nullptr; }, ms_max);
    }
    void bounce_mqtt() {
        if (mqtt->alive()) restart_mqtt();
    }
    void crash_mqtt(const Sessions& sessions) {
        for (const auto& message : state.sessions["bridge"].undelivered)
            owed_in.erase(message.payload);
        state.sessions = sessions;
        bounce_mqtt();
    }
    // Each crash counts as a failure of the messages that the bridge holds.
    void crash_bridge() {
        if (++bridge_crashes > 3) return;
        restart_bridge(rng.below(2) == 0);
        healthy_since = world.now();  // a dead process fails its health check
    }
    void cut_off_cluster() {
        for (const sim::SimNode* node : nodes)
            cut_bridge_from(*node);
    }
    void begin_cluster_outage() {
        // Two in a row would outlast the delivery timeout of the test's producer.
        if (std::exchange(had_cluster_outage, true)) return;
        for_a_while([this](bool is_on) { is_on ? stop_cluster() : start_cluster(); },
                    OUTAGE_MS_MAX);
    }
    void begin_mqtt_outage() {
        if (!mqtt->alive()) return;
        for_a_while([this](bool is_on) { is_on ? stop_mqtt() : resume_mqtt(); }, OUTAGE_MS_MAX);
    }
    void inject_fault() {
        lasts(seconds(4));  // of a cut, or of a leader's restart
        const std::uint64_t kind = rng.below(17);
        user->env().log.info(
            "test_fault", {{"kind", std::to_string(kind)}, {"sent", std::to_string(sent_count)}});
        switch (kind) {
            case 0:
                return bounce_mqtt();
            case 1:
                return crash_mqtt(saved);
            case 2:
                return crash_mqtt({});
            case 3:
                return reset_bridge(rng);
            case 4:
                return restart_leader();
            case 5:
                return crash_bridge();
            case 6:
                return cut_off_cluster();
            case 7:
                bounce_mqtt();
                return for_a_while(rng.below(2) == 0 ? state.withholds_connack
                                                     : state.withholds_suback);
            case 8:
                return for_a_while(state.stops_reading);
            case 9:
                return for_a_while(state.withholds_puback, 6000);
            case 10:
                return for_a_while(hangs_up_on_all);
            case 11:
                // Makes the broker reuse the packet ids of messages that the bridge still holds.
                cut_off_cluster();
                world.after(seconds(1), [this, sessions = state.sessions] {
                    crash_mqtt(sessions);
                    for_a_while(state.withholds_connack);
                });
                return;
            case 12:
                return begin_cluster_outage();
            case 13:
                return begin_mqtt_outage();
            case 14:
                return for_a_while(state.ignores, 25'000);
            case 15:
                // Without a resend timer the broker's window would stay closed, which no subscriber can see.
                if (state.resend_after > Duration()) for_a_while(state.drops_subscriber_pubacks);
                return;
            default:
                return cut_bridge_from(*mqtt);
        }
    }

    void send_in(const std::string& filter, const std::string& topic, const std::string& payload) {
        // The broker queues nothing for a session without the subscription.
        if (state.sessions["bridge"].filters.contains(filter)) owed_in[payload] = world.now();
        state.publish(topic, payload);
    }
    void add_traffic(bool may_be_refused) {
        const std::string payload = std::to_string(++sent_count);
        send_in(config.in[0].filter, SENSOR, payload);
        if (rng.below(20) == 0) send_in(STALE_FILTER, "former/a", "stale" + payload);
        const bool is_refused = may_be_refused && rng.below(80) == 0;
        refused_count += is_refused ? 1 : 0;
        if (!is_refused) owed_out[payload] = world.now();
        produce(is_refused ? "10.0.0." + payload : std::to_string(sent_count % 3), {payload});
    }
    std::set<std::string> stored_payloads() const {
        std::set<std::string> payloads;
        for (const auto& [position, message] : stored)
            payloads.insert(message.value);
        for (const auto& [position, record] : fallback)
            payloads.insert(json_text(record.value, "value"));
        return payloads;
    }
    // Empty if there is none.
    std::string acknowledged_and_unstored() const {
        const std::set<std::string> payloads = stored_payloads();
        for (const auto& message : state.acknowledged)
            if (!payloads.contains(message.payload)) return message.payload;
        return "";
    }
    bool is_subscribed() { return state.sessions["bridge"].filters.contains(config.in[0].filter); }

    // An acknowledged message is no longer owed, so that a loss is not reported as a stall.
    void run_and_check_stalls(Duration duration) {
        world.run_for(duration);
        for (; seen_acknowledged < state.acknowledged.size(); ++seen_acknowledged)
            owed_in.erase(state.acknowledged[seen_acknowledged].payload);
        for (const auto& [position, message] : stored)
            owed_in.erase(message.value);
        for (const auto& [position, record] : fallback)
            owed_in.erase(json_text(record.value, "value"));
        for (const std::string& payload : commands())
            owed_out.erase(payload);
        if (!is_healthy()) healthy_since = world.now();
        if (is_subscribed()) subscribed_at = world.now();
        const auto has_waited_too_long = [this](MonoTime since) {
            return world.now() - std::max(since, healthy_since) >= HEALTHY_WAIT_MAX;
        };
        for (const Owed* owed : {&owed_in, &owed_out}) {
            for (const auto& [payload, sent_at] : *owed) {
                ASSERT_FALSE(has_waited_too_long(sent_at))
                    << "stalled-while-healthy: " << payload << (owed == &owed_in ? " in" : " out");
            }
        }
        ASSERT_FALSE(has_waited_too_long(subscribed_at))
            << "stalled-while-healthy: no subscription";
    }
    void run_faults() {
        const auto fault_one_in = static_cast<std::uint64_t>(rng.between(6, 60));
        for (int tick = 0; tick < TICKS; ++tick) {
            if (rng.below(20) == 0) saved = state.sessions;
            add_traffic(true);
            world.run_for(microseconds(rng.between(0, 3000)));
            if (rng.below(fault_one_in) == 0) inject_fault();
            ASSERT_NO_FATAL_FAILURE(run_and_check_stalls(TICK));
        }
        while (world.now() < healed_at)
            ASSERT_NO_FATAL_FAILURE(run_and_check_stalls(TICK));
    }
    void check_resumption() {
        const MonoTime began = world.now();
        const auto has_caught_up = [this] {
            return owed_in.empty() && owed_out.empty() && dead_letters.size() >= refused_count &&
                   state.sessions["bridge"].undelivered.empty() && is_healthy();
        };
        // The second round is sent to a bridge that says it is ready.
        for (int round = 0; round < 2; ++round) {
            add_traffic(false);
            while (!has_caught_up()) {
                ASSERT_TRUE(world.now() - began < RESUME_MAX)
                    << "no-progress-after-healing: " << owed_in.size() << " in, " << owed_out.size()
                    << " out; " << get("/healthz").body;
                ASSERT_NO_FATAL_FAILURE(run_and_check_stalls(TICK));
            }
        }
        EXPECT_TRUE(is_subscribed()) << "no-progress-after-healing: no subscription";
        RecordProperty("resumed_ms", static_cast<int>((world.now() - began).to_ms()));
    }

    Rng rng;
    Sessions saved;
    Owed owed_in;
    Owed owed_out;
    std::size_t sent_count = 0;
    std::size_t refused_count = 0;
    std::size_t seen_acknowledged = 0;
    int bridge_crashes = 0;
    bool had_cluster_outage = false;
    bool hangs_up_on_all = false;
    MonoTime healed_at;
    MonoTime healthy_since;
    MonoTime subscribed_at;
};

TEST_P(MqttBridgeMixes, nothing_acknowledged_is_missing_and_nothing_stalls) {
    collect_fallback();
    state.sessions["bridge"].filters[STALE_FILTER] = 1;
    state.hangs_up_on = [this](const std::string& topic, const std::string& payload) {
        return hangs_up_on_all || has_dot(topic, payload);
    };
    if (rng.below(2) == 0) {
        state.in_flight_max = 1024;
        state.resend_after = seconds(3);
    }
    ASSERT_NO_FATAL_FAILURE(run_faults());
    ASSERT_NO_FATAL_FAILURE(check_resumption());
    // The test's consumers may be behind.
    for (int second = 0; second < 60 && !acknowledged_and_unstored().empty(); ++second)
        world.run_for(seconds(1));
    EXPECT_EQ(acknowledged_and_unstored(), "") << "acknowledged-not-stored";
    for (const auto& [position, letter] : dead_letters)
        EXPECT_TRUE(has_dot(letter.key, "")) << "needless-dead-letter: key " << letter.key;
}

INSTANTIATE_TEST_SUITE_P(Seeds, MqttBridgeMixes, ::testing::ValuesIn(mix_seeds()),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace mortar::mqtt::bridge_test
