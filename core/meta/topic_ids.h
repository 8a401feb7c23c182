// The order in which topics get their ids. Each takes a pair: an odd id, and the next one for its dead letters.
#pragma once

#include "core/base/ids.h"

namespace mortar {

inline constexpr std::uint32_t SHORT_PAIR_COUNT = 32'767;
inline constexpr std::uint32_t LIFETIME_PAIR_COUNT_MAX = 2'000'000'000;

// Of the pair with this index. 65535 and 65536 are skipped, because the first belongs to the ledger.
constexpr TopicId source_of_pair(std::uint32_t pair) {
    return TopicId(2 * pair + (pair < SHORT_PAIR_COUNT ? 1 : 3));
}

// The lowest id above `after` that a topic can have.
constexpr TopicId topic_id_after(TopicId after) {
    const TopicId first_long = source_of_pair(SHORT_PAIR_COUNT);
    return after.value >= 2 * SHORT_PAIR_COUNT && after < first_long ? first_long : after.next();
}

constexpr bool is_assignable(TopicId topic_id) {
    return topic_id.value > 0 && topic_id_after(TopicId(topic_id.value - 1)) == topic_id;
}

// Of an assignable id.
constexpr std::uint32_t pair_of(TopicId topic_id) {
    return (topic_id.value - (is_long(topic_id) ? 3 : 1)) / 2;
}

// How many pairs remain, from this one on, among the short ids or among the long ones.
constexpr std::uint32_t like_pairs_left(std::uint32_t pair) {
    return (pair < SHORT_PAIR_COUNT ? SHORT_PAIR_COUNT : LIFETIME_PAIR_COUNT_MAX) - pair;
}

}  // namespace mortar
