#include "core/partition/transaction_sequels.h"

#include "core/partition/batch_window.h"

namespace mortar {

void TransactionSequels::on_record(const Record& record) {
    if (record.kind == RecordKind::GAP)
        losses_ = {losses_.hole_count + 1, losses_.lost_count + record.span};
    if (!is_transactional(record)) return;
    Producer& producer = producers_[record.producer_id];
    if (const auto sequel = sequels_.find({record.producer_id, producer.last});
        sequel != sequels_.end()) {
        describe_next(sequel->second, producer, record);
        producer.unmarked.emplace_back(producer.last, losses_.hole_count);
    }
    if (const std::optional<Marker> marker = marker_of(record)) {
        for (const auto& [last, hole_count] : producer.unmarked) {
            Sequel& sequel = sequels_.at({record.producer_id, last});
            sequel.is_commit = marker->is_commit;
            sequel.has_hole_after_next = hole_count < losses_.hole_count;
        }
        producers_.erase(record.producer_id);
        return;
    }
    producer.last = record.last();
    producer.next_seq = record.producer_seq.plus(record.span);
    producer.before = losses_;
}

void TransactionSequels::describe_next(Sequel& sequel, const Producer& producer,
                                       const Record& record) const {
    sequel.next = is_marker(record) ? Sequel::Next::MARKER : Sequel::Next::BATCH;
    sequel.last_lost = last_lost_;
    sequel.hole_count = losses_.hole_count - producer.before.hole_count;
    sequel.lost_count = losses_.lost_count - producer.before.lost_count;
    if (sequel.next == Sequel::Next::MARKER || !producer.next_seq) return;
    if (generation_of(record.producer_seq) != generation_of(*producer.next_seq)) {
        sequel.next = Sequel::Next::BATCH_OF_NEW_GENERATION;
    } else if (const std::uint64_t skipped = record.producer_seq.value - producer.next_seq->value;
               skipped <= sequel.lost_count) {
        sequel.own_lost_count = skipped;
    }
}

void TransactionSequels::on_hole(const Hole& hole, const TransactionIndex& transactions) {
    for (const auto& [first, open] : transactions.open()) {
        // The batches may lie before the log's start.
        producers_.try_emplace(open.producer_id, Producer{open.last, {}, losses_});
        sequels_.try_emplace({open.producer_id, open.last});
    }
    losses_ = {losses_.hole_count + 1, losses_.lost_count + hole.count()};
    last_lost_ = hole.last;
}

Sequel TransactionSequels::of(const OpenTransaction& open) const {
    const auto found = sequels_.find({open.producer_id, open.last});
    return found == sequels_.end() ? Sequel() : found->second;
}

}  // namespace mortar
