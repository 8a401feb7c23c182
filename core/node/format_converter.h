// FormatConverter moves this node's data directory to a newer format as soon as its metadata log holds the mutation for that, or a
// peer sends a record that needs it. It creates the journal if there is none, and then raises the version in the identity file,
// which keeps older releases out. No existing file is rewritten: each log goes on in a new one.
// Errors:   convert: those of Disk, CANCELLED. await_format: UPGRADE_REQUIRED while conversions fail, CANCELLED.
// Suspends: all.
#pragma once

#include "core/fiber/mutex.h"
#include "core/log/journal.h"
#include "core/meta/metadata_log.h"
#include "core/node/data_folder.h"

namespace mortar {

class FormatConverter {
  public:
    FormatConverter(Env& env, DataFolder& folder, MetadataLog& metadata, Journal& journal,
                    std::uint16_t format_max)
        : env_(env),
          folder_(folder),
          metadata_(metadata),
          journal_(journal),
          format_max_(format_max),
          format_(folder.identity().format) {}

    // Until the directory has format_max, or it is cancelled.
    void run(Fiber& fiber);
    // An AwaitFormat, which needs run.
    Result<void> await_format(Fiber& fiber, PartitionKey log, ByteSpan records);
    // For a leader that is about to propose the mutation, or to serve.
    Result<void> convert(Fiber& fiber, std::uint16_t format);
    // The cluster stores batches and the conversion for that fails, so this node could not serve as the leader.
    bool prevents_leading() const;

  private:
    Env& env_;
    DataFolder& folder_;
    MetadataLog& metadata_;
    Journal& journal_;
    std::uint16_t format_max_;
    std::uint16_t format_;  // that all files of the node use; the identity file is raised earlier
    std::uint16_t awaited_format_ = 0;
    bool is_failing_ = false;
    Event awaited_;
    Event attempted_;
    // From then on the identity may name a format with a journal, so the journal must not be made anew.
    bool has_journal_ = false;
    Mutex converting_;
};

}  // namespace mortar
