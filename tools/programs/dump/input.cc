#include "tools/programs/dump/input.h"

#include <algorithm>
#include <filesystem>

#include "core/log/layout.h"
#include "tools/programs/common/program.h"

namespace mortar::dump {
namespace {

// More than the largest segment that a configuration can ask for; an endless file must not fill the memory.
constexpr std::size_t FILE_BYTES_MAX = std::size_t{2} << 30;

}  // namespace

Result<ByteVector> read_whole(const std::string& path) {
    const std::string text = MORTAR_TRY(read_text_file(path, FILE_BYTES_MAX));
    const ByteSpan bytes = as_byte_span(text);
    return ByteVector(bytes.begin(), bytes.end());
}

Result<std::vector<std::string>> list_names(const std::string& directory) {
    std::vector<std::string> names;
    std::error_code failed;
    for (std::filesystem::directory_iterator at(directory, failed), end; !failed && at != end;
         at.increment(failed))
        names.push_back(at->path().filename().string());
    if (failed && failed != std::errc::no_such_file_or_directory)
        return make_error(ErrorCode::IO_ERROR,
                          "cannot list " + directory + ": " + failed.message());
    std::ranges::sort(names);
    return names;
}

bool may_exist(const std::string& path) {
    std::error_code failed;
    return std::filesystem::exists(path, failed) || static_cast<bool>(failed);
}

std::size_t written_end(ByteSpan bytes) {
    std::size_t end = bytes.size();
    while (end > 0 && bytes[end - 1] == std::byte{0})
        --end;
    return std::min<std::size_t>(sector_ceil(end), bytes.size());
}

}  // namespace mortar::dump
