// Transaction is the state machine of one transactional id. It is pure: its caller stores each change, and writes the markers.
//
//   EMPTY, COMMITTED or ABORTED --begin--> ONGOING --decide--> COMMITTING or ABORTING --complete--> COMMITTED or ABORTED
//
// Invariant: no producer id and epoch are given to two producers, and a decision is never changed.
#pragma once

#include <functional>

#include "core/kafka/protocol/messages/transactions.h"
#include "core/kafka/store/group_table.h"

namespace mortar::kafka {

// The next one is left for the markers that fence it.
inline constexpr std::int16_t PRODUCER_EPOCH_MAX = INT16_MAX - 1;

struct EpochSource {
    std::function<std::int64_t()> new_id;
    std::int16_t epoch_max = PRODUCER_EPOCH_MAX;
};

// What a transaction has touched.
struct Participants {
    // Once it is COMMITTING, with its last sequence there.
    std::map<PartitionKey, Sequence> partitions = {};
    GroupOffsets groups = {};
    bool operator==(const Participants&) const = default;
};

struct Transaction {
    // Both are stored by number.
    enum class State : std::uint8_t { EMPTY, ONGOING, COMMITTING, ABORTING, COMMITTED, ABORTED };
    // Why `producer` followed `previous`, which tells what the latter may still ask for.
    enum class Bump : std::uint8_t {
        NONE,
        ENDED,      // by its EndTxn
        TIMED_OUT,  // or aborted by an operator
        RENEWED,    // by its InitProducerId
        REPLACED,   // by another's
    };
    struct Ending {
        bool commits = false;
        bool bumps_epoch = false;  // KIP-890
    };
    struct Verdict {
        Code code = Code::NONE;
        bool is_repeated = false;  // it has been done, and gets the same response
    };

    bool is_ending() const { return state == State::COMMITTING || state == State::ABORTING; }
    bool is_idle() const { return state != State::ONGOING && !is_ending(); }
    // Whether an earlier transaction had the current epoch, so that a log cannot tell their batches apart.
    bool shares_epoch() const { return previous == producer; }
    // While it is ending.
    Producer marker_producer() const;

    // INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED.
    Code check_producer(Producer claim) const;
    // None of the rest may be called while it is ending, except complete. A new producer claims nothing.
    Verdict check_init(Producer claim) const;
    Verdict check_end(Producer claim, Ending ending) const;

    void init(Producer claim, std::int32_t new_timeout_ms, const EpochSource& source);
    void begin(std::int64_t now_unix_ms, Participants first);
    void end(Ending ending, const EpochSource& source);
    void time_out(const EpochSource& source);
    // Every marker is readable.
    void complete();

    Producer producer;
    Producer previous;  // before the last decision or bump
    State state = State::EMPTY;
    Bump bump = Bump::NONE;
    // Records of it may have been lost, in a restore or a salvage. Its producer is fenced.
    bool is_in_doubt = false;
    std::int32_t timeout_ms = 0;
    std::int64_t started_unix_ms = -1;  // only for display
    std::uint64_t age_ms = 0;           // for so long at least, leaders have seen it open, or idle
    std::uint64_t token_id = 0;         // to which its memory is charged
    Participants participants;

    bool operator==(const Transaction&) const = default;

  private:
    void bump_epoch(Bump cause, const EpochSource& source);
};

}  // namespace mortar::kafka
