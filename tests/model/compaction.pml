/* Compaction of one partition into its companion log: copy, commit, switch, trim.
 *
 * Shape:    replication.pml and trim.pml show that each log keeps its committed records and can be trimmed, so here each exists
 *           once. The two logs and the catalog commit independently. A chunk replaces one record. The key map may fill up
 *           anywhere, differently for each leader. A tombstone may expire at any time after the switch that compacted it.
 * Faults:   any number of leader changes. One forgets the key map, and any suffix of each log's uncommitted records.
 * Bounds:   RECORDS values or tombstones of two keys, and PASSES passes.
 * Checks:   is_stored     every committed sequence is where the catalog says, committed and not trimmed
 *           folds_alike   what a reader gets folds to the same table as the committed history
 *           has_shrunk    a finished pass holds no key twice
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_COMMIT_FIRST    readers are switched to chunks that are not committed
 *           NO_COMMITTED_KEYS  the key map includes uncommitted records
 *           NO_ADOPTION        a new leader appends after chunks that the catalog does not know
 *           NO_SAME_END        a new leader continues a pass to a later end
 *           NO_KEEP_PREVIOUS   a switch trims the whole previous pass
 */
#include "reach.pmh"

#ifndef RECORDS
#define RECORDS 3
#endif
#ifndef PASSES
#define PASSES 3
#endif
#define CHUNKS (RECORDS * PASSES)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* The main log. Sequences begin at 1. It is trimmed through catalog.log_through. */
bit key[RECORDS + 1], is_tombstone[RECORDS + 1];
byte log_end, log_commit;

typedef Chunk { byte sequence; byte pass_end; bit survives }
Chunk chunk[CHUNKS + 1];
byte chunk_end, chunk_commit, chunk_trimmed;

typedef Progress { byte pass; byte log_through; byte cursor; byte pass_end; byte pass_after; byte pass_last }
Progress catalog;

/* In the leader's memory. */
bool is_running;
byte next, pass_end, expired_through;
byte latest[2];

/* Scratch variables of a single step. */
hidden byte s, c, at, is_present, wanted[2], seen[2], copies[2];
hidden byte is_stored, folds_alike, has_shrunk;

#define CHECK(property, condition) property = (condition); assert(property)
#define IS_UNFINISHED (catalog.cursor < catalog.pass_end)

#ifdef NO_COMMIT_FIRST
#define SWITCHABLE chunk_end
#else
#define SWITCHABLE chunk_commit
#endif
#ifdef NO_COMMITTED_KEYS
#define MAPPABLE log_end
#else
#define MAPPABLE log_commit
#endif
#ifdef NO_ADOPTION
#define HAS_ADOPTED true
#else
#define HAS_ADOPTED (catalog.pass_last == chunk_end)
#endif
#ifdef NO_SAME_END
#define END_LIMIT MAPPABLE
#else
#define END_LIMIT (IS_UNFINISHED -> catalog.pass_end : MAPPABLE)
#endif

/* StoredReader. The previous pass ends at pass_after, with the chunk of log_through. */
inline read(position) {
    if
    :: position > catalog.log_through -> is_present = true
    :: else ->
        at = catalog.pass_after + position - (position <= catalog.cursor -> 0 : catalog.log_through);
        CHECK(is_stored, at > chunk_trimmed && at <= chunk_commit && chunk[at].sequence == position);
        is_present = chunk[at].survives
    fi
}

inline check_table() {
    for (s : 0 .. 1) {
        wanted[s] = 0; seen[s] = 0; copies[s] = 0
    }
    for (s : 1 .. log_commit) {
        wanted[key[s]] = (is_tombstone[s] -> 0 : s);
        read(s);
        seen[key[s]] = (is_present -> wanted[key[s]] : seen[key[s]]);
        copies[key[s]] = copies[key[s]] + (is_present && s <= catalog.log_through)
    }
    CHECK(folds_alike, seen[0] == wanted[0] && seen[1] == wanted[1]);
#ifndef ONLY_LOSS
    CHECK(has_shrunk, IS_UNFINISHED || (copies[0] <= 1 && copies[1] <= 1))
#endif
}

inline publish(of_key, deletes) {
    log_end++;
    key[log_end] = of_key;
    is_tombstone[log_end] = deletes
}

inline forget_pass() {
    is_running = false;
    next = 0; pass_end = 0; expired_through = 0; latest[0] = 0; latest[1] = 0
}

inline copy() {
    read(next);
    REACH(is_present && is_tombstone[next] && next <= expired_through);
    chunk_end++;
    chunk[chunk_end].sequence = next;
    chunk[chunk_end].pass_end = pass_end;
    chunk[chunk_end].survives = is_present && latest[key[next]] <= next && !(is_tombstone[next] && next <= expired_through);
    next++;
    if
    :: next > pass_end -> forget_pass()
    :: else
    fi
}

/* The same for a leader's own chunks and for those that it adopts. */
inline switch_readers() {
    for (c : catalog.pass_last + 1 .. SWITCHABLE) {
        if
        :: !IS_UNFINISHED -> catalog.pass++; catalog.pass_after = c - 1
        :: else -> REACH(chunk[c].pass_end < catalog.pass_end)
        fi;
        catalog.pass_last = c;
        catalog.cursor = chunk[c].sequence;
        catalog.pass_end = chunk[c].pass_end;
        catalog.log_through = MAX(catalog.log_through, catalog.cursor)
    }
#ifdef NO_KEEP_PREVIOUS
    chunk_trimmed = catalog.pass_after;
#else
    chunk_trimmed = catalog.pass_after - (catalog.log_through - catalog.cursor);
#endif
    REACH(!is_running && IS_UNFINISHED);
    check_table()
}

#define FIRST (IS_UNFINISHED -> catalog.cursor + 1 : 1)
#define IS_MAPPING (is_running && next == 0)

active proctype partition() {
end:
    do
    :: d_step { WHEN(log_end < RECORDS); publish(0, false) }
    :: d_step { WHEN(log_end < RECORDS); publish(0, true) }
    :: d_step { WHEN(log_end < RECORDS); publish(1, false) }
    :: d_step { WHEN(log_commit < log_end); log_commit++; check_table() }

    :: d_step {
        WHEN(!is_running && HAS_ADOPTED && (IS_UNFINISHED || catalog.pass < PASSES));
        is_running = true;
        pass_end = catalog.log_through
    }
    :: d_step { WHEN(IS_MAPPING && pass_end < END_LIMIT); pass_end++; latest[key[pass_end]] = pass_end }
    :: d_step { WHEN(IS_MAPPING && expired_through < catalog.log_through); expired_through++ }
    :: d_step { WHEN(IS_MAPPING && pass_end >= FIRST); next = FIRST }
    :: d_step { WHEN(next > 0 && chunk_end < CHUNKS); copy() }
    :: d_step { WHEN(chunk_commit < chunk_end); chunk_commit++ }
    :: d_step { WHEN(catalog.pass_last < SWITCHABLE); switch_readers() }

    :: d_step { WHEN(is_running); forget_pass() }
    :: d_step { WHEN(log_end > log_commit); forget_pass(); key[log_end] = 0; is_tombstone[log_end] = 0; log_end-- }
    :: d_step {
        WHEN(chunk_end > chunk_commit);
        forget_pass();
        chunk[chunk_end].sequence = 0; chunk[chunk_end].pass_end = 0; chunk[chunk_end].survives = 0;
        chunk_end--
    }
    od
}
