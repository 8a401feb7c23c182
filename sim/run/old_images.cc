#include "sim/run/old_images.h"

#include <algorithm>

#include "core/replica/membership/stamp_file.h"
#include "core/replica/promise.h"

namespace mortar::sim {
namespace {

Result<StampFile> durable_stamps(BrokerNode& broker) {
    return StampFile::decode(broker.durable_image().read(STAMP_FILE_PATH, 0, UINT32_MAX));
}

}  // namespace

bool OldImages::copy_or_roll_back(BrokerNode& broker) {
    // No member tells a removed broker of its stamps.
    if (broker.is_removed) return false;
    if (rotted_.contains(broker.index())) return false;
    if (!copy_ || copy_->broker != broker.index()) {
        take_copy(broker);
        return false;
    }
    copy_->is_due = is_known_to_be_old(*copy_);
    return copy_->is_due;
}

void OldImages::take_copy(BrokerNode& broker) {
    const Result<Promise> promise =
        decode_promise(broker.durable_image().read("replica/state", 0, UINT32_MAX));
    const Result<StampFile> stamps = durable_stamps(broker);
    if (!promise.ok() || !stamps.ok()) return;
    DiskState disk = broker.node().disk().image();
    disk.close_all();
    disk.lose_power({});
    copy_ = Copy{broker.index(),
                 std::move(disk),
                 {promise->installed_epoch, stamps->series, stamps->counter}};
}

bool OldImages::is_known_to_be_old(const Copy& copy) const {
    const NodeId node_id(static_cast<std::uint16_t>(copy.broker + 1));
    return std::ranges::all_of(state_.brokers, [&](const auto& peer) {
        if (peer->index() == copy.broker || peer->is_retired) return true;
        const Result<StampFile> stamps = durable_stamps(*peer);
        return stamps.ok() && stamps->peers.contains(node_id) &&
               copy.stamp.is_before(stamps->peers.at(node_id));
    });
}

void OldImages::after_wipe(BrokerNode& broker) {
    broker.is_on_old_image = false;
    if (!copy_ || !copy_->is_due || copy_->broker != broker.index()) return;
    state_.tell(broker.name() + " is put back to an old disk image");
    broker.is_on_old_image = broker.owes_outdated_exit = true;
    broker.node().disk().restore(std::move(copy_->disk));
    copy_.reset();
}

bool OldImages::is_rolling_back() const {
    return (copy_ && copy_->is_due) || std::ranges::any_of(state_.brokers, [](const auto& broker) {
               return broker->is_on_old_image;
           });
}

}  // namespace mortar::sim
