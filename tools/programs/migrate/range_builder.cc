#include "tools/programs/migrate/range_builder.h"

#include <fmt/format.h>

namespace mortar::migrate {
namespace {

// It compresses as well as a producer's largest batches, and fits several times in a consumer's default fetch.
constexpr std::size_t PLAIN_BATCH_BYTES_MAX = 256U << 10;
// At its default level, gzip would limit the speed of the copy.
constexpr int GZIP_LEVEL = 4;

Result<ByteVector> compress_batch(kafka::CodecPool& codecs, kafka::Compression codec,
                                  ByteSpan plain) {
    ByteVector stored(kafka::STORED_HEAD_BYTES);
    if (codec != kafka::Compression::NONE) {
        kafka::BatchView batch = MORTAR_TRY(kafka::view_batch(plain));
        std::unique_ptr<kafka::Compressor> compressor = codecs.take_compressor(codec);
        Yielder yielder;
        compressor->start(
            codec == kafka::Compression::GZIP ? std::optional(GZIP_LEVEL) : std::nullopt, stored);
        MORTAR_TRY(compressor->write(yielder, batch.messages));
        compressor->finish();
        codecs.give_back(codec, std::move(compressor));
        batch.compression = codec;
        kafka::seal_batch(stored, batch);
        if (stored.size() < plain.size()) return stored;
    }
    return ByteVector(plain.begin(), plain.end());
}

}  // namespace

bool RangeBuilder::add(std::uint64_t offset, const kafka::Message& message) {
    MORTAR_ASSERT(offset >= end_);
    writer_.skip_to(static_cast<std::int64_t>(offset));
    if (!writer_.add(message, batches_.empty() ? SIZE_MAX : PLAIN_BATCH_BYTES_MAX)) return false;
    end_ = offset + 1;
    return true;
}

Result<std::vector<wire::MirrorRange>> RangeBuilder::finish(kafka::CodecPool& codecs,
                                                            kafka::Compression codec) {
    constexpr std::size_t EPOCH_AND_MAGIC_BYTES = 5;
    writer_.finish();
    std::vector<wire::MirrorRange> ranges;
    const auto fill_to = [&](std::uint64_t offset) {
        const std::uint64_t from = ranges.empty() ? start_ : ranges.back().end();
        if (offset > from) ranges.push_back({key_, from, offset - from});
    };
    for (ByteReader reader(batches_); reader.remaining() > 0;) {
        const std::uint64_t offset = reader.u64();
        const ByteSpan plain = reader.bytes(reader.u32()).subspan(EPOCH_AND_MAGIC_BYTES);
        const std::uint64_t span = MORTAR_TRY(kafka::view_batch(plain)).last_offset_delta + 1ULL;
        ByteVector stored = MORTAR_TRY(compress_batch(codecs, codec, plain));
        if (stored.size() > wire::IMPORTED_BATCH_BYTES_MAX)
            return make_error(ErrorCode::LIMIT_REACHED,
                              fmt::format("partition {}: the record at offset {} takes {} bytes, "
                                          "and the limit is 15.75 MiB",
                                          key_.partition.value, offset, stored.size()));
        fill_to(offset);
        ranges.push_back({key_, offset, span, std::move(stored)});
    }
    fill_to(end_);
    return ranges;
}

}  // namespace mortar::migrate
