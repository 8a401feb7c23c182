// shared_disk: memory that a broker's process shares with realsim: which faults its disk has now, and which of its bytes and
//              names no successful sync covers yet.
// Shape:     a file mapped by both. The library preloaded into the broker (preload.cc) keeps dirty; BrokerDisk reads it.
// Invariant: plain data, lock-free atomics and one lock, which outlives a process that dies with it. One that is stopped keeps
//            it: BrokerDisk::pause sees to that.
#pragma once

#include <pthread.h>

#include <atomic>
#include <cerrno>
#include <cstdint>

namespace mortar::realsim {

inline constexpr const char* SHARED_DISK_VARIABLE = "MORTARMQ_REALSIM_DISK";
inline constexpr std::size_t DIRTY_RANGES_MAX = 4096;
inline constexpr std::size_t UNSYNCED_NAMES_MAX = 512;
inline constexpr std::size_t CHANGED_LOGS_MAX = 512;
inline constexpr std::size_t PATH_BYTES_MAX = 256;
inline constexpr std::int64_t ROOM_WITHOUT_END = INT64_MAX;

struct DirtyRange {
    std::uint64_t inode;
    std::uint64_t begin;
    std::uint64_t end;
    std::uint64_t written_at;  // by clock
};

struct UnsyncedName {
    std::uint64_t folder_inode;
    std::uint64_t made_at;          // by clock
    char path[PATH_BYTES_MAX];      // absolute
    char old_path[PATH_BYTES_MAX];  // it was renamed from there; empty: it is new
};

struct ChangedLog {
    char path[PATH_BYTES_MAX];  // of a segment, absolute
    std::uint32_t is_cut;       // not only longer
};

struct SharedDisk {
    // Of the library: it is there; a range was forgotten for want of space.
    std::atomic<std::uint32_t> is_loaded;
    std::atomic<std::uint32_t> has_overflown;

    std::atomic<std::uint32_t> write_error_per_mille;
    std::atomic<std::uint32_t> sync_error_per_mille;
    std::atomic<std::uint32_t> slow_factor;  // 0 as 1
    std::atomic<std::uint32_t> delay_us_max;
    std::atomic<std::uint32_t> is_stalled;
    std::atomic<std::uint32_t> ignores_syncs;  // and says OK
    std::atomic<std::int64_t> room_bytes;      // what still fits

    pthread_mutex_t lock;  // for what follows
    // A count grows after its entry was written: a kill may come between.
    std::atomic<std::uint32_t> dirty_count;
    std::uint64_t clock;
    DirtyRange dirty[DIRTY_RANGES_MAX];
    std::atomic<std::uint32_t> name_count;
    UnsyncedName names[UNSYNCED_NAMES_MAX];
    // Each once: what a power loss would leave of it is not what it was when realsim asked last.
    std::atomic<std::uint32_t> changed_count;
    ChangedLog changed[CHANGED_LOGS_MAX];

    void make_lock() {
        pthread_mutexattr_t kind;
        ::pthread_mutexattr_init(&kind);
        ::pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
        ::pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
        ::pthread_mutex_init(&lock, &kind);
        ::pthread_mutexattr_destroy(&kind);
    }
    // Who died within a change leaves at most an entry twice, or one that was just synced, and nobody heard of that sync.
    void take_lock() {
        if (::pthread_mutex_lock(&lock) == EOWNERDEAD) ::pthread_mutex_consistent(&lock);
    }
    void free_lock() { ::pthread_mutex_unlock(&lock); }
};

}  // namespace mortar::realsim
