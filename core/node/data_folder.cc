#include "core/node/data_folder.h"

#include <algorithm>
#include <optional>

#include "core/log/journal.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "core/partition/node_storage.h"

namespace mortar {
namespace {
constexpr const char* LOCK_PATH = "LOCK";
constexpr const char* IDENTITY_NAME = "identity";
constexpr const char* IDENTITY_TMP = "identity.tmp";
constexpr std::uint64_t SMALL_FILE_BYTES_MAX = 1u << 20;
constexpr std::string_view FIRST_LINE = "mortarmq identity ";

Error damaged_identity(std::string_view why) {
    return make_error(ErrorCode::DAMAGED, std::string(IDENTITY_NAME) + ": " + std::string(why));
}

// The next line without its end; text moves on.
std::string_view take_line(std::string_view& text) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    return line;
}

// The volume of topics/ is mounted or linked before the first start.
Result<bool> is_unused_volume(Fiber& fiber, Disk& disk, const DirEntry& entry) {
    if (entry.name != "topics" || !entry.is_folder) return false;
    return MORTAR_TRY(disk.list(fiber, entry.name)).empty();
}

Result<NodeIdentity> create_identity(Fiber& fiber, Env& env, const Config& config, bool is_dev) {
    // A folder with data has had an identity. Without it nobody can tell whose data that is.
    for (const DirEntry& entry : MORTAR_TRY(env.disk.list(fiber, ""))) {
        if (MORTAR_TRY(is_unused_volume(fiber, env.disk, entry))) continue;
        if (entry.name == "metadata" || entry.name == "topics" || entry.name == "groups") {
            return damaged_identity("missing, but there is " + entry.name + "/ in the data_dir");
        }
    }
    if (MORTAR_TRY(is_journal_used(fiber, env.disk, JOURNAL_DIRECTORY)))
        return damaged_identity("missing, but there is journal/ in the data_dir");
    // Once the identity exists, a missing journal is a loss.
    MORTAR_TRY(create_journal(fiber, env));
    NodeIdentity identity;
    identity.node_id = config.node_id;
    identity.is_dev = is_dev;
    Rng rng = env.rng.stream("admin.cluster_id");
    store_be(identity.cluster_id.data(), rng.next());
    store_be(identity.cluster_id.data() + sizeof(std::uint64_t), rng.next());
    const std::string text = print_identity(identity);
    MORTAR_TRY(write_new_file(fiber, env.disk, IDENTITY_TMP, as_byte_span(text)));
    MORTAR_TRY(publish_file(fiber, env.disk, "", IDENTITY_TMP, IDENTITY_NAME));
    return identity;
}

// Without a journal, nothing else says which logs had records. Such a directory got its topics/ with its first log.
Result<void> check_volume_is_mounted(Fiber& fiber, Disk& disk) {
    const Result<std::vector<DirEntry>> entries = disk.list(fiber, "topics");
    if (entries.is(ErrorCode::NOT_FOUND)) return {};
    if (!entries.ok()) return entries.error();
    if (!entries->empty()) return {};
    if (disk.open(fiber, ACCEPT_DATA_LOSS_FILE_NAME, OpenMode::READ).ok()) return {};
    return unaccepted_loss("topics/ is empty");
}

Result<void> check_identity(const NodeIdentity& identity, const Config& config) {
    if (identity.node_id != config.node_id) {
        return make_error(
            ErrorCode::INVALID_CONFIG,
            "data_dir: it belongs to node " + std::to_string(identity.node_id.value) +
                ", this is node " + std::to_string(config.node_id.value) +
                "; use another data_dir, or that node_id; restore a cluster node with --config");
    }
    if (identity.is_dev && is_clustered(config)) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          "data_dir: it was made with --dev and cannot join a cluster of " +
                              std::to_string(config.peers.size()) + " nodes; use another data_dir");
    }
    return {};
}
}  // namespace

std::string print_identity(const NodeIdentity& identity) {
    std::string text(FIRST_LINE);
    text.append(std::to_string(identity.format));
    text.append("\nnode_id ").append(std::to_string(identity.node_id.value));
    text.append("\ncluster_id ").append(to_hex(identity.cluster_id));
    text.append("\nmode ").append(identity.is_dev ? "dev" : "normal").append("\n");
    return text;
}

Result<NodeIdentity> parse_identity(std::string_view text) {
    if (text == UNFINISHED_RESTORE) {
        return make_error(
            ErrorCode::INVALID_CONFIG,
            "data_dir: a restore into it has not finished; run mortarmq restore again");
    }
    const std::string_view whole = text;
    const auto version = parse_number_between(take_line(text), FIRST_LINE, "");
    if (!version.has_value()) return damaged_identity("it does not begin as one");
    if (*version == 0 || *version > STORAGE_FORMAT_MAX) {
        return unsupported_version(std::string(IDENTITY_NAME), *version, STORAGE_FORMAT_MAX);
    }
    NodeIdentity identity;
    identity.format = static_cast<std::uint16_t>(*version);
    const auto node_id = parse_number_between(take_line(text), "node_id ", "");
    if (!node_id.has_value() || *node_id > 0xFFFF) return damaged_identity("no node_id");
    identity.node_id = NodeId(static_cast<std::uint16_t>(*node_id));
    std::string_view cluster = take_line(text);
    constexpr std::string_view CLUSTER = "cluster_id ";
    if (!cluster.starts_with(CLUSTER) ||
        !from_hex(cluster.substr(CLUSTER.size()), identity.cluster_id)) {
        return damaged_identity("no cluster_id");
    }
    identity.is_dev = take_line(text) == "mode dev";
    if (print_identity(identity) != whole) return damaged_identity("not as it was written");
    return identity;
}

Result<std::unique_ptr<DataFolder>> DataFolder::open(Fiber& fiber, Env& env, const Config& config,
                                                     bool is_dev) {
    Result<std::unique_ptr<DiskLock>> lock = env.disk.lock(fiber, LOCK_PATH);
    if (lock.is(ErrorCode::LOCKED)) {
        return make_error(ErrorCode::LOCKED,
                          "data_dir " + config.data_dir +
                              ": another process uses it; stop that one, or use another "
                              "data_dir");
    }
    if (!lock.ok()) return std::move(lock).error();
    const Result<ByteVector> bytes =
        read_whole_file(fiber, env.disk, IDENTITY_NAME, SMALL_FILE_BYTES_MAX);
    NodeIdentity identity;
    if (bytes.ok()) {
        identity = MORTAR_TRY(parse_identity(as_string_view(*bytes)));
        MORTAR_TRY(check_identity(identity, config));
        // A process that was killed may have left the name in the cache only.
        MORTAR_TRY(env.disk.sync_folder(fiber, ""));
    } else if (bytes.is(ErrorCode::NOT_FOUND)) {
        identity = MORTAR_TRY(create_identity(fiber, env, config, is_dev));
    } else {
        return bytes.error();
    }
    return std::unique_ptr<DataFolder>(new DataFolder(std::move(lock).value(), identity));
}

Result<void> DataFolder::migrate(Fiber& fiber, Env& env) {
    const std::uint16_t found = identity_.format;
    if (found >= STORAGE_FORMAT_MIN) return {};
    // A used journal proves that the identity file is an old copy, and its records count.
    if (!format_has_journal(found) &&
        !MORTAR_TRY(is_journal_used(fiber, env.disk, JOURNAL_DIRECTORY))) {
        MORTAR_TRY(check_volume_is_mounted(fiber, env.disk));
        MORTAR_TRY(create_journal(fiber, env));
    }
    MORTAR_TRY(raise_format(fiber, env.disk, STORAGE_FORMAT_MIN));
    env.log.info("directory_migrated",
                 {{"from", std::to_string(found)}, {"to", std::to_string(STORAGE_FORMAT_MIN)}});
    return {};
}

Result<void> DataFolder::raise_format(Fiber& fiber, Disk& disk, std::uint16_t format) {
    MORTAR_ASSERT(format <= STORAGE_FORMAT_MAX);
    if (format <= identity_.format) return {};
    NodeIdentity raised = identity_;
    raised.format = format;
    MORTAR_TRY(replace_file(fiber, disk, "", IDENTITY_NAME, as_byte_span(print_identity(raised))));
    identity_ = raised;
    return {};
}

Result<FolderSecrets> check_folder(Fiber& fiber, Disk& disk, const Config& config,
                                   const SecretFileReader& read_file) {
    const Result<ByteVector> bytes =
        read_whole_file(fiber, disk, IDENTITY_NAME, SMALL_FILE_BYTES_MAX);
    if (bytes.ok()) {
        const NodeIdentity identity = MORTAR_TRY(parse_identity(as_string_view(*bytes)));
        MORTAR_TRY(check_identity(identity, config));
    } else if (!bytes.is(ErrorCode::NOT_FOUND)) {
        return bytes.error();
    }
    FolderSecrets secrets;
    secrets.token_digests = MORTAR_TRY(load_client_tokens(fiber, disk, config, read_file));
    if (is_clustered(config))
        secrets.peer_key = MORTAR_TRY(load_peer_key(fiber, disk, config, read_file));
    return secrets;
}

}  // namespace mortar
