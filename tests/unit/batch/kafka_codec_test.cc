#include <gtest/gtest.h>
#include <lz4frame.h>
#include <snappy-c.h>
#include <zstd.h>

#include "core/batch/kafka_rewrite.h"
#include "core/batch/kafka_validation.h"
#include "core/batch/snappy_block.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::kafka::kafka_codec_test {

using namespace mortar::testing;

constexpr std::array CODECS = {Compression::GZIP, Compression::SNAPPY, Compression::LZ4,
                               Compression::ZSTD};

// It has repetitions at short and long distances.
std::string varied_text(std::size_t bytes) {
    std::string text;
    for (std::size_t i = 0; text.size() < bytes; ++i)
        text += std::to_string(i * i % 1009) + std::string(i % 70, 'x') +
                std::to_string(i * 0x9E3779B97F4A7C15);
    return text.substr(0, bytes);
}

ByteVector bare_snappy(ByteSpan plain) {
    std::size_t size = snappy_max_compressed_length(plain.size());
    ByteVector packed(size);
    snappy_compress(reinterpret_cast<const char*>(plain.data()), plain.size(),
                    reinterpret_cast<char*>(packed.data()), &size);
    packed.resize(size);
    return packed;
}

class BatchCodec : public ::testing::Test {
  protected:
    void use(const std::vector<Message>& messages) {
        sent = batch_of(messages);
        plain = open_produced_batch(sent).value();
    }
    ByteVector rewritten(const Rewrite& rewrite) {
        ByteVector stored;
        EXPECT_TRUE(rewrite_batch(never, pool, plain, rewrite, stored).value());
        return stored;
    }
    ByteVector compressed(Compression codec, const std::vector<ByteSpan>& frames) {
        ByteVector output;
        const std::unique_ptr<Compressor> compressor = Compressor::make(codec);
        for (const ByteSpan frame : frames) {
            compressor->start({}, output);
            compressor->write(never, frame).value();
            compressor->finish();
        }
        return output;
    }
    BatchView with(Compression codec, ByteSpan messages) const {
        BatchView view = plain;
        view.compression = codec;
        view.messages = messages;
        return view;
    }
    Result<BatchSummary> validate(Compression codec, ByteSpan messages) {
        return validate_messages(never, pool, with(codec, messages));
    }

    Yielder never;
    CodecPool pool;
    ByteVector sent;
    BatchView plain;
};

TEST_F(BatchCodec, keeps_every_message_with_each_codec_and_level) {
    const std::string text = varied_text(150'000);
    std::vector<Message> messages{{7, as_byte_span(text), ByteSpan()}, {INT64_MIN}};
    for (std::uint32_t i = 0; i < 1000; ++i)
        messages.push_back({i, std::nullopt, as_byte_span(text).subspan(i, i % 300)});
    use(messages);
    const std::vector<std::string> expected = texts_of(plain);
    ASSERT_EQ(expected.back(), text_of(messages.back()));
    using enum Compression;
    for (const Rewrite& rewrite : std::vector<Rewrite>{{GZIP},
                                                       {GZIP},
                                                       {GZIP, 1},
                                                       {SNAPPY},
                                                       {LZ4},
                                                       {LZ4},
                                                       {LZ4, 1},
                                                       {LZ4, 17},
                                                       {ZSTD, -131072},
                                                       {ZSTD, 22},
                                                       {ZSTD}}) {
        const ByteVector stored = rewritten(rewrite);
        const BatchView view = view_batch(stored).value();
        EXPECT_TRUE(texts_of(view) == expected) << name_of(view.compression);
        const BatchSummary summary = validate_messages(never, pool, view).value();
        EXPECT_TRUE(summary.has_portable_compression && summary.has_portable_messages &&
                    summary.has_consecutive_offsets);
        EXPECT_EQ(std::pair(summary.timestamps.lowest, summary.timestamps.highest),
                  std::pair(INT64_MIN, 999L));
    }
    EXPECT_LT(rewritten({ZSTD, 9}).size(), rewritten({ZSTD, -100}).size());
}

TEST_F(BatchCodec, reads_fields_that_are_split_between_pieces) {
    const std::string key(200, 'k');
    ByteVector headers;
    encode_headers(headers, std::array{Header{key, as_byte_span("v")}, Header{"", std::nullopt}});
    use({{1}, {INT64_MAX, as_byte_span(key), std::nullopt, headers}, {3}});
    std::vector<ByteSpan> frames(plain.messages.size());
    for (std::size_t at = 0; at < frames.size(); ++at)
        frames[at] = plain.messages.subspan(at, 1);
    for (const Compression codec : {Compression::GZIP, Compression::LZ4, Compression::ZSTD}) {
        const ByteVector packed = compressed(codec, frames);
        EXPECT_EQ(texts_of(with(codec, packed)), texts_of(plain));
        EXPECT_FALSE(validate(codec, packed)->has_portable_compression);
    }
}

TEST_F(BatchCodec, refuses_a_truncated_or_extended_stream_and_then_takes_a_sound_one) {
    use({{1, as_byte_span("key"), as_byte_span(varied_text(200))}, {2}});
    for (const Compression codec : CODECS) {
        ByteVector packed = compressed(codec, {plain.messages});
        for (std::size_t size = 0; size < packed.size(); ++size) {
            EXPECT_TRUE(
                validate(codec, ByteSpan(packed).first(size)).is(ErrorCode::MALFORMED_PAYLOAD))
                << name_of(codec) << size;
            EXPECT_TRUE(validate(codec, packed).ok());
        }
        packed.emplace_back();
        EXPECT_TRUE(validate(codec, packed).is(ErrorCode::MALFORMED_PAYLOAD)) << name_of(codec);
    }
}

TEST_F(BatchCodec, notices_lz4_blocks_that_java_cannot_read) {
    use({{1, as_byte_span(varied_text(100'000))}});
    for (const LZ4F_blockMode_t mode : {LZ4F_blockLinked, LZ4F_blockIndependent}) {
        LZ4F_preferences_t preferences{};
        preferences.frameInfo = {
            LZ4F_max64KB,          mode, LZ4F_contentChecksumEnabled, LZ4F_frame,
            plain.messages.size(), 0,    LZ4F_blockChecksumEnabled};
        ByteVector packed(200'000);
        packed.resize(LZ4F_compressFrame(packed.data(), packed.size(), plain.messages.data(),
                                         plain.messages.size(), &preferences));
        EXPECT_EQ(validate(Compression::LZ4, packed)->has_portable_compression,
                  mode == LZ4F_blockIndependent);
    }
}

TEST_F(BatchCodec, accounts_for_a_zstd_window_up_to_its_limit) {
    constexpr std::size_t WINDOW_DESCRIPTOR_AT = 5;
    use({{1, as_byte_span(varied_text(200'000))}});
    ByteVector packed = compressed(Compression::ZSTD, {plain.messages});
    // As in the frames of Java's producer, there is no content size that would bound the window.
    packed[WINDOW_DESCRIPTOR_AT - 1] &= std::byte{0x3F};
    const auto content_size = packed.begin() + WINDOW_DESCRIPTOR_AT + 1;
    packed.erase(content_size, content_size + 8);
    EXPECT_LT(Decompressor::memory_for(Compression::ZSTD, packed), 2U << 20);
    packed[WINDOW_DESCRIPTOR_AT] = std::byte{17 << 3};
    EXPECT_GT(Decompressor::memory_for(Compression::ZSTD, packed), WINDOW_BYTES_MAX);
    EXPECT_TRUE(validate(Compression::ZSTD, packed)->has_portable_compression);
    packed[WINDOW_DESCRIPTOR_AT] = std::byte{18 << 3};
    EXPECT_TRUE(validate(Compression::ZSTD, packed).is(ErrorCode::LIMIT_REACHED));
}

TEST_F(BatchCodec, stops_inside_a_large_snappy_block) {
    use({{1, as_byte_span(varied_text(3U << 20))}, {2}});
    const ByteVector packed = bare_snappy(plain.messages);
    EXPECT_TRUE(texts_of(with(Compression::SNAPPY, packed)) == texts_of(plain));
    EXPECT_EQ(Decompressor::memory_for(Compression::SNAPPY, packed), plain.messages.size());
    const std::unique_ptr<Decompressor> decompressor = Decompressor::make(Compression::SNAPPY);
    decompressor->start(packed);
    Yielder stopping(
        [](std::uint64_t) -> Result<void> { return make_error(ErrorCode::CANCELLED); });
    EXPECT_TRUE(decompressor->read(stopping).is(ErrorCode::CANCELLED));
    EXPECT_LT(decompressor->output_bytes(), 256U << 10);
}

TEST_F(BatchCodec, agrees_with_the_snappy_library_on_corrupt_blocks) {
    const ByteVector sound = bare_snappy(as_byte_span(varied_text(3000)));
    for (std::size_t bit = 16; bit < 8 * sound.size(); ++bit) {
        ByteVector block = sound;
        block[bit / 8] ^= std::byte{1} << (bit % 8);
        std::size_t size = 3000;
        std::string expected(size, '\0');
        ByteVector output(size);
        const bool is_valid = snappy_uncompress(reinterpret_cast<const char*>(block.data()),
                                                block.size(), expected.data(), &size) == SNAPPY_OK;
        ASSERT_EQ(SnappyBlock(block, output).decode(SIZE_MAX).has_value(), is_valid) << bit;
        ASSERT_TRUE(!is_valid || as_string_view(output) == expected) << bit;
    }
}

TEST_F(BatchCodec, states_the_content_size_of_a_zstd_frame) {
    for (const std::size_t bytes : {10U, 128U << 10, (128U << 10) + 1, 3U << 20}) {
        const std::string text = varied_text(bytes);
        const ByteVector two =
            compressed(Compression::ZSTD, {as_byte_span(text), as_byte_span(text)});
        const ByteSpan second = ByteSpan(two).last(two.size() / 2);
        EXPECT_EQ(ZSTD_getFrameContentSize(second.data(), second.size()), bytes);
        std::string output(2 * bytes, ' ');
        EXPECT_EQ(ZSTD_decompress(output.data(), output.size(), two.data(), two.size()), 2 * bytes);
        EXPECT_TRUE(output == text + text);
    }
}

TEST_F(BatchCodec, drops_a_prefix_and_keeps_to_a_size_limit) {
    use({{9}, {5}, {6}});
    ByteVector stored = rewritten({.first_offset_delta = 1});
    const BatchView view = view_batch(stored).value();
    EXPECT_EQ(std::tuple(view.count, view.last_offset_delta, view.max_timestamp),
              std::tuple(2U, 2U, 6L));
    EXPECT_FALSE(validate_messages(never, pool, view)->has_consecutive_offsets);
    const ByteVector before = stored;
    EXPECT_FALSE(rewrite_batch(never, pool, plain,
                               {.bytes_max = sent.size() - BATCH_PREFIX_BYTES - 1}, stored)
                     .value());
    EXPECT_EQ(stored, before);
}

}  // namespace mortar::kafka::kafka_codec_test
