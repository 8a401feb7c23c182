// Asks the DNS servers of resolv.conf directly, past the other sources of nsswitch.conf.
#pragma once

#include <string>

namespace mortar {

// True only if they respond that the name has no IPv4 address. Blocks for about a second for each server that is silent.
bool name_server_denies(const std::string& host);

}  // namespace mortar
