/* The blocks of one journal file, which is freed and reused. It shows what journal.pml assumes of every file: recovery finds
 * exactly the synced rounds, perhaps with the one that was being written, or else reports a loss.
 *
 * Faults:   a power loss keeps, drops or garbles each unsynced block. Without one, a synced block may be garbled, or the first
 *           block of the last round may show the END mark that it replaced.
 * Bounds:   the file has BLOCKS blocks and is used GENERATIONS times. A round takes one block or two.
 * Checks:   keeps_confirmed     recovery finds every synced round, or reports a loss
 *           never_returns       it finds no round of an earlier use of the file
 *           uncertain_has_cause only corruption, or a power loss during a round, makes it report a loss
 *           -DONLY=<check> checks that one alone.
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_NEW_SALT       a reused file keeps its salt
 *           NO_HEADER_FIRST   it gets its name before its new header is synced
 *           NO_END_MARK       a round writes no END mark, as in a file that was grown by them
 *           NO_SECOND_END     recovery ignores everything after the first END mark
 */
#include "reach.pmh"

#define BLOCKS 6
#define GENERATIONS 3

mtype = { GARBAGE, HEADER, SHORT_ROUND, LONG_ROUND, ROUND_REST, END_MARK };

typedef Block {
    mtype kind = GARBAGE;
    byte generation
}

Block disk[BLOCKS];
Block cache[BLOCKS]; /* generation 0: not dirty */
byte generation;
bool is_named, is_writing, is_excused;
byte last_round, confirmed, written; /* block numbers */

hidden byte k;
hidden byte keeps_confirmed, never_returns, uncertain_has_cause;
#ifdef ONLY
#define CHECK(property, condition) ONLY = true; property = (condition); assert(ONLY)
#else
#define CHECK(property, condition) property = (condition); assert(property)
#endif

#ifdef NO_NEW_SALT
#define IS_VALID(block, what) (disk[block].kind == what)
#else
#define IS_VALID(block, what) (disk[block].kind == what && disk[block].generation == disk[0].generation)
#endif

inline put(block, what) {
    cache[block].kind = what;
    cache[block].generation = generation
}

inline land(block) {
    disk[block].kind = cache[block].kind;
    disk[block].generation = cache[block].generation
}

inline end_round(blocks) {
    last_round = written;
    written = written + blocks;
#ifndef NO_END_MARK
    put(written, END_MARK);
#endif
    is_writing = true
}

inline sync() {
    for (k : 0 .. BLOCKS - 1) {
        if
        :: cache[k].generation > 0 -> land(k); cache[k].kind = GARBAGE; cache[k].generation = 0
        :: else
        fi
    }
    confirmed = written;
    is_writing = false
}

inline reuse() {
    generation++;
    put(0, HEADER);
    put(1, END_MARK);
    last_round = 0;
    confirmed = 1;
    written = 1;
    is_named = false;
    is_writing = true
}

#define IS_ROUND(block)                 \
    (IS_VALID(block, SHORT_ROUND) ||    \
     (block + 1 < BLOCKS && IS_VALID(block, LONG_ROUND) && IS_VALID(block + 1, ROUND_REST)))

inline recover() {
    /* The header holds the file's number. */
    is_lost = disk[0].kind != HEADER || disk[0].generation != generation;
    next = 1;
    for (at : 1 .. BLOCKS - 1) {
        if
        :: disk[0].kind == HEADER && disk[0].generation == generation && IS_ROUND(at) ->
            CHECK(never_returns, disk[at].generation == generation);
            is_lost = is_lost || at != next;
            next = at + 1 + (disk[at].kind == LONG_ROUND)
        :: else
        fi
    }
    is_lost = is_lost || !IS_VALID(next, END_MARK);
#ifndef NO_SECOND_END
    for (at : next + 1 .. BLOCKS - 1) {
        is_lost = is_lost || IS_VALID(at, END_MARK)
    }
#endif
    REACH(!is_lost && next + 1 < BLOCKS && disk[next + 1].kind == SHORT_ROUND);
    CHECK(keeps_confirmed, is_lost || next >= confirmed);
    CHECK(uncertain_has_cause, !is_lost || is_excused)
}

#ifdef NO_HEADER_FIRST
#define MAY_BE_NAMED true
#else
#define MAY_BE_NAMED (!is_writing)
#endif
#define IS_IDLE (is_named && !is_writing)

active proctype file() {
    byte at, next;
    bool is_lost;
    reuse();
    do
    :: d_step { WHEN(is_writing); sync() }
    :: d_step { WHEN(!is_named && MAY_BE_NAMED); is_named = true }
    :: d_step { WHEN(IS_IDLE && written + 1 < BLOCKS); put(written, SHORT_ROUND); end_round(1) }
    :: d_step { WHEN(IS_IDLE && written + 2 < BLOCKS); put(written, LONG_ROUND); put(written + 1, ROUND_REST); end_round(2) }
    :: d_step { WHEN(IS_IDLE && generation < GENERATIONS); reuse() }
    /* Recovery does not read a file without its name. */
    :: is_named ->
        is_excused = written > confirmed;
        for (at : 0 .. BLOCKS - 1) {
            if
            :: cache[at].generation > 0 -> land(at)
            :: cache[at].generation > 0 -> disk[at].kind = GARBAGE
            :: skip
            fi
        }
        break
    :: IS_IDLE ->
        is_excused = true;
        if
        :: select (at : 0 .. BLOCKS - 1); disk[at].kind = GARBAGE
        :: last_round > 0 -> disk[last_round].kind = END_MARK
        fi;
        break
    od;
    skip; /* a break must not lead into a d_step */
    d_step { recover() }
end:
    false
}
