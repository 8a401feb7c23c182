// file_cache: bounds the descriptors of open files. The least recently used one is closed, and reopened when it is needed.
// Owns:      the descriptors, and the current path of every open file.
// Errors:    those of open(2). NOT_FOUND when an evicted file was removed or replaced by someone else. LIMIT_REACHED from
//            rename and remove when files without a name would take every descriptor.
// Suspends:  nothing. Calls marked "blocks" are for disk threads. They wait only for calls that are running on other threads,
//            never for queued work, so a full pool cannot deadlock. The mutex is never held during a system call.
// Durable:   a file with unsynced writes is evicted only when no other can be, and is synced first. If that sync fails, the
//            file's next sync reports the error.
// Invariant: a file keeps its descriptor while it is in use, and once it has lost its name. A descriptor counts from before
//            its open until after its close.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "io-real/descriptor.h"

namespace mortar {

class FileCache {
  public:
    struct Entry;
    using Handle = std::shared_ptr<Entry>;

    // Keeps a file's descriptor open for one operation.
    class Use {
      public:
        Use(Use&& other) noexcept;
        Use& operator=(Use&&) = delete;
        ~Use();

        int fd() const;
        // Call after a write, also after a failed one.
        void note_write();
        // Blocks. Returns 0 or an errno.
        int sync();
        // Like sync, but it may run beside one. Linux reports a write error once for each open of a file, so on the same descriptor
        // it could take the error, and that sync would succeed for records that are not on the disk.
        int write_back() const;

      private:
        friend class FileCache;
        Use(FileCache& cache, Handle entry) : cache_(cache), entry_(std::move(entry)) {}

        FileCache& cache_;
        Handle entry_;
    };

    // One for a file that has lost its name, and one for all others.
    static constexpr std::size_t DESCRIPTORS_MIN = 2;

    // There is no limit until this is called, which must be before the first open.
    void set_limit(std::size_t descriptors_max);

    // Blocks. The handle must be given to drop.
    Result<Handle> open(const std::string& path, int flags);
    // Blocks.
    Result<Use> use(const Handle& entry);
    // Nothing if the file would have to be reopened.
    std::optional<Use> use_if_open(const Handle& entry);
    // True if a call of close_dropped is due.
    bool drop(const Handle& entry);
    // Blocks: the last close of a removed file frees its blocks.
    void close_dropped();

    // Both block. Open files stay usable.
    Result<void> rename(const std::string& from, const std::string& to);
    Result<void> remove(const std::string& path);

  private:
    using Lock = std::unique_lock<std::mutex>;
    using Names = std::multimap<std::string, Handle>;
    class Claim;

    bool is_claimed(const std::string& path) const;
    // Each of those that take the lock may release it meanwhile.
    void take_slot(Lock& lock);
    void free_slot();
    void close_one_dropped(Lock& lock);
    void evict(Lock& lock, const Handle& entry);
    // The caller has claimed the file's path. On success the file is pinned.
    Result<void> reopen(Lock& lock, const Handle& entry);
    // Runs a system call that takes the name `path` away from its file.
    template <class Call>
    Result<void> unlink_with(Lock& lock, const std::string& path, Call call);
    void move_names(const std::string& from, const std::string& to);
    void forget_name(Entry& entry);
    void pin(Entry& entry);
    void unpin(const Handle& entry);
    // Puts a file that nobody uses where its descriptor can be reclaimed.
    void make_idle(const Handle& entry);

    std::mutex mutex_;  // guards all below, and the entries
    std::condition_variable changed_;
    std::size_t descriptors_max_ = SIZE_MAX;
    std::size_t descriptor_count_ = 0;
    std::size_t kept_count_ = 0;  // files that have lost their name or are about to
    Names names_;
    std::list<Handle> clean_;  // idle files, least recently used first
    std::list<Handle> dirty_;  // the same, with unsynced writes
    std::vector<Descriptor> dropped_;
    std::vector<const std::string*> claims_;  // at most two for each thread
};

}  // namespace mortar
