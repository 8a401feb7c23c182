// FormatConverter moves this node's data directory to a newer format as soon as its metadata log holds the mutation for that. It
// creates the journal if there is none, and then raises the version in the identity file, which keeps older releases out. No
// existing file is rewritten: each log goes on in a new one.
// Errors:   convert: those of Disk, CANCELLED.
// Suspends: both.
#pragma once

#include "core/fiber/mutex.h"
#include "core/log/journal.h"
#include "core/meta/metadata_log.h"
#include "core/node/data_folder.h"

namespace mortar {

class FormatConverter {
  public:
    FormatConverter(Env& env, DataFolder& folder, MetadataLog& metadata, Journal& journal)
        : env_(env), folder_(folder), metadata_(metadata), journal_(journal) {}

    // Until the directory has format_max, or it is cancelled.
    void run(Fiber& fiber, std::uint16_t format_max);
    // For a leader that is about to propose the mutation.
    Result<void> convert(Fiber& fiber, std::uint16_t format);

  private:
    Env& env_;
    DataFolder& folder_;
    MetadataLog& metadata_;
    Journal& journal_;
    // From then on the identity may name a format with a journal, so the journal must not be made anew.
    bool has_journal_ = false;
    Mutex converting_;
};

}  // namespace mortar
