// Decides which transactions a hole ends. A lost marker would join a transaction to its producer's next one, and could make aborted
// messages visible. So a transaction ends in the hole unless something shows that it went on, and with an abort unless its outcome
// is known. All functions are pure.
#pragma once

#include <optional>
#include <vector>

#include "core/partition/transaction_sequels.h"

namespace mortar {

// A transaction that is open where the hole begins.
struct Interrupted {
    OpenTransaction open;
    Sequel sequel = {};
    std::optional<bool> is_commit = {};  // if another file says so
    // By another file, or by what is left of the lost record. Nothing if they do not tell.
    std::optional<bool> ends_here = {};
};

struct MarkerChoice {
    struct Verdict {
        OpenTransaction open;
        bool has_marker = false;  // in the hole
        bool is_commit = false;   // as consumers will see it
        bool is_guess = false;
    };
    // Those with markers come first, in their order. It leaves out the transactions that are known to go on.
    std::vector<Verdict> verdicts;
    // False if the hole is too small for an abort that it may have held just as well as the chosen markers.
    bool has_room = true;
};

MarkerChoice choose_markers(const Hole& hole, const std::vector<Interrupted>& transactions);

}  // namespace mortar
