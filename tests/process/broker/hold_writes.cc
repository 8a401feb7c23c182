// hold_writes: a preloaded library (LD_PRELOAD) that stalls a broker's writes to some files while the rest of its disk works.
// MORTAR_HOLD_WRITES names a control file. While that file exists, a write to any path that contains its text waits, and
// reports that it does by creating the file of the same name with ".waiting" appended. The text "connect" makes
// outgoing connections fail instead: such a node can vote, but cannot ask for votes.
#include <dlfcn.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <system_error>
#include <thread>

namespace {

constexpr const char* CONTROL_VARIABLE = "MORTAR_HOLD_WRITES";

using Connect = int (*)(int, const sockaddr*, socklen_t);
using Write = ssize_t (*)(int, const iovec*, int, off_t);

bool is_held(const std::string& control, const std::string& path) {
    std::ifstream file(control);
    std::string text;
    return std::getline(file, text) && path.find(text) != std::string::npos;
}

ssize_t write_when_released(const char* name, int fd, const iovec* parts, int count, off_t offset) {
    if (const char* control = std::getenv(CONTROL_VARIABLE)) {
        std::error_code error;
        const std::string path =
            std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
        if (is_held(control, path)) std::ofstream(std::string(control) + ".waiting").close();
        while (is_held(control, path))
            std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
    return reinterpret_cast<Write>(::dlsym(RTLD_NEXT, name))(fd, parts, count, offset);
}

}  // namespace

extern "C" {

int connect(int fd, const sockaddr* address, socklen_t length) {
    const char* control = std::getenv(CONTROL_VARIABLE);
    if (control != nullptr && is_held(control, "connect")) {
        errno = ECONNREFUSED;
        return -1;
    }
    return reinterpret_cast<Connect>(::dlsym(RTLD_NEXT, "connect"))(fd, address, length);
}
ssize_t pwritev(int fd, const iovec* parts, int count, off_t offset) {
    return write_when_released("pwritev", fd, parts, count, offset);
}
ssize_t pwritev64(int fd, const iovec* parts, int count, off64_t offset) {
    return write_when_released("pwritev64", fd, parts, count, offset);
}
}
