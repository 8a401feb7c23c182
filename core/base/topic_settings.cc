#include "core/base/topic_settings.h"

#include "core/base/assert.h"

namespace mortar {

void encode_settings(ByteWriter& writer, const TopicSettings& settings) {
    MORTAR_ASSERT(settings_bytes(settings) <= TOPIC_SETTINGS_BYTES_MAX);
    writer.u16(static_cast<std::uint16_t>(settings.size()));
    for (const auto& [name, value] : settings) {
        for (const std::string* text : {&name, &value}) {
            writer.u16(static_cast<std::uint16_t>(text->size()));
            writer.bytes(as_byte_span(*text));
        }
    }
}

std::size_t settings_bytes(const TopicSettings& settings) {
    std::size_t bytes = 2;
    for (const auto& [name, value] : settings)
        bytes += 4 + name.size() + value.size();
    return bytes;
}

TopicSettings decode_settings(ByteReader& reader) {
    TopicSettings settings;
    bool ascends = true;
    for (std::size_t left = reader.u16(); left > 0 && !reader.failed(); --left) {
        const std::string_view name = as_string_view(reader.bytes(reader.u16()));
        ascends = ascends && (settings.empty() || settings.rbegin()->first < name);
        settings.emplace(name, as_string_view(reader.bytes(reader.u16())));
    }
    if (!ascends || settings_bytes(settings) > TOPIC_SETTINGS_BYTES_MAX)
        (void)reader.bytes(reader.remaining() + 1);  // marks it failed
    return reader.failed() ? TopicSettings() : settings;
}

}  // namespace mortar
