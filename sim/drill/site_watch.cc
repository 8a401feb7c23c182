#include "sim/drill/site_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "sim/base/checker_names.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/member_checker.h"
#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

constexpr int VALID_FRAMES_CHECKER = 14;
constexpr std::array CHECKERS_OF_MESSAGES = {1,  3,  6,  7,  8,  10, 12, 14, 18,
                                             20, 21, 22, 25, 31, 36, 93, 130};

}  // namespace

SiteWatch::SiteWatch(SimWorld& world, const DrillCluster::Brokers& brokers)
    : world_(world), brokers_(brokers) {
    for (const auto& broker : brokers)
        view_.durable.push_back(broker->durable_image());
    view_.has_deleted = [this](std::size_t broker, PartitionKey key) {
        return brokers_[broker]->has_deleted(key);
    };
    view_.applied = [this](std::size_t broker) { return brokers_[broker]->applied(); };
    checkers_ = make_checkers(view_, violations_);
    if (const std::size_t founder_count = present_brokers(brokers).size();
        founder_count < brokers.size()) {
        view_.members = std::make_shared<VoterHistory>(view_.durable, founder_count);
        checkers_.push_back(std::make_unique<MemberChecker>(violations_, view_));
    }
    checkers_.push_back(make_fencing_checker(view_, violations_));
    checkers_.push_back(make_vote_checker(view_, violations_));
    std::ranges::move(make_replica_checkers(view_, violations_), std::back_inserter(checkers_));
    std::ranges::move(make_election_checkers(view_, violations_), std::back_inserter(checkers_));
    std::erase_if(checkers_, [](const auto& checker) {
        return std::ranges::count(CHECKERS_OF_MESSAGES, checker->number()) == 0;
    });
    world.network().set_send_hook(std::bind_front(&SiteWatch::on_send, this));
}

SiteWatch::~SiteWatch() {
    world_.network().set_send_hook(nullptr);
}

void SiteWatch::on_disk_edited() {
    is_edited_ = true;
    std::erase_if(checkers_,
                  [](const auto& checker) { return checker->number() != VALID_FRAMES_CHECKER; });
}

// Scripts kill and start nodes themselves, so it looks for what has changed.
void SiteWatch::on_send(const SendInfo& send, ByteSpan bytes) {
    std::uint64_t start_count = 0;
    for (const auto& broker : brokers_) {
        start_count += broker->node().life();
        if (!is_edited_ && broker->node().disk().was_tampered_with()) on_disk_edited();
    }
    if (std::exchange(start_count_, start_count) != start_count) {
        wire_.end_dead_connections();
        for (const auto& checker : checkers_)
            checker->on_broker_down();
    }
    wire_.on_send(send, bytes);
}

void SiteWatch::view_replicas() {
    replicas_.clear();
    for (const auto& broker : brokers_) {
        if (broker->is_ready()) replicas_.push_back(broker->replica_view());
    }
    const LeaderEpoch before = newest_epoch_;
    for (const ReplicaView& replica : replicas_)
        newest_epoch_ = std::max(newest_epoch_, replica.leader_epoch);
    for (const auto& checker : checkers_) {
        if (newest_epoch_ != before) checker->on_broker_down();
        checker->on_replica_views(replicas_);
    }
}

Result<void> SiteWatch::verdict() const {
    if (!violations_.any()) return {};
    const Violation& first = violations_.all().front();
    return make_error(
        ErrorCode::DAMAGED,
        fmt::format("expected: {}: {}, but at {} ms of the test: {}", checker_label(first.checker),
                    first.promise, first.time.ns / 1'000'000, first.seen));
}

}  // namespace mortar::sim
