// Conversions between the public types of io-real/client.h and those of core/client.
#pragma once

#include "core/client/queries.h"
#include "io-real/client.h"

namespace mortarmq::detail {

Error to_public(const mortar::Error& error);
Message to_public(mortar::client::Message&& from);
// Negative times are 0, and very long ones saturate.
mortar::Duration to_duration(std::chrono::milliseconds time);
std::vector<mortar::wire::Header> to_core(std::vector<MessageHeader> headers);
mortar::Result<mortar::client::StartPoint> to_core(StartPosition start,
                                                   std::optional<std::uint16_t> partition);

// For a call that found its client closed and did nothing.
mortar::Error closed_error();

}  // namespace mortarmq::detail
