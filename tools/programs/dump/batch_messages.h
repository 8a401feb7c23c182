// Takes a stored batch apart, one message at a time.
#pragma once

#include <functional>

#include "core/log/record.h"

namespace mortar::dump {

// The message is a plain record as native consumers see it, and is valid during the call.
using OnMessage = std::function<void(const Record& message)>;
// A gap has none. After an error, the messages before the malformed one have been reported.
Result<void> for_each_message(const Record& batch, const OnMessage& on_message);

}  // namespace mortar::dump
