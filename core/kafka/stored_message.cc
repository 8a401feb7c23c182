#include "core/kafka/stored_message.h"

#include "core/base/hash.h"
#include "core/read/original_value.h"

namespace mortar::kafka {
namespace {

Status check_message_size(const Message& message) {
    const auto too_large = [](const char* what, std::size_t bytes, std::size_t bytes_max) {
        return Status{
            Code::MESSAGE_TOO_LARGE,
            what + std::to_string(bytes) + " bytes, and the limit is " + std::to_string(bytes_max)};
    };
    const std::size_t key_bytes = message.key.value_or(ByteSpan()).size();
    const std::size_t bytes =
        key_bytes + message.value.value_or(ByteSpan()).size() + message.headers.size();
    if (key_bytes > KEY_BYTES_MAX) return too_large("a key has ", key_bytes, KEY_BYTES_MAX);
    if (message.headers.size() > HEADERS_BYTES_MAX)
        return too_large("a record's headers take ", message.headers.size(), HEADERS_BYTES_MAX);
    if (bytes > MESSAGE_BYTES_MAX) return too_large("a record has ", bytes, MESSAGE_BYTES_MAX);
    return {};
}

void to_kafka_headers(ByteSpan native, ByteVector& encoded) {
    std::vector<Header> headers;
    for (ByteReader reader(native); reader.remaining() > 0;) {
        const std::string_view name = as_string_view(reader.bytes(reader.u8()));
        headers.push_back({name, reader.bytes(reader.u16())});
    }
    encode_headers(encoded, headers);
}

}  // namespace

bool to_native_headers(ByteSpan encoded, ByteVector& native) {
    bool is_exact = true;
    ByteWriter writer(native);
    for (const Header& header : decode_headers(encoded)) {
        const ByteSpan value = header.value.value_or(ByteSpan());
        const std::size_t at = native.size();
        writer.u8(static_cast<std::uint8_t>(header.name.size()));
        writer.bytes(as_byte_span(header.name));
        writer.u16(static_cast<std::uint16_t>(value.size()));
        writer.bytes(value);
        const bool fits = header.name.size() <= UINT8_MAX && value.size() <= UINT16_MAX &&
                          native.size() <= wire::MAX_HEADERS_LEN &&
                          wire::check_headers(ByteSpan(native).subspan(at), 0).ok();
        if (!fits) native.resize(at);
        is_exact = is_exact && fits && header.value.has_value();
    }
    return is_exact;
}

ByteVector shortened_key(ByteSpan long_key) {
    const Sha256Digest digest = sha256(long_key);
    ByteVector shortened;
    ByteWriter(shortened).bytes(long_key.first(RECORD_KEY_BYTES_MAX - digest.size()));
    ByteWriter(shortened).bytes(digest);
    return shortened;
}

Status StoredBatch::build(PartitionKey key, const ParsedBatch& parsed) {
    messages_.reserve(parsed.messages.size());
    for (const Message& message : parsed.messages) {
        if (Status fits = check_message_size(message); !fits.ok()) return fits;
        BatchMessage& stored = messages_.emplace_back();
        stored.key = message.key.value_or(ByteSpan());
        stored.value = message.value.value_or(ByteSpan());
        stored.mark.has_null_value = !message.value;
        stored.mark.has_empty_key = message.key && message.key->empty();
        stored.mark.event_unix_ms = message.timestamp_unix_ms;
        stored.mark.has_append_time = message.has_append_time;
        if (!message.headers.empty() || stored.key.size() > RECORD_KEY_BYTES_MAX)
            add_extensions(message, stored);
    }
    request_ = {key, {}, messages_};
    if (parsed.producer_id >= 0) {
        // No id that this broker assigns is 0, which would mean none.
        request_.origin = {
            ProducerId(parsed.producer_id == 0 ? std::uint64_t{1} << 63
                                               : static_cast<std::uint64_t>(parsed.producer_id)),
            static_cast<std::uint16_t>(parsed.producer_epoch),
            static_cast<std::uint32_t>(parsed.first_sequence)};
    }
    if (request_.stored_bytes() <= STORED_BATCH_BYTES_MAX) return {};
    return {Code::MESSAGE_TOO_LARGE, "the batch would take more than 32 MiB in the log"};
}

void StoredBatch::add_extensions(const Message& message, BatchMessage& stored) {
    ByteVector& extensions = buffers_.emplace_back();
    if (!message.headers.empty()) {
        ByteVector native;
        if (!to_native_headers(message.headers, native))
            append_extension(extensions, Extension::KAFKA_HEADERS, message.headers);
        if (!native.empty()) append_extension(extensions, Extension::HEADERS, native);
    }
    if (stored.key.size() > RECORD_KEY_BYTES_MAX) {
        append_extension(extensions, Extension::LONG_KEY, stored.key);
        stored.key = buffers_.emplace_back(shortened_key(stored.key));
    }
    stored.extensions = extensions;
}

Message message_of(Record record, ByteVector& buffer) {
    take_out_of_envelope(record);
    Message message{static_cast<std::int64_t>(record.timestamp_unix_ms), std::nullopt,
                    record.value};
    if (!record.key.empty()) message.key = record.key;
    if (record.extensions.empty()) return message;
    if (const std::optional<KafkaFields> fields = kafka_fields_of(record)) {
        message.timestamp_unix_ms = fields->timestamp_unix_ms;
        message.has_append_time = fields->has_append_time;
        if (fields->has_empty_key) message.key = ByteSpan();
        if (fields->has_null_value) message.value.reset();
        if (!fields->long_key.empty()) message.key = fields->long_key;
        message.headers = fields->headers;
        if (!message.headers.empty()) return message;
    }
    if (const NullableBytes native = find_extension(record, Extension::HEADERS)) {
        buffer.clear();
        to_kafka_headers(*native, buffer);
        message.headers = buffer;
    }
    return message;
}

}  // namespace mortar::kafka
