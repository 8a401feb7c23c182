#include "sim/drill/site_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/base/checker_names.h"
#include "sim/checkers/compaction_checker.h"
#include "sim/checkers/member_checker.h"
#include "sim/state/checker_allowances.h"

namespace mortar::sim {
namespace {

constexpr int VALID_FRAMES_CHECKER = 14;

}  // namespace

SiteWatch::SiteWatch(RunState& state)
    : on_disk(state.brokers.size()),
      state_(state),
      watch_(state, Watched::SCRIPT, {[this](const PeerFrameSent& frame) {
                 if (on_peer_frame) on_peer_frame(frame);
             }}),
      lives_(state.brokers.size()) {
    state.checkers.insert(state.checkers.begin(), std::make_unique<CheckerAllowances>(state));
    if (state.changes_members())
        state.checkers.push_back(std::make_unique<MemberChecker>(state.violations, state.view));
    for (const auto& broker : state.brokers)
        hook_disk(*broker);
    state.world.network().set_send_hook([this](const SendInfo& send, ByteSpan bytes) {
        notice_changes();
        watch_.wire().on_send(send, bytes);
    });
    state.world.network().set_receive_hook(std::bind_front(&WireWatch::on_receive, &watch_.wire()));
    schedule_look();
}

SiteWatch::~SiteWatch() {
    state_.world.network().set_send_hook(nullptr);
    state_.world.network().set_receive_hook(nullptr);
}

void SiteWatch::hook_disk(BrokerNode& broker) {
    SimDisk& disk = broker.node().disk();
    disk.set_corruption_hook([this, &broker](const std::string& path, ByteSpan intact) {
        watch_.corruptions().before_corruption(broker.index(), path, intact);
        on_edited(broker, path);
    });
    disk.set_operation_hook([this, &broker](OperationPoint point, const DiskOperation& operation) {
        if (broker.broker() != nullptr) {
            notice_changes();
            watch_.disk(broker.index()).on_operation(point, operation);
        } else if (point == OperationPoint::BEFORE) {
            before_edit(broker, operation);
        }
        if (const OperationHook& hook = on_disk[broker.index()]) hook(point, operation);
    });
}

// No broker runs on the node, so this is the script.
void SiteWatch::before_edit(BrokerNode& broker, const DiskOperation& operation) {
    if (operation.op != DiskOp::REMOVE && operation.op != DiskOp::RENAME) return;
    // A node without its promise is blank, as after the loss of its disk, but its other files stay as they are.
    if (operation.path == "replica/state") {
        notice_changes();
        watch_.corruptions().before_blank(broker);
    }
    const SimDisk& disk = broker.node().disk();
    std::vector<std::string> paths = {std::string(operation.path), std::string(operation.to_path)};
    if (!disk.durable_read(paths.front())) paths = disk.durable_files(paths.front());
    for (const std::string& path : paths) {
        const std::optional<ByteVector> intact = disk.durable_read(path);
        if (!intact) continue;
        watch_.corruptions().before_corruption(broker.index(), path, *intact);
        // While the logs can still be read.
        watch_.corruptions().on_corrupted(broker, path);
        watch_.corruptions().before_recovery(broker);
        on_edited(broker, path);
    }
}

void SiteWatch::before_disk_replaced(BrokerNode& broker) {
    notice_changes();
    watch_.corruptions().before_wipe(broker);
}

void SiteWatch::notice_changes() {
    for (const auto& [broker, path] : std::exchange(edited_, {})) {
        watch_.corruptions().on_corrupted(*state_.brokers[broker], path);
        watch_.corruptions().before_recovery(*state_.brokers[broker]);
    }
    for (const auto& broker : state_.brokers) {
        const bool runs = broker->node().alive() && broker->broker() != nullptr;
        const auto life = runs ? std::optional(broker->node().life()) : std::nullopt;
        const auto before = std::exchange(lives_[broker->index()], life);
        if (!before || before == life) continue;
        watch_.corruptions().extend_to_later_records(*broker);
        watch_.on_down(*broker);
        watch_.after_broker_dropped();
    }
}

void SiteWatch::look() {
    notice_changes();
    if (dismissed_.empty()) watch_.look();
    watch_.on_idle();
}

void SiteWatch::schedule_look() {
    state_.world.after(VIEW_EVERY, [this] {
        look();
        schedule_look();
    });
}

bool SiteWatch::stop_judging_history() {
    if (!dismissed_.empty()) return false;
    for (auto& checker : state_.checkers) {
        if (checker->number() != VALID_FRAMES_CHECKER &&
            !std::ranges::contains(watch_.disk_checkers(), checker.get()))
            dismissed_.push_back(std::move(checker));
    }
    std::erase(state_.checkers, nullptr);
    for (const auto& checker : dismissed_)
        set_excused(checker->number(), true);
    // It is told of each disk, but counts a majority of them.
    set_excused(SWITCH_CHECKER, true);
    for (const auto& broker : state_.brokers) {
        broker->delivery_observer = nullptr;
        broker->trimmed = nullptr;
    }
    return true;
}

void SiteWatch::set_excused(int checker, bool is_excused) {
    read_violations();
    if (is_excused) {
        excused_.insert(checker);
    } else {
        excused_.erase(checker);
    }
}

void SiteWatch::read_violations() {
    const std::vector<Violation>& all = state_.violations.all();
    for (; read_violation_count_ < all.size(); ++read_violation_count_) {
        const Violation& next = all[read_violation_count_];
        if (!violation_ && !excused_.contains(next.checker)) violation_ = next;
    }
}

Result<void> SiteWatch::verdict() {
    look();
    if (BrokerNode* leader = dismissed_.empty() ? watch_.leaders().leader() : nullptr) {
        LogViews& logs = watch_.leaders().logs();
        logs.note(*leader->broker());
        logs.show(*leader, leader->cached_image());
        if (logs.are_level()) logs.compare_intact();
    }
    read_violations();
    if (!violation_) return {};
    return make_error(ErrorCode::DAMAGED,
                      fmt::format("expected: {}: {}, but at {} ms of the test: {}",
                                  checker_label(violation_->checker), violation_->promise,
                                  violation_->time.ns / 1'000'000, violation_->seen));
}

}  // namespace mortar::sim
