#include "sim/acceptance/metered_disk.h"

#include <algorithm>

namespace mortar::sim {

MeteredDisk::MeteredDisk(Site& site, BrokerNode& broker, const DiskSpeed& speed,
                         std::string directory, std::uint64_t small_bytes)
    : site_(site),
      broker_(broker),
      speed_(speed),
      directory_(std::move(directory)),
      small_bytes_(small_bytes) {
    site.observe_disk(broker, [this](OperationPoint point, const DiskOperation& operation) {
        if (point == OperationPoint::BEFORE) before(operation);
    });
}

// A sync waits for the earlier writes to every file.
void MeteredDisk::before(const DiskOperation& operation) {
    const MonoTime now = broker_.node().world().now();
    busy_until_ = std::max(busy_until_, now);
    if (operation.op == DiskOp::WRITE) {
        busy_until_ = busy_until_ + milliseconds(static_cast<std::int64_t>(operation.bytes)) /
                                        speed_.sync_bytes_per_ms;
        if (operation.path.starts_with(directory_)) count(operation.path, operation.bytes);
    }
    broker_.node().disk().set_speed(
        {.sync = speed_.sync + (busy_until_ - now), .hiccup_factor = 1});
}

void MeteredDisk::count(std::string_view path, std::uint64_t bytes) {
    if (path.ends_with(".tmp")) path.remove_suffix(4);
    if (path.ends_with(".mqp") && bytes > small_bytes_) written_.window_file_bytes += bytes;
    if (path.ends_with(".mqs") && bytes > small_bytes_) written_.start_file_bytes += bytes;
    if (!path.ends_with(".seg")) return;
    const MonoTime now = broker_.node().world().now();
    recent_.emplace_back(now, written_.segment_bytes);
    written_.segment_bytes += bytes;
    while (recent_.front().first + PEAK_PERIOD < now)
        recent_.pop_front();
    written_.peak_segment_bytes =
        std::max(written_.peak_segment_bytes, written_.segment_bytes - recent_.front().second);
}

}  // namespace mortar::sim
