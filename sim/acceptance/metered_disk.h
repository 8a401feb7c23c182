// MeteredDisk gives a simulated disk one bandwidth for all files, and measures what is written to one directory.
#pragma once

#include <deque>
#include <string>
#include <utility>

#include "sim/drill/site.h"

namespace mortar::sim {

class MeteredDisk {
  public:
    static constexpr Duration PEAK_PERIOD = seconds(3);
    struct Written {
        std::uint64_t segment_bytes = 0;
        std::uint64_t peak_segment_bytes = 0;  // within PEAK_PERIOD
        // These two leave out the files of up to small_bytes.
        std::uint64_t window_file_bytes = 0;
        std::uint64_t start_file_bytes = 0;
    };

    // The site outlives it.
    MeteredDisk(Site& site, BrokerNode& broker, const DiskSpeed& speed, std::string directory,
                std::uint64_t small_bytes);
    ~MeteredDisk() { site_.observe_disk(broker_, nullptr); }
    MeteredDisk(const MeteredDisk&) = delete;
    MeteredDisk& operator=(const MeteredDisk&) = delete;

    const Written& written() const { return written_; }

  private:
    void before(const DiskOperation& operation);
    void count(std::string_view path, std::uint64_t bytes);

    Site& site_;
    BrokerNode& broker_;
    DiskSpeed speed_;
    std::string directory_;
    std::uint64_t small_bytes_;
    MonoTime busy_until_;
    Written written_;
    std::deque<std::pair<MonoTime, std::uint64_t>> recent_;  // segment_bytes before each write
};

}  // namespace mortar::sim
