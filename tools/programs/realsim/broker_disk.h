// broker_disk: the disk of one real broker, seen and spoilt from outside.
// Shape:    images for the checkers: what a power loss now would certainly leave, and what the page cache shows. The faults
//           are those of the simulated disk; what a kernel cannot do by order (flipped bits, lost pages) is left out.
// Owns:     the memory shared with the library that is preloaded into the broker.
// Errors:   create: IO_ERROR.
#pragma once

#include <memory>
#include <string>

#include "io-sim/sim_disk.h"
#include "sim/image/journal_view.h"
#include "tools/programs/realsim/shared_disk.h"

namespace mortar::realsim {

// preload.cc as a library, beside this program.
std::string preload_library();

class BrokerDisk {
  public:
    // data_dir need not be there yet; shared_path: the file to share.
    static Result<std::unique_ptr<BrokerDisk>> create(std::string data_dir,
                                                      std::string shared_path);
    ~BrokerDisk();
    BrokerDisk(const BrokerDisk&) = delete;
    BrokerDisk& operator=(const BrokerDisk&) = delete;

    // What the broker is started through.
    std::vector<std::string> wrapper() const;
    // NOT_FOUND: the broker runs without the library. LIMIT_REACHED: it could not remember all that no sync covers.
    Result<void> check_watch() const;
    // From now on a sync does nothing and says OK: no promise can hold, and the checkers must say so.
    void ignore_syncs() { shared_->ignores_syncs = 1; }
    void set_faults(const sim::DiskFaults& faults, MonoTime now);

    sim::Image durable_image() const;
    sim::Image cached_image() const;

    // Segments that a sync or a cut has changed since the last call: their paths, and whether they were cut.
    std::vector<std::pair<std::string, bool>> take_changed_logs();

    // SIGSTOP at a moment when the broker does not hold the lock: else nobody could read its disk until SIGCONT.
    void pause(pid_t broker);

    // The process is dead, and so is the machine: what no sync covers reads as zeros, and names are as the last sync of their
    // folder left them.
    struct Lost {
        std::uint64_t bytes = 0;
        std::uint64_t names = 0;
    };
    Lost lose_unsynced();
    void wipe();

  private:
    BrokerDisk(std::string data_dir, std::string shared_path, SharedDisk* shared)
        : data_dir_(std::move(data_dir)), shared_path_(std::move(shared_path)), shared_(shared) {}
    std::vector<std::byte> read(const std::string& path, std::uint64_t offset, std::uint64_t count,
                                bool only_durable) const;
    std::vector<std::string> durable_names(const std::string& folder) const;

    std::string data_dir_;
    std::string shared_path_;
    SharedDisk* shared_;
    std::shared_ptr<sim::JournalView> durable_journal_ = std::make_shared<sim::JournalView>();
    std::uint64_t capacity_bytes_ = sim::DiskFaults{}.capacity_bytes;  // as set last
};

}  // namespace mortar::realsim
