#include "io-real/file_cache.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "io-real/disk_error.h"
#include "io-real/file_identity.h"

namespace mortar {

struct FileCache::Entry {
    int flags = 0;
    Descriptor descriptor{-1};
    std::optional<Names::iterator> name;
    std::optional<FileIdentity> identity;  // known from the first eviction on
    std::size_t pin_count = 0;
    bool is_evicting = false;
    bool is_kept = false;  // has no name, and counts in kept_count_
    bool is_dropped = false;

    // Its list node moves between clean_, dirty_ and `parked`, so that an operation allocates nothing.
    std::list<Handle>* idle_in = nullptr;
    std::list<Handle> parked{1};
    std::list<Handle>::iterator node = parked.begin();

    std::atomic<std::uint64_t> write_count = 0;
    std::atomic<std::uint64_t> synced_count = 0;
    std::atomic<int> eviction_errno = 0;  // of a failed sync, until it is reported

    bool is_open() const { return descriptor.get() >= 0 && !is_evicting; }
    bool is_dirty() const { return synced_count != write_count; }
    void leave_idle_list() {
        if (idle_in == nullptr) return;
        parked.splice(parked.end(), *std::exchange(idle_in, nullptr), node);
        node->reset();
    }
};

namespace {

bool is_at_or_below(const std::string& path, const std::string& top) {
    return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
}

Error gone_error(const std::string& what) {
    return make_error(
        ErrorCode::NOT_FOUND,
        fmt::format("cannot reopen {}: it was removed or replaced by another program", what));
}

Result<Descriptor> open_same_file(const std::string& path, int flags,
                                  const std::optional<FileIdentity>& expected) {
    if (!expected) return disk_error(EIO, "cannot identify", path);
    Descriptor opened(::open(path.c_str(), flags | O_CLOEXEC));
    if (opened.get() < 0) {
        const bool is_gone = errno == ENOENT || errno == ENOTDIR || errno == EISDIR;
        return is_gone ? gone_error(path) : disk_error(errno, "cannot reopen", path);
    }
    const std::optional<FileIdentity> found = identity_of(opened.get());
    if (!found) return disk_error(errno, "cannot stat", path);
    if (found != expected) return gone_error(path);
    return opened;
}

}  // namespace

// While it lives, no other thread opens, renames or removes this path, one above it or one below it. It is made and destroyed
// under the lock, and before a slot is taken: a thread that holds a slot must not wait.
class FileCache::Claim {
  public:
    Claim(FileCache& cache, std::string path) : cache_(cache), path_(std::move(path)) {
        cache_.claims_.push_back(&path_);
    }
    ~Claim() {
        std::erase(cache_.claims_, &path_);
        cache_.changed_.notify_all();
    }
    Claim(const Claim&) = delete;
    Claim& operator=(const Claim&) = delete;

  private:
    FileCache& cache_;
    const std::string path_;
};

// --- using a file

FileCache::Use::Use(Use&& other) noexcept : cache_(other.cache_), entry_(std::move(other.entry_)) {}

FileCache::Use::~Use() {
    if (entry_ == nullptr) return;
    const Lock lock(cache_.mutex_);
    cache_.unpin(entry_);
}

int FileCache::Use::fd() const {
    return entry_->descriptor.get();
}

void FileCache::Use::note_write() {
    ++entry_->write_count;
}

int FileCache::Use::sync() {
    // A write that ends later may not be covered. Of two concurrent syncs the older count may win, which errs towards dirty.
    const std::uint64_t covered = entry_->write_count;
    const int failure = ::fdatasync(fd()) == 0 ? 0 : errno;
    if (failure == 0) entry_->synced_count = covered;
    const int earlier = entry_->eviction_errno.exchange(0);
    return earlier != 0 ? earlier : failure;
}

int FileCache::Use::write_back() const {
    const Descriptor own(
        ::open(fmt::format("/proc/self/fd/{}", fd()).c_str(), O_RDONLY | O_CLOEXEC));
    // Without a descriptor, the next sync does the work.
    return own.get() < 0 || ::fdatasync(own.get()) == 0 ? 0 : errno;
}

void FileCache::set_limit(std::size_t descriptors_max) {
    const Lock lock(mutex_);
    MORTAR_ASSERT(descriptors_max >= DESCRIPTORS_MIN && descriptor_count_ == 0);
    descriptors_max_ = descriptors_max;
}

Result<FileCache::Handle> FileCache::open(const std::string& path, int flags) {
    const Handle entry = std::make_shared<Entry>();
    entry->flags = flags & ~O_CREAT;
    Lock lock(mutex_);
    changed_.wait(lock, [&] { return !is_claimed(path); });
    const Claim claim(*this, path);
    take_slot(lock);
    lock.unlock();
    Result<Descriptor> opened = open_path(path, flags);
    lock.lock();
    if (!opened.ok()) {
        free_slot();
        return std::move(opened).error();
    }
    entry->descriptor = std::move(opened).value();
    entry->name = names_.emplace(path, entry);
    make_idle(entry);
    return entry;
}

Result<FileCache::Use> FileCache::use(const Handle& entry) {
    Lock lock(mutex_);
    changed_.wait(lock, [&] {
        if (entry->is_evicting) return false;
        return entry->is_open() || !entry->name || !is_claimed((*entry->name)->first);
    });
    if (entry->is_open()) {
        pin(*entry);
    } else {
        if (!entry->name) return gone_error("a file");
        const Claim claim(*this, (*entry->name)->first);
        MORTAR_TRY(reopen(lock, entry));
    }
    return Use(*this, entry);
}

std::optional<FileCache::Use> FileCache::use_if_open(const Handle& entry) {
    const Lock lock(mutex_);
    if (!entry->is_open()) return std::nullopt;
    pin(*entry);
    return Use(*this, entry);
}

bool FileCache::drop(const Handle& entry) {
    const Lock lock(mutex_);
    entry->is_dropped = true;
    forget_name(*entry);
    if (std::exchange(entry->is_kept, false)) --kept_count_;
    // Otherwise the thread that is evicting it or removing its name closes it.
    if (!entry->is_open() || entry->pin_count > 0) return false;
    entry->leave_idle_list();
    make_idle(entry);
    return true;
}

void FileCache::close_dropped() {
    Lock lock(mutex_);
    if (!dropped_.empty()) close_one_dropped(lock);
}

void FileCache::pin(Entry& entry) {
    ++entry.pin_count;
    entry.leave_idle_list();
}

void FileCache::unpin(const Handle& entry) {
    if (--entry->pin_count == 0) make_idle(entry);
}

void FileCache::make_idle(const Handle& entry) {
    if (entry->is_kept) return;
    if (entry->is_dropped) {
        dropped_.push_back(std::move(entry->descriptor));
    } else {
        entry->idle_in = entry->is_dirty() ? &dirty_ : &clean_;
        *entry->node = entry;
        entry->idle_in->splice(entry->idle_in->end(), entry->parked, entry->node);
    }
    changed_.notify_all();
}

// --- slots

void FileCache::take_slot(Lock& lock) {
    while (descriptor_count_ >= descriptors_max_) {
        if (!dropped_.empty()) {
            close_one_dropped(lock);
        } else if (!clean_.empty() || !dirty_.empty()) {
            // Waiting for the owner of a dirty file could deadlock: its sync may be queued behind this call.
            const Handle oldest = clean_.empty() ? dirty_.front() : clean_.front();
            evict(lock, oldest);
        } else {
            changed_.wait(lock);
        }
    }
    ++descriptor_count_;
}

void FileCache::free_slot() {
    --descriptor_count_;
    changed_.notify_all();
}

void FileCache::close_one_dropped(Lock& lock) {
    const int fd = dropped_.back().release();
    dropped_.pop_back();
    lock.unlock();
    ::close(fd);
    lock.lock();
    free_slot();
}

void FileCache::evict(Lock& lock, const Handle& entry) {
    entry->leave_idle_list();
    entry->is_evicting = true;
    const int fd = entry->descriptor.release();
    lock.unlock();
    if (entry->is_dirty() && ::fdatasync(fd) != 0) entry->eviction_errno = errno;
    entry->synced_count = entry->write_count.load();
    if (!entry->identity) entry->identity = identity_of(fd);
    ::close(fd);
    lock.lock();
    entry->is_evicting = false;
    free_slot();
}

Result<void> FileCache::reopen(Lock& lock, const Handle& entry) {
    const std::string path = (*entry->name)->first;
    take_slot(lock);
    lock.unlock();
    Result<Descriptor> opened = open_same_file(path, entry->flags, entry->identity);
    lock.lock();
    if (!opened.ok()) {
        free_slot();
        return std::move(opened).error();
    }
    entry->descriptor = std::move(opened).value();
    pin(*entry);
    return {};
}

// --- names

bool FileCache::is_claimed(const std::string& path) const {
    return std::ranges::any_of(claims_, [&path](const std::string* claimed) {
        return is_at_or_below(path, *claimed) || is_at_or_below(*claimed, path);
    });
}

template <class Call>
Result<void> FileCache::unlink_with(Lock& lock, const std::string& path, Call call) {
    std::vector<Handle> files;
    for (auto [at, end] = names_.equal_range(path); at != end; ++at)
        files.push_back(at->second);
    if (kept_count_ + files.size() >= descriptors_max_) {
        return make_error(
            ErrorCode::LIMIT_REACHED,
            fmt::format("cannot remove or replace {}: too many removed files are still open",
                        path));
    }
    kept_count_ += files.size();

    Result<void> result;
    std::vector<Handle> pinned;
    for (const Handle& file : files) {
        changed_.wait(lock, [&file] { return !file->is_evicting; });
        if (file->is_dropped) continue;
        if (file->is_open()) {
            pin(*file);
        } else if (Result<void> reopened = reopen(lock, file); !reopened.ok()) {
            if (reopened.is(ErrorCode::NOT_FOUND)) continue;  // it was lost before
            result = std::move(reopened);
            break;
        }
        pinned.push_back(file);
    }
    if (result.ok()) {
        lock.unlock();
        result = call();
        lock.lock();
    }

    kept_count_ -= files.size();
    for (const Handle& file : files) {
        if (result.ok()) forget_name(*file);
    }
    for (const Handle& file : pinned) {
        file->is_kept = result.ok() && !file->is_dropped;
        if (file->is_kept) ++kept_count_;
        unpin(file);
    }
    // No close was queued for a file that was dropped while it was pinned here.
    for (const Handle& file : pinned) {
        if (file->is_dropped && !dropped_.empty()) close_one_dropped(lock);
    }
    return result;
}

Result<void> FileCache::rename(const std::string& from, const std::string& to) {
    const auto call = [&]() -> Result<void> {
        if (::rename(from.c_str(), to.c_str()) == 0) return {};
        const int failure = errno;
        return disk_error(failure, fmt::format("cannot rename {} to", from), to);
    };
    if (from == to) return call();
    Lock lock(mutex_);
    changed_.wait(lock, [&] { return !is_claimed(from) && !is_claimed(to); });
    const Claim source(*this, from);
    const Claim target(*this, to);
    MORTAR_TRY(unlink_with(lock, to, call));
    move_names(from, to);
    return {};
}

Result<void> FileCache::remove(const std::string& path) {
    Lock lock(mutex_);
    changed_.wait(lock, [&] { return !is_claimed(path); });
    const Claim claim(*this, path);
    return unlink_with(lock, path, [&]() -> Result<void> {
        if (::remove(path.c_str()) != 0) return disk_error(errno, "cannot remove", path);
        return {};
    });
}

void FileCache::move_names(const std::string& from, const std::string& to) {
    std::vector<Names::node_type> moved;
    for (auto at = names_.lower_bound(from); at != names_.end() && at->first.starts_with(from);) {
        const auto found = at++;
        if (is_at_or_below(found->first, from)) moved.push_back(names_.extract(found));
    }
    for (Names::node_type& node : moved) {
        node.key().replace(0, from.size(), to);
        Entry& entry = *node.mapped();
        entry.name = names_.insert(std::move(node));
    }
}

void FileCache::forget_name(Entry& entry) {
    if (entry.name) names_.erase(*std::exchange(entry.name, std::nullopt));
}

}  // namespace mortar
