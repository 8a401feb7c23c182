#include "tools/programs/bench/versus/kafka_codec.h"

#include <algorithm>
#include <bit>

#include "core/base/hash.h"

namespace mortar::bench::versus::kafka {
namespace {

struct Api {
    std::uint16_t key;
    std::uint16_t version;
    const char* name;
};
constexpr Api PRODUCE{0, 7, "Produce"};
constexpr Api FETCH{1, 7, "Fetch"};
constexpr Api LIST_OFFSETS{2, 1, "ListOffsets"};
constexpr Api METADATA{3, 4, "Metadata"};
constexpr Api CREATE_TOPICS{19, 2, "CreateTopics"};
constexpr Api DELETE_TOPICS{20, 1, "DeleteTopics"};

constexpr std::uint16_t TOPIC_ALREADY_EXISTS = 36;
// The protocol's numbers are signed, and -1 means none, or all for acks.
constexpr std::uint16_t NONE_16 = UINT16_MAX;
constexpr std::uint32_t NONE_32 = UINT32_MAX;
constexpr std::uint64_t NONE_64 = UINT64_MAX;
constexpr std::uint64_t LATEST_TIMESTAMP = NONE_64;
constexpr std::uint64_t EARLIEST_TIMESTAMP = NONE_64 - 1;
constexpr std::uint8_t BATCH_MAGIC = 2;
constexpr std::uint32_t REQUEST_TIMEOUT_MS = 30'000;
constexpr std::uint32_t FETCH_WAIT_MS = 500;
constexpr std::uint32_t FETCH_BYTES_MAX = 50u << 20;
constexpr std::uint32_t FETCH_PARTITION_BYTES_MAX = 1u << 20;

// --- writing

void write_text(ByteWriter& writer, std::string_view text) {
    writer.u16(static_cast<std::uint16_t>(text.size()));
    writer.bytes(as_byte_span(text));
}

// Leaves room for a u32 that is known once the bytes after it are written.
std::size_t reserve_u32(ByteVector& out) {
    ByteWriter(out).u32(0);
    return out.size();
}

void fill_length(ByteVector& out, std::size_t from) {
    store_be(out.data() + from - sizeof(std::uint32_t),
             static_cast<std::uint32_t>(out.size() - from));
}

// Returns the argument for fill_length.
std::size_t begin_request(ByteVector& out, const Api& api) {
    const std::size_t from = reserve_u32(out);
    ByteWriter writer(out);
    writer.u16(api.key);
    writer.u16(api.version);
    writer.u32(0);                // correlation id
    write_text(writer, "bench");  // client id
    return from;
}

void write_only_topic(ByteWriter& writer, std::string_view topic) {
    writer.u32(1);
    write_text(writer, topic);
}

// Varints are in zigzag encoding, which doubles a number that is not negative.
void write_varint(ByteVector& out, std::size_t number) {
    for (number *= 2; number >= 0x80; number >>= 7)
        out.push_back(static_cast<std::byte>(number | 0x80));
    out.push_back(static_cast<std::byte>(number));
}

std::size_t varint_bytes(std::size_t number) {
    return (static_cast<std::size_t>(std::bit_width(2 * number | 1)) + 6) / 7;
}

void write_batch(ByteVector& out, std::span<const Message> messages, ByteSpan filler,
                 std::uint64_t unix_ms) {
    ByteWriter writer(out);
    writer.u64(0);  // base offset
    const std::size_t batch_from = reserve_u32(out);
    writer.u32(NONE_32);  // leader epoch
    writer.u8(BATCH_MAGIC);
    const std::size_t checked_from = reserve_u32(out);
    writer.u16(0);                                                // attributes
    writer.u32(static_cast<std::uint32_t>(messages.size() - 1));  // last offset delta
    writer.u64(unix_ms);                                          // first timestamp
    writer.u64(unix_ms);                                          // largest timestamp
    writer.u64(NONE_64);                                          // producer id
    writer.u16(NONE_16);                                          // producer epoch
    writer.u32(NONE_32);                                          // base sequence
    writer.u32(static_cast<std::uint32_t>(messages.size()));
    constexpr std::size_t ONE_BYTE_FIELDS = 4;
    for (std::size_t i = 0; i < messages.size(); ++i) {
        write_varint(
            out, ONE_BYTE_FIELDS + varint_bytes(i) + varint_bytes(filler.size()) + filler.size());
        out.push_back(std::byte{0});  // attributes
        write_varint(out, 0);         // timestamp delta
        write_varint(out, i);         // offset delta
        out.push_back(std::byte{1});  // key length -1
        write_varint(out, filler.size());
        append_value(out, filler, messages[i].stamp);
        write_varint(out, 0);  // headers
    }
    fill_length(out, batch_from);
    store_be(out.data() + checked_from - sizeof(std::uint32_t),
             crc32c(ByteSpan(out).subspan(checked_from)));
}

// --- reading

// It remembers the first error code, so that a decoder reads all fields and checks once.
class Response : public ByteReader {
  public:
    Response(ByteSpan bytes, const Api& api) : ByteReader(bytes), api_(api) { u32(); }

    std::string_view text() {
        const std::uint16_t size = u16();
        return size == NONE_16 ? std::string_view() : as_string_view(bytes(size));
    }
    // Of an array, or of bytes. One that cannot fit fails the reader, which bounds the caller's loop.
    std::size_t count() {
        const std::uint32_t number = u32();
        if (number == NONE_32) return 0;
        return number <= remaining() ? number : bytes(number).size();
    }
    // Skips an array, and returns its length.
    std::size_t skip_array(std::size_t item_bytes) {
        return bytes(count() * item_bytes).size() / item_bytes;
    }
    void error_code(std::uint16_t harmless = 0) {
        const std::uint16_t code = u16();
        if (code_ == 0 && code != harmless) code_ = code;
    }
    // Calls read_fields after the index and the error code of each partition.
    template <class ReadFields>
    void partitions(const ReadFields& read_fields) {
        for (std::size_t topics = count(); topics > 0; --topics) {
            text();
            for (std::size_t left = count(); left > 0; --left) {
                const auto partition = static_cast<std::uint16_t>(u32());
                error_code();
                read_fields(partition);
            }
        }
    }
    Result<void> finish(std::string_view reason = {}) const {
        if (!finished())
            return make_error(ErrorCode::MALFORMED_PAYLOAD,
                              std::string("Kafka's response to ") + api_.name);
        if (code_ == 0) return {};
        return make_error(ErrorCode::INTERNAL,
                          std::string(api_.name) + " got Kafka's error " +
                              std::to_string(static_cast<std::int16_t>(code_)) +
                              (reason.empty() ? "" : ": ") + std::string(reason));
    }

  private:
    Api api_;
    std::uint16_t code_ = 0;
};

// -1, the length of what is absent, reads as 0.
std::size_t read_varint(ByteReader& reader) {
    std::size_t number = 0;
    for (int shift = 0; shift < 64; shift += 7) {
        const std::size_t byte = reader.u8();
        number |= (byte & 0x7f) << shift;
        if (byte < 0x80) break;
    }
    return number / 2;
}

// False if a batch is damaged. The broker may cut off the last one at its size limit; the next Fetch gets it again.
bool read_batches(ByteSpan records, std::uint16_t partition, Fetched& into) {
    constexpr std::size_t TIME_AND_PRODUCER_BYTES = 30;
    for (ByteReader batches(records);;) {
        const std::uint64_t base_offset = batches.u64();
        ByteReader batch(batches.bytes(batches.u32()));
        if (batches.failed()) return true;
        batch.u32();  // leader epoch
        if (batch.u8() != BATCH_MAGIC) return false;
        const std::uint32_t checksum = batch.u32();
        if (checksum != crc32c(ByteReader(batch).rest())) return false;
        batch.u16();  // attributes
        into.advanced[partition] = base_offset + batch.u32() + 1;
        batch.bytes(TIME_AND_PRODUCER_BYTES);
        for (std::uint32_t left = batch.u32(); left > 0; --left) {
            ByteReader record(batch.bytes(read_varint(batch)));
            record.u8();                        // attributes
            read_varint(record);                // timestamp delta
            read_varint(record);                // offset delta
            record.bytes(read_varint(record));  // key
            into.values.push_back(record.bytes(read_varint(record)));
            if (record.failed()) return false;
        }
    }
}

}  // namespace

void encode_create_topic(ByteVector& out, std::string_view topic, std::uint16_t partitions,
                         std::uint16_t replicas) {
    const std::size_t from = begin_request(out, CREATE_TOPICS);
    ByteWriter writer(out);
    write_only_topic(writer, topic);
    writer.u32(partitions);
    writer.u16(replicas);
    writer.u32(0);  // assignments
    writer.u32(0);  // settings
    writer.u32(REQUEST_TIMEOUT_MS);
    writer.u8(0);  // validate only
    fill_length(out, from);
}

Result<void> decode_create_topic(ByteSpan response) {
    Response reader(response, CREATE_TOPICS);
    reader.u32();    // throttle time
    reader.count();  // one topic
    reader.text();
    reader.error_code(TOPIC_ALREADY_EXISTS);
    return reader.finish(reader.text());
}

void encode_delete_topic(ByteVector& out, std::string_view topic) {
    const std::size_t from = begin_request(out, DELETE_TOPICS);
    ByteWriter writer(out);
    write_only_topic(writer, topic);
    writer.u32(REQUEST_TIMEOUT_MS);
    fill_length(out, from);
}

Result<void> decode_delete_topic(ByteSpan response) {
    Response reader(response, DELETE_TOPICS);
    reader.u32();    // throttle time
    reader.count();  // one topic
    reader.text();
    reader.error_code();
    return reader.finish();
}

void encode_metadata(ByteVector& out, std::string_view topic) {
    const std::size_t from = begin_request(out, METADATA);
    ByteWriter writer(out);
    write_only_topic(writer, topic);
    writer.u8(0);  // create if absent
    fill_length(out, from);
}

Result<Metadata> decode_metadata(ByteSpan response) {
    Response reader(response, METADATA);
    Metadata metadata;
    reader.u32();  // throttle time
    for (std::size_t left = reader.count(); left > 0; --left) {
        const auto id = static_cast<std::int32_t>(reader.u32());
        const std::string host(reader.text());
        const bool is_ipv6 = host.find(':') != std::string::npos;
        metadata.addresses[id] =
            (is_ipv6 ? "[" + host + "]:" : host + ":") + std::to_string(reader.u32());
        reader.text();  // rack
    }
    reader.text();   // cluster id
    reader.u32();    // controller
    reader.count();  // one topic
    reader.error_code();
    reader.text();
    reader.u8();  // is internal
    metadata.partitions.resize(reader.count());
    for (std::size_t left = metadata.partitions.size(); left > 0; --left) {
        reader.error_code();
        const std::uint32_t index = reader.u32();
        if (index >= metadata.partitions.size())
            return make_error(ErrorCode::MALFORMED_PAYLOAD, "Kafka's partitions have a gap");
        Partition& partition = metadata.partitions[index];
        partition.leader_id = static_cast<std::int32_t>(reader.u32());
        partition.replica_count = reader.skip_array(sizeof(std::uint32_t));
        partition.in_sync_count = reader.skip_array(sizeof(std::uint32_t));
    }
    MORTAR_TRY(reader.finish());
    return metadata;
}

void encode_list_offsets(ByteVector& out, std::string_view topic, const Offsets& partitions,
                         bool wants_end) {
    const std::size_t from = begin_request(out, LIST_OFFSETS);
    ByteWriter writer(out);
    writer.u32(NONE_32);  // replica id
    write_only_topic(writer, topic);
    writer.u32(static_cast<std::uint32_t>(partitions.size()));
    for (const auto& entry : partitions) {
        writer.u32(entry.first);
        writer.u64(wants_end ? LATEST_TIMESTAMP : EARLIEST_TIMESTAMP);
    }
    fill_length(out, from);
}

Result<Offsets> decode_list_offsets(ByteSpan response) {
    Response reader(response, LIST_OFFSETS);
    Offsets offsets;
    reader.partitions([&](std::uint16_t partition) {
        reader.u64();  // timestamp
        offsets[partition] = reader.u64();
    });
    MORTAR_TRY(reader.finish());
    return offsets;
}

void encode_produce(ByteVector& out, std::string_view topic, std::span<const Message> messages,
                    ByteSpan filler, std::uint64_t unix_ms) {
    const std::size_t from = begin_request(out, PRODUCE);
    ByteWriter writer(out);
    writer.u16(NONE_16);  // transactional id
    writer.u16(NONE_16);  // acks
    writer.u32(REQUEST_TIMEOUT_MS);
    write_only_topic(writer, topic);
    const std::size_t partitions_from = reserve_u32(out);
    std::uint32_t partition_count = 0;
    for (; !messages.empty(); ++partition_count) {
        std::size_t count = 1;
        while (count < messages.size() && messages[count].partition == messages.front().partition)
            ++count;
        writer.u32(messages.front().partition);
        const std::size_t records_from = reserve_u32(out);
        write_batch(out, messages.first(count), filler, unix_ms);
        fill_length(out, records_from);
        messages = messages.subspan(count);
    }
    store_be(out.data() + partitions_from - sizeof partition_count, partition_count);
    fill_length(out, from);
}

Result<void> decode_produce(ByteSpan response) {
    Response reader(response, PRODUCE);
    // Base offset, append time and the log's start.
    reader.partitions([&](std::uint16_t) { reader.bytes(3 * sizeof(std::uint64_t)); });
    reader.u32();  // throttle time
    return reader.finish();
}

void encode_fetch(ByteVector& out, std::string_view topic, const FetchSession& session,
                  const Offsets& from) {
    const std::size_t request_from = begin_request(out, FETCH);
    ByteWriter writer(out);
    writer.u32(NONE_32);  // replica id
    writer.u32(FETCH_WAIT_MS);
    writer.u32(1);  // bytes to wait for
    writer.u32(FETCH_BYTES_MAX);
    writer.u8(0);  // isolation level
    writer.u32(session.id);
    writer.u32(session.request_count);
    write_only_topic(writer, topic);
    writer.u32(static_cast<std::uint32_t>(from.size()));
    for (const auto& [partition, offset] : from) {
        writer.u32(partition);
        writer.u64(offset);
        writer.u64(NONE_64);  // a follower's log start
        writer.u32(FETCH_PARTITION_BYTES_MAX);
    }
    writer.u32(0);  // topics to forget
    fill_length(out, request_from);
}

Result<Fetched> decode_fetch(ByteSpan response) {
    Response reader(response, FETCH);
    Fetched fetched;
    bool is_sound = true;
    reader.u32();  // throttle time
    reader.error_code();
    fetched.session_id = reader.u32();
    reader.partitions([&](std::uint16_t partition) {
        reader.bytes(3 *
                     sizeof(std::uint64_t));  // high watermark, last stable offset, the log's start
        reader.skip_array(2 * sizeof(std::uint64_t));  // aborted transactions
        if (!read_batches(reader.bytes(reader.count()), partition, fetched)) is_sound = false;
    });
    MORTAR_TRY(reader.finish());
    if (!is_sound)
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "Kafka sent a damaged record batch");
    return fetched;
}

}  // namespace mortar::bench::versus::kafka
