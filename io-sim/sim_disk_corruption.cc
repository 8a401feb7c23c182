// The part of SimDisk that corrupts whole ranges of a file at rest, and remembers where files are corrupt.
#include <algorithm>

#include "io-sim/sim_disk.h"

namespace mortar::sim {
namespace {

std::byte cached_byte(const Inode& file, std::uint64_t file_offset) {
    return file_offset < file.cached.size_bytes ? file.cached.page_from(file_offset).front()
                                                : std::byte{0};
}

}  // namespace

void SimDisk::before_corruption(const std::string& path, InodeNumber number) {
    if (!corruption_hook_) return;
    ++corruption_count_;
    const auto tell = [&](const FileContent& content) {
        ByteVector bytes(content.size_bytes);
        content.read(0, bytes);
        corruption_hook_(path, bytes);
    };
    tell(state_.inode(number).durable);
    if (state_.is_dirty(number)) tell(state_.inode(number).cached);
    // Until a rename is synced, the name stands for another file too.
    if (const auto durable = state_.find_durable(path); durable && *durable != number)
        tell(state_.inode(*durable).durable);
}

void SimDisk::on_corruption_during_write(const std::string& path, std::span<const ByteSpan> parts) {
    ByteVector bytes;
    for (const ByteSpan part : parts)
        ByteWriter(bytes).bytes(part);
    corruption_hook_(path, bytes);
}

void SimDisk::overwrite(const std::string& path, std::uint64_t file_offset, ByteSpan bytes) {
    before_corruption(path, state_.find_durable(path).value());
    Inode& file = state_.inode(state_.find_durable(path).value());
    const bool is_renamed = state_.find(path) != state_.find_durable(path);
    const std::uint64_t size = std::min(file.cached.size_bytes, file.durable.size_bytes);
    bytes = bytes.first(std::min<std::uint64_t>(bytes.size(), size - std::min(size, file_offset)));
    while (!bytes.empty()) {
        const auto index = static_cast<std::size_t>(file_offset / PAGE_BYTES);
        const auto within = static_cast<std::size_t>(file_offset % PAGE_BYTES);
        const ByteSpan part = bytes.first(std::min(bytes.size(), PAGE_BYTES - within));
        const auto changed = [&](PageRef page) {
            std::ranges::copy(part, page.own() + within);
            return page;
        };
        // One page stays one page, else the next sync would take it for changed.
        const bool is_shared = file.cached.page(index) == file.durable.page(index);
        file.durable.set_page(index, changed(file.durable.page(index)));
        // What is being written under a newer name is not at rest: its sync replaces the corrupt page.
        const bool is_rewritten = is_renamed && std::ranges::binary_search(file.dirty, index);
        if (!is_rewritten) {
            file.cached.set_page(
                index, is_shared ? file.durable.page(index) : changed(file.cached.page(index)));
        }
        if (file.written_back) {
            for (auto& [written, page] : file.written_back->pages) {
                if (written == index) page = changed(page);
            }
        }
        file_offset += part.size();
        bytes = bytes.subspan(part.size());
    }
}

void SimDisk::shorten(const std::string& path, std::uint64_t size_bytes) {
    const InodeNumber number = state_.find_durable(path).value();
    before_corruption(path, number);
    state_.truncate(number, std::min(size_bytes, state_.inode(number).cached.size_bytes));
    state_.commit_sync(number, state_.begin_sync(number));
    state_.inode(number).durable.truncate(state_.inode(number).cached.size_bytes);
}

void SimDisk::note_corrupt(const std::string& path, std::uint64_t file_offset) {
    // While a file is being replaced, the caller may have read one and corrupted the other.
    if (const std::optional<InodeNumber> named = state_.find(path);
        named != state_.find_durable(path)) {
        if (named) state_.inode(*named).doubtful_offsets.push_back(file_offset);
        return;
    }
    Inode& file = state_.inode(state_.find_durable(path).value());
    // A second corruption of one byte may have undone the first.
    if (file.corrupt_bytes.erase(file_offset) == 0)
        file.corrupt_bytes[file_offset] = cached_byte(file, file_offset);
}

void SimDisk::forget_corrupt(const std::string& path) {
    if (const std::optional<InodeNumber> number = state_.find(path))
        state_.inode(*number).corrupt_bytes.clear();
}

bool SimDisk::may_be_corrupt(const std::string& path, std::uint64_t file_offset) const {
    const std::optional<InodeNumber> number = state_.find(path);
    return number && (std::ranges::count(state_.inode(*number).doubtful_offsets, file_offset) > 0 ||
                      std::ranges::count(corrupt_offsets(path), file_offset) > 0);
}

std::vector<std::uint64_t> SimDisk::corrupt_offsets(const std::string& path) const {
    std::vector<std::uint64_t> offsets;
    const std::optional<InodeNumber> number = state_.find(path);
    if (!number) return offsets;
    const Inode& file = state_.inode(*number);
    for (const auto& [file_offset, wrong] : file.corrupt_bytes) {
        if (cached_byte(file, file_offset) == wrong) offsets.push_back(file_offset);
    }
    return offsets;
}

}  // namespace mortar::sim
