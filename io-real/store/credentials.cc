#include "io-real/store/credentials.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "core/base/text_input.h"
#include "io-real/descriptor.h"
#include "io-real/os_error.h"

namespace mortar::store {
namespace {

constexpr std::size_t CREDENTIALS_FILE_BYTES_MAX = 1u << 20;
constexpr std::size_t CREDENTIAL_BYTES_MAX = 16u << 10;
constexpr std::chrono::seconds REREAD_INTERVAL{1};

Error unusable(std::string detail) {
    return make_error(ErrorCode::PERMISSION_DENIED, std::move(detail));
}

std::string_view without_word(std::string_view text, std::string_view word) {
    return text.starts_with(word) ? trim_blanks(text.substr(word.size())) : text;
}

std::string_view without_quotes(std::string_view text) {
    const bool is_quoted = text.size() >= 2 && text.front() == text.back() &&
                           (text.front() == '"' || text.front() == '\'');
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

// A comment begins a line or follows a blank, because some servers allow '#' and ';' in a key.
std::string_view without_comment(std::string_view line) {
    if (line.starts_with('#') || line.starts_with(';')) return {};
    for (const std::string_view comment_start : {" #", " ;", "\t#", "\t;"})
        line = line.substr(0, line.find(comment_start));
    return trim_blanks(line);
}

std::string* field_of(Credentials& credentials, std::string_view key) {
    if (equals_ignoring_case(key, "aws_access_key_id")) return &credentials.access_key_id;
    if (equals_ignoring_case(key, "aws_secret_access_key")) return &credentials.secret_access_key;
    if (equals_ignoring_case(key, "aws_session_token") ||
        equals_ignoring_case(key, "aws_security_token"))
        return &credentials.session_token;
    return nullptr;
}

// The profile's keys are not the credentials that it stands for, or it has none.
bool asks_another_service(std::string_view key) {
    return key == "role_arn" || key == "credential_process" || key.starts_with("sso_");
}

Result<std::string> read_credentials_file(const std::string& path) {
    const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    struct stat status {};
    if (file.get() < 0 || ::fstat(file.get(), &status) != 0) return unusable(os_reason(errno));
    if (!S_ISREG(status.st_mode)) return unusable("it is not a regular file");
    if (static_cast<std::size_t>(status.st_size) > CREDENTIALS_FILE_BYTES_MAX)
        return unusable("it is larger than 1 MiB");
    std::string bytes(static_cast<std::size_t>(status.st_size), '\0');
    const ssize_t count = ::read(file.get(), bytes.data(), bytes.size());
    if (count < 0) return unusable(os_reason(errno));
    if (count != status.st_size) return unusable("it changed while it was read");
    return bytes;
}

Result<Credentials> load_credentials(const CredentialOptions& options) {
    const std::string bytes = MORTAR_TRY(read_credentials_file(options.file));
    return parse_credentials(bytes, options.profile);
}

}  // namespace

bool is_credential_text(std::string_view text) {
    return text.size() <= CREDENTIAL_BYTES_MAX &&
           std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

Result<Credentials> parse_credentials(std::string_view bytes, std::string_view profile) {
    const Result<std::vector<TextLine>> lines = nonblank_lines(bytes);
    if (!lines.ok()) return unusable(lines.error().detail);
    Credentials credentials;
    bool is_in_profile = profile == "default";
    bool has_profile = false;
    for (const TextLine& each : *lines) {
        const std::string_view line = without_comment(each.text);
        if (line.empty()) continue;
        if (line.starts_with('[') && line.ends_with(']')) {
            const std::string_view section = trim_blanks(line.substr(1, line.size() - 2));
            is_in_profile = without_quotes(without_word(section, "profile ")) == profile;
            has_profile |= is_in_profile;
            continue;
        }
        if (!is_in_profile) continue;
        has_profile = true;
        const std::size_t equals = line.find_first_of("=:");
        if (equals == std::string_view::npos) {
            return unusable(fmt::format(
                "line {} is neither [profile] nor a setting such as aws_access_key_id = KEY",
                each.number));
        }
        const std::string_view key = without_word(trim_blanks(line.substr(0, equals)), "export ");
        if (asks_another_service(key)) {
            return unusable(
                fmt::format("line {}: roles, single sign-on and credential_process are not "
                            "supported; have another program write their keys to this file",
                            each.number));
        }
        std::string* field = field_of(credentials, key);
        if (field == nullptr) continue;
        *field = without_quotes(trim_blanks(line.substr(equals + 1)));
        if (!is_credential_text(*field)) {
            return unusable(fmt::format(
                "line {}: {} has a blank or a character that is not ASCII, or exceeds 16 KiB",
                each.number, key));
        }
    }
    if (!has_profile) return unusable(fmt::format("it has no profile {:?}", profile));
    if (credentials.access_key_id.empty())
        return unusable(fmt::format("the profile {:?} has no aws_access_key_id", profile));
    if (credentials.secret_access_key.empty())
        return unusable(fmt::format("the profile {:?} has no aws_secret_access_key", profile));
    return credentials;
}

CredentialSource::CredentialSource(CredentialOptions options) : options_(std::move(options)) {}

Result<Credentials> CredentialSource::current() {
    if (options_.fixed) return *options_.fixed;
    std::unique_lock lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    if (last_good_ && now < next_read_) return *last_good_;
    next_read_ = now + REREAD_INTERVAL;
    lock.unlock();
    Result<Credentials> loaded = load_credentials(options_);
    lock.lock();
    problem_.clear();
    if (loaded.ok()) {
        last_good_ = std::move(*loaded);
    } else {
        problem_ = fmt::format("the credentials file {}: {}", options_.file, loaded.error().detail);
    }
    if (last_good_) return *last_good_;
    return unusable(problem_);
}

std::string CredentialSource::on_refused() {
    const std::lock_guard lock(mutex_);
    next_read_ = {};
    return problem_;
}

}  // namespace mortar::store
