// TimingDisk passes every call on, and knows since when the oldest unfinished one has been waiting.
// One file can hang while the rest of the disk responds, which a probe of another file does not notice.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/env/clock.h"
#include "core/env/disk.h"

namespace mortar {

class TimingDisk final : public Disk {
  public:
    TimingDisk(Disk& disk, const Clock& clock) : disk_(disk), clock_(clock) {}

    // Zero if no call is in progress. One that only waits for a busy event loop does not count.
    Duration longest_wait() const;

    Result<std::unique_ptr<File>> open(Fiber& fiber, const std::string& path,
                                       OpenMode mode) override;
    Result<void> rename(Fiber& fiber, const std::string& from, const std::string& to) override;
    Result<void> remove(Fiber& fiber, const std::string& path) override;
    Result<std::vector<DirEntry>> list(Fiber& fiber, const std::string& folder) override;
    Result<void> make_folders(Fiber& fiber, const std::string& folder) override;
    Result<void> sync_folder(Fiber& fiber, const std::string& folder) override;
    Result<DiskSpace> space(Fiber& fiber) override;
    Result<std::unique_ptr<DiskLock>> lock(Fiber& fiber, const std::string& path) override;

  private:
    class Call;
    class TimedFile;

    Disk& disk_;
    const Clock& clock_;
    // The ends of a list of the calls in progress, which live on their fibers' stacks.
    Call* oldest_ = nullptr;
    Call* newest_ = nullptr;
};

}  // namespace mortar
