// consume_speed: the bar on the speed of consuming, against that of publishing, on three brokers of our own on loopback.
// Shape:    rounds of PUBs (1x256, one partition), which one member with a credit of 256 then consumes; after these, rounds in
//           which CROWD_MEMBERS members consume as many messages from CROWD_PARTITIONS partitions: filling those keeps the
//           disk busy for a while, which would slow down the PUBs. A message is consumed when its ACK was answered with OK.
//           Figures are medians over the rounds: of the ratios to the PUBs of the same round, and for the crowd of its rates
//           over the median rate of those PUBs.
// Bars:     both at least CONSUME_OVER_PUBLISH_PERCENT_MIN of the rate of PUBs.
// Errors:   those of its parts; TIMED_OUT when messages do not come.
// Source:   issue 4 (Speed).
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t CONSUME_OVER_PUBLISH_PERCENT_MIN = 150;
inline constexpr std::size_t CONSUME_CREDIT = 256;
inline constexpr std::size_t CROWD_MEMBERS = 10;
inline constexpr std::uint16_t CROWD_PARTITIONS = 20;

struct ConsumeSpeedOptions {
    std::string broker_program;
    std::size_t value_bytes = 1024;
    std::size_t rounds = 10;
    Duration round = milliseconds(500);  // of PUBs
};

Result<Report> consume_speed(Workspace& workspace, const ConsumeSpeedOptions& options);

}  // namespace mortar::bench
