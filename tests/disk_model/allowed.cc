#include "tests/disk_model/allowed.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <map>

namespace mortar::disk_model {
namespace {

using sim::DiskState;
using sim::Inode;
using sim::InodeNumber;
using sim::NameChange;
using sim::NameEdit;
using sim::PageRef;
using sim::SECTOR_BYTES;
using sim::SyncSnapshot;

// Beyond this not every subset is tried.
constexpr std::size_t CHANGES_MAX = 14;

class Names {
  public:
    explicit Names(const DiskState& state) : state_(state) {}

    void apply(const NameChange& change) {
        for (const NameEdit& edit : change.edits) {
            auto& names = names_of(edit.folder);
            if (edit.inode == sim::NO_INODE) {
                names.erase(edit.name);
            } else {
                names[edit.name] = edit.inode;
            }
        }
    }
    // By path, as the tree has it.
    std::map<std::string, InodeNumber> paths() {
        std::map<std::string, InodeNumber> found;
        std::vector<std::pair<std::string, InodeNumber>> open{{"", sim::ROOT_INODE}};
        while (!open.empty()) {
            const auto [folder, number] = open.back();
            open.pop_back();
            for (const auto& [name, entry] : names_of(number)) {
                const std::string path = folder.empty() ? name : folder + "/" + name;
                found[path] = entry;
                if (state_.inode(entry).is_folder) open.emplace_back(path, entry);
            }
        }
        return found;
    }

  private:
    sim::Names& names_of(InodeNumber folder) {
        const auto at = folders_.find(folder);
        if (at != folders_.end()) return at->second;
        return folders_[folder] = state_.inode(folder).durable_names;
    }
    const DiskState& state_;
    std::map<InodeNumber, sim::Names> folders_;
};

const PageRef* find_page(const SyncSnapshot& snapshot, std::size_t index) {
    const auto found = std::find_if(snapshot.pages.begin(), snapshot.pages.end(),
                                    [index](const auto& page) { return page.first == index; });
    return found == snapshot.pages.end() ? nullptr : &found->second;
}

bool is_size_possible(const Inode& file, const SyncSnapshot& written_back, std::uint64_t size) {
    const auto is_on_the_way = [size](std::uint64_t before, const SyncSnapshot& to) {
        if (!to.size_dirty) return false;
        return size == to.size_bytes || (size > before && size < to.size_bytes);
    };
    const std::uint64_t synced = file.durable.size_bytes;
    const std::uint64_t before =
        written_back.size_dirty ? std::min(synced, written_back.size_bytes) : synced;
    const SyncSnapshot last{file.version, {}, file.cached.size_bytes, file.size_dirty};
    return size == synced || is_on_the_way(synced, written_back) || is_on_the_way(before, last);
}

std::optional<std::string> why_impossible(const Inode& file, const SyncSnapshot& written_back,
                                          const std::string& left) {
    if (!is_size_possible(file, written_back, left.size())) {
        return fmt::format("size {}, which was {} when synced and {} last", left.size(),
                           file.durable.size_bytes, file.cached.size_bytes);
    }
    for (std::size_t at = 0; at < left.size(); at += SECTOR_BYTES) {
        const std::size_t count = std::min(SECTOR_BYTES, left.size() - at);
        const std::size_t index = at / sim::PAGE_BYTES;
        const std::size_t within = at % sim::PAGE_BYTES;
        const auto is_as_in = [&](const PageRef& page) {
            return std::memcmp(page.data() + within, left.data() + at, count) == 0;
        };
        const bool may_be_new = std::binary_search(file.dirty.begin(), file.dirty.end(), index);
        const PageRef* early = find_page(written_back, index);
        if (is_as_in(file.durable.page(index))) continue;
        if (may_be_new && is_as_in(file.cached.page(index))) continue;
        if (early != nullptr && is_as_in(*early)) continue;
        return fmt::format(
            "the sector at {} holds neither what was synced nor what was written last", at);
    }
    return std::nullopt;
}

// The kernel wrote it back at one of these moments, or not at all.
std::optional<std::string> why_impossible(const Inode& file, const WriteBacks& moments,
                                          const std::string& left) {
    const auto reason = why_impossible(file, file.written_back.value_or(SyncSnapshot()), left);
    const bool is_possible =
        !reason || std::any_of(moments.begin(), moments.end(), [&](const SyncSnapshot& moment) {
            return !why_impossible(file, moment, left);
        });
    return is_possible ? std::nullopt : reason;
}

std::optional<std::string> why_impossible(const DiskState& state,
                                          const std::map<std::string, InodeNumber>& paths,
                                          const Tree& left, const Moments& moments) {
    if (paths.size() != left.size()) return "these names cannot stand together";
    for (const auto& [path, number] : paths) {
        const auto found = left.find(path);
        const Inode& inode = state.inode(number);
        if (found == left.end() || found->second.is_folder != inode.is_folder)
            return "these names cannot stand together";
        if (inode.is_folder) continue;
        const auto known = moments.find(number);
        const auto reason = why_impossible(
            inode, known == moments.end() ? WriteBacks() : known->second, found->second.bytes);
        if (reason) return path + ": " + *reason;
    }
    return std::nullopt;
}

}  // namespace

void add_moments(const DiskState& state, Moments& moments) {
    std::vector<InodeNumber> open{sim::ROOT_INODE};
    while (!open.empty()) {
        const Inode& folder = state.inode(open.back());
        open.pop_back();
        for (const auto& [name, number] : folder.cached_names) {
            const Inode& entry = state.inode(number);
            if (entry.is_folder) {
                open.push_back(number);
                continue;
            }
            WriteBacks& known = moments[number];
            std::erase_if(known, [&entry](const SyncSnapshot& moment) {
                return moment.version <= entry.synced_version;
            });
            if (known.empty() || known.back().version != entry.version)
                known.push_back(state.begin_sync(number));
        }
    }
}

std::optional<std::string> why_impossible(const DiskState& state, const Tree& left,
                                          const Moments& moments) {
    const std::vector<NameChange>& changes = state.pending_changes();
    std::string first_reason;
    const auto is_possible = [&](Names& names) {
        const auto reason = why_impossible(state, names.paths(), left, moments);
        // The most telling one: names fit, and a file does not.
        if (reason && (first_reason.empty() || first_reason.starts_with("these names")))
            first_reason = *reason;
        return !reason;
    };
    // A journal keeps the order: mostly it is one of these.
    Names in_order(state);
    if (is_possible(in_order)) return std::nullopt;
    for (const NameChange& change : changes) {
        in_order.apply(change);
        if (is_possible(in_order)) return std::nullopt;
    }
    const std::size_t count = std::min(changes.size(), CHANGES_MAX);
    for (std::size_t subset = 0; subset < std::size_t{1} << count; ++subset) {
        Names names(state);
        for (std::size_t i = 0; i < changes.size(); ++i) {
            if (i >= count || (subset >> i & 1) != 0) names.apply(changes[i]);
        }
        if (is_possible(names)) return std::nullopt;
    }
    return first_reason;
}

}  // namespace mortar::disk_model
