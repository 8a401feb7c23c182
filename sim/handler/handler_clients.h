// handler_clients: one producer that publishes each message exactly once, the workers, and the user's check at the end.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "sim/handler/handler_scenario.h"
#include "sim/handler/messages.h"

namespace mortar::sim {

// The options and the messages must outlive the result.
std::unique_ptr<Clients> make_handler_clients(const HandlerOptions& options,
                                              const std::vector<HandlerMessage>& messages,
                                              std::string state_directory, RunState& state);

}  // namespace mortar::sim
