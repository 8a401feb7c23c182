// ReservingDisk keeps the last free space from segments and the journal, so that a node can still record a deletion and start again.
// Refusing new messages is not enough: those in the journal have yet to be written to their segments, and another program may have
// taken the room for that. Such a write fails with NO_SPACE before it begins.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/env/disk.h"

namespace mortar {

class ReservingDisk final : public Disk {
  public:
    // reserve_bytes: the size of the node's reserve file. One that could not provide the kept space turns this off.
    ReservingDisk(Disk& disk, std::uint64_t reserve_bytes);

    Result<std::unique_ptr<File>> open(Fiber& fiber, const std::string& path,
                                       OpenMode mode) override;
    // Other programs' writes are noticed only here, so call it regularly.
    Result<DiskSpace> space(Fiber& fiber) override;

    Result<void> rename(Fiber& fiber, const std::string& from, const std::string& to) override {
        return disk_.rename(fiber, from, to);
    }
    Result<void> remove(Fiber& fiber, const std::string& path) override {
        return disk_.remove(fiber, path);
    }
    Result<std::vector<DirEntry>> list(Fiber& fiber, const std::string& folder) override {
        return disk_.list(fiber, folder);
    }
    Result<void> make_folders(Fiber& fiber, const std::string& folder) override {
        return disk_.make_folders(fiber, folder);
    }
    Result<void> sync_folder(Fiber& fiber, const std::string& folder) override {
        return disk_.sync_folder(fiber, folder);
    }
    Result<std::unique_ptr<DiskLock>> lock(Fiber& fiber, const std::string& path) override {
        return disk_.lock(fiber, path);
    }

  private:
    class LogFile;

    Result<void> check_room(Fiber& fiber, std::uint64_t bytes);

    Disk& disk_;
    bool is_enabled_;
    std::uint64_t start_bytes_ = 0;  // written without a check
    // Totals of the writes to segments and the journal. Each is assumed to extend its file.
    std::uint64_t begun_bytes_ = 0;
    std::uint64_t ended_bytes_ = 0;
    std::uint64_t full_at_bytes_ = 0;  // the total at which the disk is full, by the latest sample
};

}  // namespace mortar
