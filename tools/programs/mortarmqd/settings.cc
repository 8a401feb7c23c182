#include "tools/programs/mortarmqd/settings.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>

#include "core/base/quantity.h"
#include "core/base/text_input.h"
#include "core/node/store_address.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/common/program.h"

namespace mortar {
namespace {

constexpr std::string_view VARIABLE_PREFIX = "MORTARMQ_";
// In the order of their ports.
constexpr std::array DEV_LISTENERS = {"listen_client", "listen_peer", "listen_admin", "listen_ws"};

Error bad_setting(std::string detail) {
    return make_error(ErrorCode::INVALID_CONFIG, std::move(detail));
}

// `docker run --env-file` passes quotes on as part of the value.
std::string_view unquoted(std::string_view text) {
    text = trim_blanks(text);
    const bool is_quoted = text.size() >= 2 && text.front() == text.back() &&
                           (text.front() == '"' || text.front() == '\'');
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

std::string with_case(std::string_view text, int (*convert)(int)) {
    std::string converted(text);
    for (char& c : converted)
        c = static_cast<char>(convert(static_cast<unsigned char>(c)));
    return converted;
}

// Other names with the prefix are not errors: the CLI and Kubernetes services use it too.
std::vector<ConfigOverride> read_variables() {
    std::vector<ConfigOverride> variables;
    for (char** entry = environ; *entry != nullptr; ++entry) {
        const std::string_view assignment = *entry;
        const std::size_t equals = assignment.find('=');
        if (!assignment.starts_with(VARIABLE_PREFIX) || equals == assignment.npos) continue;
        const std::string_view name = assignment.substr(0, equals);
        const std::string_view value = unquoted(assignment.substr(equals + 1));
        const std::string key = with_case(name.substr(VARIABLE_PREFIX.size()), ::tolower);
        const std::string_view closest = closest_config_key(key);
        if (value.empty() || closest.empty()) continue;
        if (closest == key) {
            variables.push_back({std::string(name), key, std::string(value)});
        } else {
            cli::print_stderr("mortarmqd: warning: {} is ignored (did you mean {}{}?)\n", name,
                              VARIABLE_PREFIX, with_case(closest, ::toupper));
        }
    }
    return variables;
}

Result<std::vector<ConfigOverride>> dev_listeners(const SettingsArguments& arguments) {
    const ListenAddress standard = MORTAR_TRY(parse_address(dev_config().listen_client));
    std::string host = arguments.host.empty() ? standard.host : arguments.host;
    if (std::ranges::count(host, ':') > 1 && !host.starts_with('[')) host = "[" + host + "]";
    if (!parse_address(host + ":0").ok()) {
        return bad_setting(
            fmt::format("--host: '{}' is not a host name or an IP address without a port", host));
    }
    std::vector<const char*> keys(DEV_LISTENERS.begin(), DEV_LISTENERS.end());
    if (arguments.kafka) keys.push_back("listen_kafka");
    const std::uint64_t port_max = 65536 - keys.size();
    const std::uint64_t default_port = arguments.test ? 0 : standard.port;
    const Result<std::uint64_t> first =
        arguments.port.empty() ? default_port : parse_whole_number(arguments.port);
    if (!first.ok() || *first > port_max) {
        return bad_setting(
            fmt::format("--port: '{}' is not a number from 0 to {}", arguments.port, port_max));
    }
    std::vector<ConfigOverride> listeners;
    for (const char* key : keys) {
        const std::uint64_t port = *first == 0 ? 0 : *first + listeners.size();
        listeners.push_back({"--dev", key, fmt::format("{}:{}", host, port)});
    }
    return listeners;
}

std::vector<ConfigOverride> test_defaults() {
    return {
        {"--test", "partition_default_count", "1"},
        // kafka-python asks for its topics 100 ms after it joins, and can stall if it must assign them sooner.
        {"--test", "kafka_initial_rebalance_delay_ms", "250"},
        {"--test", "admin_console", "true"}};
}

Result<void> allow_anonymous_clients(Config& config) {
    if (!config.client_digests_file.empty())
        return bad_setting("--allow-anonymous contradicts client_digests_file \"" +
                           config.client_digests_file + "\"");
    if (config.admin_requires_token)
        return bad_setting("--allow-anonymous contradicts admin_requires_token");
    config.allows_anonymous = true;
    return {};
}

std::string home_directory(const std::string& user) {
    const char* own = std::getenv("HOME");
    if (user.empty() && own != nullptr && *own != '\0') return own;
    const passwd* entry = user.empty() ? ::getpwuid(::geteuid()) : ::getpwnam(user.c_str());
    return entry == nullptr ? "" : entry->pw_dir;
}

Result<void> expand_path(std::string_view key, std::string& path) {
    if (!path.starts_with('~') && !path.starts_with('$')) return {};
    // Release 0.1.0 took both characters literally, and its data must not be left behind.
    if (::access((path + "/identity").c_str(), F_OK) == 0) return {};
    if (path.starts_with('$')) {
        return bad_setting(fmt::format(
            "{}: \"{}\": variables are not expanded; write the path in full, or begin it with ~/",
            key, path));
    }
    const std::size_t slash = std::min(path.find('/'), path.size());
    const std::string home = home_directory(path.substr(1, slash - 1));
    if (home.empty()) {
        return bad_setting(fmt::format("{}: \"{}\": no home directory is known for {}", key, path,
                                       path.substr(0, slash)));
    }
    path.replace(0, slash, home);
    return {};
}

}  // namespace

Settings::Settings(SettingsArguments arguments)
    : arguments_(std::move(arguments)), variables_(read_variables()) {
    struct stat status {};
    is_from_pipe_ =
        ::stat(arguments_.config_path.c_str(), &status) == 0 && !S_ISREG(status.st_mode);
}

bool Settings::has_source() const {
    return arguments_.dev || !arguments_.config_path.empty() || !variables_.empty();
}

Result<Config> Settings::load() const {
    std::string path = arguments_.config_path;
    std::string text = "{}";
    if (!path.empty()) {
        if (::access(path.c_str(), F_OK) != 0) MORTAR_TRY(expand_path("--config", path));
        Result<std::string> read = read_text_file(path, CONFIG_BYTES_MAX);
        if (!read.ok()) return bad_setting("--config: " + read.error().detail);
        text = std::move(*read);
    }
    std::vector<ConfigOverride> overrides;
    if (arguments_.test) overrides = test_defaults();
    overrides.insert(overrides.end(), variables_.begin(), variables_.end());
    if (arguments_.dev) {
        const std::vector<ConfigOverride> listeners = MORTAR_TRY(dev_listeners(arguments_));
        const bool are_defaults = arguments_.host.empty() && arguments_.port.empty();
        overrides.insert(are_defaults ? overrides.begin() : overrides.end(), listeners.begin(),
                         listeners.end());
    }
    Config config = MORTAR_TRY(parse_config(text, overrides, path, arguments_.allows_anonymous));
    if (arguments_.dev && is_clustered(config))
        return bad_setting(fmt::format("{} runs a single node, but MORTARMQ_PEERS names a cluster",
                                       arguments_.test ? "--test" : "--dev"));
    if (arguments_.allows_anonymous) MORTAR_TRY(allow_anonymous_clients(config));
    if (!arguments_.data_dir.empty()) config.data_dir = arguments_.data_dir;
    MORTAR_TRY(expand_path("data_dir", config.data_dir));
    MORTAR_TRY(expand_path("client_digests_file", config.client_digests_file));
    MORTAR_TRY(expand_path("peer_key_file", config.peer_key_file));
    MORTAR_TRY(expand_path("tls_cert_file", config.tls_cert_file));
    MORTAR_TRY(expand_path("tls_key_file", config.tls_key_file));
    MORTAR_TRY(expand_path("tls_ca_file", config.tls_ca_file));
    MORTAR_TRY(expand_path("kafka_client_ca_file", config.kafka_client_ca_file));
    MORTAR_TRY(expand_path("object_store_ca_file", config.object_store_ca_file));
    MORTAR_TRY(expand_path("object_store_credentials_file", config.object_store_credentials_file));
    if (config.object_store.starts_with(DIRECTORY_STORE_SCHEME)) {
        std::string directory = config.object_store.substr(DIRECTORY_STORE_SCHEME.size());
        MORTAR_TRY(expand_path("object_store", directory));
        config.object_store = std::string(DIRECTORY_STORE_SCHEME) + directory;
    }
    return config;
}

}  // namespace mortar
