// generator: one single-threaded load for running clusters of MortarMQ, NATS JetStream and Apache Kafka, so that the client's
//            cost cancels out of a comparison. tools/compare starts the clusters and runs it.
// Shape:    the topic is created if it is absent, and stays. Nothing is left out as a warm-up: that is an earlier run on the same
//           topic, so the caller can read the brokers' counters in between. The rate counts what was acknowledged or delivered
//           until the time was over or the count was reached; latencies count every message, from when it was meant to leave.
// Errors:   those of Driver; TIMED_OUT when nothing is acknowledged or delivered for 30 s.
#pragma once

#include <string>

#include "tools/programs/bench/report.h"

namespace mortar::bench::versus {

struct Options {
    std::string protocol = "mortarmq";  // or nats, kafka
    // publish; consume, which reads `count` messages from the start; latency, which does both at once; or drop, for the topic.
    std::string action = "publish";
    std::vector<std::string> addresses;
    std::string topic;
    std::uint16_t partitions = 1;
    std::size_t connections = 1;
    std::size_t outstanding = 1;
    std::size_t value_bytes = 1024;
    // Messages that a producer sends to one partition before it turns to the next.
    std::size_t run_length = 1;
    std::uint64_t per_second = 0;  // 0 = closed loop
    Duration duration;
    std::uint64_t count = 0;  // 0 = until the time is over
};

// Why the options do not go together, or empty.
std::string conflict_in(const Options& options);
Result<Report> generate(const Options& options);

}  // namespace mortar::bench::versus
