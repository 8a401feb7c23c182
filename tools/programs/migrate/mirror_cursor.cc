#include "tools/programs/migrate/mirror_cursor.h"

namespace mortar::migrate {

MirrorCursor::MirrorCursor(Target& target, PartitionKey key, std::uint64_t start, std::uint64_t end)
    : target_(target), key_(key), start_(start), end_(end) {
    read_ahead(start);
}

Result<void> MirrorCursor::next() {
    Yielder yielder;
    while (true) {
        if (batch_ != nullptr && MORTAR_TRY(batch_->next(yielder))) {
            offset_ = ranges_[opened_count_ - 1].offset + batch_->offset_delta();
            if (offset_ < start_) continue;
            message_ = MORTAR_TRY(batch_->read(yielder));
            return {};
        }
        if (MORTAR_TRY(open_next_range())) continue;
        offset_ = end_;
        return {};
    }
}

Result<bool> MirrorCursor::open_next_range() {
    batch_.reset();
    if (opened_count_ == ranges_.size()) {
        if (!ahead_.valid()) return false;
        const ByteVector result = MORTAR_TRY(ahead_.get());
        ranges_ = MORTAR_TRY(wire::decode_mirror_ranges(result));
        opened_count_ = 0;
        if (ranges_.empty()) return false;
        read_ahead(ranges_.back().end());
    }
    const ByteSpan batch = ranges_[opened_count_++].batch;
    if (!batch.empty())
        batch_ =
            std::make_unique<kafka::BatchCursor>(MORTAR_TRY(kafka::view_batch(batch)), &codecs_);
    return true;
}

void MirrorCursor::read_ahead(std::uint64_t offset) {
    if (offset < end_)
        ahead_ = target_.send(wire::ReadMirror{key_, offset, offset + 1 == end_ ? 1 : UINT32_MAX});
}

Result<std::uint64_t> last_record_offset(Target& target, PartitionKey key, std::uint64_t start,
                                         std::uint64_t end) {
    while (end > start) {
        const ByteVector result = MORTAR_TRY(target.ask(wire::ReadMirror{key, end - 1, 1}));
        const std::vector<wire::MirrorRange> ranges =
            MORTAR_TRY(wire::decode_mirror_ranges(result));
        if (ranges.empty() || !ranges.front().batch.empty()) return end - 1;
        end = ranges.front().offset;
    }
    return start;
}

}  // namespace mortar::migrate
