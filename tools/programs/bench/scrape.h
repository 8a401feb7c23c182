// scrape: GET /metrics of a broker with many partitions: how long does it take, and what do producers feel of it?
// Shape:    one broker, topics of TOPIC_PARTITIONS partitions and a group on each. In each round one PUB after the other, once
//           while nobody asks and once while somebody asks again and again, in turns first. What it costs a PUB is the
//           difference of the slowest ones of a round, and counts as the median over the rounds: a disk that stops for a
//           while does so with and without scrapes.
// Bars:     no scrape longer than SCRAPE_MS_MAX; a PUB delayed by PUB_DELAY_US_MAX at most.
// Errors:   those of its parts; MALFORMED_PAYLOAD when a page lacks partitions.
// Source:   contract 5.
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t SCRAPE_MS_MAX = 200;
inline constexpr std::int64_t PUB_DELAY_US_MAX = 5'000;
inline constexpr std::size_t TOPIC_PARTITIONS = 1000;
inline constexpr std::size_t SCRAPED_TOPICS_MAX = 100;

struct ScrapeOptions {
    std::string broker_program;
    std::size_t topics = 10;
    std::size_t rounds = 10;
    Duration round = milliseconds(500);  // of each kind
};

Result<Report> scrape(Workspace& workspace, const ScrapeOptions& options);

}  // namespace mortar::bench
