// SpareDisk lets a node start, vote, be installed and change its metadata on a disk without any free space. If a temporary file
// that these need cannot be created or written, a spare file (spare_files.h) takes its place.
// A file that is written whole is then cut to its size. A metadata log or a journal file keeps the rest as zeros, which its later
// records overwrite. Recovery takes zeros after a log's end for preallocated space, so the file formats do not change.
// Errors:   those of Disk. Without a suitable spare file, the error that a write would have had anyway.
// Suspends: as Disk.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "core/env/log.h"
#include "core/node/forwarding_disk.h"
#include "core/node/spare_files.h"

namespace mortar {

class SpareDisk final : public ForwardingDisk {
  public:
    // disk may refuse writes to keep space free. unguarded is the same disk without that, for files that have their space already.
    SpareDisk(Disk& disk, Disk& unguarded, Log& log)
        : ForwardingDisk(disk), unguarded_(unguarded), log_(log), spares_(unguarded) {}

    SpareFiles& spares() { return spares_; }
    // How many bytes of records the journal's next round can hold without any free space.
    std::uint64_t preallocated_journal_bytes() const;
    // Whether the journal has room for little more than the writes that are under way.
    bool is_exhausted(const DiskSpace& space) const;

    Result<std::unique_ptr<File>> open(Fiber& fiber, const std::string& path,
                                       OpenMode mode) override;
    Result<void> rename(Fiber& fiber, const std::string& from, const std::string& to) override;

  private:
    class NewFile;
    // Of the journal's newest file.
    struct JournalState {
        bool exists = false;             // this process has written one
        bool has_refused_round = false;  // for lack of space
        std::uint64_t room_bytes = 0;
    };

    Disk& unguarded_;
    Log& log_;
    SpareFiles spares_;
    JournalState journal_;
};

}  // namespace mortar
