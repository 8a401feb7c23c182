// ProducerTrail remembers where a connection's idempotent producer has got to in each partition. A producer does not notice that its
// topic was deleted and created again, and goes on counting. The new partition may start at that number, and at no later one, which
// could overtake a refused batch.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "core/partition/batch_window.h"

namespace mortar::kafka {

class ProducerTrail {
  public:
    struct Place {
        MutationId topic_created_by;
        BatchOrigin next;  // after the last batch that was acknowledged

        bool is_resumed_by(const BatchOrigin& origin, MutationId created_by) const {
            return created_by != topic_created_by && origin == next;
        }
    };

    // A commit updates it, and may outlast the connection.
    std::shared_ptr<Place> place_in(const std::string& topic, PartitionIndex partition) {
        if (places_.size() > PLACE_COUNT_MAX) places_.clear();
        std::shared_ptr<Place>& place = places_[{partition, std::hash<std::string>()(topic)}];
        if (place == nullptr) place = std::make_shared<Place>();
        return place;
    }

  private:
    static constexpr std::size_t PLACE_COUNT_MAX = 1024;

    // By the hash of the name: copies of a long one would exceed the memory of a connection.
    std::map<std::pair<PartitionIndex, std::size_t>, std::shared_ptr<Place>> places_;
};

}  // namespace mortar::kafka
