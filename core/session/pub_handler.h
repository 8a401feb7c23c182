// Translates between the native PUB with its response, and the Publisher.
#pragma once

#include "core/produce/publish.h"
#include "core/wire/outbox.h"

namespace mortar {

void handle_pub(Publisher& publisher, const wire::Pub& pub, Reply reply,
                std::uint8_t version = wire::WIRE_VERSION_MAX);

}  // namespace mortar
