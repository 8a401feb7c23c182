#include "core/partition/committed_windows.h"

namespace mortar {
namespace {

// About what a leader leaves uncommitted at most. A candidate may fetch more.
constexpr std::size_t PENDING_RECORDS_MAX = 1U << 20;

}  // namespace

void CommittedWindows::on_appended(const WindowUpdate& update) {
    if (update.producer_id == ProducerId(0) || update.kind == WindowUpdate::Kind::PART_OF_BATCH)
        return;
    if (pending_.size() == PENDING_RECORDS_MAX) advance(pending_.front().last);
    pending_.push_back(update);
}

const ProducerWindows* CommittedWindows::advance(Sequence committed) {
    for (; !pending_.empty() && pending_.front().last <= committed; pending_.pop_front()) {
        windows_.apply(pending_.front());
        newest_ = pending_.front().last;
    }
    // A start file has only open transactions.
    windows_.transactions().forget(newest_, newest_);
    return newest_ <= committed ? &windows_ : nullptr;
}

}  // namespace mortar
