#include "core/node/format_check.h"

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/fiber/concurrently.h"
#include "core/log/checkpoint.h"
#include "core/log/segment.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "core/partition/producer_window.h"
#include "core/replica/replicated_log.h"

namespace mortar {
namespace {

// In all our files the version of the format follows the magic; logs have one of the record's
// header behind it.
struct Format {
    std::string_view magic;
    std::string_view name_ending;
    std::uint8_t version;
    std::uint8_t header_version;  // 0: none
};
constexpr std::array FORMATS = {
    Format{SEGMENT_MAGIC, ".seg", SEGMENT_FORMAT_VERSION, BLOCK_SEGMENT_HEADER_VERSION},
    Format{CHECKPOINT_MAGIC, "checkpoint.mqc", CHECKPOINT_VERSION_WITH_TRUNCATIONS, 0},
    Format{PRODUCER_WINDOWS_MAGIC, ".mqp", PRODUCER_WINDOWS_VERSION, 0},
    Format{METADATA_LOG_MAGIC, ".mml", METADATA_FORMAT_VERSION, BLOCK_METADATA_HEADER_VERSION},
    Format{METADATA_SNAPSHOT_MAGIC, ".bin", METADATA_FORMAT_VERSION, 0},
    Format{METADATA_DURABLE_MAGIC, ".mmd", METADATA_DURABLE_VERSION, 0},
};
constexpr std::size_t MAGIC_BYTES = 4;
constexpr std::size_t HEAD_BYTES = MAGIC_BYTES + 2;
// What is in quarantine waits for a human, whatever its version.
constexpr std::string_view LEFT_ALONE = "metadata/quarantine";

Result<void> check_file(Fiber& fiber, Disk& disk, const std::string& path, const Format& format) {
    const std::unique_ptr<File> file = MORTAR_TRY(disk.open(fiber, path, OpenMode::READ));
    std::array<std::byte, HEAD_BYTES> head{};
    const std::size_t count = MORTAR_TRY(file->read_at(fiber, 0, head));
    if (count < HEAD_BYTES || as_string_view(ByteSpan(head).first(MAGIC_BYTES)) != format.magic)
        return {};
    const auto version = std::to_integer<std::uint8_t>(head[MAGIC_BYTES]);
    const auto header_version = std::to_integer<std::uint8_t>(head[MAGIC_BYTES + 1]);
    if (version > format.version) return unsupported_version(path, version, format.version);
    if (format.header_version != 0 && header_version > format.header_version)
        return unsupported_version(path + " (header)", header_version, format.header_version);
    return {};
}

// What the files of a newer program hold: an operator who wants to go back to this one reads what stands in the way.
class NewerFiles {
  public:
    void add(const std::string& path, const Error& error) {
        if (!first_) first_ = error;
        ++matters_.try_emplace(matter_of(path), Files{path}).first->second.count;
    }
    Result<void> refuse_any() const {
        if (!first_) return {};
        std::string text =
            first_->detail + ". Nothing was changed; what the newer one wrote cannot be undone: ";
        for (const auto& [matter, files] : matters_) {
            if (matter != matters_.begin()->first) text += "; ";
            text += std::string(matter) + " (" + std::to_string(files.count) +
                    (files.count == 1 ? " file, " : " files, first ") + files.first + ")";
        }
        return make_error(first_->code, text);
    }

  private:
    struct Files {
        std::string first;
        std::size_t count = 0;
    };
    static std::string_view matter_of(const std::string& path) {
        const std::string ledger = "topics/" + std::to_string(LEDGER_TOPIC.value) + "/";
        if (path.starts_with(ledger)) return "what groups acknowledged";
        return path.starts_with("topics/") ? "messages" : "topics and groups";
    }

    std::optional<Error> first_;
    std::map<std::string_view, Files> matters_;
};

// A file that cannot be read is left to recovery.
Result<void> note_if_newer(Fiber& fiber, Disk& disk, const std::string& path, NewerFiles& newer) {
    for (const Format& format : FORMATS) {
        if (!path.ends_with(format.name_ending)) continue;
        const Result<void> checked = check_file(fiber, disk, path, format);
        if (checked.is(ErrorCode::UNSUPPORTED_FORMAT)) {
            newer.add(path, checked.error());
        } else if (!checked.is(ErrorCode::IO_ERROR) && !checked.is(ErrorCode::NOT_FOUND)) {
            MORTAR_TRY(checked);
        }
    }
    return {};
}

// Depth first. With may_spread, many subdirectories are checked concurrently.
Result<void> check_directories(Fiber& fiber, Disk& disk, std::vector<std::string> folders,
                               bool may_spread, NewerFiles& newer) {
    while (!folders.empty()) {
        if (const std::size_t count = disk_fibers_for(folders.size()); may_spread && count > 1) {
            return run_concurrently(fiber, fiber.scheduler(), "broker.formats", folders.size(),
                                    count, [&](Fiber& own, std::size_t i) {
                                        return check_directories(own, disk, {folders[i]}, false,
                                                                 newer);
                                    });
        }
        const std::string folder = std::move(folders.back());
        folders.pop_back();
        if (folder == LEFT_ALONE) continue;
        const Result<std::vector<DirEntry>> entries = disk.list(fiber, folder);
        if (entries.is(ErrorCode::NOT_FOUND) || entries.is(ErrorCode::IO_ERROR)) continue;
        if (!entries.ok()) return entries.error();
        std::vector<std::string> files;
        for (const DirEntry& entry : *entries)
            (entry.is_folder ? folders : files).push_back(join_path(folder, entry.name));
        MORTAR_TRY(run_concurrently(
            fiber, fiber.scheduler(), "broker.formats", files.size(), file_fibers_for(files.size()),
            [&](Fiber& own, std::size_t i) { return note_if_newer(own, disk, files[i], newer); }));
    }
    return {};
}

}  // namespace

Result<void> refuse_newer_formats(Fiber& fiber, Disk& disk) {
    NewerFiles newer;
    MORTAR_TRY(check_directories(fiber, disk, {"topics", "metadata"}, true, newer));
    return newer.refuse_any();
}

}  // namespace mortar
