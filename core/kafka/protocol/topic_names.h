// A topic has the same name in both protocols, except for dots that a native name cannot have: a leading or trailing one, one next
// to another, and that of a final ".dlq". Each is a '~' in the native name. Kafka does not allow '~', so the mapping is one to one.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace mortar::kafka {

// Nothing if Kafka does not allow the name.
std::optional<std::string> native_topic_name(std::string_view name);
// Nothing for a topic that Kafka clients cannot name, such as a dead-letter topic.
std::optional<std::string> kafka_topic_name(std::string_view native);

}  // namespace mortar::kafka
