#include "core/log/journal_file.h"

#include <utility>

#include "core/log/whole_file.h"

namespace mortar {

JournalFile::JournalFile(Env& env, std::uint64_t number, std::uint64_t end_offset)
    : env_(env), salts_(env.rng.stream("journal.salt")), head_{number}, end_offset_(end_offset) {}

Result<void> JournalFile::roll(Fiber& fiber, std::uint64_t grow_bytes_max, ByteSpan first_round) {
    // Even a failed attempt may leave the new file, whose head ends this one.
    close(fiber);
    const JournalHead head{head_.number + 1, salts_.next(), end_offset_, wants_blocks_};
    ByteVector bytes = encode_journal_head(head);
    if (!first_round.empty()) {
        // J6: only recovery repeats a round, before this process has written any.
        MORTAR_ASSERT(head_.salt == 0 && bytes.size() == head.first_round_offset());
        bytes.insert(bytes.end(), first_round.begin(), first_round.end());
        seal_round(MutableByteSpan(bytes).subspan(head.first_round_offset()), head.salt,
                   head.first_round_offset());
    }
    const std::uint64_t end_offset = head.layout().batch_start_after(bytes.size());
    head.layout().end_batch(bytes, 0, 0);
    std::shared_ptr<File> file = MORTAR_TRY(
        replace_file(fiber, env_.disk, JOURNAL_DIRECTORY, journal_file_name(head.number), bytes));
    head_ = head;
    end_offset_ = end_offset;
    writer_ = std::make_unique<LogWriter>(env_, "journal");
    writer_->switch_file({[file](Fiber&) -> Result<std::shared_ptr<File>> { return file; },
                          end_offset_, grow_bytes_max, head.layout()});
    is_broken_ = false;
    return {};
}

Result<void> JournalFile::write(Fiber& fiber, std::size_t sections_bytes,
                                const std::function<void(std::byte*)>& fill) {
    // J4: the previous round is synced.
    MORTAR_ASSERT(!is_broken_ && writer_->unflushed_bytes() == 0);
    is_broken_ = true;
    const LogWriter::Appended round =
        MORTAR_TRY(writer_->append_space(ROUND_HEAD_BYTES + sections_bytes));
    MORTAR_ASSERT(round.file_offset == end_offset_);
    fill(&round.bytes[ROUND_HEAD_BYTES]);
    seal_round(round.bytes, head_.salt, round.file_offset);
    MORTAR_TRY(writer_->flush(fiber));
    end_offset_ = head_.layout().batch_start_after(round.file_offset + round.bytes.size());
    is_broken_ = false;
    return {};
}

void JournalFile::close(Fiber& fiber) {
    is_broken_ = true;
    if (writer_ == nullptr) return;
    // Each round has had its own result.
    (void)writer_->close(fiber);
    writer_.reset();
}

}  // namespace mortar
