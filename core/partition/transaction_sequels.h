// TransactionSequels finds out how the producer of each transaction that is open at a hole goes on after it.
// It is fed a log's readable records and its holes, in order.
// Memory: an entry for each open transaction, and for each batch that is its producer's last one before a hole.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/partition/stand_ins.h"
#include "core/partition/transaction_index.h"

namespace mortar {

// What follows one batch of a producer.
struct Sequel {
    enum class Next : std::uint8_t { NOTHING, BATCH, BATCH_OF_NEW_GENERATION, MARKER };

    Next next = Next::NOTHING;  // the producer's next readable record
    // These four describe what lies before that record. Gaps count as holes, except in the first.
    Sequence last_lost;
    std::uint64_t hole_count = 0;
    std::uint64_t lost_count = 0;
    std::uint64_t own_lost_count = 0;  // the producer's messages, by its own numbers
    // Of the producer's next readable marker.
    std::optional<bool> is_commit;
    bool has_hole_after_next = false;
};

class TransactionSequels {
  public:
    void on_record(const Record& record);
    void on_hole(const Hole& hole, const TransactionIndex& transactions);

    // No transaction was open at a hole.
    bool is_empty() const { return sequels_.empty(); }
    // Of its last batch.
    Sequel of(const OpenTransaction& open) const;

  private:
    using Key = std::pair<ProducerId, Sequence>;
    struct Losses {
        std::uint64_t hole_count = 0;
        std::uint64_t lost_count = 0;
    };
    struct Producer {
        Sequence last;
        std::optional<ProducerSeq> next_seq = {};
        Losses before = {};  // that batch
        // The batches that have a sequel and no marker yet, each with the number of holes before its next record.
        std::vector<std::pair<Sequence, std::uint64_t>> unmarked = {};
    };
    void describe_next(Sequel& sequel, const Producer& producer, const Record& record) const;

    std::map<ProducerId, Producer> producers_;
    std::map<Key, Sequel> sequels_;
    Losses losses_;
    Sequence last_lost_;
};

}  // namespace mortar
