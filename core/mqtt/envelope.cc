#include "core/mqtt/envelope.h"

#include "core/base/hash.h"
#include "core/base/json.h"
#include "core/base/utf8.h"

namespace mortar::mqtt {

void write_text_or_hex(JsonWriter& writer, const std::string& name, std::string_view bytes) {
    std::string_view rest = bytes;
    std::uint32_t code_point = 0;
    while (take_code_point(rest, code_point)) {
    }
    if (rest.empty()) {
        writer.key(name).string(bytes);
    } else {
        writer.key(name + "_hex").string(to_hex(as_byte_span(bytes)));
    }
}

std::string json_envelope(const client::Message& message) {
    std::string text;
    JsonWriter writer(text);
    writer.begin_object();
    write_text_or_hex(writer, "key", message.key);
    writer.key("timestamp_unix_ms").number(message.timestamp_unix_ms);
    writer.key("headers").begin_array();
    for (const wire::Header& header : message.headers) {
        writer.begin_object().key("name").string(header.name);
        write_text_or_hex(writer, "value", header.value);
        writer.end_object();
    }
    writer.end_array();
    write_text_or_hex(writer, "value", message.value);
    if (message.is_tombstone) writer.key("tombstone").boolean(true);
    writer.end_object();
    return text;
}

}  // namespace mortar::mqtt
