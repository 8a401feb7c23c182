#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include <algorithm>

#include "core/base/work.h"
#include "core/batch/compression.h"
#include "core/batch/snappy_block.h"

namespace mortar::kafka {
namespace {

// The most that a step consumes, and the most that a reader gets at a time.
constexpr std::size_t PIECE_BYTES = 128U << 10;
// For a piece, and for the tables and block buffers of any codec.
constexpr std::size_t CONTEXT_BYTES = 640U << 10;

// It is not zeroed, so only the pages that are written take memory.
class Buffer {
  public:
    MutableByteSpan first(std::size_t bytes) {
        if (bytes > capacity_ || data_ == nullptr) {
            data_.reset();
            data_ = std::make_unique_for_overwrite<std::byte[]>(bytes);
            capacity_ = bytes;
        }
        return {data_.get(), bytes};
    }

  private:
    std::unique_ptr<std::byte[]> data_;
    std::size_t capacity_ = 0;
};

Error undecodable(const char* codec) {
    return make_error(ErrorCode::MALFORMED_PAYLOAD,
                      std::string("the records are not valid ") + codec + " data");
}

// What the headers of compressed data tell.
struct Layout {
    std::size_t window_bytes = 0;
    bool is_portable = false;
};

// Java's and librdkafka's consumers inflate with zlib. A more lenient decoder could accept a batch at which they stop for good.
class GzipDecompressor final : public Decompressor {
  public:
    GzipDecompressor() { MORTAR_ASSERT(inflateInit2(&stream_, GZIP_WINDOW_BITS) == Z_OK); }
    ~GzipDecompressor() override { inflateEnd(&stream_); }

  private:
    void reset() override { inflateReset(&stream_); }

    Result<ByteSpan> step() override {
        if (may_end_) {
            is_portable_ = false;  // a second member
            inflateReset(&stream_);
        }
        const MutableByteSpan output = buffer_.first(PIECE_BYTES);
        const std::size_t offered = std::min(input_.size(), PIECE_BYTES / 4);
        stream_.next_in = reinterpret_cast<const Bytef*>(input_.data());
        stream_.avail_in = static_cast<uInt>(offered);
        stream_.next_out = reinterpret_cast<Bytef*>(output.data());
        stream_.avail_out = static_cast<uInt>(output.size());
        const int result = inflate(&stream_, Z_NO_FLUSH);
        if (result != Z_OK && result != Z_STREAM_END) return undecodable("gzip");
        may_end_ = result == Z_STREAM_END;
        input_ = input_.subspan(offered - stream_.avail_in);
        return ByteSpan(output.first(output.size() - stream_.avail_out));
    }

    z_stream stream_{};
    Buffer buffer_;
};

// Java reads one frame of independent blocks.
Layout lz4_layout(ByteSpan input) {
    constexpr std::size_t MAGIC = 0x184D2204;
    constexpr std::uint8_t INDEPENDENT_BLOCKS = 0x20;
    constexpr std::uint8_t BLOCK_CHECKSUMS = 0x10;
    constexpr std::uint8_t CONTENT_SIZE = 0x08;
    constexpr std::uint8_t CONTENT_CHECKSUM = 0x04;
    constexpr std::uint8_t DICTIONARY = 0x01;
    // A block is buffered both before and after it is decoded.
    constexpr Layout ANY_FRAMES{std::size_t{2} * (4U << 20), false};
    ByteReader reader(input);
    if (read_little_endian(reader, 4) != MAGIC) return ANY_FRAMES;
    const auto has = [flags = reader.u8()](std::uint8_t flag) { return (flags & flag) != 0; };
    const std::size_t block_bytes = std::size_t{256} << (2 * ((reader.u8() >> 4) & 7));
    (void)reader.bytes(has(CONTENT_SIZE) ? 8 + 1 : 1);
    while (const std::size_t size = read_little_endian(reader, 4) & INT32_MAX)
        (void)reader.bytes(has(BLOCK_CHECKSUMS) ? size + 4 : size);
    if (has(CONTENT_CHECKSUM)) (void)reader.u32();
    if (!reader.finished() || has(DICTIONARY)) return ANY_FRAMES;
    return {2 * block_bytes, has(INDEPENDENT_BLOCKS)};
}

class Lz4Decompressor final : public Decompressor {
  public:
    ~Lz4Decompressor() override { LZ4F_freeDecompressionContext(context_); }

  private:
    // A context is reused only after a whole frame, so that nothing of a bad one is left in it.
    void reset() override {
        is_portable_ = lz4_layout(input_).is_portable;
        if (is_between_frames_) return;
        LZ4F_freeDecompressionContext(context_);
        MORTAR_ASSERT(LZ4F_createDecompressionContext(&context_, LZ4F_VERSION) == 0);
    }

    Result<ByteSpan> step() override {
        const MutableByteSpan output = buffer_.first(PIECE_BYTES);
        std::size_t consumed = std::min(input_.size(), PIECE_BYTES);
        std::size_t produced = output.size();
        const std::size_t hint =
            LZ4F_decompress(context_, output.data(), &produced, input_.data(), &consumed, nullptr);
        may_end_ = is_between_frames_ = hint == 0;
        if (LZ4F_isError(hint) != 0 || consumed + produced == 0) return undecodable("lz4");
        input_ = input_.subspan(consumed);
        return ByteSpan(output.first(produced));
    }

    LZ4F_dctx* context_ = nullptr;
    bool is_between_frames_ = false;
    Buffer buffer_;
};

Layout zstd_layout(ByteSpan input) {
    constexpr std::uint8_t SINGLE_SEGMENT = 0x20;  // the window is the content
    constexpr Layout ANY_FRAMES{WINDOW_BYTES_MAX, false};
    ByteReader reader(input);
    if (read_little_endian(reader, 4) != ZSTD_MAGICNUMBER ||
        ZSTD_findFrameCompressedSize(input.data(), input.size()) != input.size())
        return ANY_FRAMES;
    // The highest number if it is unknown.
    const std::uint64_t content_bytes = ZSTD_getFrameContentSize(input.data(), input.size());
    std::uint64_t window_bytes = content_bytes;
    if ((reader.u8() & SINGLE_SEGMENT) == 0) {
        const std::uint64_t descriptor = reader.u8();
        window_bytes = (8 + (descriptor & 7)) << (7 + (descriptor >> 3));
    }
    if (window_bytes > WINDOW_BYTES_MAX) return ANY_FRAMES;
    return {std::min(window_bytes, content_bytes), true};
}

class ZstdDecompressor final : public Decompressor {
  public:
    ~ZstdDecompressor() override { ZSTD_freeDCtx(context_); }

  private:
    void reset() override {
        const Layout layout = zstd_layout(input_);
        is_portable_ = layout.is_portable;
        // A long frame would fill all of the larger window that an earlier one left behind.
        if (context_ == nullptr ||
            ZSTD_sizeof_DCtx(context_) > layout.window_bytes + CodecPool::REUSED_BYTES_MAX) {
            ZSTD_freeDCtx(context_);
            context_ = ZSTD_createDCtx();
            MORTAR_ASSERT(context_ != nullptr);
        }
        ZSTD_DCtx_reset(context_, ZSTD_reset_session_only);
    }

    Result<ByteSpan> step() override {
        const MutableByteSpan output = buffer_.first(PIECE_BYTES);
        ZSTD_inBuffer from{input_.data(), std::min(input_.size(), PIECE_BYTES), 0};
        ZSTD_outBuffer to{output.data(), output.size(), 0};
        const std::size_t hint = ZSTD_decompressStream(context_, &to, &from);
        if (ZSTD_getErrorCode(hint) == ZSTD_error_frameParameter_windowTooLarge)
            return make_error(ErrorCode::LIMIT_REACHED, "a zstd window has at most 128 MiB");
        if (ZSTD_isError(hint) != 0 || from.pos + to.pos == 0) return undecodable("zstd");
        may_end_ = hint == 0;
        input_ = input_.subspan(from.pos);
        return ByteSpan(output.first(to.pos));
    }

    ZSTD_DCtx* context_ = nullptr;
    Buffer buffer_;
};

bool is_snappy_stream(ByteSpan input) {
    constexpr std::size_t MAGIC_BYTES = 8;
    return input.size() >= SNAPPY_STREAM_HEAD.size() &&
           as_string_view(input).starts_with(SNAPPY_STREAM_HEAD.substr(0, MAGIC_BYTES));
}

// After decompression. Nothing if the block cannot have the size that it declares.
std::optional<std::size_t> snappy_size(ByteSpan block) {
    constexpr std::size_t RATIO_MAX = 22;  // three bytes stand for at most 64
    std::size_t size = 0;
    if (snappy_uncompressed_length(reinterpret_cast<const char*>(block.data()), block.size(),
                                   &size) != SNAPPY_OK ||
        size > RATIO_MAX * block.size())
        return std::nullopt;
    return size;
}

std::size_t largest_snappy_block(ByteSpan input) {
    if (!is_snappy_stream(input)) return snappy_size(input).value_or(0);
    std::size_t largest = 0;
    for (ByteReader reader(input.subspan(SNAPPY_STREAM_HEAD.size())); reader.remaining() > 0;)
        largest = std::max(largest, snappy_size(reader.bytes(reader.u32())).value_or(0));
    return largest;
}

class SnappyDecompressor final : public Decompressor {
    void reset() override {
        large_block_.reset();
        is_stream_ = is_snappy_stream(input_);
        if (!is_stream_) return;
        is_portable_ = as_string_view(input_).starts_with(SNAPPY_STREAM_HEAD);
        input_ = input_.subspan(SNAPPY_STREAM_HEAD.size());
    }

    Result<ByteSpan> step() override {
        constexpr std::size_t ONE_CALL_BYTES_MAX = 2U << 20;
        if (large_block_) return continue_large_block();
        ByteReader reader(input_);
        const ByteSpan block = is_stream_ ? reader.bytes(reader.u32()) : reader.rest();
        input_ = reader.rest();
        std::optional<std::size_t> size = snappy_size(block);
        if (!size) return undecodable("snappy");
        if (*size > WINDOW_BYTES_MAX)
            return make_error(ErrorCode::LIMIT_REACHED,
                              "a snappy block has at most 128 MiB after decompression");
        if (*size == 0) is_portable_ = false;
        const MutableByteSpan output = buffer_.first(*size);
        if (*size > ONE_CALL_BYTES_MAX) {
            large_block_.emplace(block, output);
            return continue_large_block();
        }
        if (snappy_uncompress(reinterpret_cast<const char*>(block.data()), block.size(),
                              reinterpret_cast<char*>(output.data()), &*size) != SNAPPY_OK)
            return undecodable("snappy");
        may_end_ = true;
        return ByteSpan(output);
    }

    Result<ByteSpan> continue_large_block() {
        const std::optional<ByteSpan> piece = large_block_->decode(PIECE_BYTES);
        if (!piece) return undecodable("snappy");
        may_end_ = large_block_->is_finished();
        if (may_end_) large_block_.reset();
        return *piece;
    }

    bool is_stream_ = false;
    std::optional<SnappyBlock> large_block_;
    Buffer buffer_;
};

}  // namespace

std::unique_ptr<Decompressor> Decompressor::make(Compression codec) {
    if (codec == Compression::GZIP) return std::make_unique<GzipDecompressor>();
    if (codec == Compression::SNAPPY) return std::make_unique<SnappyDecompressor>();
    if (codec == Compression::LZ4) return std::make_unique<Lz4Decompressor>();
    MORTAR_ASSERT(codec == Compression::ZSTD);
    return std::make_unique<ZstdDecompressor>();
}

std::size_t Decompressor::memory_for(Compression codec, ByteSpan input) {
    switch (codec) {
        case Compression::GZIP:
            return CONTEXT_BYTES;
        case Compression::SNAPPY:
            return std::min(largest_snappy_block(input), WINDOW_BYTES_MAX);
        case Compression::LZ4:
            return CONTEXT_BYTES + lz4_layout(input).window_bytes;
        case Compression::ZSTD:
            return CONTEXT_BYTES + zstd_layout(input).window_bytes;
        case Compression::NONE:
            break;
    }
    return 0;
}

void Decompressor::start(ByteSpan input) {
    input_ = input;
    unread_ = {};
    may_end_ = false;
    is_portable_ = true;
    output_bytes_ = 0;
    reset();
}

Result<ByteSpan> Decompressor::read(Yielder& yielder) {
    // Input that gives no output, such as a run of empty blocks, is the slowest to decode.
    constexpr std::uint64_t OVERHEAD_COST = 32;
    while (unread_.empty() && !(may_end_ && input_.empty())) {
        const std::size_t input_bytes = input_.size();
        unread_ = MORTAR_TRY(step());
        output_bytes_ += unread_.size();
        const std::size_t consumed = input_bytes - input_.size();
        if (consumed > 2 * unread_.size()) MORTAR_TRY(yielder.on_work(consumed * OVERHEAD_COST));
    }
    const ByteSpan piece = unread_.first(std::min(unread_.size(), PIECE_BYTES));
    unread_ = unread_.subspan(piece.size());
    count_work(&WorkCounts::bytes, piece.size());
    MORTAR_TRY(yielder.on_work(piece.size()));
    return piece;
}

}  // namespace mortar::kafka
