// data_folder: whose the data_dir is: locked while a process uses it, and marked with the node that it belongs to.
// Shape:    data_dir/LOCK is only locked; data_dir/identity is a small text file, written at the first start and
//           when the directory's format is raised (kept apart from LOCK, because a file that is replaced atomically cannot hold a lock):
//             mortarmq identity 5
//             node_id 0
//             cluster_id 0123456789abcdef0123456789abcdef
//             mode dev        (or: normal)
// Owns:     the lock, until destroyed.
// Errors:   LOCKED (another process), INVALID_CONFIG (another node's folder; a --dev folder in a cluster; tokens; the key), DAMAGED
//           (the identity is unreadable, or missing next to data), UNSUPPORTED_FORMAT, those of Disk.
// Suspends: all that take Fiber&.
// Durable:  the identity, and the empty journal of a new directory, before open returns.
// Source:   contract 4 (data_dir, secrets), S3.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/storage_format.h"
#include "core/env/env.h"
#include "core/node/config.h"
#include "core/node/secrets.h"

namespace mortar {

// The identity file's text while a restore writes the directory.
inline constexpr std::string_view UNFINISHED_RESTORE = "mortarmq unfinished restore\n";

// Format 1 has none, and whatever its journal/ holds is left from an interrupted migration.
constexpr bool format_has_journal(std::uint16_t format) {
    return format >= 2;
}

struct NodeIdentity {
    NodeId node_id;
    std::array<std::byte, 16> cluster_id{};  // drawn at random
    bool is_dev = false;
    std::uint16_t format = STORAGE_FORMAT_MIN;  // of the directory
    bool operator==(const NodeIdentity&) const = default;
};

std::string print_identity(const NodeIdentity& identity);
Result<NodeIdentity> parse_identity(std::string_view text);

class DataFolder {
  public:
    static Result<std::unique_ptr<DataFolder>> open(Fiber& fiber, Env& env, const Config& config,
                                                    bool is_dev);
    const NodeIdentity& identity() const { return identity_; }
    // Brings the directory of an earlier release to STORAGE_FORMAT_MIN, before recovery. No file of a log is rewritten: each is read in
    // its own layout, and the log goes on in a new one. After a crash or an error, the next start repeats the steps.
    // DAMAGED, with nothing changed: it is of format 1, its topics/ is empty, and the loss is not accepted.
    Result<void> migrate(Fiber& fiber, Env& env);
    // Durably, unless it has that format or a later one. After an error the file may say either format.
    Result<void> raise_format(Fiber& fiber, Disk& disk, std::uint16_t format);
    // Who uses the folder, into LOCK: once nothing can refuse the start any more.
    Result<void> sign(Fiber& fiber) { return lock_->sign(fiber); }

  private:
    DataFolder(std::unique_ptr<DiskLock> lock, NodeIdentity identity)
        : lock_(std::move(lock)), identity_(identity) {}

    std::unique_ptr<DiskLock> lock_;
    NodeIdentity identity_;
};

struct FolderSecrets {
    std::vector<FileToken> token_digests;
    SecretKey peer_key{};  // of a cluster
};
// What a start refuses because of the configuration and what stands in the folder: tokens, the key of a cluster, and whose
// folder it is. Changes nothing; the folder need not be there.
Result<FolderSecrets> check_folder(Fiber& fiber, Disk& disk, const Config& config,
                                   const SecretFileReader& read_file = nullptr);

}  // namespace mortar
