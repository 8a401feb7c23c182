#include "sim/base/personality.h"

namespace mortar::sim {

namespace {

DiskSpeed disk_of_kind(std::uint64_t kind, const DiskSpeed& drawn) {
    switch (kind) {
        case 1:
            return DiskSpeed::nvme();
        case 2:
            return DiskSpeed::sata_flash();
        case 3:
            return DiskSpeed::cloud_volume();
        case 4:
            return DiskSpeed::spinning();
        default:
            return drawn;
    }
}

}  // namespace

DiskSpeed disk_speed(const Params& params, Rng& rng) {
    DiskSpeed speed = disk_of_kind(params["disk"], DiskSpeed::draw(rng));
    if (params["even"] != 0) speed.hiccup_factor = 1;
    return speed;
}

NetSpeed net_speed(const Params& params) {
    NetSpeed speed;
    speed.latency_max = microseconds(static_cast<std::int64_t>(params["latency_us_max"]));
    speed.latency_min = speed.latency_max / 10;
    speed.bytes_per_ms = static_cast<std::int64_t>(params["bytes_per_ms"]);
    speed.delay_one_in = params["retransmit_one_in"];
    if (params["even"] != 0) {
        speed.delay_max = {};
        speed.split_one_in = 0;
        speed.short_read_one_in = 0;
    }
    return speed;
}

}  // namespace mortar::sim
