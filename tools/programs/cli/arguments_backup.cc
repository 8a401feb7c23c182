// The options and help of `backup`, `salvage`, `verify` and `restore`.
#include "tools/programs/cli/arguments.h"
#include "tools/programs/cli/backup.h"
#include "tools/programs/cli/local_command.h"

namespace mortar::cli {

void add_backup_commands(cmdline::App& app, Invocation& invocation) {
    const std::string columns =
        "\nColumns: result, as_of, topics, groups, tokens, messages, bytes.\n";

    cmdline::App& backup =
        *app.add_subcommand("backup", "write a consistent archive of a running cluster");
    Backup& taking = bind_command(backup, invocation, Access::CLIENT, take_backup);
    backup.add_option("FILE", taking.file, "archive to write; - is standard output")->required();
    backup.add_flag("--overwrite", taking.may_overwrite,
                    "replace FILE once the new backup is complete");
    backup.add_flag("--skip-offline", taking.skips_offline,
                    "leave out topics that have an offline partition, instead of failing");
    backup.add_flag("--without-objects", taking.omits_objects,
                    "leave the old messages in the object store; the archive loses them when the "
                    "cluster deletes their objects");
    add_duration(backup, "--timeout", taking.timeout, seconds(1), ONE_HOUR,
                 "how long to wait through an outage");
    set_examples(
        backup,
        "  mortarmq backup nightly.mmb\n"
        "  mortarmq backup - | gzip > nightly.mmb.gz\n"
        "\nIt holds all that was acknowledged before it began: topics, messages, dead letters, the "
        "groups' "
        "positions,\ndeduplication state and named tokens. It continues after a failover.\n" +
            columns);

    cmdline::App& salvage = *app.add_subcommand(
        "salvage", "write an archive of a data directory, damaged or not, without a broker");
    Salvage& saving = bind_local_command(salvage, invocation, salvage_directory);
    salvage.add_option("DIR", saving.data_dir, "data directory of a stopped node; it is only read")
        ->required();
    salvage.add_option("FILE", saving.file, "archive to write; - is standard output")->required();
    salvage.add_flag("--overwrite", saving.may_overwrite,
                     "replace FILE once the new archive is complete");
    set_examples(salvage,
                 "  mortarmq salvage /var/lib/mortarmq salvaged.mmb\n"
                 "\nThe archive holds all that can be read, and has gaps for the rest. Standard "
                 "error says what is lost, and\nwhat may never have been committed. If anything is "
                 "lost, the result is `incomplete` and the exit code 1;\n`restore` accepts the "
                 "archive all the same.\n" +
                     columns);

    cmdline::App& verify = *app.add_subcommand("verify", "check an archive, without a broker");
    Verify& verifying = bind_local_command(verify, invocation, verify_backup);
    verify.add_option("FILE", verifying.file, "archive to read; - is standard input")->required();
    verify.add_flag(
        "--check-objects", verifying.finds_objects,
        "check that the object store has the archive's objects, even if it includes them");
    verify.add_flag("--read-objects", verifying.reads_objects,
                    "like --check-objects, but download them and check every byte");
    verify.add_flag("--without-objects", verifying.ignores_objects,
                    "check only the archive, although it needs objects that it does not include");
    verify
        .add_option("--config", verifying.config_path,
                    "a node's configuration, which names the object store; MORTARMQ_ variables "
                    "apply too")
        ->type_name("FILE");
    set_examples(
        verify,
        "  mortarmq verify nightly.mmb\n"
        "  gunzip < nightly.mmb.gz | mortarmq verify -\n"
        "  mortarmq verify without-objects.mmb --config /etc/mortarmq/broker.json\n"
        "\nExits with 2 if it is corrupt or incomplete, or if it needs an object that is not in it "
        "and that the\nobject store does not have.\n" +
            columns);

    cmdline::App& restore =
        *app.add_subcommand("restore", "make a node of a new cluster from an archive");
    Restore& restoring = bind_local_command(restore, invocation, restore_backup);
    restore.add_option("FILE", restoring.file, "archive to read; - is standard input")->required();
    restore
        .add_option("--config", restoring.config_path,
                    "the node's configuration, as given to mortarmqd")
        ->type_name("FILE");
    restore
        .add_option("--data-dir", restoring.data_dir,
                    "data directory; without --config, that of a single node")
        ->type_name("DIR");
    restore
        .add_option_function(
            "--skip-topics",
            [&restoring](int count) {
                restoring.skipped_topic_count = static_cast<std::uint32_t>(count);
            },
            "leave the ids of this many topics unused, which older clients may still hold")
        ->range(0, 10'000'000);
    restore.add_flag("--no-gap", restoring.reuses_positions,
                     "give new messages the sequences that follow the backup; use it if nothing "
                     "was published since");
    restore.add_flag("--without-objects", restoring.ignores_objects,
                     "neither look for the archive's objects in the object store, nor store them "
                     "there; their messages cannot be read while they are missing");
    restore.add_flag("--skip-lost-objects", restoring.skips_lost_objects,
                     "start each partition after its last missing or corrupt object, and lose all "
                     "messages before it");
    restore.add_flag("--no-later-messages", restoring.omits_later_messages,
                     "leave out the messages that reached the object store after the backup");
    restore.add_flag("--split-transactions", restoring.splits_transactions,
                     "also take later transactions from the object store, although other "
                     "partitions and the groups' offsets may lack their parts");
    set_examples(
        restore,
        "  mortarmq restore nightly.mmb --data-dir data                     for mortarmqd --dev\n"
        "  mortarmq restore nightly.mmb --config /etc/mortarmq/broker.json  on each node\n"
        "\nNeeds no broker, and a data directory without a broker's data. For a cluster, restore "
        "the same archive "
        "on all\nnodes before you start them. MORTARMQ_ variables apply as they do for "
        "mortarmqd.\n" +
            columns);
}

}  // namespace mortar::cli
