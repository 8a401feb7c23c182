// Three bytes: the batch's codec, its message count, and the codec to rewrite it with. Rest: its messages.
#include <snappy-c.h>

#include "core/batch/kafka_rewrite.h"
#include "core/batch/snappy_block.h"
#include "core/kafka/protocol/unpacked_batch.h"
#include "tests/unit/kafka/batches.h"

namespace {

using namespace mortar;
using namespace mortar::kafka;

constexpr std::size_t HELD_BYTES_MAX = 1U << 20;

// Fuzzed batches are too small to reach this decoder.
void fuzz_snappy(ByteSpan block) {
    const char* text = as_string_view(block).data();
    std::size_t size = 0;
    if (snappy_uncompressed_length(text, block.size(), &size) != SNAPPY_OK || size > HELD_BYTES_MAX)
        return;
    ByteVector output(size);
    if (!SnappyBlock(block, output).decode(SIZE_MAX)) return;
    std::string expected(size, '\0');
    MORTAR_ASSERT(snappy_uncompress(text, block.size(), expected.data(), &size) == SNAPPY_OK);
    MORTAR_ASSERT(as_string_view(output) == expected);
}

// What is accepted must come back from the log unchanged, and be valid for native consumers.
void fuzz_unpacking(CodecPool& pool, const BatchView& batch,
                    const std::vector<std::string>& texts) {
    UnpackedBatch unpacked;
    MORTAR_ASSERT(unpacked.unpack(pool, batch).ok());
    const Result<BatchRequest> request = unpacked.translate(-1);
    if (request.is(ErrorCode::LIMIT_REACHED)) return;
    for (std::size_t i = 0; i < texts.size(); ++i) {
        ByteVector extensions;
        ByteVector headers;
        const Record record = testing::record_of(request->messages[i], extensions);
        MORTAR_ASSERT(record.key.size() <= RECORD_KEY_BYTES_MAX);
        MORTAR_ASSERT(wire::check_headers(properties_of(record).headers, record.value.size()).ok());
        MORTAR_ASSERT(testing::text_of(message_of(record, headers)) == texts[i]);
    }
}

void fuzz_batch(const BatchView& batch, Compression target) {
    Yielder never;
    CodecPool pool;
    MORTAR_ASSERT(Decompressor::memory_for(batch.compression, batch.messages) <=
                  WINDOW_BYTES_MAX + (1U << 20));
    const Result<BatchSummary> summary = validate_messages(never, pool, batch);
    if (!summary.ok() || summary->decompressed_bytes > HELD_BYTES_MAX) return;
    const std::vector<std::string> texts = testing::texts_of(batch);
    fuzz_unpacking(pool, batch, texts);

    ByteVector stored;
    MORTAR_ASSERT(
        rewrite_batch(never, pool, batch, {.compression = target, .renumbers = true}, stored)
            .value());
    const BatchView rewritten = view_batch(stored).value();
    const BatchSummary after = validate_messages(never, pool, rewritten).value();
    MORTAR_ASSERT(after.has_consecutive_offsets && after.has_portable_compression);
    MORTAR_ASSERT(testing::texts_of(rewritten) == texts);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size < 4) return 0;
    const auto codec = [](std::uint8_t byte) {
        return static_cast<Compression>(byte % COMPRESSION_NAMES.size());
    };
    const ByteSpan input = std::as_bytes(std::span(data + 3, size - 3));
    (void)open_produced_batch(input);
    (void)open_produced_batch(testing::frame_batch(input));
    fuzz_snappy(input);
    fuzz_batch({{.compression = codec(data[0]), .count = 1U + data[1]}, input}, codec(data[2]));
    return 0;
}
