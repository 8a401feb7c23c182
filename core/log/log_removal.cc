// Removes the directory of a deleted log, so that a crash leaves all of the log or none.
#include <algorithm>

#include "core/log/checkpoint.h"
#include "core/log/log_start.h"
#include "core/log/partition_log.h"
#include "core/log/segment.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr std::string_view PRODUCERS_FILE_NAME = "producers.mqp";

bool is_log_file(const DirEntry& entry) {
    if (entry.is_folder) return false;
    std::string_view name = entry.name;
    if (name.ends_with(TMP_SUFFIX)) name.remove_suffix(TMP_SUFFIX.size());
    return name == CHECKPOINT_FILE_NAME || name == PRODUCERS_FILE_NAME || name == START_FILE_NAME ||
           parse_log_file_name(name, ".seg") || parse_log_file_name(name, ".idx");
}

Result<void> sync_parent(Fiber& fiber, Env& env, const std::string& directory) {
    return env.disk.sync_folder(fiber, directory.substr(0, directory.rfind('/')));
}

// name: of the directory. One that does not last yet may give way to the old one, with half of the files in it.
Result<void> remove_all_in(Fiber& fiber, Env& env, const std::string& directory,
                           Durability name = Durability::SYNCED) {
    const auto entries = env.disk.list(fiber, directory);
    if (entries.is(ErrorCode::NOT_FOUND)) return {};
    if (!entries.ok()) return entries.error();
    MORTAR_SOMETIMES(name == Durability::UNSYNCED && !entries->empty(),
                     "log: an interrupted removal is finished");
    if (name == Durability::UNSYNCED) MORTAR_TRY(sync_parent(fiber, env, directory));
    bool all_known = true;
    for (const DirEntry& entry : *entries) {
        if (is_log_file(entry)) {
            MORTAR_TRY(env.disk.remove(fiber, join_path(directory, entry.name)));
        } else {
            all_known = false;
            env.log.warn("unknown_file_left_alone", {{"path", join_path(directory, entry.name)}});
        }
    }
    if (!all_known) return {};
    MORTAR_TRY(env.disk.remove(fiber, directory));
    return sync_parent(fiber, env, directory);
}

}  // namespace

// A node may not know after a crash that the topic is deleted, and half of a log would pass for a corrupt one: so it goes as a
// whole, by its name.
Result<void> remove_log_files(Fiber& fiber, Env& env, const std::string& directory) {
    const std::string gone = directory + std::string(TMP_SUFFIX);
    MORTAR_TRY(remove_all_in(fiber, env, gone, Durability::UNSYNCED));  // of an earlier try
    const auto entries = env.disk.list(fiber, directory);
    if (entries.is(ErrorCode::NOT_FOUND)) return {};
    if (!entries.ok()) return entries.error();
    if (!std::all_of(entries->begin(), entries->end(), is_log_file))
        return remove_all_in(fiber, env, directory);
    MORTAR_TRY(env.disk.rename(fiber, directory, gone));
    MORTAR_TRY(sync_parent(fiber, env, directory));
    return remove_all_in(fiber, env, gone);
}

}  // namespace mortar
