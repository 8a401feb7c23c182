// A backup archive as a file, a pipe, or "-" for standard input or output. All calls block.
// Errors: INVALID_ARGUMENT, which names the cause but not the path. CANCELLED: a signal came while a pipe was stalled.
#pragma once

#include <memory>
#include <string>

#include "core/base/bytes.h"
#include "core/base/result.h"
#include "io-real/descriptor.h"

namespace mortar::cli {

// A regular file gets its name only when it is complete and synced. Until then it is NAME.partial-XXXXXX, which the destructor
// removes.
class ArchiveOutput {
  public:
    static Result<std::unique_ptr<ArchiveOutput>> create(const std::string& path,
                                                         bool may_overwrite);
    ArchiveOutput(Descriptor file, std::string path, std::string partial_path)
        : file_(std::move(file)), path_(std::move(path)), partial_path_(std::move(partial_path)) {}
    ~ArchiveOutput();
    ArchiveOutput(const ArchiveOutput&) = delete;
    ArchiveOutput& operator=(const ArchiveOutput&) = delete;

    Result<void> write(ByteSpan bytes);
    Result<void> commit();
    std::uint64_t size_bytes() const { return size_bytes_; }

  private:
    Result<void> sync();

    Descriptor file_;
    std::string path_;
    std::string partial_path_;  // empty for a pipe, and after commit
    std::uint64_t size_bytes_ = 0;
    std::uint64_t synced_bytes_ = 0;
};

class ArchiveInput {
  public:
    static Result<ArchiveInput> open(const std::string& path);

    // Fewer bytes than asked only at the end.
    Result<std::size_t> read(MutableByteSpan into);
    std::uint64_t size_bytes() const { return size_bytes_; }  // read so far

  private:
    explicit ArchiveInput(Descriptor file) : file_(std::move(file)) {}

    Descriptor file_;
    std::uint64_t size_bytes_ = 0;
};

}  // namespace mortar::cli
