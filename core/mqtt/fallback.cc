#include "core/mqtt/fallback.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/mqtt/bridge_config.h"
#include "core/mqtt/envelope.h"

namespace mortar::mqtt {

FallbackMessage::FallbackMessage(std::string_view reason, std::string_view mqtt_topic,
                                 std::string_view payload)
    : reason_(reason),
      mqtt_topic_(mqtt_topic),
      payload_(payload),
      sha256_(to_hex(sha256(as_byte_span(payload)))) {}

std::size_t FallbackMessage::part_count() const {
    return std::max<std::size_t>(1,
                                 (payload_.size() + FALLBACK_PART_BYTES - 1) / FALLBACK_PART_BYTES);
}

client::Outgoing FallbackMessage::record(std::size_t part) const {
    client::Outgoing record{fill_key("{topic}", mqtt_topic_)};
    JsonWriter writer(record.value);
    writer.begin_object().key("reason").string(reason_);
    write_text_or_hex(writer, "mqtt_topic", mqtt_topic_);
    writer.key("bytes").number(payload_.size()).key("sha256").string(sha256_);
    writer.key("part").number(part + 1).key("parts").number(part_count());
    if (part_count() == 1) {
        write_text_or_hex(writer, "value", payload_);
    } else {
        const std::string_view bytes =
            std::string_view(payload_).substr(part * FALLBACK_PART_BYTES, FALLBACK_PART_BYTES);
        writer.key("value_hex").string(to_hex(as_byte_span(bytes)));
    }
    writer.end_object();
    return record;
}

}  // namespace mortar::mqtt
