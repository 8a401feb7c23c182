// Decompresses what any Kafka client sends, with the codecs' own libraries.
#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <array>
#include <memory>

#include "sim/image/kafka_codecs.h"

namespace mortar::sim::kafka_wire {
namespace {

// Each of these takes any number of frames, and returns the size of the output. Nothing if the input is invalid or does not fit.
using OutputSize = std::optional<std::size_t>;

OutputSize read_gzip(ByteSpan input, MutableByteSpan output) {
    constexpr int GZIP_FRAMING = 16;
    z_stream stream{};
    if (inflateInit2(&stream, MAX_WBITS + GZIP_FRAMING) != Z_OK) return std::nullopt;
    const std::unique_ptr<z_stream, decltype(&inflateEnd)> owner(&stream, inflateEnd);
    stream.next_in = reinterpret_cast<const Bytef*>(input.data());
    stream.avail_in = static_cast<uInt>(input.size());
    stream.next_out = reinterpret_cast<Bytef*>(output.data());
    stream.avail_out = static_cast<uInt>(output.size());
    while (stream.avail_in > 0) {
        if (inflate(&stream, Z_FINISH) != Z_STREAM_END || inflateReset(&stream) != Z_OK)
            return std::nullopt;
    }
    return output.size() - stream.avail_out;
}

// Java's clients send blocks with their lengths after a header, and the others one bare block.
OutputSize read_snappy(ByteSpan input, MutableByteSpan output) {
    constexpr std::size_t JAVA_HEADER_BYTES = 16;
    const bool is_framed = as_string_view(input).starts_with("\x82SNAPPY");
    ByteReader reader(input);
    if (is_framed) (void)reader.bytes(JAVA_HEADER_BYTES);
    std::size_t size = 0;
    while (!reader.finished()) {
        const std::string_view block =
            as_string_view(reader.bytes(is_framed ? reader.u32() : input.size()));
        std::size_t written = output.size() - size;
        if (snappy_uncompress(block.data(), block.size(),
                              reinterpret_cast<char*>(output.data()) + size, &written) != SNAPPY_OK)
            return std::nullopt;
        size += written;
    }
    return size;
}

OutputSize read_lz4(ByteSpan input, MutableByteSpan output) {
    LZ4F_dctx* context = nullptr;
    if (LZ4F_createDecompressionContext(&context, LZ4F_VERSION) != 0) return std::nullopt;
    const std::unique_ptr<LZ4F_dctx, decltype(&LZ4F_freeDecompressionContext)> owner(
        context, LZ4F_freeDecompressionContext);
    std::size_t size = 0;
    while (!input.empty()) {
        std::size_t taken = input.size();
        std::size_t written = output.size() - size;
        if (LZ4F_decompress(context, output.data() + size, &written, input.data(), &taken,
                            nullptr) != 0)
            return std::nullopt;
        input = input.subspan(taken);
        size += written;
    }
    return size;
}

OutputSize read_zstd(ByteSpan input, MutableByteSpan output) {
    const std::size_t size =
        ZSTD_decompress(output.data(), output.size(), input.data(), input.size());
    return ZSTD_isError(size) != 0 ? std::nullopt : OutputSize(size);
}

}  // namespace

std::optional<ByteVector> decompress(Codec codec, ByteSpan input) {
    constexpr std::array READERS = {read_gzip, read_snappy, read_lz4, read_zstd};
    if (codec == Codec::NONE) return ByteVector(input.begin(), input.end());
    if (codec > Codec::ZSTD) return std::nullopt;
    for (std::size_t room = 64 * (input.size() + 1);; room *= 8) {
        room = std::min(room, DECOMPRESSED_BYTES_MAX);
        const auto buffer = std::make_unique_for_overwrite<std::byte[]>(room);
        if (const OutputSize size =
                READERS.at(static_cast<std::size_t>(codec) - 1)(input, {buffer.get(), room}))
            return ByteVector(buffer.get(), buffer.get() + *size);
        if (room == DECOMPRESSED_BYTES_MAX) return std::nullopt;
    }
}

}  // namespace mortar::sim::kafka_wire
