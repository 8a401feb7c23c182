#include "core/kafka/compression.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <memory>

namespace mortar::kafka {
namespace {

// The Java client splits snappy data into blocks behind this header and two version numbers. Others send a single bare block.
constexpr std::string_view SNAPPY_JAVA_MAGIC{"\x82SNAPPY\0", 8};
constexpr std::size_t SNAPPY_JAVA_HEAD_BYTES = 16;
constexpr int GZIP_WINDOW_BITS = 15 + 16;

Status undecodable(const char* codec) {
    return {Code::INVALID_RECORD, std::string("the records are not valid ") + codec + " data"};
}

Status too_large_when_decompressed(std::size_t bytes_max) {
    return {Code::MESSAGE_TOO_LARGE,
            "the batch decompresses to more than " + std::to_string(bytes_max) + " bytes"};
}

struct StreamStep {
    std::size_t consumed = 0;
    std::size_t produced = 0;
    bool ends_frame = false;
    bool has_failed = false;
};

// The input is one or more whole frames.
template <class Advance>
Status run_stream(const char* codec, ByteSpan input, std::size_t bytes_max, ByteVector& output,
                  const Advance& advance) {
    std::size_t size = 0;
    while (true) {
        if (size == output.size())
            output.resize(std::min(bytes_max + 1, std::max(2 * size, 4 * input.size() + 1024)));
        const StreamStep step = advance(input, MutableByteSpan(output).subspan(size));
        if (step.has_failed) return undecodable(codec);
        input = input.subspan(step.consumed);
        size += step.produced;
        if (size > bytes_max) return too_large_when_decompressed(bytes_max);
        if (step.ends_frame && input.empty()) break;
        if (step.consumed == 0 && step.produced == 0) return undecodable(codec);
    }
    output.resize(size);
    return {};
}

Status decompress_gzip(ByteSpan input, std::size_t bytes_max, ByteVector& output) {
    z_stream stream{};
    if (inflateInit2(&stream, GZIP_WINDOW_BITS) != Z_OK) return undecodable("gzip");
    const std::unique_ptr<z_stream, int (*)(z_stream*)> owner(&stream, inflateEnd);
    return run_stream(
        "gzip", input, bytes_max, output, [&stream](ByteSpan in, MutableByteSpan out) {
            stream.next_in = reinterpret_cast<const Bytef*>(in.data());
            stream.avail_in = static_cast<uInt>(in.size());
            stream.next_out = reinterpret_cast<Bytef*>(out.data());
            stream.avail_out = static_cast<uInt>(out.size());
            const int result = inflate(&stream, Z_NO_FLUSH);
            const bool ends = result == Z_STREAM_END;
            return StreamStep{in.size() - stream.avail_in, out.size() - stream.avail_out, ends,
                              (ends ? inflateReset(&stream) : result) != Z_OK};
        });
}

Status decompress_lz4(ByteSpan input, std::size_t bytes_max, ByteVector& output) {
    LZ4F_dctx* context = nullptr;
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)) != 0)
        return undecodable("lz4");
    const std::unique_ptr<LZ4F_dctx, LZ4F_errorCode_t (*)(LZ4F_dctx*)> owner(
        context, LZ4F_freeDecompressionContext);
    return run_stream("lz4", input, bytes_max, output, [context](ByteSpan in, MutableByteSpan out) {
        std::size_t consumed = in.size();
        std::size_t produced = out.size();
        const std::size_t hint =
            LZ4F_decompress(context, out.data(), &produced, in.data(), &consumed, nullptr);
        return StreamStep{consumed, produced, hint == 0, LZ4F_isError(hint) != 0};
    });
}

Status decompress_zstd(ByteSpan input, std::size_t bytes_max, ByteVector& output) {
    const std::unique_ptr<ZSTD_DCtx, std::size_t (*)(ZSTD_DCtx*)> context(ZSTD_createDCtx(),
                                                                          ZSTD_freeDCtx);
    if (context == nullptr) return undecodable("zstd");
    return run_stream("zstd", input, bytes_max, output,
                      [&context](ByteSpan in, MutableByteSpan out) {
                          ZSTD_inBuffer from{in.data(), in.size(), 0};
                          ZSTD_outBuffer to{out.data(), out.size(), 0};
                          const std::size_t hint = ZSTD_decompressStream(context.get(), &to, &from);
                          return StreamStep{from.pos, to.pos, hint == 0, ZSTD_isError(hint) != 0};
                      });
}

Status add_snappy_block(ByteSpan block, std::size_t bytes_max, ByteVector& output) {
    const std::string_view text = as_string_view(block);
    std::size_t size = 0;
    if (snappy_uncompressed_length(text.data(), text.size(), &size) != SNAPPY_OK)
        return undecodable("snappy");
    if (size > bytes_max - output.size()) return too_large_when_decompressed(bytes_max);
    const std::size_t at = output.size();
    output.resize(at + size);
    char* into = reinterpret_cast<char*>(output.data()) + at;
    if (snappy_uncompress(text.data(), text.size(), into, &size) != SNAPPY_OK)
        return undecodable("snappy");
    return {};
}

Status decompress_snappy(ByteSpan input, std::size_t bytes_max, ByteVector& output) {
    if (!as_string_view(input).starts_with(SNAPPY_JAVA_MAGIC))
        return add_snappy_block(input, bytes_max, output);
    ByteReader reader(input);
    (void)reader.bytes(SNAPPY_JAVA_HEAD_BYTES);
    while (reader.remaining() > 0) {
        Status added = add_snappy_block(reader.bytes(reader.u32()), bytes_max, output);
        if (!added.ok()) return added;
    }
    return reader.failed() ? undecodable("snappy") : Status();
}

}  // namespace

Status decompress(Compression codec, ByteSpan input, std::size_t bytes_max, ByteVector& output) {
    output.clear();
    switch (codec) {
        case Compression::GZIP:
            return decompress_gzip(input, bytes_max, output);
        case Compression::SNAPPY:
            return decompress_snappy(input, bytes_max, output);
        case Compression::LZ4:
            return decompress_lz4(input, bytes_max, output);
        case Compression::ZSTD:
            return decompress_zstd(input, bytes_max, output);
        case Compression::NONE:
            break;
    }
    return {Code::INVALID_RECORD, "the batch names an unknown compression codec"};
}

}  // namespace mortar::kafka
