#include "sim/workload/episode.h"

#include <fmt/format.h>

#include "core/client/admin.h"

namespace mortar::sim {

Episode::Episode(RunState& state, const std::string& name)
    : state_(state),
      node_(state.world.add_node(name)),
      env_(client::client_env(node_.env())),
      rng_(state.world.stream(name, "episode")) {}

void Episode::start(OnDeath on_death) {
    on_death_ = std::move(on_death);
    node_.scheduler().spawn("app." + node_.name(), [this](Fiber& fiber) {
        if (const Result<void> done = run(fiber); !done.ok()) {
            state_.violations.report(13, "clients get through after every honest crash",
                                     node_.name() + ": " + done.error().to_string());
        }
        is_done_ = true;
    });
}

void Episode::kill() {
    if (node_.alive()) node_.kill();
}

// A new cluster stays in format 5 if a node was missing at its first election.
Result<void> Episode::raise_format(Fiber& fiber) {
    // Two releases share the cluster until the operator upgrades it, in the first half of the faults.
    if (const MonoTime now = state_.world.now(); state_.params["upgrade"] != 0 && faults_on())
        MORTAR_TRY(sleep(fiber, (state_.faults_end - now) / 2));
    admin_ = std::make_unique<client::Link>(env_, link_options());
    admin_->start();
    const MonoTime deadline = after(patience());
    while (true) {
        const Result<wire::ManageResult> raised =
            client::manage(fiber, env_, *admin_, "", {wire::ManageAction::RAISE_FORMAT}, deadline);
        if (raised.ok()) break;
        if (node_.clock().now() >= deadline) return raised.error();
        MORTAR_TRY(sleep(fiber, milliseconds(500)));
    }
    admin_->close(fiber);
    return {};
}

Result<void> Episode::create_topic(Fiber& fiber, const std::string& topic,
                                   std::uint16_t partition_count) {
    admin_ = std::make_unique<client::Link>(env_, link_options());
    admin_->start();
    MORTAR_TRY(
        client::create_topic(fiber, env_, *admin_, topic, partition_count, after(patience())));
    admin_->close(fiber);
    return {};
}

Result<void> Episode::delete_topic(Fiber& fiber, const std::string& topic) {
    admin_ = std::make_unique<client::Link>(env_, link_options());
    admin_->start();
    const Result<client::TopicInfo> deleted =
        client::delete_topic(fiber, env_, *admin_, topic, after(patience()));
    admin_->close(fiber);
    return deleted.ok() || deleted.is(ErrorCode::UNKNOWN_TOPIC) ? Result<void>() : deleted.error();
}

client::LinkOptions Episode::link_options() const {
    client::LinkOptions options;
    options.addresses = client_addresses(state_.brokers.size());
    options.token = CLIENT_TOKEN;
    return options;
}

Duration Episode::patience() const {
    return std::max(state_.faults_end - state_.world.now(), Duration{}) + seconds(100);
}

Result<void> Episode::sleep(Fiber& fiber, Duration duration) {
    return node_.scheduler().sleep_until(fiber, after(duration));
}

void Episode::note_use(const std::string& name) {
    if (faults_on()) ++state_.report.rare[name];
}

std::string Episode::next_value() {
    return fmt::format("{}:{}", node_.name(), ++value_count_);
}

}  // namespace mortar::sim
