// durable_logs: the records that a loss of power would certainly leave, on each broker, read once for all checkers.
// Shape:     a log is read on from where the last question left it. What may have changed in another way than by growing is in
//            doubt, and the next question reads those segments again that are not as they were.
// Owns:      its readers. The images outlive it.
// Source:    design 6 (checker 1).
#pragma once

#include <map>
#include <vector>

#include "core/base/ids.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {

class DurableLogs {
  public:
    explicit DurableLogs(const std::vector<Image>& images) : images_(images) {}

    // FROM_START also finds what was repaired in place. That takes long, and is seldom needed.
    enum class Read : std::uint8_t { ON, FROM_START };
    // nullptr when it is not there. Lives until the next call.
    const SeenRecord* find(std::size_t broker, PartitionKey key, Sequence sequence, Read read);

    void doubt(std::size_t broker, PartitionKey key);
    void doubt_all();

  private:
    struct Copy {
        LogFollower log;
        bool is_in_doubt = false;
    };

    const std::vector<Image>& images_;  // by broker
    std::map<std::pair<PartitionKey, std::size_t>, Copy> copies_;
};

}  // namespace mortar::sim
