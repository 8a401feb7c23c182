#include "core/deliver/conservation.h"

#include <algorithm>

namespace mortar {

void GroupTotals::add(const DeliveryBook& book, Sequence start_after, Sequence commit_seq) {
    // What was sent was committed, even where this node does not know it yet.
    const Sequence sent(book.next_first().value - 1);
    const Sequence last = std::max(commit_seq, sent);
    committed += sequence_distance(start_after, last);
    acknowledged += book.counts().acknowledged;
    dead += book.counts().dead;
    parked += book.counts().parked;
    not_yet_settled += book.unsettled_count() + sequence_distance(sent, last);
    dropped += book.dropped_count();
    dlq += book.counts().dead;
    expired += book.counts().expired;
    skipped += book.counts().skipped;
    retries += book.counts().retries;
}

std::optional<std::string> find_imbalance(const GroupTotals& totals, bool is_quiet) {
    const std::uint64_t settled =
        totals.acknowledged + totals.dead + totals.parked + totals.expired + totals.skipped;
    if (totals.committed != settled + totals.not_yet_settled)
        return "committed " + std::to_string(totals.committed) + " != acknowledged " +
               std::to_string(totals.acknowledged) + " + dead " + std::to_string(totals.dead) +
               " + parked " + std::to_string(totals.parked) + " + expired " +
               std::to_string(totals.expired) + " + skipped " + std::to_string(totals.skipped) +
               " + not yet settled " + std::to_string(totals.not_yet_settled);
    if (totals.dlq > totals.dropped || (is_quiet && totals.dlq != totals.dropped))
        return "dropped " + std::to_string(totals.dropped) + ", but " + std::to_string(totals.dlq) +
               " reached the DLQ";
    return std::nullopt;
}

}  // namespace mortar
