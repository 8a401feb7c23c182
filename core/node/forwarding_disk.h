// ForwardingDisk is the base of wrappers that open files in their own way. It passes every other call to the wrapped disk.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/env/disk.h"

namespace mortar {

class ForwardingDisk : public Disk {
  public:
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
    Result<DiskSpace> space(Fiber& fiber) override { return disk_.space(fiber); }
    Result<std::unique_ptr<DiskLock>> lock(Fiber& fiber, const std::string& path) override {
        return disk_.lock(fiber, path);
    }

  protected:
    explicit ForwardingDisk(Disk& disk) : disk_(disk) {}
    Disk& wrapped() const { return disk_; }

  private:
    Disk& disk_;
};

}  // namespace mortar
