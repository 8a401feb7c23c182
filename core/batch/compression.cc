#include "core/batch/compression.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <lz4hc.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <bit>

#include "core/base/work.h"

namespace mortar::kafka {
namespace {

// `fill` gets room for bytes_max, and returns how many it used.
template <class Fill>
void append_output(ByteVector& output, std::size_t bytes_max, const Fill& fill) {
    const std::size_t at = output.size();
    output.resize(at + bytes_max);
    const std::size_t used = fill(&output[at], bytes_max);
    MORTAR_ASSERT(used <= bytes_max);  // the error codes of LZ4 are higher
    output.resize(at + used);
}

class GzipCompressor final : public Compressor {
  public:
    ~GzipCompressor() override { deflateEnd(&stream_); }

  private:
    std::size_t reset(std::optional<int> level, ByteVector&) override {
        constexpr int MEMORY_LEVEL = 8;  // zlib's default
        const int wanted = level.value_or(Z_DEFAULT_COMPRESSION);
        if (level_ == wanted) {
            deflateReset(&stream_);
        } else {
            deflateEnd(&stream_);
            MORTAR_ASSERT(deflateInit2(&stream_, wanted, Z_DEFLATED, GZIP_WINDOW_BITS, MEMORY_LEVEL,
                                       Z_DEFAULT_STRATEGY) == Z_OK);
            level_ = wanted;
        }
        return 16U << 10;
    }

    void compress(ByteSpan block, bool is_last, ByteVector& output) override {
        stream_.next_in = reinterpret_cast<const Bytef*>(block.data());
        stream_.avail_in = static_cast<uInt>(block.size());
        do {
            append_output(output, 8U << 10, [&](std::byte* at, std::size_t room) {
                stream_.next_out = reinterpret_cast<Bytef*>(at);
                stream_.avail_out = static_cast<uInt>(room);
                MORTAR_ASSERT(deflate(&stream_, is_last ? Z_FINISH : Z_NO_FLUSH) != Z_STREAM_ERROR);
                return room - stream_.avail_out;
            });
        } while (stream_.avail_out == 0);
    }

    z_stream stream_{};
    std::optional<int> level_;
};

class SnappyCompressor final : public Compressor {
    std::size_t reset(std::optional<int>, ByteVector& output) override {
        ByteWriter(output).bytes(as_byte_span(SNAPPY_STREAM_HEAD));
        return window_bytes_ > 0 ? 64U << 10 : 32U << 10;
    }

    void compress(ByteSpan block, bool, ByteVector& output) override {
        std::size_t size = snappy_max_compressed_length(block.size());
        append_output(output, sizeof(std::uint32_t) + size, [&](std::byte* at, std::size_t) {
            char* packed = reinterpret_cast<char*>(at + sizeof(std::uint32_t));
            MORTAR_ASSERT(snappy_compress(reinterpret_cast<const char*>(block.data()), block.size(),
                                          packed, &size) == SNAPPY_OK);
            store_be(at, static_cast<std::uint32_t>(size));
            return sizeof(std::uint32_t) + size;
        });
    }
};

class Lz4Compressor final : public Compressor {
  public:
    ~Lz4Compressor() override { LZ4F_freeCompressionContext(context_); }

  private:
    std::size_t reset(std::optional<int> level, ByteVector& output) override {
        // Kafka takes the fast compressor for its default level, and the thorough one for any other.
        constexpr int DEFAULT_LEVEL = 9;
        const int wanted =
            level.value_or(DEFAULT_LEVEL) == DEFAULT_LEVEL ? 0 : std::max(*level, LZ4HC_CLEVEL_MIN);
        if (context_ == nullptr || wanted != preferences_.compressionLevel) {
            LZ4F_freeCompressionContext(context_);
            MORTAR_ASSERT(LZ4F_createCompressionContext(&context_, LZ4F_VERSION) == 0);
        }
        preferences_.compressionLevel = wanted;
        preferences_.frameInfo.blockMode = LZ4F_blockIndependent;
        // The thorough compressor would hold the event loop for too long.
        const bool has_large_blocks = window_bytes_ > 0 && wanted == 0;
        preferences_.frameInfo.blockSizeID = has_large_blocks ? LZ4F_max4MB : LZ4F_default;
        preferences_.autoFlush = 1;
        append_output(output, LZ4F_HEADER_SIZE_MAX, [this](std::byte* at, std::size_t room) {
            return LZ4F_compressBegin(context_, at, room, &preferences_);
        });
        return has_large_blocks ? 4U << 20 : 64U << 10;
    }

    void compress(ByteSpan block, bool is_last, ByteVector& output) override {
        append_output(output, LZ4F_compressBound(block.size(), &preferences_),
                      [&](std::byte* at, std::size_t room) {
                          return LZ4F_compressUpdate(context_, at, room, block.data(), block.size(),
                                                     nullptr);
                      });
        if (!is_last) return;
        append_output(output, LZ4F_compressBound(0, &preferences_),
                      [this](std::byte* at, std::size_t room) {
                          return LZ4F_compressEnd(context_, at, room, nullptr);
                      });
    }

    LZ4F_cctx* context_ = nullptr;
    LZ4F_preferences_t preferences_{};
};

class ZstdCompressor final : public Compressor {
  public:
    ZstdCompressor() { MORTAR_ASSERT(context_ != nullptr); }
    ~ZstdCompressor() override { ZSTD_freeCCtx(context_); }

  private:
    // Left to themselves, the highest levels take hundreds of MiB, and hold the event loop for a whole block of 128 KiB.
    std::size_t reset(std::optional<int> level, ByteVector& output) override {
        constexpr int WINDOW_LOG = 20;
        constexpr int LARGE_LEVEL_MIN = 9;
        constexpr int SLOW_LEVEL_MIN = 13;
        const int wanted = level.value_or(ZSTD_CLEVEL_DEFAULT);
        frame_at_ = output.size();
        content_bytes_ = 0;
        ZSTD_CCtx_reset(context_, ZSTD_reset_session_and_parameters);
        ZSTD_CCtx_setParameter(context_, ZSTD_c_compressionLevel, wanted);
        ZSTD_CCtx_setParameter(context_, ZSTD_c_windowLog, WINDOW_LOG);
        if (window_bytes_ > std::size_t{1} << WINDOW_LOG) {
            ZSTD_CCtx_setParameter(context_, ZSTD_c_windowLog,
                                   std::countr_zero(std::bit_ceil(window_bytes_)));
            ZSTD_CCtx_setParameter(context_, ZSTD_c_enableLongDistanceMatching, 1);
        }
        if (wanted >= LARGE_LEVEL_MIN) {
            ZSTD_CCtx_setParameter(context_, ZSTD_c_hashLog, WINDOW_LOG);
            ZSTD_CCtx_setParameter(context_, ZSTD_c_chainLog, WINDOW_LOG);
        }
        return wanted >= SLOW_LEVEL_MIN ? 16U << 10 : 128U << 10;
    }

    void compress(ByteSpan block, bool is_last, ByteVector& output) override {
        ZSTD_inBuffer from{block.data(), block.size(), 0};
        std::size_t unflushed_bytes = 0;
        do {
            append_output(output, ZSTD_compressBound(block.size()),
                          [&](std::byte* at, std::size_t room) {
                              ZSTD_outBuffer to{at, room, 0};
                              unflushed_bytes = ZSTD_compressStream2(
                                  context_, &to, &from, is_last ? ZSTD_e_end : ZSTD_e_flush);
                              MORTAR_ASSERT(ZSTD_isError(unflushed_bytes) == 0);
                              return to.pos;
                          });
        } while (unflushed_bytes > 0 || from.pos < from.size);
        content_bytes_ += block.size();
        if (is_last) state_content_size(output);
    }

    // Without it, kafka-python decodes at most 1 MiB. The library writes it only if it knows it from the start, so this adds the
    // field to the finished frame's header, which no checksum covers (RFC 8878, section 3.1.1.1).
    void state_content_size(ByteVector& output) const {
        constexpr std::size_t DESCRIPTOR_AT = 4;
        constexpr std::size_t FIELD_AT = 6;  // after the window's size
        constexpr std::byte HAS_EIGHT_BYTE_FIELD{0xC0};
        if (ZSTD_getFrameContentSize(&output[frame_at_], output.size() - frame_at_) !=
            ZSTD_CONTENTSIZE_UNKNOWN)
            return;
        std::array<std::byte, sizeof(content_bytes_)> field{};
        store_be(field.data(), content_bytes_);
        output[frame_at_ + DESCRIPTOR_AT] |= HAS_EIGHT_BYTE_FIELD;
        output.insert(output.begin() + static_cast<std::ptrdiff_t>(frame_at_ + FIELD_AT),
                      field.rbegin(), field.rend());
    }

    ZSTD_CCtx* context_ = ZSTD_createCCtx();
    std::size_t frame_at_ = 0;  // in the output
    std::uint64_t content_bytes_ = 0;
};

}  // namespace

std::unique_ptr<Compressor> Compressor::make(Compression codec) {
    if (codec == Compression::GZIP) return std::make_unique<GzipCompressor>();
    if (codec == Compression::SNAPPY) return std::make_unique<SnappyCompressor>();
    if (codec == Compression::LZ4) return std::make_unique<Lz4Compressor>();
    MORTAR_ASSERT(codec == Compression::ZSTD);
    return std::make_unique<ZstdCompressor>();
}

std::size_t Compressor::memory_for(Compression codec) {
    if (codec == Compression::NONE) return 0;
    return codec == Compression::ZSTD ? 12U << 20 : 512U << 10;
}

void Compressor::start(std::optional<int> level, ByteVector& output, std::size_t window_bytes) {
    window_bytes_ = std::min(window_bytes, WINDOW_BYTES_MAX);
    output_ = &output;
    block_.clear();
    block_bytes_ = reset(level, output);
}

Result<void> Compressor::write(Yielder& yielder, ByteSpan bytes) {
    // At a high level, a block takes at least as long as decompressing so much.
    constexpr std::uint64_t BLOCK_COST_BYTES = 1U << 20;
    while (!bytes.empty()) {
        if (block_.size() == block_bytes_) {
            compress(block_, false, *output_);
            count_work(&WorkCounts::bytes, block_.size());
            block_.clear();
            MORTAR_TRY(yielder.on_work(BLOCK_COST_BYTES));
        }
        const std::size_t size = std::min(bytes.size(), block_bytes_ - block_.size());
        ByteWriter(block_).bytes(bytes.first(size));
        bytes = bytes.subspan(size);
    }
    return {};
}

void Compressor::finish() {
    compress(block_, true, *output_);
}

std::unique_ptr<Decompressor> CodecPool::take_decompressor(Compression codec) {
    std::unique_ptr<Decompressor>& idle = decompressors_[static_cast<std::size_t>(codec)];
    return idle != nullptr ? std::move(idle) : Decompressor::make(codec);
}

std::unique_ptr<Compressor> CodecPool::take_compressor(Compression codec) {
    std::unique_ptr<Compressor>& idle = compressors_[static_cast<std::size_t>(codec)];
    return idle != nullptr ? std::move(idle) : Compressor::make(codec);
}

void CodecPool::give_back(Compression codec, std::unique_ptr<Decompressor> decompressor) {
    if (decompressor->output_bytes() <= REUSED_BYTES_MAX)
        decompressors_[static_cast<std::size_t>(codec)] = std::move(decompressor);
}

void CodecPool::give_back(Compression codec, std::unique_ptr<Compressor> compressor) {
    compressors_[static_cast<std::size_t>(codec)] = std::move(compressor);
}

}  // namespace mortar::kafka
