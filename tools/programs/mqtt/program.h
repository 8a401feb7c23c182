// program: what mqtt_pub, mqtt_sub and mqtt-bridge share: the options of a connection, the loop, how errors are told.
// Source: contract 9; exit codes as those of `mortarmq` (contract 6).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/mqtt/session.h"
#include "io-real/real_env.h"
#include "io-real/tls/dialer.h"
#include "tools/programs/common/command_line.h"

namespace mortar::mqtt {

inline constexpr int EXIT_DONE = 0;
inline constexpr int EXIT_ARGUMENTS = 2;
inline constexpr int EXIT_UNREACHABLE = 3;
inline constexpr int EXIT_REFUSED = 4;

struct ConnectionArguments {
    std::string host = "127.0.0.1";
    std::uint16_t port = 0;  // 0: 1883, with TLS 8883
    std::string client_id;
    std::string user;
    std::string password;
    std::string password_file;
    std::uint16_t keepalive_s = 60;
    std::uint32_t timeout_s = 10;  // to connect
    std::uint32_t response_timeout_s = 20;
    bool tls = false;
    std::string ca_file;
    bool insecure = false;
};

void add_connection_options(cmdline::App& app, ConnectionArguments& arguments);
void add_qos_option(cmdline::App& app, std::uint8_t& qos);
// The exit code of a parse that did not lead to a run.
int explain_arguments(cmdline::App& app, const cmdline::ParseError& error);

// Nothing, with a line on stderr, when a file cannot be read.
std::optional<std::string> read_secret(const std::string& program, const std::string& path);

// A loop with a network that has TLS around it when wanted.
class Loop {
  public:
    // Says on stderr why there is none.
    static std::unique_ptr<Loop> create(const std::string& program, bool tls,
                                        const mortar::tls::ContextOptions& tls_options,
                                        LogLevel log_level = LogLevel::ERROR);
    // Runs body as a fiber, and ends with it.
    int run(const std::function<int(Fiber&)>& body);

    RealScheduler& scheduler() { return real_->scheduler(); }
    // For MQTT, and for everything else.
    client::ClientEnv mqtt_env();
    client::ClientEnv env() { return client::client_env(real_->env()); }

  private:
    std::string program_;
    std::unique_ptr<RealEnv> real_;
    std::unique_ptr<tls::Dialer> tls_;
};

// The loop and the options of a session from the arguments; nothing when they are wrong, which was said.
std::unique_ptr<Loop> open_loop(const std::string& program, const ConnectionArguments& arguments,
                                SessionOptions& options);

// Says what happened and what to do; the exit code that fits.
int report(const std::string& program, const Error& error);

}  // namespace mortar::mqtt
