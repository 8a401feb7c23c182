#include "core/log/journal_format.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/log/segment.h"

namespace mortar {
namespace {

constexpr std::string_view JOURNAL_SUFFIX = ".jnl";
constexpr std::size_t JOURNAL_HEAD_BYTES = CHECKED_FILE_HEAD_BYTES + 3 * sizeof(std::uint64_t);

// Records hold the epoch in 32 bits too.
LogEnd read_end(ByteReader& reader) {
    const auto last = reader.id<Sequence>();
    return {last, LeaderEpoch(reader.u32())};
}

void write_end(ByteWriter& writer, const LogEnd& end) {
    writer.id(end.last);
    writer.u32(static_cast<std::uint32_t>(end.leader_epoch.value));
}

}  // namespace

std::string journal_file_name(std::uint64_t number) {
    return fmt::format("{:020}{}", number, JOURNAL_SUFFIX);
}

std::optional<std::uint64_t> parse_journal_file_name(std::string_view name) {
    const std::optional<Sequence> number = parse_log_file_name(name, JOURNAL_SUFFIX);
    return number ? std::optional(number->value) : std::nullopt;
}

FileKind JournalHead::kind() const {
    if (is_reused) return REUSED_JOURNAL_FILE;
    return has_blocks ? BLOCK_JOURNAL_FILE : JOURNAL_FILE;
}

ByteVector encode_journal_head(const JournalHead& head) {
    ByteVector body;
    ByteWriter writer(body);
    writer.u64(head.number);
    writer.u64(head.salt);
    writer.u64(head.previous_end);
    ByteVector sector = encode_checked_file(head.kind(), body);
    sector.resize(head.first_round_offset());
    return sector;
}

Result<JournalHead> decode_journal_head(ByteSpan file, const std::string& path) {
    const ByteSpan start = file.first(std::min(file.size(), JOURNAL_HEAD_BYTES));
    JournalHead head;
    head.has_blocks = !decode_checked_file(JOURNAL_FILE, start, path).ok();
    head.is_reused = head.has_blocks && start.size() >= CHECKED_FILE_HEAD_BYTES &&
                     start[CHECKED_FILE_HEAD_BYTES - 1] != std::byte{BLOCK_JOURNAL_FILE.version};
    ByteReader reader(MORTAR_TRY(decode_checked_file(head.kind(), start, path)));
    head.number = reader.u64();
    head.salt = reader.u64();
    head.previous_end = reader.u64();
    return head;
}

std::byte* encode_section_head(std::byte* at, const JournalSection& section,
                               std::size_t records_bytes) {
    const auto put = [&at](auto value) {
        store_be(at, value);
        at += sizeof value;
    };
    put_log_key(section.log, put);
    put(section.cut_id);
    for (const LogEnd& end : {section.previous, section.last}) {
        put(end.last.value);
        put(static_cast<std::uint32_t>(end.leader_epoch.value));
    }
    put(static_cast<std::uint32_t>(records_bytes));
    return at;
}

void seal_round(MutableByteSpan round, std::uint64_t salt, std::uint64_t file_offset) {
    const ByteSpan sections = round.subspan(ROUND_HEAD_BYTES);
    store_be(round.data(), salt + file_offset);
    store_be(&round[sizeof salt], static_cast<std::uint32_t>(sections.size()));
    store_be(&round[sizeof salt + sizeof(std::uint32_t)], crc32c(sections));
}

std::optional<JournalRound> parse_round(ByteSpan file, std::uint64_t file_offset,
                                        std::uint64_t salt) {
    if (file_offset >= file.size()) return std::nullopt;
    ByteReader head(file.subspan(file_offset));
    if (head.u64() != salt + file_offset) return std::nullopt;
    const std::uint32_t size = head.u32();
    const std::uint32_t checksum = head.u32();
    const ByteSpan sections = head.bytes(size);
    if (sections.empty() || crc32c(sections) != checksum) return std::nullopt;
    JournalRound round{file.subspan(file_offset, head.offset()), {}};
    ByteReader reader(sections);
    while (reader.remaining() > 0) {
        JournalSection& section = round.sections.emplace_back();
        section.log = read_log_key(reader);
        section.cut_id = reader.u64();
        section.previous = read_end(reader);
        section.last = read_end(reader);
        section.records = reader.bytes(reader.u32());
    }
    if (reader.failed()) return std::nullopt;
    return round;
}

bool is_clean_journal_end(ByteSpan file, std::uint64_t file_offset, const JournalHead& head) {
    const Layout layout = head.layout();
    if (file_offset >= file.size()) return !layout.has_blocks();
    if (!layout.has_blocks()) return is_all_zeros(file.subspan(file_offset));
    for (std::uint64_t at = file_offset; at < file.size(); at += BLOCK_BYTES) {
        const ByteSpan block = file.subspan(at, std::min(BLOCK_BYTES, file.size() - at));
        const bool is_end = layout.read_end_block(at, block).has_value();
        if (at == file_offset) {
            if (!is_end) return false;
        } else if (head.is_reused) {
            // A second END mark belongs to a round whose first block is missing.
            if (is_end) return false;
        } else if (!is_end && !is_all_zeros(block)) {
            // Zeros are growth that a power loss interrupted.
            return false;
        }
    }
    return true;
}

ByteVector encode_manifest(const Manifest& manifest) {
    ByteVector body;
    ByteWriter writer(body);
    writer.u64(manifest.first_file);
    writer.u64(manifest.last_file);
    for (const auto& [log, progress] : manifest.logs) {
        write_log_key(writer, log);
        writer.u64(progress.cut_id);
        write_end(writer, progress.stored);
        write_end(writer, progress.durable);
    }
    return encode_checked_file(MANIFEST_FILE, body);
}

Result<Manifest> decode_manifest(ByteSpan file, const std::string& path) {
    ByteReader reader(MORTAR_TRY(decode_checked_file(MANIFEST_FILE, file, path)));
    Manifest manifest;
    manifest.first_file = reader.u64();
    manifest.last_file = reader.u64();
    while (reader.remaining() > 0) {
        LogProgress& progress =
            manifest.logs.emplace_back(read_log_key(reader), LogProgress{}).second;
        progress.cut_id = reader.u64();
        progress.stored = read_end(reader);
        progress.durable = read_end(reader);
    }
    if (reader.failed()) return make_error(ErrorCode::CHECKSUM_MISMATCH, path + " is too short");
    return manifest;
}

}  // namespace mortar
