// 41: in storage format 3, no write touches a 4 KiB sector that holds synced records.
// Such a write loses them only if the power fails at that moment, and in a cluster only if a second broker fails too. Judged when it
// is made, it needs neither.
#include <fmt/format.h>

#include <algorithm>

#include "sim/checkers/disk_checkers.h"
#include "sim/image/journal_view.h"
#include "sim/image/metadata_reader.h"

namespace mortar::sim {
namespace {

bool has_block_layout(const SimDisk& disk) {
    constexpr std::string_view FIRST_LINE = "mortarmq identity 3";
    const ByteVector line = disk.cached_read_part("identity", 0, FIRST_LINE.size());
    return as_string_view(line) >= FIRST_LINE &&
           as_string_view(line).starts_with("mortarmq identity ");
}

// They may be of a topic that the catalog does not have yet.
bool has_journaled_records(BrokerNode& broker) {
    JournalView journal;
    journal.refresh(broker.cached_image());
    return !journal.logs().empty();
}

// A candidate fetches its records before the catalog has it, and they may still wait for their directory.
bool has_uncommitted_topic(BrokerNode& broker) {
    const bool has_topic = read_created_logs(broker.cached_image()).last_topic_id > 0;
    MORTAR_SOMETIMES(has_topic, "checker: a conversion meets a topic that has no files yet");
    return has_topic;
}

class WholeBlocks final : public DiskChecker {
  public:
    WholeBlocks(const Params& params, Violations& violations)
        : DiskChecker(41, violations),
          wants_large_sectors_(params["sector_bytes"] > SECTOR_BYTES) {}

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (!wants_large_sectors_) return;
        SimDisk& disk = broker.node().disk();
        if (done.op == DiskOp::LOCK) disk.set_large_sectors(has_block_layout(disk));
        if (!disk.has_large_sectors()) {
            if (converts_new_cluster(broker, done)) disk.set_large_sectors(has_block_layout(disk));
            return;
        }
        if (done.op != DiskOp::WRITE && done.op != DiskOp::TRUNCATE) return;
        // An open file keeps the temporary name under which it was created.
        std::string path(done.path);
        if (path.ends_with(".tmp") && disk.cached_stamp(path) == 0) path.resize(path.rfind('.'));
        if (!path.ends_with(".seg") && !path.ends_with(".jnl") && !path.ends_with(".mml")) return;
        const std::uint64_t shared = done.file_offset % PAGE_BYTES;
        const ByteVector kept = disk.durable_read_part(path, done.file_offset - shared, shared);
        const bool is_end_mark = as_string_view(kept).starts_with("MMQ.");
        judge(is_end_mark ||
                  std::ranges::all_of(kept, [](std::byte each) { return each == std::byte{0}; }),
              "no write touches a 4 KiB sector that holds synced records", [&] {
                  return Seen{fmt::format("{}: {} of {} at offset {}", broker.name(),
                                          disk_op_name(done.op), path, done.file_offset)};
              });
    }

  private:
    // After a conversion, records that were placed before it are still written in the sector layout. A new cluster has none, and
    // is done with the conversion when it writes its metadata log anew.
    static bool converts_new_cluster(BrokerNode& broker, const DiskOperation& done) {
        return done.op == DiskOp::RENAME && done.to_path.ends_with(".mml") &&
               done.fiber != "metadata.writer" && done.fiber != "metadata.reopen" &&
               broker.is_ready() && !broker.broker()->catalog().was_given_out(TopicId(1)) &&
               broker.node().disk().cached_names("topics").empty() &&
               !has_journaled_records(broker) && !has_uncommitted_topic(broker);
    }

    bool wants_large_sectors_;
};

}  // namespace

std::unique_ptr<DiskChecker> make_block_checker(const Params& params, Violations& violations) {
    return std::make_unique<WholeBlocks>(params, violations);
}

}  // namespace mortar::sim
