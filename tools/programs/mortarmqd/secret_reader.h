// Reads the secrets that lie outside the data directory.
#pragma once

#include <sys/stat.h>

#include "core/node/secrets.h"
#include "io-real/thread_pool.h"
#include "io-real/tls/pem_file.h"
#include "tools/programs/common/program.h"

namespace mortar {

inline Result<SecretFile> read_secret_file(const std::string& path) {
    struct stat status {};
    // A pipe would block, and could not be read again on a reload.
    if (::stat(path.c_str(), &status) == 0 && !S_ISREG(status.st_mode))
        return make_error(ErrorCode::INVALID_ARGUMENT, path + " is not a regular file");
    Result<std::string> text = read_text_file(path, SECRET_FILE_BYTES_MAX);
    if (!text.ok())
        return make_error(text.error().code, text.error().detail + tls::relative_path_note(path));
    return SecretFile{std::move(*text), status.st_mode & ACCESSPERMS};
}

// A slow mount must not stall the event loop.
inline SecretFileReader secret_reader_on(ThreadPool& thread) {
    return [&thread](Fiber& fiber, const std::string& path) {
        Result<SecretFile> file = SecretFile{};
        thread.run(fiber, [&] { file = read_secret_file(path); });
        return file;
    };
}

}  // namespace mortar
