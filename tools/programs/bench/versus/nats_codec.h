// nats_codec: the frames of the NATS client protocol that JetStream's publishers and pull consumers use.
// Shape:    a decoded frame borrows its input.
// Errors:   MALFORMED_PAYLOAD; INTERNAL with the server's text for -ERR.
// Source:   "Client Protocol" in the NATS documentation.
#pragma once

#include <string_view>

#include "core/base/result.h"
#include "tools/programs/bench/versus/message.h"

namespace mortar::bench::versus::nats {

struct Frame {
    enum class Kind : std::uint8_t { INCOMPLETE, INFO, PING, MSG, OTHER };
    Kind kind = Kind::INCOMPLETE;
    std::size_t size = 0;  // on the wire
    std::string_view subject = {};
    std::string_view reply_to = {};
    std::string_view status = {};   // of a MSG that the server made, such as "503"
    std::string_view payload = {};  // the JSON of an INFO, too
};

// The first frame of input.
Result<Frame> decode(std::string_view input);

// Also subscribes to the subjects that begin with inbox and a dot.
void encode_connect(ByteVector& out, std::string_view inbox);
void encode_pong(ByteVector& out);
// reply_to may be empty.
void encode_pub(ByteVector& out, std::string_view subject, std::string_view reply_to,
                std::string_view payload);
void encode_pub(ByteVector& out, std::string_view subject, std::string_view reply_to,
                ByteSpan filler, const Stamp& stamp);

}  // namespace mortar::bench::versus::nats
