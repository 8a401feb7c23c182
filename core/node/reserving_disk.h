// ReservingDisk keeps the last free space and inodes from the logs and the journal, so that a node can still record a deletion and start again.
// Refusing new messages is not enough: those in the journal have yet to be written to their segments, and another program may have
// taken the room for that. Such a write fails with NO_SPACE before it begins.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "core/node/forwarding_disk.h"

namespace mortar {

class ReservingDisk final : public ForwardingDisk {
  public:
    // reserve_bytes: the size of the node's reserve file. One that could not provide the kept space turns this off.
    ReservingDisk(Disk& disk, std::uint64_t reserve_bytes);
    bool is_enabled() const { return is_enabled_; }

    Result<std::unique_ptr<File>> open(Fiber& fiber, const std::string& path,
                                       OpenMode mode) override;
    Result<void> make_folders(Fiber& fiber, const std::string& folder) override;
    // Other programs' writes are noticed only here, so call it regularly.
    Result<DiskSpace> space(Fiber& fiber) override;

  private:
    class LogFile;

    // Totals of what the logs and the journal take. Each write is assumed to extend its file, and each file to be new.
    struct Usage {
        std::uint64_t begun = 0;
        std::uint64_t ended = 0;
        std::uint64_t full_at = 0;  // the total at which nothing is left, by the latest sample
    };

    bool has_room(Fiber& fiber, const Usage& usage, std::uint64_t amount);
    Result<void> check_room(Fiber& fiber, std::uint64_t bytes);
    Result<void> check_inodes(Fiber& fiber, const std::string& path);

    bool is_enabled_;
    std::uint64_t start_bytes_ = 0;  // written without a check
    Usage bytes_;
    Usage inodes_;
};

}  // namespace mortar
