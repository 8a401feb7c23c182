// block-rot: synced blocks of the run's victim turn to zeros, hold another block's data, or are cut off with the end of their file.
// It strikes the journal, segments, the metadata log, the manifest and start files, mostly at the end of a log and with a crash, so
// that nothing is written after the loss. Only the block layout of storage format 3 can tell that from a clean end, so files
// with the sector layout are spared. Like bitrot, it waits while another broker is blank.
#include <algorithm>

#include "core/log/unfinished_write.h"
#include "nemesis/log_files.h"
#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

constexpr std::size_t BLOCK_STRIKES_MAX = 10;
constexpr std::uint64_t TAIL_BLOCKS_MAX = 3;
constexpr std::size_t LOG_HEADER_PREFIX_BYTES = 16;

enum class BlockFault : std::uint8_t { ZEROED, ZEROED_TO_END, TRUNCATED, MISDIRECTED };
constexpr std::uint64_t BLOCK_FAULT_COUNT = 4;

std::string draw_path(const std::vector<std::string>& paths, Rng& rng) {
    return paths.empty() ? std::string() : paths[rng.below(paths.size())];
}

std::vector<std::string> block_files(const SimDisk& disk) {
    std::vector<std::string> files = log_files(disk, "journal", ".jnl");
    std::ranges::copy(log_files(disk, "metadata", ".mml"), std::back_inserter(files));
    std::ranges::copy(log_files(disk, "topics", ".seg"), std::back_inserter(files));
    std::erase_if(files, [&disk](const std::string& path) {
        return !begins_with_blocks(disk.durable_read_part(path, 0, LOG_HEADER_PREFIX_BYTES));
    });
    return files;
}

// The file that one of the logs ends with.
std::string draw_last_file(const SimDisk& disk, Rng& rng) {
    const std::uint64_t kind = rng.below(5);
    if (kind == 0) return newest_metadata_log(disk);
    std::vector<std::string> files = log_files(disk, "journal", ".jnl");
    if (kind > 2) {
        // The segment that was synced last is the least likely to be covered by a checkpoint or the manifest.
        const std::vector<std::string> segments = log_files(disk, "topics", ".seg");
        const auto stamp = [&disk](const std::string& path) { return disk.durable_stamp(path); };
        if (!segments.empty() && !rng.one_in(4))
            return *std::ranges::max_element(segments, {}, stamp);
        const std::string any = draw_path(log_files(disk, "topics", ".seg"), rng);
        if (!any.empty()) files = log_files(disk, any.substr(0, any.rfind('/')), ".seg");
    }
    return files.empty() ? std::string() : files.back();
}

// Often from the same offset, where another log is most likely to have a record with the expected sequence.
ByteVector draw_other_block(const SimDisk& disk, const std::string& path, std::uint64_t offset,
                            Rng& rng) {
    if (offset >= PAGE_BYTES && rng.one_in(2)) {
        const std::string source = draw_path(block_files(disk), rng);
        if (source != path) return disk.durable_read_part(source, offset, PAGE_BYTES);
    }
    const ByteVector source = disk.durable_read(draw_path(block_files(disk), rng)).value();
    const ByteSpan rest =
        ByteSpan(source).subspan(rng.below(source.size()) / PAGE_BYTES * PAGE_BYTES);
    return {rest.begin(), rest.begin() + std::min<std::ptrdiff_t>(std::ssize(rest), PAGE_BYTES)};
}

// False if the file is as before.
bool strike_blocks(SimDisk& disk, const std::string& path, BlockFault fault, bool is_at_tail,
                   Rng& rng) {
    const ByteVector before = disk.durable_read(path).value();
    const std::uint64_t written = written_bytes(before);
    if (written == 0) return false;
    const std::uint64_t blocks = (written + PAGE_BYTES - 1) / PAGE_BYTES;
    const std::uint64_t reach = is_at_tail ? 1 + rng.below(TAIL_BLOCKS_MAX) : blocks;
    std::uint64_t offset = (blocks - 1 - rng.below(std::min(reach, blocks))) * PAGE_BYTES;
    if (fault == BlockFault::TRUNCATED) {
        if (rng.one_in(2))
            offset += rng.below(std::min<std::uint64_t>(PAGE_BYTES, written - offset));
        // To a length that a write leaves, it would be a dropped write, which the fault budget excludes.
        if (end_mark_offset_for(offset)) --offset;
        disk.shorten(path, offset);
    } else {
        ByteVector bytes;
        if (fault == BlockFault::MISDIRECTED) bytes = draw_other_block(disk, path, offset, rng);
        bytes.resize(fault == BlockFault::ZEROED_TO_END ? before.size() - offset : PAGE_BYTES);
        disk.overwrite(path, offset, bytes);
    }
    ByteVector after = disk.durable_read(path).value();
    if (after == before) return false;
    after.resize(before.size());
    for (; offset < written; ++offset) {
        if (before[offset] == after[offset] || before[offset] == std::byte{0}) continue;
        disk.note_corrupt(path, offset);
        break;
    }
    return true;
}

class BlockRot final : public Nemesis {
  public:
    std::string_view name() const override { return "block-rot"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        if (parameters.victim.empty()) return;
        std::size_t strikes = 0;
        beat(parameters, rng, [&](MonoTime at, Duration down) {
            if (++strikes <= BLOCK_STRIKES_MAX)
                schedule.push_back({at, std::string(name()), parameters.victim, down, rng.next()});
        });
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        SimDisk& disk = node.disk();
        const std::vector<std::string> files = block_files(disk);
        if (files.empty() || scene.is_budget_used_by_another(node)) return false;
        Rng rng(fault.draw);
        const bool is_at_tail = !rng.one_in(3);
        std::string path = is_at_tail ? draw_last_file(disk, rng) : draw_path(files, rng);
        if (std::ranges::count(files, path) == 0) return false;
        if (!is_at_tail && rng.one_in(4)) {
            path = draw_path(rng.one_in(2) ? log_files(disk, "journal", "manifest")
                                           : log_files(disk, "topics", "start.mqs"),
                             rng);
            if (path.empty()) return false;
        }
        if (scene.control.before_journal_rot) scene.control.before_journal_rot(node);
        const auto kind = static_cast<BlockFault>(rng.below(BLOCK_FAULT_COUNT));
        if (!strike_blocks(disk, path, kind, is_at_tail, rng)) return false;
        if (scene.control.on_rot) scene.control.on_rot(node, path);
        // A file system cuts a file short only in its recovery from a crash.
        const bool crashes = kind == BlockFault::TRUNCATED || (is_at_tail && !rng.one_in(4));
        if (crashes && node.alive()) node.kill();
        return true;
    }
};

}  // namespace

const Nemesis& block_rot_nemesis() {
    static const BlockRot BLOCK_ROT;
    return BLOCK_ROT;
}

}  // namespace mortar::sim
