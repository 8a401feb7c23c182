// mortarmqd: the broker as a process: arguments, configuration, signals, exit codes. Everything
// else is core/broker.
// Source: contract 1, 4.
#include <malloc.h>
#include <systemd/sd-daemon.h>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <string>

#include "core/broker.h"
#include "core/node/config.h"
#include "core/node/data_folder.h"
#include "core/node/format_check.h"
#include "core/node/founding_permit.h"
#include "core/replica/promise.h"
#include "io-real/disk_error.h"
#include "io-real/os_error.h"
#include "io-real/real_env.h"
#include "io-real/tls/pem_file.h"
#include "tools/console/scripts.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/common/command_line.h"
#include "tools/programs/common/program.h"
#include "tools/programs/mortarmqd/crash_log.h"
#include "tools/programs/mortarmqd/descriptor_budget.h"
#include "tools/programs/mortarmqd/open_store.h"
#include "tools/programs/mortarmqd/reloader.h"
#include "tools/programs/mortarmqd/running_file.h"
#include "tools/programs/mortarmqd/secret_reader.h"
#include "tools/programs/mortarmqd/settings.h"
#include "tools/programs/mortarmqd/space_check.h"
#include "tools/programs/mortarmqd/store_check.h"
#include "tools/programs/mortarmqd/store_site.h"
#include "tools/programs/mortarmqd/test_mode.h"
#include "tools/programs/mortarmqd/tls_ports.h"

namespace {

using mortar::Config;
using mortar::Error;
using mortar::ErrorCode;
using mortar::Result;

constexpr int EXIT_STOPPED = 0;
constexpr int EXIT_CONFIG = 2;
constexpr int EXIT_ENVIRONMENT = 3;
constexpr int EXIT_DATA_REFUSED = 4;

constexpr const char* EXAMPLES =
    "\nExamples:\n"
    "  mortarmqd --dev                              one node on 127.0.0.1, data in ./data\n"
    "  mortarmqd --dev --data-dir /tmp/mq           the same with another data directory\n"
    "  mortarmqd --dev --port 8188                  the same on ports 8188 to 8191\n"
    "  mortarmqd --test                             a temporary node for an application's tests\n"
    "  mortarmqd --print-default-config > mq.json   write the default configuration\n"
    "  mortarmqd --config mq.json --check-config    validate it and print the effective values\n"
    "  mortarmqd --config mq.json --check-store     try the object store and the rights to it\n"
    "  mortarmqd --config mq.json                   run; SIGTERM or Ctrl-C shuts down cleanly\n"
    "\nEach configuration key can also be set as MORTARMQ_KEY, such as MORTARMQ_LOG_LEVEL=debug,\n"
    "which overrides the file. SIGHUP reloads tokens, certificates and the log level.\n"
    "\nExit codes: 0 stopped, 2 invalid arguments or configuration, 3 environment error (address, "
    "port, "
    "lock, permissions), 4 data refused.\n";

struct Arguments {
    mortar::SettingsArguments settings;
    std::uint16_t initial_format = mortar::STORAGE_FORMAT_MAX;
    bool check_config = false;
    bool check_store = false;
    bool permit_founding = false;
    bool print_default_config = false;
};

constexpr std::string_view DAMAGE_ADVICE =
    "mortarmq-dump shows what is damaged; restore a single node from a backup, but start one node "
    "of a cluster with an empty data_dir, never from a backup";
constexpr std::string_view READ_ONLY_ADVICE =
    "mount the file system for writing; if it became read-only by itself, the kernel's log says "
    "why";

// ADDRESS_INVALID is an environment error: an interface or a name may appear late at boot.
int exit_code_of(ErrorCode code) {
    switch (code) {
        case ErrorCode::INVALID_CONFIG:
            return EXIT_CONFIG;
        case ErrorCode::UNSUPPORTED_FORMAT:
        case ErrorCode::DAMAGED:
        case ErrorCode::CHECKSUM_MISMATCH:
            return EXIT_DATA_REFUSED;
        default:
            return EXIT_ENVIRONMENT;
    }
}

int fail(const Error& error) {
    std::string_view advice = mortar::error_info(error.code).client_does;
    if (error.code == ErrorCode::DAMAGED || error.code == ErrorCode::CHECKSUM_MISMATCH)
        advice = DAMAGE_ADVICE;
    // It shares its code with a missing permission, but no right would help.
    if (error.detail.contains(mortar::os_reason(EROFS))) advice = READ_ONLY_ADVICE;
    if (error.code == ErrorCode::INVALID_CONFIG) {
        mortar::cli::print_stderr("mortarmqd: {}\n", error.detail);
    } else {
        mortar::cli::print_stderr("mortarmqd: {} ({})\n", error.to_string(), advice);
    }
    return exit_code_of(error.code);
}

// The disk would only say that it failed.
bool check_data_dir(const std::string& path) {
    std::error_code failed;
    const std::filesystem::file_status status = std::filesystem::status(path, failed);
    if (!std::filesystem::exists(status) || std::filesystem::is_directory(status)) return true;
    mortar::cli::print_stderr("mortarmqd: data_dir {}: it is a file; give the path of a folder\n",
                              path);
    return false;
}

// An earlier release or a copy may have left them open. Those that are missing are created closed.
void close_data_to_others(const std::filesystem::path& data_dir) {
    for (const char* name : {"journal", "metadata", "topics"}) {
        std::error_code ignored;
        std::filesystem::permissions(data_dir / name, std::filesystem::perms::others_all,
                                     std::filesystem::perm_options::remove, ignored);
    }
}

mortar::RealEnvOptions env_options(const Config& config) {
    mortar::RealEnvOptions options;
    options.root = config.data_dir;
    options.log_level = config.log_level;
    return options;
}

// The same that the broker looks at when it starts.
[[gnu::noinline]] int check_config(const Config& config) {
    const Result<mortar::LoadedTls> tls = mortar::load_tls(config, mortar::TlsLoad::CHECK);
    if (!tls.ok()) return fail(tls.error());
    for (const std::string& warning : tls->warnings)
        mortar::cli::print_stderr("mortarmqd: warning: {}\n", warning);
    Result<std::unique_ptr<mortar::RealEnv>> created = mortar::RealEnv::create(env_options(config));
    if (!created.ok()) return fail(created.error());
    mortar::RealEnv& env = **created;
    const Result<mortar::OpenedStore> opened =
        mortar::open_object_store(env.scheduler(), config, false);
    if (!opened.ok()) return fail(opened.error());
    std::optional<Error> refused;
    env.scheduler().spawn("check", [&](mortar::Fiber& fiber) {
        mortar::Disk& disk = env.env().disk;
        const auto check = [&]() -> Result<void> {
            MORTAR_TRY(mortar::check_folder(fiber, disk, config,
                                            [](mortar::Fiber&, const std::string& path) {
                                                return mortar::read_secret_file(path);
                                            }));
            MORTAR_TRY(mortar::refuse_newer_formats(fiber, disk));
            const auto state = mortar::load_promise(fiber, disk);
            if (state.ok()) return {};
            if (!state.is(ErrorCode::DAMAGED) || !mortar::is_clustered(config))
                return state.error();
            mortar::cli::print_stderr(
                "mortarmqd: warning: replica/state is corrupt; the node will rejoin like a new "
                "one\n");
            return {};
        };
        const Result<void> checked = check();
        if (!checked.ok()) refused = checked.error();
        env.scheduler().stop();
    });
    env.run();
    env.shutdown();
    if (refused && refused->detail.starts_with(config.data_dir + "/"))
        refused->detail += mortar::tls::relative_path_note(config.data_dir);
    if (refused) return fail(*refused);
    std::fputs(mortar::print_config(config).c_str(), stdout);
    return EXIT_STOPPED;
}

[[gnu::noinline]] int permit_founding(const Config& config) {
    if (!config.needs_founding_permit || config.join) {
        return fail(mortar::make_error(
            ErrorCode::INVALID_CONFIG,
            "--permit-founding is for a node with needs_founding_permit and without join"));
    }
    Result<std::unique_ptr<mortar::RealEnv>> created = mortar::RealEnv::create(env_options(config));
    if (!created.ok()) return fail(created.error());
    mortar::RealEnv& env = **created;
    Result<void> granted;
    env.scheduler().spawn("permit", [&](mortar::Fiber& fiber) {
        mortar::Env own = env.env();
        granted = mortar::FoundingPermit::grant(fiber, own);
        env.scheduler().stop();
    });
    env.run();
    env.shutdown();
    if (!granted.ok()) return fail(granted.error());
    std::puts("Start this node within seven days. Each node in peers needs a permit of its own.");
    return EXIT_STOPPED;
}

[[gnu::noinline]] int serve(const Config& loaded, const mortar::Settings& settings,
                            const Arguments& arguments, mortar::TestMode* test_mode) {
    Config config = loaded;
    // People look for their data later, and from other folders.
    std::error_code failed;
    const std::filesystem::path absolute = std::filesystem::absolute(config.data_dir, failed);
    if (!failed) config.data_dir = absolute.lexically_normal().string();
    Result<std::unique_ptr<mortar::RealEnv>> created = mortar::RealEnv::create(env_options(config));
    if (!created.ok()) return fail(created.error());
    mortar::RealEnv& env = **created;
    if (!config.direct_io) env.disk().disable_direct_writes();
    if (arguments.settings.dev) env.disk().set_fixed_reserve(mortar::DEV_RESERVE_BYTES);
    const Result<std::size_t> connections_max = mortar::budget_descriptors(env, config);
    if (!connections_max.ok()) return fail(connections_max.error());
    const Result<mortar::OpenedStore> opened =
        mortar::open_object_store(env.scheduler(), config, arguments.settings.dev);
    if (!opened.ok()) return fail(opened.error());
    mortar::Env broker_env = env.env();
    broker_env.objects = opened->store.get();
    const Result<mortar::LoadedTls> certificates = mortar::load_tls(config, mortar::TlsLoad::START);
    if (!certificates.ok()) return fail(certificates.error());
    certificates->log_warnings(env.log());
    if (config.allows_anonymous)
        env.log().warn("anonymous_clients",
                       {{"reason", "anyone who reaches a port has all rights"}});
    mortar::TlsPorts tls(env.env(), *certificates);
    std::optional<Result<void>> ended;
    {
        mortar::ThreadPool file_thread(env.scheduler(), 1);
        mortar::RunningFile running_file(env.env(), config.data_dir);
        mortar::Reloader reloader(env, file_thread, settings, loaded, tls);
        std::unique_ptr<mortar::Broker> broker;
        mortar::BrokerOptions options;
        options.config = config;
        options.is_dev = arguments.settings.dev;
        options.initial_format = arguments.initial_format;
        options.connection_count_max = *connections_max;
        options.read_secret_file = mortar::secret_reader_on(file_thread);
        options.run_marker = &running_file;
        options.find_store_site = [&config] { return mortar::find_store_site(config); };
        options.disk_error_count = mortar::device_error_count;
        options.console_scripts = mortar::CONSOLE_SCRIPTS;
        options.client_script = mortar::CLIENT_SCRIPT;
        tls.install(options);
        options.on_ready = [&] {
            // To whom started us, when it asked for that; else nothing happens.
            sd_notify(0, "READY=1");
            env.scheduler().spawn("reload",
                                  [&](mortar::Fiber& fiber) { reloader.run(fiber, *broker); });
            if (test_mode == nullptr) return;
            env.scheduler().spawn("test_mode", [&](mortar::Fiber& fiber) {
                test_mode->run(fiber, env.env(), config, *broker);
            });
        };
        broker = std::make_unique<mortar::Broker>(broker_env, std::move(options));
        const Result<void> caught =
            env.scheduler().catch_signals({SIGTERM, SIGINT, SIGHUP}, [&](int number) {
                if (number == SIGHUP) return reloader.request();
                sd_notify(0, "STOPPING=1");
                broker->stop();
            });
        if (!caught.ok()) return fail(caught.error());
        env.scheduler().spawn("broker.run", [&broker, &ended, &env](mortar::Fiber& fiber) {
            ended = broker->run(fiber);
            env.scheduler().stop();
        });
        env.run();
        // It stops already; a signal from now on must not turn the exit code into "killed".
        std::signal(SIGTERM, SIG_IGN);
        std::signal(SIGINT, SIG_IGN);
        file_thread.stop();
        env.shutdown();
    }
    if (!ended->ok()) return fail(ended->error());
    return EXIT_STOPPED;
}

// It and its steps are not inlined, because their frames together exceed the limit for one.
[[gnu::noinline]] int run(Arguments arguments) {
    std::optional<mortar::TestMode> test_mode;
    if (arguments.settings.test) test_mode.emplace();
    if (test_mode && arguments.settings.data_dir.empty()) {
        const Result<std::string> created = test_mode->create_data_dir();
        if (!created.ok()) return fail(created.error());
        arguments.settings.data_dir = *created;
    }
    const mortar::Settings settings(arguments.settings);
    if (!settings.has_source()) {
        std::fprintf(stderr, "mortarmqd: give --config FILE or --dev; --help shows examples\n");
        return EXIT_CONFIG;
    }
    const Result<Config> loaded = settings.load();
    if (!loaded.ok()) return fail(loaded.error());
    if (arguments.check_store) {
        const Result<bool> passed = mortar::check_object_store(*loaded, arguments.settings.dev);
        if (!passed.ok()) return fail(passed.error());
        return *passed ? EXIT_STOPPED : EXIT_ENVIRONMENT;
    }
    if (!check_data_dir(loaded->data_dir)) return EXIT_ENVIRONMENT;
    if (arguments.permit_founding) return permit_founding(*loaded);
    const Result<std::string> space =
        mortar::check_free_space(loaded->data_dir, arguments.settings.dev);
    if (!space.ok()) {
        mortar::cli::print_stderr("mortarmqd: {}\n", space.error().detail);
        return EXIT_ENVIRONMENT;
    }
    // A running node logs disk_space_low instead.
    if (arguments.check_config && !space->empty())
        mortar::cli::print_stderr("mortarmqd: warning: {}\n", *space);
    if (arguments.check_config) return check_config(*loaded);
    close_data_to_others(loaded->data_dir);
    return serve(*loaded, settings, arguments, test_mode ? &*test_mode : nullptr);
}

// The logs' memory comes and goes in pieces of up to 1 MiB. Given back to the system each time, its page faults cost a fifth
// of the messages a second (16 connections, 16 partitions, three brokers on two cores).
void keep_freed_memory() {
    mallopt(M_MMAP_THRESHOLD, 16 << 20);
    mallopt(M_TRIM_THRESHOLD, 128 << 20);
    mallopt(M_TOP_PAD, 4 << 20);
}

}  // namespace

int main(int argc, char** argv) {
    keep_freed_memory();
    mortar::open_standard_files();
    mortar::install_crash_log();
    // Until the event loop takes it over. A blocked signal is queued even if it is ignored.
    std::signal(SIGHUP, SIG_IGN);
    const auto finish = [](int exit_code) {
        return mortar::finish_output("mortarmqd", exit_code, EXIT_ENVIRONMENT);
    };
    Arguments arguments;
    mortar::cmdline::App app("mortarmqd: the MortarMQ broker");
    app.footer(EXAMPLES);
    app.set_version_flag("--version", "mortarmqd " MORTAR_VERSION);
    auto* config =
        app.add_option("--config", arguments.settings.config_path, "JSON configuration file");
    auto* dev = app.add_flag("--dev", arguments.settings.dev,
                             "run a single node on 127.0.0.1 without a configuration file");
    auto* test = app.add_flag(
        "--test", arguments.settings.test,
        "as --dev --kafka, with temporary data, free ports, one partition by default, a short "
        "rebalance delay and the console; prints its addresses when ready, and ends with its "
        "parent");
    const auto single_node_options = {
        app.add_option("--data-dir", arguments.settings.data_dir,
                       "data directory for --dev (default: ./data), or one that --test keeps"),
        app.add_option("--host", arguments.settings.host,
                       "address that --dev or --test listens on (default: 127.0.0.1); other than "
                       "loopback, it needs a token or --allow-anonymous")
            ->type_name("HOST"),
        app.add_option("--port", arguments.settings.port,
                       "client port for --dev (default: 7188) or --test; admin is PORT+2, "
                       "WebSocket PORT+3; 0 picks free ports")
            ->type_name("PORT"),
        app.add_flag("--kafka", arguments.settings.kafka,
                     "--dev also serves Kafka clients, on PORT+4")};
    app.add_flag("--allow-anonymous", arguments.settings.allows_anonymous,
                 "give all rights to clients without a token, on any address");
    app.add_option(
           "--initial-format", arguments.initial_format,
           "storage format of a new cluster: 6 (default), or 5, which allows a rollback to 0.5.0")
        ->range(int{mortar::STORAGE_FORMAT_MIN}, int{mortar::STORAGE_FORMAT_MAX});
    auto* checks_config =
        app.add_flag("--check-config", arguments.check_config,
                     "validate the configuration, print the effective values and exit");
    app.add_flag("--check-store", arguments.check_store,
                 "write, read, list and delete two objects in the object store, and exit")
        ->excludes(checks_config);
    app.add_flag("--permit-founding", arguments.permit_founding,
                 "let this node take part in founding a new cluster, once; then exit")
        ->excludes(checks_config);
    app.add_flag("--print-default-config", arguments.print_default_config,
                 "print the default configuration and exit");
    config->excludes(dev)->excludes(test);
    try {
        app.parse(argc, argv);
    } catch (const mortar::cmdline::ParseError& error) {
        return finish(app.exit(error) == 0 ? EXIT_STOPPED : EXIT_CONFIG);
    }
    if (arguments.settings.test) arguments.settings.dev = arguments.settings.kafka = true;
    for (const mortar::cmdline::Option* option : single_node_options) {
        if (option->count() == 0 || arguments.settings.dev) continue;
        mortar::cli::print_stderr("mortarmqd: {} requires --dev or --test\n", option->long_name());
        return EXIT_CONFIG;
    }
    if (arguments.print_default_config) {
        std::fputs(mortar::default_config_text().c_str(), stdout);
        return finish(EXIT_STOPPED);
    }
    return finish(run(arguments));
}
