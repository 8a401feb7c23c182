#include "sim/observe/disk_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/replica/fiber_names.h"

namespace mortar::sim {
namespace {

constexpr std::uint64_t WHOLE_FILE_BYTES_MAX = 1u << 24;

// Numbers become #, so that a site stands for one place in the code.
std::string sync_site(DiskOp op, std::string_view path, std::string_view fiber) {
    std::string site = std::string(disk_op_name(op)) + " ";
    const auto add = [&site](std::string_view text) {
        for (const char c : text) {
            const bool digit = c >= '0' && c <= '9';
            if (!digit) {
                site += c;
            } else if (site.back() != '#') {
                site += '#';
            }
        }
    };
    add(path.empty() ? "." : path);
    site += " by ";
    add(fiber);
    return site;
}

std::string folder_of(std::string_view path) {
    const std::size_t slash = path.rfind('/');
    return std::string(slash == std::string_view::npos ? std::string_view()
                                                       : path.substr(0, slash));
}

// A segment grows only when its name lasts.
bool is_whole_file(const std::string& path) {
    static constexpr std::string_view ENDINGS[] = {
        ".seg", ".mqc", ".mqs",     ".jnl",          "manifest",         ".mqp",
        ".bin", ".mmd", "identity", "replica/state", "replica/arrivals", "replica/counts"};
    return std::any_of(std::begin(ENDINGS), std::end(ENDINGS),
                       [&](std::string_view ending) { return path.ends_with(ending); });
}

}  // namespace

void DiskWatch::start(bool has_plan) {
    has_plan_ = has_plan;
    plan_ = options_.crash;
    first_operation_ = node_.disk().operation_count();
    node_.disk().set_operation_hook([this](OperationPoint point, const DiskOperation& operation) {
        on_operation(point, operation);
    });
    if (options_.drop_sync.empty()) return;
    node_.disk().faults().drop_sync = [this](const SyncCall& call) {
        return sync_site(call.op, call.path, call.fiber) == options_.drop_sync;
    };
}

void DiskWatch::on_operation(OperationPoint point, const DiskOperation& operation) {
    const bool is_after = point == OperationPoint::AFTER;
    const bool is_sync = operation.op == DiskOp::SYNC_DATA || operation.op == DiskOp::SYNC_FOLDER;
    if (options_.record_syncs && has_plan_ && is_after && is_sync) {
        report_.sync_sites[sync_site(operation.op, operation.path, operation.fiber)].push_back(
            operation.number - first_operation_);
    }
    judge_replacement(point, operation);
    if (is_after && operation.op == DiskOp::REMOVE) judge_removal(operation);
    if (is_after) tell_rewritten(operation);
    if (is_after && events_.on_done) events_.on_done(operation);
    if (has_plan_) crash_if_planned(point, operation);
}

void DiskWatch::tell_rewritten(const DiskOperation& operation) {
    if (operation.op == DiskOp::SYNC_FOLDER || operation.op == DiskOp::SYNC_DATA) {
        if (rewritten_.empty()) return;
        const auto paths = rewritten_.extract(std::string(operation.path));
        if (!paths) return;
        for (const std::string& path : paths.mapped())
            events_.on_rewritten(path);
        return;
    }
    const bool changes_names = operation.op == DiskOp::RENAME || operation.op == DiskOp::REMOVE;
    if (!changes_names && operation.op != DiskOp::TRUNCATE) return;
    for (const std::string_view path : {operation.path, operation.to_path}) {
        if (!path.ends_with(".seg")) continue;
        events_.on_rewritten(std::string(path));
        if (operation.fiber == RECONCILING_FIBER) events_.on_truncated(std::string(path));
        rewritten_[changes_names ? folder_of(path) : std::string(path)].emplace(path);
    }
}

void DiskWatch::crash_if_planned(OperationPoint point, const DiskOperation& operation) {
    if (node_.stopping()) return;
    if (plan_.at_operation == 0 && options_.choose_crash) {
        plan_ =
            options_
                .choose_crash(operation.number - first_operation_, point == OperationPoint::AFTER)
                .value_or(plan_);
    }
    const CrashPlan& plan = plan_;
    if (plan.at_operation == 0) return;
    const bool first = crashes_ == 0 && operation.number == first_operation_ + plan.at_operation &&
                       (point == OperationPoint::AFTER) == plan.after;
    const bool again = crashes_ == 1 && plan.again_after != 0 && point == OperationPoint::BEFORE &&
                       operation.number == crashed_at_operation_ + plan.again_after;
    if (!first && !again) return;
    ++crashes_;
    crashed_at_operation_ = operation.number;
    if (first) report_.first_life_operations = operation.number;
    events_.tell(fmt::format("crash {} operation {} {} {}",
                             plan.after && first ? "after" : "before", operation.number,
                             disk_op_name(operation.op), operation.path));
    node_.stop_after_step([this] {
        if (plan_.power) {
            node_.power_loss(power_image());
        } else {
            node_.kill();
        }
        events_.on_crashed(node_);
    });
}

// 17: a fiber that renamed a whole file into place and then synced the folder is done with it. A file that moves to another
// folder (quarantine) is not: it is there for good once both folders are synced.
void DiskWatch::judge_replacement(OperationPoint point, const DiskOperation& operation) {
    // Several fibers may have one name.
    const FiberId fiber = node_.scheduler().current()->id();
    if (point == OperationPoint::BEFORE) {
        const auto owed = owes_sync_.extract(fiber);
        if (owed &&
            (operation.op != DiskOp::SYNC_FOLDER || operation.path != folder_of(owed.mapped())))
            violations_.report(17, "a rename is followed by a sync of its directory",
                               "not that of " + owed.mapped());
        // It does something else: the folder's sync has failed, or the file needs none.
        if (operation.op != DiskOp::SYNC_FOLDER) replaced_.erase(fiber);
        return;
    }
    if (operation.op == DiskOp::RENAME &&
        folder_of(operation.path) == folder_of(operation.to_path)) {
        const std::string& path = replaced_[fiber] = operation.to_path;
        if (!is_whole_file(path) && !path.ends_with(".mml")) return;
        owes_sync_[fiber] = path;
        if (operation.path.ends_with(".tmp") && node_.disk().is_dirty(path))
            violations_.report(17, "a file is synced before it gets its name", path + " is not");
    }
    if (operation.op != DiskOp::SYNC_FOLDER) return;
    const auto replaced = replaced_.extract(fiber);
    if (!replaced) return;
    const std::string& path = replaced.mapped();
    if (folder_of(path) != operation.path || !is_whole_file(path)) return;
    const SimDisk& disk = node_.disk();
    ++report_.checks[17];
    const auto seen = disk.cached_read_part(path, 0, WHOLE_FILE_BYTES_MAX);
    const auto durable = disk.durable_read_part(path, 0, WHOLE_FILE_BYTES_MAX);
    // Vectors of std::byte are compared a byte at a time, strings with memcmp.
    if (as_string_view(durable) == as_string_view(seen)) return;
    violations_.report(17, "a file that was replaced is durable once its folder is synced",
                       path + " is not what " + std::string(operation.fiber) + " wrote");
}

// 17: a deleted log's directory is renamed before it is emptied. If that rename could be lost, a
// power failure could bring back half of the log, which would look like corruption.
void DiskWatch::judge_removal(const DiskOperation& operation) {
    const std::string directory = folder_of(operation.path);
    if (!directory.starts_with("topics/") || !directory.ends_with(".tmp")) return;
    const std::string parent = folder_of(directory);
    const std::string name = directory.substr(parent.size() + 1);
    const std::vector<std::string> durable = node_.disk().durable_names(parent);
    ++report_.checks[17];
    const bool can_come_back = std::ranges::count(durable, name.substr(0, name.rfind('.'))) != 0 &&
                               std::ranges::count(durable, name) == 0;
    if (!can_come_back) return;
    violations_.report(
        17, "a deleted log's files are removed only after its rename is durable",
        std::string(operation.path) + " is removed by " + std::string(operation.fiber));
}

// Fixed images first, then drawn ones; see CrashPlan::image.
PowerImage DiskWatch::power_image() const {
    using Kind = PowerImage::Kind;
    static constexpr Kind FIXED[] = {Kind::NONE, Kind::ALL, Kind::METADATA_ONLY, Kind::DATA_ONLY};
    if (plan_.image < std::size(FIXED)) return {.kind = FIXED[plan_.image]};
    return PowerImage::random(stream_seed(plan_.image, "crash", std::to_string(crashes_)), true);
}

}  // namespace mortar::sim
