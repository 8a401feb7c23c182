#include "sim/image/replaced_disk.h"

#include <algorithm>
#include <memory>

namespace mortar::sim {

Image copy_logs(const Image& image) {
    struct Copy {
        std::map<std::string, std::vector<std::string>> directories;
        std::map<std::string, std::vector<std::byte>> files;
    };
    const auto copy = std::make_shared<Copy>();
    const auto list = [&](const std::string& directory) {
        std::vector<std::string> paths = copy->directories[directory] = image.names(directory);
        for (std::string& path : paths)
            path.insert(0, directory + "/");
        return paths;
    };
    for (const std::string& topic : list("topics")) {
        for (const std::string& partition : list(topic)) {
            for (const std::string& file : list(partition))
                copy->files[file] = image.read(file, 0, UINT32_MAX);
        }
    }
    for (const char* directory : {"journal", "metadata", "replica"}) {
        for (const std::string& file : list(directory))
            copy->files[file] = image.read(file, 0, UINT32_MAX);
    }
    return {[copy](const std::string& directory) { return copy->directories[directory]; },
            [copy](const std::string& path, std::uint64_t offset, std::uint64_t count) {
                const std::span<const std::byte> file = copy->files[path];
                const auto rest = file.subspan(std::min<std::uint64_t>(offset, file.size()));
                const auto part = rest.first(std::min<std::uint64_t>(count, rest.size()));
                return std::vector<std::byte>(part.begin(), part.end());
            },
            nullptr, nullptr, image.trimmed};
}

}  // namespace mortar::sim
