#include "core/meta/catalog_annex.h"

namespace mortar {
namespace {

void write_annex_entry(ByteWriter& writer, const Topic& host, const TopicRetention& entry) {
    writer.id(host.topic_id);
    entry.encode(writer);
}

std::optional<TopicRetention> read_annex_entry(ByteReader& reader, const Topic& host) {
    TopicRetention entry;
    if (reader.id<TopicId>() != host.topic_id || !entry.decode(reader, host.partition_count))
        return std::nullopt;
    return entry;
}

}  // namespace

void write_annex(ByteWriter& writer, const Topic& host, ByteSpan annex) {
    const std::size_t mark_bytes = sizeof(std::uint64_t) * (std::size_t{1} + host.partition_count);
    ByteVector padded;
    ByteWriter(padded).u64(annex.size());
    ByteWriter(padded).bytes(annex);
    padded.resize((padded.size() + mark_bytes - 1) / mark_bytes * mark_bytes);
    write_annex_entry(writer, host, {});
    for (ByteReader words(padded); words.remaining() > 0;) {
        TopicRetention entry;
        while (words.remaining() > 0 && entry.marks.size() < AGE_MARK_COUNT_MAX) {
            entry.marks.push_back({words.u64(), std::vector<Sequence>(host.partition_count)});
            for (Sequence& end : entry.marks.back().ends)
                end = words.id<Sequence>();
        }
        write_annex_entry(writer, host, entry);
    }
    write_annex_entry(writer, host, {});
}

Result<ByteVector> read_annex(ByteReader& reader, const Topic& host) {
    ByteReader ahead = reader;
    if (read_annex_entry(ahead, host) != TopicRetention{}) return ByteVector();
    reader = ahead;
    ByteVector padded;
    ByteWriter words(padded);
    std::optional<TopicRetention> entry = read_annex_entry(reader, host);
    for (; entry && !entry->marks.empty(); entry = read_annex_entry(reader, host)) {
        for (const AgeMark& mark : entry->marks) {
            words.u64(mark.age_ms);
            for (const Sequence end : mark.ends)
                words.id(end);
        }
    }
    ByteReader framed(padded);
    const ByteSpan annex = framed.bytes(framed.u64());
    if (!entry || annex.empty()) return make_error(ErrorCode::DAMAGED, "the annex is incomplete");
    return ByteVector(annex.begin(), annex.end());
}

}  // namespace mortar
