// mqtt_codec: what it costs the processor to encode a PUBLISH of MQTT_PACKET_BYTES, and to decode it.
// Shape:    rounds of many packets, in time that this thread spent on its processor: others on the machine hardly matter. The
//           median round counts.
// Bars:     MQTT_PACKET_NS_MAX for each of the two.
// Source:   contract 9.
#pragma once

#include "tools/programs/bench/report.h"

namespace mortar::bench {

inline constexpr std::size_t MQTT_PACKET_BYTES = 64;
inline constexpr std::uint64_t MQTT_PACKET_NS_MAX = 60;

Report mqtt_codec();

}  // namespace mortar::bench
