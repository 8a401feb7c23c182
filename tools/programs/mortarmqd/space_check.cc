#include "tools/programs/mortarmqd/space_check.h"

#include <fmt/format.h>

#include <filesystem>

#include "core/produce/admission.h"
#include "io-real/disk_space.h"

namespace mortar {
namespace {

// The node's own files must not use up what is above the reserve.
constexpr std::uint64_t NEW_DEV_FREE_BYTES_MIN = 2 * DEV_RESERVE_BYTES;

std::string nearest_existing(const std::string& directory) {
    std::error_code failed;
    std::filesystem::path path = std::filesystem::absolute(directory, failed);
    while (path.has_relative_path() && !std::filesystem::exists(path, failed))
        path = path.parent_path();
    return path.string();
}

}  // namespace

Result<std::string> check_free_space(const std::string& data_dir, bool is_dev) {
    Result<DiskSpace> space = data_directory_space(nearest_existing(data_dir));
    // The start reports why the directory cannot be used.
    if (!space.ok()) return std::string();
    if (is_dev) space->fixed_reserve_bytes = DEV_RESERVE_BYTES;
    const std::string found = fmt::format("data_dir {}: its disk has only {} MiB free", data_dir,
                                          space->free_bytes >> 20);
    std::error_code failed;
    const bool is_new = !std::filesystem::exists(data_dir + "/identity", failed) && !failed;
    if (is_dev && is_new && space->free_bytes < NEW_DEV_FREE_BYTES_MIN) {
        return make_error(ErrorCode::NO_SPACE,
                          fmt::format("{}, and a new node needs {} MiB; free some space, or choose "
                                      "another disk with --data-dir or, for --test, with TMPDIR",
                                      found, NEW_DEV_FREE_BYTES_MIN >> 20));
    }
    if (!is_space_low(*space)) return std::string();
    return fmt::format("{}, and this node refuses producers until its reserve of {} MiB is free",
                       found, reserved_bytes(*space) >> 20);
}

}  // namespace mortar
