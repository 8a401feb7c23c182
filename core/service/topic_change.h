// What a protocol gives TopicAdmin, and what it gets back. Topics have their native names.
#pragma once

#include <optional>
#include <string>

#include "core/base/ids.h"

namespace mortar {

struct TopicCreation {
    std::string name;
    std::uint32_t partition_count = 0;  // 0: the default
};

// The fields of a RetentionPolicy that are to be set.
struct RetentionChange {
    std::optional<std::uint64_t> max_age_ms = {};
    std::optional<std::uint64_t> max_bytes = {};
    std::optional<bool> when_settled = {};
    std::optional<bool> drops_unsettled = {};

    bool is_empty() const { return !max_age_ms && !max_bytes && !when_settled && !drops_unsettled; }
};

struct TopicAlteration {
    TopicId topic_id;
    RetentionChange retention = {};
};

struct TopicGrowth {
    TopicId topic_id;
    std::uint16_t partition_count = 0;  // the new total
    bool scales_size_limit = false;     // see PartitionsAdded
};

struct TopicDeletion {
    std::string name;
    TopicId topic_id = {};  // 0: whichever has that name
};

struct TopicReceipt {
    TopicId topic_id = {};
    std::uint16_t partition_count = 0;
    MutationId created_by = {};
    bool is_new = false;  // this request created it
};

}  // namespace mortar
