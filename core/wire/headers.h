// A message's headers: an ordered list of names and values, in which a name may repeat.
// Encoded, each is `name_len u8, name, value_len u16, value`. A name is 1 to 255 bytes of UTF-8 without control characters.
// Errors: INVALID_HEADERS, whose detail names the header and the cause.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/wire/messages.h"

namespace mortar::wire {

struct Header {
    std::string name;
    std::string value;
    bool operator==(const Header&) const = default;
};

// Begins the headers of a PUB that is a tombstone. A broker without tombstones would ignore a flag and store an empty value, but
// it refuses this as a header without a name.
inline constexpr std::string_view TOMBSTONE_MARK{"\0\0\11tombstone", 12};

// value_bytes: of the message, since its value and headers share MAX_VALUE_LEN.
Result<void> check_headers(ByteSpan encoded, std::size_t value_bytes);
Result<ByteVector> encode_headers(std::span<const Header> headers, std::size_t value_bytes);
Result<std::vector<Header>> decode_headers(ByteSpan encoded);

}  // namespace mortar::wire
