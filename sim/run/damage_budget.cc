#include "sim/run/damage_budget.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "core/replica/promise.h"
#include "sim/drill/drills.h"

namespace mortar::sim {
namespace {

// What would keep a node that starts on this image from voting as intact.
std::optional<std::string> obstacle_to_voting(const Image& image) {
    const Result<Promise> promise = decode_promise(image.read("replica/state", 0, UINT32_MAX));
    if (!promise.ok()) return "is blank";
    if (!promise->marks.empty()) return "has a mark on " + log_name(promise->marks.front().log);
    for (const std::string& name : image.names("metadata")) {
        if (name.starts_with("quarantine-")) return "still has the marker metadata/" + name;
    }
    return std::nullopt;
}

}  // namespace

bool DamageBudget::is_used_by_another(const SimNode& node) const {
    if (is_reserved_ || has_second_loss_) return true;
    if (state_.changes_members() && state_.params["small_clusters"] != 0) return true;
    return damaged_ != nullptr && &damaged_->node() != &node;
}

bool DamageBudget::may_lose_second_disk(const BrokerNode& broker) const {
    // A change may leave fewer voters before both are rebuilt.
    const std::size_t borne_count = (state_.view.present_voters().count() - 1) / 2;
    if (borne_count < 2 || state_.changes_members() || is_reserved_ || has_second_loss_)
        return false;
    if (damaged_ == nullptr || damaged_ == &broker || rotted_in_life_) return false;
    return std::ranges::none_of(state_.brokers, [this](const auto& other) {
        return other.get() != damaged_ && is_blank_voter(*other);
    });
}

bool DamageBudget::is_blank_voter(BrokerNode& broker) const {
    return state_.view.present_voters()[broker.index()] && !read_state(broker.durable_image());
}

std::vector<BrokerNode*> DamageBudget::members() const {
    std::vector<BrokerNode*> found = present_brokers(state_.brokers);
    if (!state_.changes_members()) return found;
    const BrokerSet members = state_.view.members->present().members();
    std::erase_if(found, [members](const BrokerNode* each) { return !members[each->index()]; });
    return found;
}

void DamageBudget::use(BrokerNode& broker) {
    MORTAR_SOMETIMES(last_corrupted_ != nullptr && last_corrupted_ != &broker,
                     "run: a second broker is damaged");
    damaged_ = last_corrupted_ = &broker;
}

void DamageBudget::on_rot(BrokerNode& broker) {
    if (broker.is_removed) return;
    use(broker);
    rotted_in_life_ = broker.node().life();
}

void DamageBudget::on_disk_lost(BrokerNode& broker) {
    if (broker.is_removed) return;
    if (damaged_ != nullptr && damaged_ != &broker && !state_.changes_members())
        has_second_loss_ = true;
    use(broker);
    rotted_in_life_.reset();
}

void DamageBudget::look() {
    if (damaged_ != nullptr && damaged_->is_removed) damaged_ = nullptr;
    if (!state_.is_cluster() || !std::ranges::all_of(members(), &BrokerNode::is_healthy)) return;
    check_no_marks();
    if (std::ranges::count(members(), damaged_) == 0 || !has_read_corruption()) return;
    state_.tell("the fault budget is whole again");
    std::erase_if(state_.view.rotten,
                  [this](const auto& copy) { return copy.first == damaged_->index(); });
    // A file that was not replaced may be corrupt where nothing has had to read it yet.
    state_.view.corruptions.forget_if(damaged_->index(), [this](const Corruptions::File& file) {
        return damaged_->node().disk().durable_inode(file.path) != file.inode;
    });
    damaged_ = nullptr;
    has_second_loss_ = false;
    rotted_in_life_.reset();
}

void DamageBudget::check_no_marks() {
    for (BrokerNode* broker : members()) {
        if (broker->is_on_old_image) continue;  // it has yet to hear from its peers
        ++state_.report.checks[HEALTH_CHECKER];
        const std::optional<std::string> obstacle = obstacle_to_voting(broker->durable_image());
        if (!obstacle) continue;
        state_.violations.report(HEALTH_CHECKER,
                                 "while all brokers report healthy, each could vote as intact",
                                 fmt::format("{} {}", broker->name(), *obstacle));
    }
}

// A start reads the journal, the metadata and the small files, and a scrub the segments. A scrub passes over a log that it cannot
// read just then, so the segments are also looked at here.
bool DamageBudget::has_read_corruption() const {
    if (!rotted_in_life_) return true;
    if (damaged_->node().life() == *rotted_in_life_ ||
        damaged_->broker()->node_status().scrub_walk_count == 0)
        return false;
    return std::ranges::all_of(state_.view.rotten, [this](const auto& copy) {
        const PartitionKey log = copy.second;
        if (copy.first != damaged_->index() || log == METADATA_LOG || damaged_->has_deleted(log))
            return true;
        const auto held_by = [log](BrokerNode& broker) {
            LogFollower reader(partition_folder(log.topic_id.value, log.partition.value));
            (void)reader.advance(broker.durable_image());
            // The reader goes on after a corrupt record, and a lagging peer may hold as few as are left.
            const auto& records = reader.records();
            const bool has_gap = !records.empty() && records.rbegin()->first != records.size();
            return has_gap ? 0 : records.size();
        };
        const std::size_t held = held_by(*damaged_);
        return std::ranges::any_of(members(), [&](BrokerNode* other) {
            return other != damaged_ && held_by(*other) <= held;
        });
    });
}

}  // namespace mortar::sim
