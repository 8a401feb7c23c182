// Reads the journal's directory at startup, and changes nothing.
// A round is written only after the previous one is synced. So an invalid round with a valid one after it is corruption, and one
// without may be a write that never finished.
// Errors: UNSUPPORTED_FORMAT and those of Disk. Corruption is a result, not an error.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/log/journal_format.h"

namespace mortar {

// In rising order of severity.
enum class JournalLoss : std::uint8_t {
    NONE,
    TORN_TAIL,  // the last round or its END mark is invalid, and may have been synced
    ROUNDS,     // synced rounds are corrupt or missing
    MANIFEST,   // nothing says how far the logs reached
};

struct RecoveredJournal {
    Manifest manifest;                     // with the number of the last file that exists
    std::vector<JournalSection> sections;  // oldest first
    // The last round may be only in the page cache, so the next file must repeat it, unless it is redundant.
    ByteVector last_round;
    // It only carries records forward that earlier rounds still hold.
    bool is_last_round_redundant = false;
    // Where the last file ends without that round.
    std::uint64_t end_offset = FIRST_ROUND_OFFSET;
    std::uint64_t round_bytes = 0;
    JournalLoss loss = JournalLoss::NONE;
    std::string finding;  // the most severe one, for people; without a loss, an unfinished round
};

Result<RecoveredJournal> recover_journal(Fiber& fiber, Disk& disk);
// False if the directory is missing, or holds no more than create_journal makes. Every start begins a further file.
Result<bool> is_journal_used(Fiber& fiber, Disk& disk, const std::string& directory);

}  // namespace mortar
