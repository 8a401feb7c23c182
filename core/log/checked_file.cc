#include "core/log/checked_file.h"

#include "core/base/hash.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr std::size_t FILE_CHECKSUM_AT = 4;
constexpr std::size_t FILE_VERSION_AT = 8;

}  // namespace

ByteVector encode_checked_file(FileKind kind, ByteSpan body) {
    ByteVector file;
    begin_checked_file(kind, file);
    ByteWriter(file).bytes(body);
    finish_checked_file(file);
    return file;
}

void begin_checked_file(FileKind kind, ByteVector& file) {
    ByteWriter writer(file);
    writer.bytes(as_byte_span(kind.magic));
    writer.u32(0);
    writer.u8(kind.version);
}

void finish_checked_file(ByteVector& file) {
    store_be(&file[FILE_CHECKSUM_AT], crc32c(ByteSpan(file).subspan(FILE_VERSION_AT)));
}

Result<ByteSpan> decode_checked_file(FileKind kind, ByteSpan file, const std::string& path) {
    ByteReader reader(file);
    const std::string_view magic = as_string_view(reader.bytes(kind.magic.size()));
    const std::uint32_t checksum = reader.u32();
    const std::uint8_t version = reader.u8();
    if (reader.failed() || magic != kind.magic || crc32c(file.subspan(FILE_VERSION_AT)) != checksum)
        return make_error(ErrorCode::CHECKSUM_MISMATCH, path + " is corrupt");
    if (version != kind.version) return unsupported_version(path, version, kind.version);
    return reader.rest();
}

}  // namespace mortar
