// A run-length encoder for each of Kafka's compression formats.
#define ZLIB_CONST
#include <zlib.h>

#include <algorithm>

#include "sim/image/kafka_codecs.h"

namespace mortar::sim::kafka_wire {
namespace {

constexpr std::size_t RUN_BYTES_MIN = 32;
constexpr std::size_t PIECE_BYTES_MAX = 32u << 10;  // fits into a block of every format

struct Piece {
    ByteSpan bytes;
    bool is_run = false;
};

std::vector<Piece> split_at_runs(ByteSpan plain) {
    std::vector<Piece> pieces;
    while (!plain.empty()) {
        const ByteSpan window = plain.first(std::min(plain.size(), PIECE_BYTES_MAX));
        std::size_t begin = 0;
        std::size_t end = 0;
        while (begin < window.size() && end - begin < RUN_BYTES_MIN) {
            begin = end;
            while (end < window.size() && window[end] == window[begin])
                ++end;
        }
        if (begin > 0) pieces.push_back({window.first(begin)});
        if (end > begin) pieces.push_back({window.subspan(begin, end - begin), true});
        plain = plain.subspan(end);
    }
    return pieces;
}

void write_little_endian(ByteWriter& writer, std::uint64_t value, int size_bytes) {
    for (; size_bytes > 0; --size_bytes, value >>= 8)
        writer.u8(static_cast<std::uint8_t>(value));
}

// One final block with the fixed Huffman codes of RFC 1951.
class DeflateBlock {
  public:
    explicit DeflateBlock(ByteWriter& writer) : writer_(writer) { put(0b110, 3); }

    void add(const Piece& piece) {
        ByteSpan rest = piece.bytes;
        if (piece.is_run) {
            put_literal(rest.front());
            // Each length is followed by the five zeros of distance 1.
            for (rest = rest.subspan(1); rest.size() >= 258; rest = rest.subspan(258))
                put(0b11000101'00000, 13);
            for (; rest.size() >= 10; rest = rest.subspan(10))
                put(0b0001000'00000, 12);
        }
        for (const std::byte each : rest)
            put_literal(each);
    }

    // The end code, and padding for the last byte.
    void finish() { put(0, 7 + 7); }

  private:
    void put_literal(std::byte literal) {
        const auto value = std::to_integer<unsigned>(literal);
        if (value < 144) return put(0x30 + value, 8);
        put(0x100 + value, 9);
    }

    void put(unsigned code, int width) {
        while (width-- > 0) {
            pending_ |= (code >> width & 1) << pending_count_;
            if (++pending_count_ < 8) continue;
            writer_.u8(static_cast<std::uint8_t>(pending_));
            pending_ = pending_count_ = 0;
        }
    }

    ByteWriter& writer_;
    unsigned pending_ = 0;
    unsigned pending_count_ = 0;
};

void write_gzip(ByteWriter& writer, ByteSpan plain) {
    writer.u32(0x1f8b'08'00);  // magic, deflate, no flags
    write_little_endian(writer, 0, 6);
    DeflateBlock block(writer);
    for (const Piece& piece : split_at_runs(plain))
        block.add(piece);
    block.finish();
    write_little_endian(writer,
                        crc32_z(0, reinterpret_cast<const Bytef*>(plain.data()), plain.size()), 4);
    write_little_endian(writer, plain.size(), 4);
}

void write_snappy(ByteWriter& writer, ByteSpan plain) {
    constexpr std::uint8_t LITERAL_TAG = 61 << 2;  // with a length of two bytes
    constexpr std::size_t COPY_TAG = 2;
    constexpr std::size_t COPY_BYTES_MAX = 64;
    std::size_t size = plain.size();
    for (; size >= 0x80; size >>= 7)
        writer.u8(static_cast<std::uint8_t>(size | 0x80));
    writer.u8(static_cast<std::uint8_t>(size));
    for (const auto& [bytes, is_run] : split_at_runs(plain)) {
        const ByteSpan literal = is_run ? bytes.first(1) : bytes;
        writer.u8(LITERAL_TAG);
        write_little_endian(writer, literal.size() - 1, 2);
        writer.bytes(literal);
        for (std::size_t at = literal.size(); at < bytes.size(); at += COPY_BYTES_MAX) {
            const std::size_t length = std::min(bytes.size() - at, COPY_BYTES_MAX);
            writer.u8(static_cast<std::uint8_t>((length - 1) << 2 | COPY_TAG));
            write_little_endian(writer, 1, 2);  // the distance
        }
    }
}

// One literal, a match, and the five literals that must end a block.
ByteVector lz4_block_of(ByteSpan run) {
    constexpr std::size_t MATCH_BYTES_IN_TOKEN = 19;
    ByteVector block;
    ByteWriter writer(block);
    writer.u8(0x1f);
    writer.bytes(run.first(1));
    write_little_endian(writer, 1, 2);  // the distance
    std::size_t rest = run.size() - 1 - MATCH_BYTES_IN_TOKEN - 5;
    for (; rest >= UINT8_MAX; rest -= UINT8_MAX)
        writer.u8(UINT8_MAX);
    writer.u8(static_cast<std::uint8_t>(rest));
    writer.u8(0x50);
    writer.bytes(run.first(5));
    return block;
}

void write_lz4(ByteWriter& writer, ByteSpan plain) {
    constexpr std::size_t UNCOMPRESSED_BIT = 1u << 31;
    writer.u32(0x04224d18);
    writer.u16(0x6040);  // independent blocks of at most 64 KiB
    writer.u8(0x82);     // the checksum of that
    for (const auto& [bytes, is_run] : split_at_runs(plain)) {
        const ByteVector block = is_run ? lz4_block_of(bytes) : ByteVector();
        write_little_endian(writer, is_run ? block.size() : bytes.size() | UNCOMPRESSED_BIT, 4);
        writer.bytes(is_run ? ByteSpan(block) : bytes);
    }
    writer.u32(0);
}

void write_zstd(ByteWriter& writer, ByteSpan plain) {
    constexpr std::size_t LAST_BLOCK = 1;
    constexpr std::size_t RUN_BLOCK = 2;
    writer.u32(0x28b52ffd);
    writer.u16(5 << 3);  // no content size, and a window of 32 KiB
    for (const auto& [bytes, is_run] : split_at_runs(plain)) {
        write_little_endian(writer, bytes.size() << 3 | (is_run ? RUN_BLOCK : 0), 3);
        writer.bytes(is_run ? bytes.first(1) : bytes);
    }
    write_little_endian(writer, LAST_BLOCK, 3);
}

}  // namespace

ByteVector compress(Codec codec, ByteSpan plain) {
    ByteVector output;
    ByteWriter writer(output);
    if (codec == Codec::NONE) writer.bytes(plain);
    if (codec == Codec::GZIP) write_gzip(writer, plain);
    if (codec == Codec::SNAPPY) write_snappy(writer, plain);
    if (codec == Codec::LZ4) write_lz4(writer, plain);
    if (codec == Codec::ZSTD) write_zstd(writer, plain);
    return output;
}

}  // namespace mortar::sim::kafka_wire
