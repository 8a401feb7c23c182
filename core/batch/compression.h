// Kafka's compression codecs as streams, which work in short steps and in bounded memory.
// Errors:   MALFORMED_PAYLOAD for bytes that a codec refuses; LIMIT_REACHED beyond WINDOW_BYTES_MAX.
// Suspends: all that take a Yielder.
#pragma once

#include <array>
#include <memory>
#include <optional>

#include "core/base/bytes.h"
#include "core/batch/yielder.h"

namespace mortar::kafka {

enum class Compression : std::uint8_t { NONE = 0, GZIP = 1, SNAPPY = 2, LZ4 = 3, ZSTD = 4 };
// As in compression.type.
inline constexpr std::array<std::string_view, 5> COMPRESSION_NAMES = {"uncompressed", "gzip",
                                                                      "snappy", "lz4", "zstd"};
constexpr std::string_view name_of(Compression codec) {
    return COMPRESSION_NAMES[static_cast<std::size_t>(codec)];
}

// Of a Zstandard window, as in Kafka, and of a decompressed Snappy block.
inline constexpr std::size_t WINDOW_BYTES_MAX = 128U << 20;
// The Java client splits Snappy data into blocks behind this magic and two version numbers. Most others send a single bare block.
inline constexpr std::string_view SNAPPY_STREAM_HEAD{"\x82SNAPPY\0\0\0\0\1\0\0\0\1", 16};
// For zlib: the largest window, with the framing of gzip.
inline constexpr int GZIP_WINDOW_BITS = 15 + 16;

class Decompressor {
  public:
    // The codec is not NONE.
    static std::unique_ptr<Decompressor> make(Compression codec);
    // The most memory that a new one takes for this input, as its frame headers tell. 0 for NONE.
    static std::size_t memory_for(Compression codec, ByteSpan input);
    virtual ~Decompressor() = default;

    // The input is borrowed.
    void start(ByteSpan input);
    // The next piece of the output, valid until the next call. Empty at the end.
    Result<ByteSpan> read(Yielder& yielder);
    // False if some Kafka clients cannot decode what was read so far, such as a second frame.
    bool is_portable() const { return is_portable_; }
    std::uint64_t output_bytes() const { return output_bytes_; }

  protected:
    virtual void reset() = 0;
    // Consumes some of input_. The result may be empty.
    virtual Result<ByteSpan> step() = 0;

    ByteSpan input_;
    bool may_end_ = false;  // the input so far is complete
    bool is_portable_ = true;

  private:
    ByteSpan unread_;
    std::uint64_t output_bytes_ = 0;
};

class Compressor {
  public:
    // The codec is not NONE.
    static std::unique_ptr<Compressor> make(Compression codec);
    // At any level, without the output. 0 for NONE.
    static std::size_t memory_for(Compression codec);
    virtual ~Compressor() = default;

    // It appends to `output`. The level is one that Kafka allows for the codec, or else its default.
    // With window_bytes it finds repeats about so far apart, as far as the codec can, and may take so much more than memory_for.
    void start(std::optional<int> level, ByteVector& output, std::size_t window_bytes = 0);
    Result<void> write(Yielder& yielder, ByteSpan bytes);
    void finish();

  protected:
    // Returns how many bytes to compress at a time.
    virtual std::size_t reset(std::optional<int> level, ByteVector& output) = 0;
    virtual void compress(ByteSpan block, bool is_last, ByteVector& output) = 0;

    std::size_t window_bytes_ = 0;

  private:
    ByteVector* output_ = nullptr;
    ByteVector block_;
    std::size_t block_bytes_ = 0;
};

// Keeps one idle context of each kind, because creating one costs more than a small batch.
class CodecPool {
  public:
    // A decompressor is dropped after more output, so a reused one has touched at most so much of its window.
    static constexpr std::size_t REUSED_BYTES_MAX = 4U << 20;

    std::unique_ptr<Decompressor> take_decompressor(Compression codec);
    std::unique_ptr<Compressor> take_compressor(Compression codec);
    void give_back(Compression codec, std::unique_ptr<Decompressor> decompressor);
    void give_back(Compression codec, std::unique_ptr<Compressor> compressor);

  private:
    std::array<std::unique_ptr<Decompressor>, COMPRESSION_NAMES.size()> decompressors_;
    std::array<std::unique_ptr<Compressor>, COMPRESSION_NAMES.size()> compressors_;
};

}  // namespace mortar::kafka
