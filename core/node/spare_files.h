// SpareFiles keeps files in spare/ whose only purpose is the disk space that they hold. On a full disk, one of them is renamed and
// overwritten in place of a new file. Space that is freed for a moment would not do, because another program can take it first.
// Errors:   take: NO_SPACE if nothing has changed, as when no suitable file is left; otherwise those of Disk.
// Suspends: what takes Fiber&.
// Durable:  nothing. A file's content means nothing, and one that a power loss has shortened is replaced.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "core/env/disk.h"

namespace mortar {

inline constexpr const char* SPARE_DIRECTORY = "spare";

class SpareFiles {
  public:
    struct SizeClass {
        std::uint64_t bytes;
        std::size_t count;
    };
    // For a vote or a manifest; for a snapshot or a few records; for the largest round that a start must repeat.
    static constexpr std::array<SizeClass, 3> SIZE_CLASSES = {
        {{8u << 10, 128}, {64u << 10, 32}, {2304u << 10, 3}}};
    // Half of each size is kept for starts, elections and the metadata.
    enum class Priority : std::uint8_t { ORDINARY, ESSENTIAL };
    struct Request {
        std::uint64_t bytes_min = 0;
        std::uint64_t bytes_wanted = 0;
        Priority priority = Priority::ORDINARY;
    };

    explicit SpareFiles(Disk& disk) : disk_(disk) {}

    // Finds the files of earlier runs, and changes nothing.
    void load(Fiber& fiber);
    // Replaces the files that were taken, as far as the disk has space to spare. One fiber calls it.
    void refill(Fiber& fiber, DiskSpace space);
    // Renames a file to `path`, and returns its size: the smallest that is as large as wanted, or else the largest.
    Result<std::uint64_t> take(Fiber& fiber, const std::string& path, const Request& request);

    // As Disk::rename. If the directory has no room for the new name, it releases a large file piece by piece and tries again.
    Result<void> rename(Fiber& fiber, const std::string& from, const std::string& to);

    // 0 if no file is left for that priority.
    std::uint64_t largest_bytes(Priority priority) const;
    // Whether some size has files only for essential writes, or none.
    bool is_low() const;

  private:
    bool has(std::size_t size_class, Priority priority) const;
    Result<void> create(Fiber& fiber, std::size_t size_class);

    Disk& disk_;
    std::array<std::vector<std::string>, SIZE_CLASSES.size()> paths_;
    std::vector<std::string> incomplete_paths_;
    // No name is used twice, so a refill never opens a file that is being taken.
    std::uint64_t next_number_ = 1;
};

}  // namespace mortar
