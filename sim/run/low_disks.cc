#include "sim/run/low_disks.h"

#include "io-sim/node.h"
#include "sim/base/broker_node.h"

namespace mortar::sim {

void schedule_low_disks(SimWorld& world, const Params& params, MonoTime faults_end) {
    // Between the watermark and the reserve of the metadata.
    constexpr std::uint64_t FREE_BYTES = std::uint64_t{128} << 20;
    const Duration length = milliseconds(static_cast<std::int64_t>(params["low_disk_ms"]));
    const Duration slack = faults_end - world.now() - length;
    if (length == Duration{} || slack < length) return;
    const MonoTime begin =
        world.now() + milliseconds(world.stream("run", "low_disks").between(0, slack.to_ms()));
    const std::size_t count = broker_count_of(params);
    for (std::size_t i = 0; i < count; ++i) {
        SimDisk& disk = world.find_node(broker_name(i, count))->disk();
        world.at(begin, [&disk] { disk.faults().capacity_bytes = disk.used_bytes() + FREE_BYTES; });
        world.at(begin + length,
                 [&disk] { disk.faults().capacity_bytes = DiskFaults{}.capacity_bytes; });
    }
}

}  // namespace mortar::sim
