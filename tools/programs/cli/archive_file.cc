#include "tools/programs/cli/archive_file.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <system_error>

namespace mortar::cli {
namespace {

// One large sync at the end would stall a broker that shares the disk.
constexpr std::uint64_t ARCHIVE_SYNC_BYTES = std::uint64_t{4} << 20;

Error archive_error(const char* what) {
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      what + (": " + std::generic_category().message(errno)));
}

// The event loop has blocked the signals, and cannot take them while a pipe stalls this thread.
Result<void> wait_ready(int descriptor, short events) {
    constexpr int SIGNAL_CHECK_MS = 100;
    pollfd polled{descriptor, events, 0};
    while (::poll(&polled, 1, SIGNAL_CHECK_MS) == 0) {
        sigset_t pending;
        ::sigpending(&pending);
        for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
            if (::sigismember(&pending, signal) == 1) return make_error(ErrorCode::CANCELLED);
        }
    }
    return {};
}

}  // namespace

Result<std::unique_ptr<ArchiveOutput>> ArchiveOutput::create(const std::string& path,
                                                             bool may_overwrite) {
    struct stat status {};
    const bool exists = path != "-" && ::stat(path.c_str(), &status) == 0;
    if (path.empty() || (exists && S_ISDIR(status.st_mode)))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "give the name of a file, not of a directory");
    if (path == "-" || (exists && !S_ISREG(status.st_mode))) {
        Descriptor stream(path == "-" ? ::dup(STDOUT_FILENO)
                                      : ::open(path.c_str(), O_WRONLY | O_CLOEXEC));
        if (stream.get() < 0) return archive_error("cannot open it");
        if (::isatty(stream.get()) == 1)
            return make_error(ErrorCode::INVALID_ARGUMENT, "it is a terminal");
        return std::make_unique<ArchiveOutput>(std::move(stream), path, "");
    }
    if (exists && !may_overwrite)
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "it exists; --overwrite replaces it once the backup is complete");
    // The file that a link names is replaced, not the link.
    std::error_code failed;
    const std::string target = exists ? std::filesystem::canonical(path, failed).string() : path;
    if (failed) return make_error(ErrorCode::INVALID_ARGUMENT, failed.message());
    std::string partial_path = target + ".partial-XXXXXX";
    Descriptor file(::mkostemp(partial_path.data(), O_CLOEXEC));
    if (file.get() < 0) return archive_error("cannot create it");
    return std::make_unique<ArchiveOutput>(std::move(file), target, std::move(partial_path));
}

ArchiveOutput::~ArchiveOutput() {
    if (!partial_path_.empty()) ::unlink(partial_path_.c_str());
}

Result<void> ArchiveOutput::write(ByteSpan bytes) {
    while (!bytes.empty()) {
        // A pipe that is ready takes PIPE_BUF bytes without blocking.
        const bool is_stream = partial_path_.empty();
        if (is_stream) MORTAR_TRY(wait_ready(file_.get(), POLLOUT));
        const std::size_t size =
            is_stream ? std::min<std::size_t>(bytes.size(), PIPE_BUF) : bytes.size();
        const ssize_t count = ::write(file_.get(), bytes.data(), size);
        if (count < 0 && errno == EINTR) continue;
        if (count < 0) return archive_error("cannot write it");
        bytes = bytes.subspan(static_cast<std::size_t>(count));
        size_bytes_ += static_cast<std::uint64_t>(count);
    }
    return size_bytes_ - synced_bytes_ >= ARCHIVE_SYNC_BYTES ? sync() : Result<void>();
}

// EINVAL: a pipe or a device cannot be synced.
Result<void> ArchiveOutput::sync() {
    if (::fdatasync(file_.get()) != 0 && errno != EINVAL) return archive_error("cannot sync it");
    synced_bytes_ = size_bytes_;
    return {};
}

Result<void> ArchiveOutput::commit() {
    MORTAR_TRY(sync());
    if (partial_path_.empty()) return {};
    if (::rename(partial_path_.c_str(), path_.c_str()) != 0)
        return archive_error("cannot give it its name");
    partial_path_.clear();
    const std::filesystem::path parent = std::filesystem::path(path_).parent_path() / ".";
    const Descriptor directory(::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (directory.get() < 0 || ::fsync(directory.get()) != 0)
        return archive_error("cannot sync its directory");
    return {};
}

Result<ArchiveInput> ArchiveInput::open(const std::string& path) {
    Descriptor file(path == "-" ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.get() < 0) return archive_error("cannot open it");
    if (::isatty(file.get()) == 1)
        return make_error(ErrorCode::INVALID_ARGUMENT, "it is a terminal");
    return ArchiveInput(std::move(file));
}

Result<std::size_t> ArchiveInput::read(MutableByteSpan into) {
    std::size_t filled = 0;
    while (filled < into.size()) {
        MORTAR_TRY(wait_ready(file_.get(), POLLIN));
        const ssize_t count = ::read(file_.get(), into.data() + filled, into.size() - filled);
        if (count < 0 && errno == EINTR) continue;
        if (count < 0) return archive_error("cannot read it");
        if (count == 0) break;
        filled += static_cast<std::size_t>(count);
    }
    size_bytes_ += filled;
    return filled;
}

}  // namespace mortar::cli
