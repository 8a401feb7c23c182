#include "nemesis/log_files.h"

#include <algorithm>

namespace mortar::sim {

std::vector<std::string> log_files(const SimDisk& disk, const std::string& directory,
                                   std::string_view ending) {
    std::vector<std::string> files = disk.durable_files(directory);
    std::erase_if(files, [ending](const std::string& path) {
        return !path.ends_with(ending) || path.starts_with("metadata/quarantine/");
    });
    return files;
}

std::string newest_metadata_log(const SimDisk& disk) {
    const std::vector<std::string> files = log_files(disk, "metadata", ".mml");
    // The number in a name has no leading zeros.
    const auto newest = std::ranges::max_element(
        files, {}, [](const std::string& path) { return std::pair(path.size(), path); });
    return newest == files.end() ? std::string() : *newest;
}

bool begins_with_blocks(ByteSpan file) {
    constexpr std::size_t JOURNAL_VERSION_AT = 8;
    const std::string_view text = as_string_view(file);
    return text.starts_with("MMQS\1\2") || text.starts_with("MMML\1\2") ||
           (text.starts_with("MMQJ") && text.size() > JOURNAL_VERSION_AT &&
            (text[JOURNAL_VERSION_AT] == 2 || text[JOURNAL_VERSION_AT] == 3));
}

std::uint64_t written_bytes(ByteSpan file) {
    for (std::size_t at = PAGE_BYTES; at < file.size(); at += PAGE_BYTES) {
        if (as_string_view(file.subspan(at)).starts_with("MMQ.")) file = file.first(at);
    }
    const auto last = std::find_if(file.rbegin(), file.rend(),
                                   [](std::byte byte) { return byte != std::byte{0}; });
    return static_cast<std::uint64_t>(file.rend() - last);
}

}  // namespace mortar::sim
