#include "core/partition/committed_windows.h"

namespace mortar {
namespace {

// About what a leader leaves uncommitted at most. A candidate may fetch more.
constexpr std::size_t PENDING_RECORDS_MAX = 1U << 20;

}  // namespace

void CommittedWindows::on_appended(const Record& record, Sequence sequence) {
    if (record.producer_id == ProducerId(0)) return;
    const std::optional<BatchMark> mark = batch_mark_of(record);
    if (mark && !mark->is_last) return;
    if (pending_.size() == PENDING_RECORDS_MAX) advance(pending_.front().sequence);
    pending_.push_back({record.producer_id, record.producer_seq, sequence, std::nullopt});
    if (mark) pending_.back().batch_index = mark->index;
}

const ProducerWindows* CommittedWindows::advance(Sequence committed) {
    for (; !pending_.empty() && pending_.front().sequence <= committed; pending_.pop_front()) {
        const auto& [producer_id, producer_seq, sequence, batch_index] = pending_.front();
        if (batch_index) {
            windows_.batches().on_record(producer_id, producer_seq, sequence,
                                         {.index = *batch_index, .is_last = true});
        } else {
            windows_.on_record(producer_id, producer_seq, sequence);
        }
        newest_ = sequence;
    }
    return newest_ <= committed ? &windows_ : nullptr;
}

}  // namespace mortar
