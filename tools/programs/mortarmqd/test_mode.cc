#include "tools/programs/mortarmqd/test_mode.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "core/node/addresses.h"
#include "io-real/os_error.h"
#include "tools/programs/cli/text.h"

namespace mortar {
namespace {

// PR_SET_PDEATHSIG would fire when the starting thread ends, and test runners have many threads.
constexpr Duration PARENT_CHECK_INTERVAL = milliseconds(100);

std::string connectable_address(const std::string& bound) {
    const ListenAddress address = parse_address(bound).value();
    if (!is_wildcard_host(address.host)) return bound;
    return fmt::format("{}:{}", address.host == "::" ? "[::1]" : "127.0.0.1", address.port);
}

// In one write, so that a reader of the first line finds all three.
bool print_addresses(const Config& config, const Broker& broker) {
    const bool has_tls = !config.tls_cert_file.empty() && config.tls_admin != "off";
    const std::string lines =
        fmt::format("MORTARMQ_ADDR={}\nKAFKA_BOOTSTRAP_SERVERS={}\nMORTARMQ_CONSOLE_URL={}://{}/\n",
                    connectable_address(broker.client_address()), broker.kafka_address(),
                    has_tls ? "https" : "http", connectable_address(broker.admin_address()));
    return std::fputs(lines.c_str(), stdout) >= 0 && std::fflush(stdout) == 0;
}

}  // namespace

TestMode::TestMode() : parent_(::getppid()) {
    // The parent's pipes close with it, and the data must still be removed.
    std::signal(SIGPIPE, SIG_IGN);
}

TestMode::~TestMode() {
    if (data_dir_.empty()) return;
    std::error_code failed;
    std::filesystem::remove_all(data_dir_, failed);
    if (failed) cli::print_stderr("mortarmqd: cannot remove {}: {}\n", data_dir_, failed.message());
}

Result<std::string> TestMode::create_data_dir() {
    const char* variable = std::getenv("TMPDIR");
    const std::string parent = variable != nullptr && *variable != '\0' ? variable : "/tmp";
    std::string path = parent + "/mortarmq-test-XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) {
        return make_error(
            ErrorCode::IO_ERROR,
            fmt::format("cannot create a directory in {}: {}; set TMPDIR or give --data-dir",
                        parent, os_reason(errno)));
    }
    data_dir_ = path;
    return path;
}

void TestMode::run(Fiber& fiber, Env env, const Config& config, Broker& broker) const {
    if (!print_addresses(config, broker)) return broker.stop();
    while (::getppid() == parent_) {
        if (!env.scheduler.sleep_until(fiber, env.clock.now() + PARENT_CHECK_INTERVAL).ok()) return;
    }
    env.log.info("parent_ended");
    broker.stop();
}

}  // namespace mortar
