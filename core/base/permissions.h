// What a named token may do. A pattern is a whole name, or a prefix followed by '*'.
// A dead-letter topic is covered by the patterns that match its source topic, and by its own whole name.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"

namespace mortar {

// Every named token begins with it, so a node that does not know a token can tell whether the leader might.
inline constexpr std::string_view NAMED_TOKEN_PREFIX = "mqn_";
inline constexpr std::size_t TOKEN_NAME_BYTES_MAX = 64;
// Of one token, in all its lists together.
inline constexpr std::size_t TOKEN_PATTERN_COUNT_MAX = 32;

struct Permissions {
    using Patterns = std::vector<std::string>;
    Patterns publish = {};
    Patterns consume = {};
    Patterns administer = {};
    Patterns groups = {};  // empty: every group
    bool monitor = false;

    bool may_publish(std::string_view topic) const;
    bool may_consume(std::string_view topic) const;
    bool may_administer(std::string_view topic) const;
    bool may_see(std::string_view topic) const;
    // Whether it may consume or administer that group's topic, and has a pattern for the group.
    bool may_use_group(std::string_view group, std::string_view topic) const;
    bool may_see_group(std::string_view group, std::string_view topic) const {
        return monitor || may_use_group(group, topic);
    }
    bool covers_group(std::string_view group) const;
    // It manages tokens, backups and the storage format.
    bool is_administrator() const;
    bool may_monitor() const { return monitor || is_administrator(); }

    std::size_t pattern_count() const;
    std::size_t encoded_bytes() const;
    void encode(ByteWriter& writer) const;
    // Leaves the reader failed if the bytes are not permissions.
    static Permissions decode(ByteReader& reader);
    bool operator==(const Permissions&) const = default;
};

}  // namespace mortar
