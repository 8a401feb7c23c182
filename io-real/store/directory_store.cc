#include "io-real/store/directory_store.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <random>

#include "core/base/shell_word.h"
#include "io-real/descriptor.h"
#include "io-real/os_error.h"
#include "io-real/store/threaded_store.h"

namespace mortar::store {
namespace {

constexpr std::size_t TRANSFER_BYTES_MAX = 1u << 20;
// Nodes that run as different users share the store through its group.
constexpr mode_t DIRECTORY_MODE = 0770;
constexpr mode_t OBJECT_MODE = 0660;

constexpr std::string_view UNFINISHED_PREFIX = "put-";
// Removing the file of a put that still runs only makes that put fail.
constexpr std::int64_t LEFTOVER_AGE_S = 600;
// A removal on another node may take away an empty directory that a put has just made.
constexpr int RENAME_ATTEMPTS_MAX = 16;

Error failed_call(std::string_view what, int error_number = errno) {
    const bool is_denied = error_number == EACCES || error_number == EPERM || error_number == EROFS;
    return make_error(is_denied ? ErrorCode::PERMISSION_DENIED : ErrorCode::STORE_UNAVAILABLE,
                      fmt::format("{}: {}", what, os_reason(error_number)));
}

bool is_absent(int error_number) {
    return error_number == ENOENT || error_number == ENOTDIR;
}

Descriptor open_directory(int parent, const std::string& path) {
    return Descriptor(
        ::openat(parent, path.empty() ? "." : path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

// Of "a/b/c": "a/b", "a" and "".
std::vector<std::string> directories_above(std::string name) {
    std::vector<std::string> above;
    while (!name.empty()) {
        const std::size_t slash = name.rfind('/');
        name.resize(slash == std::string::npos ? 0 : slash);
        above.push_back(name);
    }
    return above;
}

Result<void> sync_directory(const Descriptor& directory) {
    // Some network file systems refuse this, because their servers sync each change of a directory.
    if (::fsync(directory.get()) == 0 || errno == EINVAL) return {};
    return failed_call("cannot sync its directory");
}

// Calls visit(name, is_directory) for each regular file and directory. An absent directory has none.
template <class Visit>
Result<void> visit_entries(int parent, const std::string& path, Visit visit) {
    Descriptor directory = open_directory(parent, path);
    if (directory.get() < 0 && is_absent(errno)) return {};
    if (directory.get() < 0) return failed_call("cannot open " + path);
    const std::unique_ptr<DIR, int (*)(DIR*)> stream(::fdopendir(directory.get()), ::closedir);
    if (stream == nullptr) return failed_call("cannot read " + path);
    const int fd = directory.release();
    while (true) {
        errno = 0;
        const dirent* entry = ::readdir(stream.get());
        if (entry == nullptr && (errno == 0 || errno == ENOENT)) return {};
        if (entry == nullptr) return failed_call("cannot read " + path);
        unsigned type = entry->d_type;
        if (type == DT_UNKNOWN) {
            struct stat status {};
            if (::fstatat(fd, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT)
                return failed_call("cannot read " + path);
            type = IFTODT(status.st_mode);
        }
        if (type == DT_REG || type == DT_DIR) visit(std::string(entry->d_name), type == DT_DIR);
    }
}

Result<void> write_synced(Descriptor file, ByteSpan bytes, RequestWatch& watch) {
    while (!bytes.empty()) {
        if (watch.is_abandoned) return make_error(ErrorCode::CANCELLED);
        const ssize_t written =
            ::write(file.get(), bytes.data(), std::min(bytes.size(), TRANSFER_BYTES_MAX));
        if (written < 0 && errno == EINTR) continue;
        if (written < 0) return failed_call("cannot write");
        bytes = bytes.subspan(static_cast<std::size_t>(written));
        watch.has_progressed = true;
    }
    if (::fsync(file.get()) != 0) return failed_call("cannot sync");
    // The logs have better use for the page cache.
    ::posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
    if (::close(file.release()) != 0) return failed_call("cannot close");
    return {};
}

Result<void> move_into_place(int root, const std::string& unfinished, const std::string& name) {
    const std::vector<std::string> above = directories_above(name);
    for (int attempt = 1; ::renameat(root, unfinished.c_str(), root, name.c_str()) != 0;
         ++attempt) {
        if (errno != ENOENT || attempt == RENAME_ATTEMPTS_MAX) return failed_call("cannot rename");
        for (auto path = above.rbegin() + 1; path != above.rend(); ++path) {
            if (::mkdirat(root, path->c_str(), DIRECTORY_MODE) != 0 && errno != EEXIST &&
                errno != ENOENT)
                return failed_call("cannot create the directory " + *path);
        }
    }
    // All of them, because another writer may have created one and not have synced it yet.
    for (const std::string& path : above) {
        const Descriptor directory = open_directory(root, path);
        if (directory.get() < 0) return failed_call("cannot open its directory");
        MORTAR_TRY(sync_directory(directory));
    }
    return {};
}

// Walks the tree in the order of the names, and enters only directories that can hold a wanted one.
class Listing {
  public:
    Listing(int root, std::string prefix, std::string after, std::size_t count_max)
        : root_(root),
          prefix_(std::move(prefix)),
          after_(std::move(after)),
          count_max_(count_max) {}

    // `directory` is empty or ends in '/'.
    Result<void> walk(const std::string& directory, RequestWatch& watch) {
        std::vector<std::string> paths;
        MORTAR_TRY(visit_entries(root_, directory, [&](const std::string& name, bool is_directory) {
            std::string path = directory + name;
            if (path == STORE_SENTINEL || !is_object_name(path)) return;
            if (is_directory) path += '/';
            if (is_directory ? may_hold_wanted(path) : is_wanted(path))
                paths.push_back(std::move(path));
        }));
        std::ranges::sort(paths);
        for (const std::string& path : paths) {
            if (watch.is_abandoned) return make_error(ErrorCode::CANCELLED);
            MORTAR_TRY(path.ends_with('/') ? walk(path, watch) : add(path));
            if (page.has_more) break;
        }
        return {};
    }

    ObjectPage page;

  private:
    bool is_wanted(const std::string& path) const {
        return path.starts_with(prefix_) && path > after_;
    }
    bool may_hold_wanted(const std::string& path) const {
        return (path.starts_with(prefix_) || prefix_.starts_with(path)) &&
               (path > after_ || after_.starts_with(path));
    }
    Result<void> add(const std::string& name) {
        struct stat status {};
        if (::fstatat(root_, name.c_str(), &status, 0) != 0) {
            if (is_absent(errno)) return {};
            return failed_call("cannot read " + name);
        }
        page.has_more = page.objects.size() == count_max_;
        if (!page.has_more)
            page.objects.push_back({name, static_cast<std::uint64_t>(status.st_size)});
        return {};
    }

    int root_;
    std::string prefix_;
    std::string after_;
    std::size_t count_max_;
};

class DirectoryBackend final : public Backend {
  public:
    explicit DirectoryBackend(DirectoryOptions options) : options_(std::move(options)) {
        std::random_device random;
        writer_ = fmt::format("{:08x}{:08x}", random(), random());
    }

    Result<void> put(const std::string& name, ByteSpan bytes, RequestWatch& watch) override {
        const Descriptor root = MORTAR_TRY(open_root());
        const std::string unfinished =
            fmt::format("{}/{}{}-{}", STORE_SENTINEL, UNFINISHED_PREFIX, writer_, ++put_count_);
        Descriptor file(::openat(root.get(), unfinished.c_str(),
                                 O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, OBJECT_MODE));
        if (file.get() < 0)
            return failed_call(fmt::format("cannot create a file in {}", STORE_SENTINEL));
        remove_leftovers(root.get(), file);
        Result<void> stored = write_synced(std::move(file), bytes, watch);
        if (stored.ok()) stored = move_into_place(root.get(), unfinished, name);
        if (!stored.ok()) ::unlinkat(root.get(), unfinished.c_str(), 0);
        return stored;
    }

    Result<void> get(const std::string& name, std::optional<ObjectRange> range, ByteVector& into,
                     RequestWatch& watch) override {
        const Descriptor root = MORTAR_TRY(open_root());
        const Descriptor file(::openat(root.get(), name.c_str(), O_RDONLY | O_CLOEXEC));
        if (file.get() < 0 && !is_absent(errno)) return failed_call("cannot open");
        struct stat status {};
        if (file.get() >= 0 && ::fstat(file.get(), &status) != 0) return failed_call("cannot read");
        if (!S_ISREG(status.st_mode))
            return make_error(ErrorCode::OBJECT_MISSING, "there is no such file");
        const auto size = static_cast<std::uint64_t>(status.st_size);
        if (!range && size > WHOLE_OBJECT_BYTES_MAX) return too_large_to_read_whole();
        const ObjectRange wanted = range.value_or(ObjectRange{0, size});
        if (wanted.offset > size || wanted.size_bytes > size - wanted.offset)
            return ends_before_range(wanted);
        into.resize(wanted.size_bytes);
        for (std::size_t done = 0; done < into.size();) {
            const ssize_t count = ::pread(file.get(), into.data() + done,
                                          std::min(into.size() - done, TRANSFER_BYTES_MAX),
                                          static_cast<off_t>(wanted.offset + done));
            if (count < 0 && errno == EINTR) continue;
            if (count < 0) return failed_call("cannot read");
            if (count == 0) return ends_before_range(wanted);
            done += static_cast<std::size_t>(count);
            if (watch.is_abandoned) return make_error(ErrorCode::CANCELLED);
            watch.has_progressed = true;
        }
        return {};
    }

    Result<void> remove(const std::string& name, RequestWatch& /*watch*/) override {
        const Descriptor root = MORTAR_TRY(open_root());
        const std::vector<std::string> above = directories_above(name);
        const Descriptor directory = open_directory(root.get(), above.front());
        if (directory.get() < 0 && is_absent(errno)) return {};
        if (directory.get() < 0) return failed_call("cannot open its directory");
        if (::unlinkat(root.get(), name.c_str(), 0) != 0 && !is_absent(errno) && errno != EISDIR)
            return failed_call("cannot remove");
        MORTAR_TRY(sync_directory(directory));
        for (const std::string& path : above) {
            if (path.empty() || ::unlinkat(root.get(), path.c_str(), AT_REMOVEDIR) != 0) break;
        }
        return {};
    }

    Result<ObjectPage> list(const std::string& prefix, const std::string& after,
                            std::size_t count_max, RequestWatch& watch) override {
        const Descriptor root = MORTAR_TRY(open_root());
        Listing listing(root.get(), prefix, after, count_max);
        MORTAR_TRY(listing.walk("", watch));
        return std::move(listing.page);
    }

  private:
    // Each request opens it again and works below that descriptor, so it never writes into a bare mount point.
    Result<Descriptor> open_root() {
        const std::string sentinel = options_.path + "/" + STORE_SENTINEL;
        if (options_.is_created && !was_found_) {
            std::error_code failed;
            std::filesystem::create_directories(sentinel, failed);
            if (failed) return failed_call("cannot create the store's directory", failed.value());
        }
        Descriptor root = open_directory(AT_FDCWD, options_.path);
        const bool exists = root.get() >= 0;
        if (exists && open_directory(root.get(), STORE_SENTINEL).get() >= 0) {
            was_found_ = true;
            return root;
        }
        if (!is_absent(errno)) return failed_call("cannot open the store's directory");
        return make_error(
            ErrorCode::INVALID_CONFIG,
            fmt::format("the store's directory {}; mount its volume, or only for a new store, run "
                        "mkdir -p {}",
                        exists ? "is not marked as a store" : "does not exist",
                        quote_for_shell(sentinel)));
    }

    // The time is that of a new file, because the clock of a shared volume may differ from ours.
    void remove_leftovers(int root, const Descriptor& new_file) {
        struct stat status {};
        if (::fstat(new_file.get(), &status) != 0) return;
        const std::int64_t now_s = status.st_mtime;
        if (std::abs(now_s - last_cleaned_s_) < LEFTOVER_AGE_S) return;
        last_cleaned_s_ = now_s;
        // What fails now is tried again later.
        (void)visit_entries(root, STORE_SENTINEL,
                            [&](const std::string& name, bool /*is_directory*/) {
                                const std::string path = fmt::format("{}/{}", STORE_SENTINEL, name);
                                if (name.starts_with(UNFINISHED_PREFIX) &&
                                    ::fstatat(root, path.c_str(), &status, 0) == 0 &&
                                    now_s - status.st_mtime > LEFTOVER_AGE_S)
                                    ::unlinkat(root, path.c_str(), 0);
                            });
    }

    const DirectoryOptions options_;
    std::string writer_;
    std::atomic<std::uint64_t> put_count_ = 0;
    std::atomic<std::int64_t> last_cleaned_s_ = 0;
    std::atomic<bool> was_found_ = false;
};

}  // namespace

std::unique_ptr<ObjectStore> open_directory_store(RealScheduler& loop, DirectoryOptions options) {
    std::string location = "file://" + options.path;
    return std::make_unique<ThreadedStore>(loop,
                                           std::make_shared<DirectoryBackend>(std::move(options)),
                                           std::move(location), DIRECTORY_REQUESTS_MAX);
}

}  // namespace mortar::store
