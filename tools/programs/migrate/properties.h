// Reads a Kafka client's properties file, as written for Java or for librdkafka, and keeps what is needed to connect.
// Errors: INVALID_ARGUMENT. No message quotes a password.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace mortar::migrate {

using Properties = std::map<std::string, std::string>;

struct ClientProperties {
    Properties used;                   // by librdkafka's names
    std::vector<std::string> ignored;  // by name, or by line if that may be a part of a password
};

Result<ClientProperties> read_client_properties(const std::string& path);

}  // namespace mortar::migrate
