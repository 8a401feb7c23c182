// The drill for what retention must keep although a policy or a purge names it.
#include <algorithm>
#include <optional>

#include "core/base/assert.h"
#include "sim/base/phases.h"
#include "sim/drill/drills.h"

namespace mortar::sim {
namespace {

constexpr const char* HELD_TOPIC = "drill";
// A reader holds its position for five intervals. The rest is left for the drift of the broker's clock.
constexpr Duration READER_HELD_FOR = RETENTION_EVERY * 4;
constexpr std::uint64_t HOUR_MS = 3'600'000;

// A reader without a group that keeps asking for one message.
class SteadyReader {
  public:
    SteadyReader(DrillCluster& cluster, Sequence sequence)
        : cluster_(cluster), sequence_(sequence) {}

    // A slow disk or network may make it late, and then it has no claim.
    Result<void> read() {
        const MonoTime sent_at = cluster_.world().now();
        const bool is_stored = MORTAR_TRY(cluster_.can_read(HELD_TOPIC, sequence_));
        is_late_ =
            is_late_ || (held_since_ && cluster_.world().now() > *held_since_ + READER_HELD_FOR);
        held_since_ = sent_at;
        return cluster_.expect(is_stored || is_late_, "a reader's next message is kept");
    }
    // A new leader knows no readers, and waits for them as long.
    void on_new_leader(MonoTime not_before) { held_since_ = not_before; }

  private:
    DrillCluster& cluster_;
    Sequence sequence_;
    std::optional<MonoTime> held_since_;
    bool is_late_ = false;
};

Result<void> hold_for_reader(DrillCluster& cluster, bool may_fail_over) {
    MORTAR_TRY(
        cluster.manage(HELD_TOPIC, {wire::ManageAction::ALTER, UINT8_MAX, {.when_settled = true}}));
    SteadyReader reader(cluster, MORTAR_TRY(cluster.publish(HELD_TOPIC, 0)).back().sequence);
    MORTAR_TRY(reader.read());
    MORTAR_TRY(cluster.settle_one(HELD_TOPIC));
    for (int i = 0; i < 8; ++i) {
        MORTAR_TRY(reader.read());
        cluster.wait(RETENTION_EVERY);
    }
    BrokerNode* leader = cluster.leader();
    if (!may_fail_over || leader == nullptr) return {};
    MORTAR_TRY(reader.read());
    cluster.restart(*leader);
    MORTAR_TRY(cluster.await("another term begins", HEALED_SERVICE_WITHIN, [&] {
        const bool has_begun = std::ranges::any_of(cluster.brokers(), [](const auto& broker) {
            return broker->is_ready() && broker->broker()->delivery() != nullptr;
        });
        if (!has_begun) reader.on_new_leader(cluster.world().now());
        return has_begun;
    }));
    cluster.wait(RETENTION_EVERY * 5 / 2);
    return reader.read();
}

Result<void> purge_under_dropping_policy(DrillCluster& cluster) {
    MORTAR_TRY(cluster.manage(
        HELD_TOPIC,
        {wire::ManageAction::ALTER, UINT8_MAX, {.max_age_ms = HOUR_MS, .drops_unsettled = true}}));
    const Sequence unsettled = MORTAR_TRY(cluster.publish(HELD_TOPIC, 0)).back().sequence;
    MORTAR_TRY(cluster.manage(HELD_TOPIC, {wire::ManageAction::PURGE, UINT8_MAX}));
    const bool is_stored = MORTAR_TRY(cluster.can_read(HELD_TOPIC, unsettled));
    return cluster.expect(is_stored,
                          "a purge keeps unsettled messages unless it is told otherwise");
}

}  // namespace

Result<void> drill_retention_holds(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_SOMETIMES(true, "drill: retention meets a reader and a purge");
    MORTAR_TRY(cluster.create_topic(HELD_TOPIC));
    MORTAR_TRY(hold_for_reader(cluster, scene.damaged == nullptr));
    MORTAR_TRY(purge_under_dropping_policy(cluster));
    return cluster.delete_topic(HELD_TOPIC);
}

}  // namespace mortar::sim
