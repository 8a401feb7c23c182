// slow-file: writes to one log or one kind of file are slow or stall while the rest of the disk is fast, so that files reach the disk in an
//            order that a uniformly slow disk never produces.
// file-fail: such writes and their syncs fail instead.
#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "nemesis/disk_fault.h"

namespace mortar::sim {
namespace {

constexpr std::uint64_t WRITES_TOO_ONE_IN = 3;
constexpr std::uint64_t STALLS_ONE_IN = 5;
constexpr std::int64_t WINDOW_MS_MAX = 3000;
constexpr std::int64_t DELAY_MS_MAX = 200;
constexpr std::uint64_t ALWAYS_PER_MILLE = 1000;
constexpr std::uint64_t SOMETIMES_PER_MILLE = 200;

FileFault draw_files(const SimDisk& disk, Rng& rng) {
    // Every other log depends on the metadata, so it is drawn most often.
    std::vector<FileFault> kinds = {
        {"metadata"},    {"metadata", ".mml"}, {"metadata", ".mml"},     {"metadata", ".mml"},
        {"replica"},     {"topics", ".seg"},   {"topics", "checkpoint"}, {"topics", "producers"},
        {"topics/65535"}};
    const std::vector<std::string> files = disk.durable_files("topics");
    if (!files.empty()) {
        const std::string& file = files[rng.below(files.size())];
        kinds.push_back({file.substr(0, file.rfind('/') + 1)});
    }
    if (!disk.durable_files("journal").empty()) {
        kinds.insert(kinds.end(), {{"journal"},
                                   {"journal", ".jnl"},
                                   {"journal", ".jnl"},
                                   {"journal", "manifest"},
                                   {"topics", "start"}});
    }
    FileFault drawn = kinds[rng.below(kinds.size())];
    drawn.is_of_syncs_only = !rng.one_in(WRITES_TOO_ONE_IN);
    return drawn;
}

class SlowFile final : public DiskNemesis {
  public:
    SlowFile() : DiskNemesis("slow-file") {}

    // On each broker some files are slow about half of the time, so that rare events such as a topic's creation meet them.
    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        for (const std::string& broker : parameters.brokers) {
            for (MonoTime at = parameters.begin; at < parameters.end;) {
                const Duration duration =
                    std::min(milliseconds(rng.between(1, WINDOW_MS_MAX)), parameters.end - at);
                if (rng.one_in(2))
                    schedule.push_back({at, "slow-file", broker, duration, rng.next()});
                at = at + duration + milliseconds(1);
            }
        }
    }

  protected:
    void turn(SimDisk& disk, MonoTime until, Rng& rng) const override {
        FileFault& slow = disk.faults().slow_files = draw_files(disk, rng);
        if (rng.one_in(STALLS_ONE_IN)) {
            slow.stalled_until = until;
        } else {
            slow.delay = milliseconds(rng.between(1, DELAY_MS_MAX));
        }
    }
    void turn_back(SimDisk& disk) const override { disk.faults().slow_files = {}; }
};

class FileFail final : public DiskNemesis {
  public:
    FileFail() : DiskNemesis("file-fail") {}

  protected:
    void turn(SimDisk& disk, MonoTime /*until*/, Rng& rng) const override {
        disk.faults().failing_files = draw_files(disk, rng);
        disk.faults().failing_files.error_per_mille =
            rng.one_in(2) ? ALWAYS_PER_MILLE : SOMETIMES_PER_MILLE;
    }
    void turn_back(SimDisk& disk) const override { disk.faults().failing_files = {}; }
};

}  // namespace

const Nemesis& slow_file_nemesis() {
    static const SlowFile SLOW_FILE;
    return SLOW_FILE;
}

const Nemesis& file_fail_nemesis() {
    static const FileFail FILE_FAIL;
    return FILE_FAIL;
}

}  // namespace mortar::sim
