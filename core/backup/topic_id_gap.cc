#include "core/backup/topic_id_gap.h"

#include <algorithm>

namespace mortar::backup {
namespace {

constexpr std::uint32_t GAP_TOPIC_COUNT = 2048;

std::uint32_t gap_size(Env& env, const Catalog& catalog, bool is_single_node) {
    std::uint32_t count = GAP_TOPIC_COUNT;
    // A node that need not agree with others also avoids the ids of an earlier restore of this archive, most likely.
    if (is_single_node)
        count += static_cast<std::uint32_t>(env.rng.stream("restore.gap").below(GAP_TOPIC_COUNT));
    if (is_long(catalog.next_topic_id())) return count;
    // Older clients and storage formats have only the short ids.
    return std::min(count, (SHORT_PAIR_COUNT - pair_of(catalog.next_topic_id())) / 2);
}

}  // namespace

// Creating and deleting topics gives a state that every release can read. It also skips the mutation ids that identify
// topics to Kafka clients.
std::uint32_t skip_topic_ids(Fiber& fiber, Env& env, Catalog& catalog, bool is_single_node) {
    TopicCreated created{"skipped", 1};
    for (int i = 0; catalog.find_topic(created.name) != nullptr; ++i)
        created.name = "skipped" + std::to_string(i);
    const LeaderEpoch leader_epoch = std::max(catalog.last_leader_epoch(), LeaderEpoch(1));
    const std::uint32_t wanted = gap_size(env, catalog, is_single_node);
    std::uint32_t count = 0;
    for (; count < wanted && catalog.validate(created).ok(); ++count) {
        const TopicDeleted deleted{catalog.next_topic_id()};
        catalog.apply({catalog.last_mutation().next(), leader_epoch, 0, created});
        catalog.apply({catalog.last_mutation().next(), leader_epoch, 0, deleted});
        env.scheduler.yield_if_due(fiber);
    }
    return count;
}

}  // namespace mortar::backup
