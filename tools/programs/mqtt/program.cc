#include "tools/programs/mqtt/program.h"

#include <fmt/format.h>

#include <cstdio>

#include "core/base/text_input.h"
#include "tools/programs/common/program.h"

namespace mortar::mqtt {

namespace {

constexpr std::size_t SECRET_BYTES_MAX = 65'535 + 2;  // and a line end
constexpr std::uint16_t PORT = 1883;
constexpr std::uint16_t TLS_PORT = 8883;

const char* next_step(ErrorCode code) {
    switch (code) {
        case ErrorCode::AUTH_FAILED:
            return "check --user and --password-file";
        case ErrorCode::CONNECTION_REFUSED:
        case ErrorCode::TIMED_OUT:
        case ErrorCode::CONNECTION_CLOSED:
            return "is this the address of the MQTT broker, and does it want --tls?";
        case ErrorCode::PERMISSION_DENIED:
            return "the broker decides this: ask who runs it";
        default:
            return nullptr;
    }
}

}  // namespace

void add_connection_options(cmdline::App& app, ConnectionArguments& arguments) {
    app.set_help_flag("--help",
                      "print this help and exit");  // -h is the host, as in other MQTT tools
    app.set_version_flag("--version", app.get_name() + " " MORTAR_VERSION);
    app.add_option("-h,--host", arguments.host, "host of the MQTT broker")->capture_default_str();
    app.add_option("-p,--port", arguments.port,
                   "port of the MQTT broker (default: 1883, or 8883 with --tls)");
    app.add_option("-i,--id", arguments.client_id, "client id (default: assigned by the broker)");
    app.add_option("-u,--user", arguments.user, "user name");
    auto* password = app.add_option(
        "-P,--password", arguments.password,
        "password; visible to other users of this machine, so prefer --password-file");
    app.add_option("--password-file", arguments.password_file, "file that contains the password")
        ->excludes(password);
    app.add_option("-k,--keepalive", arguments.keepalive_s,
                   "keepalive interval in seconds; 0 disables it")
        ->capture_default_str();
    app.add_option("--connect-timeout", arguments.timeout_s,
                   "seconds to wait for a connection to the broker")
        ->range(1u, 3600u)
        ->capture_default_str();
    app.add_option("--response-timeout", arguments.response_timeout_s,
                   "seconds to wait for an acknowledgement before reconnecting")
        ->range(1u, 3600u)
        ->capture_default_str();
    app.add_flag("--tls", arguments.tls, "use TLS and verify the broker's certificate");
    app.add_option(
        "--ca-file", arguments.ca_file,
        "trust the certificates in this file (PEM) instead of the system's; implies --tls");
    app.add_flag("--insecure", arguments.insecure,
                 "use TLS without verifying the certificate; an attacker on the network can read "
                 "and change everything");
}

void add_qos_option(cmdline::App& app, std::uint8_t& qos) {
    app.add_option_function(
           "-q,--qos",
           [&qos](int value) {
               if (value == 2)
                   throw cmdline::validation_error("--qos",
                                                   "QoS 2 is not supported: 1 is at least once");
               if (value != 0 && value != 1) throw cmdline::validation_error("--qos", "0 or 1");
               qos = static_cast<std::uint8_t>(value);
           },
           "0: at most once, 1: at least once")
        ->default_str(std::to_string(qos));
}

int explain_arguments(cmdline::App& app, const cmdline::ParseError& error) {
    return app.exit(error) == 0 ? EXIT_DONE : EXIT_ARGUMENTS;
}

std::optional<std::string> read_secret(const std::string& program, const std::string& path) {
    Result<std::string> text = read_text_file(path, SECRET_BYTES_MAX);
    if (!text.ok()) {
        fmt::print(stderr, "{}: {}\n", program, text.error().detail);
        return std::nullopt;
    }
    const Result<std::string_view> decoded = decode_text(*text);
    if (!decoded.ok()) {
        fmt::print(stderr, "{}: {}: {}\n", program, path, decoded.error().detail);
        return std::nullopt;
    }
    return std::string(decoded->substr(0, decoded->find_last_not_of("\r\n") + 1));
}

std::unique_ptr<Loop> Loop::create(const std::string& program, bool tls,
                                   const mortar::tls::ContextOptions& tls_options,
                                   LogLevel log_level) {
    RealEnvOptions options;
    options.log_level = log_level;
    Result<std::unique_ptr<RealEnv>> real = RealEnv::create(options);
    if (!real.ok()) {
        report(program, real.error());
        return nullptr;
    }
    auto loop = std::make_unique<Loop>();
    loop->program_ = program;
    loop->real_ = std::move(*real);
    if (!tls) return loop;
    auto net = mortar::tls::Dialer::create(loop->real_->env().net, tls_options);
    if (!net.ok()) {
        fmt::print(stderr, "{}: {}\n", program, net.error().detail);
        return nullptr;
    }
    loop->tls_ = std::move(*net);
    return loop;
}

int Loop::run(const std::function<int(Fiber&)>& body) {
    int exit_code = EXIT_DONE;
    real_->scheduler().spawn("mqtt.program", [&](Fiber& fiber) {
        exit_code = body(fiber);
        real_->scheduler().stop();
    });
    real_->run();
    real_->shutdown();
    return finish_output(program_.c_str(), exit_code, EXIT_ARGUMENTS);
}

client::ClientEnv Loop::mqtt_env() {
    return tls::with_dialer(env(), tls_.get());
}

std::unique_ptr<Loop> open_loop(const std::string& program, const ConnectionArguments& arguments,
                                SessionOptions& options) {
    const bool tls = arguments.tls || arguments.insecure || !arguments.ca_file.empty();
    const std::uint16_t port = arguments.port != 0 ? arguments.port : tls ? TLS_PORT : PORT;
    const bool is_bare_ipv6 =
        arguments.host.find(':') != std::string::npos && arguments.host.front() != '[';
    const std::string host = is_bare_ipv6 ? "[" + arguments.host + "]" : arguments.host;
    options.addresses = {host + ":" + std::to_string(port)};
    options.client_id = arguments.client_id;
    options.keepalive_s = arguments.keepalive_s;
    options.connect_timeout = seconds(arguments.timeout_s);
    options.response_timeout = seconds(arguments.response_timeout_s);
    if (!arguments.user.empty()) options.user = arguments.user;
    if (!arguments.password.empty()) options.password = arguments.password;
    if (!arguments.password_file.empty()) {
        options.password = read_secret(program, arguments.password_file);
        if (!options.password) return nullptr;
    }
    if (options.password && !options.user) {
        fmt::print(stderr, "{}: a password needs --user\n", program);
        return nullptr;
    }
    // A lost connection is told: nothing else may be seen of a broker that refuses what it gets.
    return Loop::create(program, tls,
                        {.ca_file = arguments.ca_file, .verifies_servers = !arguments.insecure},
                        LogLevel::WARN);
}

int report(const std::string& program, const Error& error) {
    const char* step = next_step(error.code);
    fmt::print(stderr, "{}: {}{}\n", program,
               error.detail.empty() ? error.to_string() : error.detail,
               step == nullptr ? "" : fmt::format(" ({})", step));
    switch (error.code) {
        case ErrorCode::INVALID_ARGUMENT:
            return EXIT_ARGUMENTS;
        case ErrorCode::AUTH_FAILED:
        case ErrorCode::PERMISSION_DENIED:
            return EXIT_REFUSED;
        default:
            return EXIT_UNREACHABLE;
    }
}

}  // namespace mortar::mqtt
