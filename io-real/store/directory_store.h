// An object store in a directory, which several nodes may share. The object a/b is the file a/b.
// Shape:   the subdirectory STORE_SENTINEL identifies the directory as a store, so that an empty mount point does not pass for one.
//          A put writes its file there and renames it. Later puts remove the files that dead writers left.
// Durable: an object and the directories above it are synced before put returns, and a removal before remove returns.
#pragma once

#include <memory>
#include <string>

#include "core/env/object_store.h"
#include "io-real/loop.h"

namespace mortar::store {

inline constexpr const char* STORE_SENTINEL = ".mortarmq-store";
inline constexpr std::size_t DIRECTORY_REQUESTS_MAX = 16;
// The store, its sentinel, a file and a directory.
inline constexpr std::size_t DIRECTORY_DESCRIPTORS_MAX = 4 * DIRECTORY_REQUESTS_MAX;

struct DirectoryOptions {
    std::string path;
    // For development: the first request creates the directory and its sentinel.
    bool is_created = false;
};

// Does not touch the directory.
std::unique_ptr<ObjectStore> open_directory_store(RealScheduler& loop, DirectoryOptions options);

}  // namespace mortar::store
