#include "tools/programs/cli/backup.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <filesystem>

#include "core/backup/copier.h"
#include "core/backup/restore.h"
#include "io-real/real_env.h"
#include "tools/programs/cli/archive_file.h"
#include "tools/programs/cli/backup_objects.h"
#include "tools/programs/cli/directory_owner.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/cli/times.h"
#include "tools/programs/mortarmqd/open_store.h"
#include "tools/programs/mortarmqd/settings.h"
#include "tools/programs/salvage/directory_archive.h"

namespace mortar::cli {
namespace {

using backup::Contents;

constexpr int EXIT_INCOMPLETE = 1;

// A terminal gets one line that is rewritten, and a log a line now and then.
class ArchiveProgress {
  public:
    explicit ArchiveProgress(const Clock& clock)
        : clock_(clock), next_at_(clock.now() + interval()) {}

    void show(const Contents& contents, std::uint64_t size_bytes) {
        if (clock_.now() < next_at_) return;
        next_at_ = clock_.now() + interval();
        has_line_ = is_terminal_;
        if (const backup::NeededObject* object = contents.objects().due()) {
            const Catalog& catalog = contents.manifest().catalog;
            return fmt::print(
                stderr, "{}objects of {}, partition {}, at sequence {} ({}){}",
                is_terminal_ ? "\r" : "",
                displayable(catalog.owner_of(*catalog.find_topic(object->log.topic_id)).name),
                object->log.partition.value, object->entry.first().value,
                as_column(size_column(size_bytes)), is_terminal_ ? "\033[K" : "\n");
        }
        fmt::print(
            stderr, "{}{} % ({} of {} messages, {}){}", is_terminal_ ? "\r" : "",
            contents.messages_added() * 100 / std::max<std::uint64_t>(contents.message_count(), 1),
            contents.messages_added(), contents.message_count(), as_column(size_column(size_bytes)),
            is_terminal_ ? "\033[K" : "\n");
    }
    void end() const {
        if (has_line_) fmt::print(stderr, "\r\033[K");
    }

  private:
    Duration interval() const { return is_terminal_ ? milliseconds(200) : seconds(2); }

    const Clock& clock_;
    bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
    bool has_line_ = false;
    MonoTime next_at_;
};

nlohmann::ordered_json objects_json(const Contents& contents) {
    const BackupManifest& manifest = contents.manifest();
    const auto& [location, kept_ms, are_included] = *manifest.objects;
    return {{"count", contents.objects().totals().count},
            {"bytes", contents.objects().totals().size_bytes},
            {"location", location},
            {"included", are_included},
            {"kept_until",
             kept_ms == 0 ? nlohmann::ordered_json()
                          : nlohmann::ordered_json(utc_text(manifest.taken_unix_ms + kept_ms))}};
}

void print_summary(const GlobalOptions& options, const char* result, const Contents& contents,
                   std::uint64_t size_bytes, bool is_stdout_taken = false) {
    for (const std::string& topic : contents.deleted_topics())
        complain(fmt::format(
            "warning: topic {} was deleted or offline while the backup ran, and is not in it",
            topic));
    const Catalog& catalog = contents.manifest().catalog;
    const auto topic_count = std::ranges::count_if(catalog.topics(), [](const auto& each) {
        return !each.second.is_twin() && !each.second.is_internal();
    });
    nlohmann::ordered_json row = {{"result", result},
                                  {"as_of", utc_text(contents.manifest().taken_unix_ms)},
                                  {"topics", topic_count},
                                  {"groups", contents.group_count()},
                                  {"tokens", catalog.tokens().all().size()},
                                  {"messages", contents.message_count()},
                                  {"bytes", size_bytes}};
    if (contents.manifest().objects) row["objects"] = objects_json(contents);
    if (const std::string text = objects_text(contents); !text.empty()) print_stderr("{}\n", text);
    const Columns columns{"result", "as_of", "topics", "groups", "tokens", "messages", "bytes"};
    if (!is_stdout_taken) return print_table(options, columns, row);
    for (const std::string& line : aligned_lines(columns, nlohmann::ordered_json::array({row})))
        print_stderr("{}\n", line);
}

int refuse_archive(const std::string& file, const Error& error) {
    if (error.code == ErrorCode::CANCELLED) return EXIT_INTERRUPTED;
    const bool is_of_directory =
        error.code != ErrorCode::DAMAGED && error.code != ErrorCode::CHECKSUM_MISMATCH &&
        error.code != ErrorCode::UNSUPPORTED_FORMAT && error.code != ErrorCode::INVALID_ARGUMENT;
    return refuse(is_of_directory ? error.detail : file + ": " + error.detail);
}

std::string advice_on_objects(const Contents& contents, const Restore& arguments) {
    if (contents.objects().totals().count == 0) return {};
    if (arguments.ignores_objects)
        return "warning: those objects were not checked; consumers wait at any that the new "
               "cluster's object store lacks";
    return "the new cluster reads those objects but never deletes them; once the original cluster "
           "is gone or uses another store, run `mortarmq cluster adopt-objects`";
}

// Runs `read` in a loop of its own, whose disk is the given directory.
using ReadArchive = std::function<Result<Contents>(
    Fiber&, Env&, const backup::Source&, BackupObjects* objects,
    const std::function<Result<void>(const Contents&)>& on_progress)>;
int with_archive(const GlobalOptions& options, const std::string& file, ArchiveInput& input,
                 const std::string& directory, const char* result, const ReadArchive& read,
                 const std::optional<BackupObjects::Plan>& plan) {
    RealEnvOptions env_options;
    env_options.root = directory;
    env_options.log_level = LogLevel::WARN;
    const Result<std::unique_ptr<RealEnv>> real = RealEnv::create(env_options);
    if (!real.ok()) return report(real.error());
    Env env = (*real)->env();
    RealScheduler& loop = (*real)->scheduler();
    const Result<OpenedStore> opened =
        plan ? open_object_store(loop, plan->config, false) : OpenedStore();
    if (!opened.ok() && plan->task != BackupObjects::Task::FIND_NEEDED)
        return refuse(opened.error().detail);
    std::optional<BackupObjects> objects;
    if (plan)
        objects.emplace(
            env, opened.ok() ? Result<ObjectStore*>(opened->store.get()) : opened.error(), *plan);
    bool is_interrupted = false;
    const Result<void> caught = loop.catch_signals({SIGINT, SIGTERM, hangup_signal()}, [&](int) {
        is_interrupted = true;
        if (objects) objects->interrupt();
    });
    if (!caught.ok()) return report(caught.error());
    ArchiveProgress progress(env.clock);
    Result<Contents> contents = make_error(ErrorCode::CANCELLED);
    loop.spawn("cli.archive", [&](Fiber& fiber) {
        const auto source = [&input](Fiber&, MutableByteSpan into) { return input.read(into); };
        const auto on_progress = [&](const Contents& so_far) -> Result<void> {
            progress.show(so_far, input.size_bytes());
            if (objects && !is_interrupted) MORTAR_TRY(objects->on_section(fiber, so_far));
            loop.yield(fiber);  // lets signals in
            return is_interrupted ? make_error(ErrorCode::CANCELLED) : Result<void>();
        };
        contents = read(fiber, env, source, objects ? &*objects : nullptr, on_progress);
        loop.stop();
    });
    (*real)->run();
    (*real)->shutdown();
    progress.end();
    if (!contents.ok()) return refuse_archive(file, contents.error());
    const std::uint64_t fault_count = objects ? objects->fault_count() : 0;
    print_summary(options, fault_count == 0 ? result : "incomplete", *contents, input.size_bytes());
    for (const std::string& line : objects ? objects->report() : std::vector<std::string>())
        print_stderr("{}\n", line);
    if (fault_count == 0) return EXIT_DONE;
    return refuse(fmt::format("missing or corrupt: {} of {}", fault_count,
                              counted(contents->objects().totals().count, "object")));
}

}  // namespace

int take_backup(Fiber& fiber, Session& session, const Backup& arguments) {
    const auto created = ArchiveOutput::create(arguments.file, arguments.may_overwrite);
    if (!created.ok()) return refuse_archive(arguments.file, created.error());
    ArchiveOutput& output = **created;
    return with_link_until_signal(fiber, session, [&](Fiber& own, client::Link& link) {
        backup::ArchiveWriter archive(
            [&output](Fiber&, ByteSpan bytes) { return output.write(bytes); });
        backup::Copier copier(session.env, link, arguments.timeout, archive);
        if (arguments.skips_offline) copier.skip_offline_topics();
        if (!arguments.omits_objects) copier.include_objects();
        ArchiveProgress progress(session.env.clock);
        copier.set_on_delay([&](const Error& cause) {
            constexpr std::string_view GAVE_UP = "gave up; ";
            progress.end();
            complain(fmt::format(
                "the backup is waiting, for at most {} s: {}", arguments.timeout.to_ms() / 1000,
                cause.detail.substr(cause.detail.starts_with(GAVE_UP) ? GAVE_UP.size() : 0)));
        });
        Result<void> copied;
        while (copied.ok() && !archive.contents().is_complete()) {
            copied = copier.copy_more(own);
            progress.show(archive.contents(), output.size_bytes());
        }
        progress.end();
        if (copied.ok()) copied = output.commit();
        (void)copier.release(own, seconds(5));
        if (copied.is(ErrorCode::INVALID_ARGUMENT))
            return refuse_archive(arguments.file, copied.error());
        if (copied.is(ErrorCode::OUT_OF_RANGE)) {
            complain(
                "no backup was made: retention removed messages before they were copied, because "
                "the backup paused for a minute; run it again");
            return EXIT_REFUSED;
        }
        if ((copied.is(ErrorCode::DIVERGENT_COMMITTED) || copied.is(ErrorCode::OBJECT_CORRUPT)) &&
            archive.contents().objects().due() != nullptr) {
            complain("no backup was made: " + copied.error().detail);
            complain("--skip-offline saves the topics that have no missing or corrupt object");
            return EXIT_REFUSED;
        }
        if (copied.is(ErrorCode::DIVERGENT_COMMITTED) && !arguments.skips_offline)
            complain("--skip-offline saves the topics that have no offline partition");
        if (copied.is(ErrorCode::TIMED_OUT) && archive.contents().objects().due() != nullptr)
            complain("--without-objects saves all that is not in the object store");
        if (!copied.ok()) return report(copied.error(), "no backup was made: ");
        print_summary(session.options, "saved", archive.contents(), output.size_bytes(),
                      arguments.file == "-" || arguments.file == "/dev/stdout");
        return EXIT_DONE;
    });
}

int salvage_directory(const GlobalOptions& options, const Salvage& arguments) {
    const auto created = ArchiveOutput::create(arguments.file, arguments.may_overwrite);
    if (!created.ok()) return refuse_archive(arguments.file, created.error());
    ArchiveOutput& output = **created;
    Result<void> written;
    std::optional<ArchiveProgress> progress;
    backup::ArchiveWriter archive([&](Fiber&, ByteSpan bytes) {
        progress->show(archive.contents(), output.size_bytes());
        return written = output.write(bytes);
    });
    salvage::Findings findings;
    const Result<void> read = salvage::with_data_directory(
        arguments.data_dir, findings,
        [&](Fiber& fiber, Env& env, const salvage::DataDirectory& directory) {
            progress.emplace(env.clock);
            return salvage::write_archive(fiber, env, directory, archive);
        },
        {SIGINT, SIGTERM, hangup_signal()});
    if (progress) progress->end();
    if (read.is(ErrorCode::CANCELLED)) return EXIT_INTERRUPTED;
    if (read.ok()) written = output.commit();
    if (!written.ok()) return refuse_archive(arguments.file, written.error());
    if (!read.ok()) return refuse(arguments.data_dir + ": " + read.error().detail);
    for (const std::string& note : findings.notes)
        complain("note: " + note);
    for (const std::string& loss : findings.losses)
        complain("lost: " + loss);
    print_summary(options, findings.losses.empty() ? "saved" : "incomplete", archive.contents(),
                  output.size_bytes(), arguments.file == "-" || arguments.file == "/dev/stdout");
    return findings.losses.empty() ? EXIT_DONE : EXIT_INCOMPLETE;
}

int verify_backup(const GlobalOptions& options, const Verify& arguments) {
    using enum BackupObjects::Task;
    const bool is_store_wanted =
        arguments.finds_objects || arguments.reads_objects || !arguments.config_path.empty();
    if (is_store_wanted && arguments.ignores_objects)
        return refuse("--without-objects excludes --config, --check-objects and --read-objects");
    const Result<Config> loaded = Settings({arguments.config_path, false, ".", {}, {}}).load();
    if (is_store_wanted && !loaded.ok()) return refuse(loaded.error().detail);
    const Config config = loaded.ok() ? *loaded : Config();
    const BackupObjects::Task task = arguments.finds_objects ? FIND : FIND_NEEDED;
    std::optional<BackupObjects::Plan> plan;
    if (!arguments.ignores_objects)
        plan.emplace(BackupObjects::Plan{config, arguments.reads_objects ? READ : task});
    Result<ArchiveInput> input = ArchiveInput::open(arguments.file);
    if (!input.ok()) return refuse_archive(arguments.file, input.error());
    const auto read = [](Fiber& fiber, Env&, const backup::Source& source, BackupObjects*,
                         const auto& on_progress) {
        return backup::read_archive(
            fiber, source,
            [&](Fiber&, const Contents& contents, const Contents::Place&, backup::Section,
                ByteSpan) { return on_progress(contents); });
    };
    return with_archive(options, arguments.file, *input, ".", "valid", read, plan);
}

int restore_backup(const GlobalOptions& options, const Restore& arguments) {
    const Settings settings({arguments.config_path, false, arguments.data_dir, {}, {}});
    if (!settings.has_source() && arguments.data_dir.empty())
        return refuse("give --config FILE of the node, or --data-dir DIR for a single node");
    const Result<Config> config = settings.load();
    if (!config.ok()) return refuse(config.error().detail);
    if (config->join)
        return refuse(
            "a restore founds a new cluster: remove join from the configuration, and list 1, 3 or "
            "5 nodes in peers");
    Result<ArchiveInput> input = ArchiveInput::open(arguments.file);
    if (!input.ok()) return refuse_archive(arguments.file, input.error());
    if (!become_owner_of(config->data_dir))
        return refuse("cannot become the owner of " + config->data_dir);
    std::error_code ignored;
    print_stderr("restoring node {} of {} into {}\n", config->node_id.value,
                 config->peers.size() == 5   ? "a cluster of five"
                 : config->peers.size() == 3 ? "a cluster of three"
                                             : "a single-node broker",
                 displayable((std::filesystem::current_path(ignored) / config->data_dir)
                                 .lexically_normal()
                                 .string()));
    std::string object_advice;
    const auto read = [&](Fiber& fiber, Env& env, const backup::Source& source,
                          BackupObjects* objects, const auto& on_progress) {
        const auto amend = [objects](Fiber& own, BackupManifest& manifest) {
            return objects == nullptr ? Result<void>() : objects->recover(own, manifest);
        };
        Result<Contents> contents =
            backup::restore(fiber, env, *config, source, on_progress,
                            {arguments.skipped_topic_count, arguments.reuses_positions, amend});
        if (contents.ok()) object_advice = advice_on_objects(*contents, arguments);
        return contents;
    };
    std::optional<BackupObjects::Plan> plan;
    const RecoveryOptions recovery{!arguments.omits_later_messages, arguments.splits_transactions,
                                   arguments.skips_lost_objects};
    if (!arguments.ignores_objects)
        plan.emplace(BackupObjects::Plan{*config, BackupObjects::Task::RESTORE, recovery});
    const int exit_code =
        with_archive(options, arguments.file, *input, config->data_dir, "restored", read, plan);
    if (exit_code == EXIT_DONE && !object_advice.empty()) print_stderr("{}\n", object_advice);
    if (exit_code == EXIT_DONE && !arguments.reuses_positions) {
        print_stderr(
            "new messages will follow a large gap, so that no offset of a lost message is used "
            "again; a Spark job with maxOffsetsPerTrigger stalls there until it has run without "
            "that option\n");
    }
    if (exit_code == EXIT_DONE && config->peers.size() > 1) {
        print_stderr(
            "the new cluster has the nodes in peers, which `cluster change` does not update:\n");
        for (const PeerConfig& peer : config->peers)
            print_stderr("  node {} at {}\n", peer.node_id.value, displayable(peer.addr));
        print_stderr("restore the same archive on the other nodes, then start them all\n");
    }
    return exit_code;
}

}  // namespace mortar::cli
