// Keeps long topic ids away from clients that would misread them.
#pragma once

#include "core/base/result.h"
#include "core/wire/messages.h"

namespace mortar {

inline bool can_name(wire::TopicIds ids, TopicId topic_id) {
    return ids == wire::TopicIds::LONG || !is_long(topic_id);
}

// The error is the one that such a client expects when the ids are used up.
inline Result<void> check_can_name(wire::TopicIds ids, TopicId topic_id) {
    if (can_name(ids, topic_id)) return {};
    return make_error(ErrorCode::QUOTA_EXCEEDED,
                      "the 32767 pairs of 16-bit topic ids are used up, and this client cannot use "
                      "longer ones: upgrade the client");
}

}  // namespace mortar
