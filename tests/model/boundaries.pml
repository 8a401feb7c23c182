/* Reconciling a replica with its source when records cover several sequences, and the two logs divide them differently.
 *
 * Shape:    the logs share a committed prefix. After it, the replica has records of a deposed leader, and the source those of its
 *           successor. Every division into records is tried. trim.pml checks elections and crashes; replication.pml holds for
 *           records of any span, because it compares only positions in one leader's log.
 * Faults:   any of the replica's records is corrupt from the beginning. The source trims at any time, unless one still is.
 * Bounds:   SEQUENCES in each log.
 * Checks:   keeps_whole      no log holds a part of a record
 *           keeps_committed  no truncation drops a committed record
 *           converges        when no step is left, the replica equals the source
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_WHOLE_TRIM        a log starts at the catalog's position
 *           NO_WHOLE_TRUNCATION  before it adopts a start, a replica is truncated just before that sequence
 *           NO_SOURCE_FIT        a repair ends where the replica's corrupt records do
 */
#include "reach.pmh"

#ifndef SEQUENCES
#define SEQUENCES 5
#endif
#define MIN(a, b) ((a) < (b) -> (a) : (b))

/* For each sequence, the record that covers it. Epoch 0 means corrupt. */
typedef Log {
    byte first[SEQUENCES + 2];
    byte last[SEQUENCES + 2];
    byte epoch[SEQUENCES + 2];
    byte start;
    byte end
}

Log replica, source;
byte committed, chosen;
byte matched; /* the replica is known to equal the source up to here */

hidden byte k, through, keeps_whole, keeps_committed, converges;
#define CHECK(property, condition) property = (condition); assert(property)

#define NEXT (matched + 1)
#define HAS_MORE (matched < replica.end)
#define IS_OVERTAKEN (matched < source.start)
#define IS_SAME(k) (replica.epoch[k] == source.epoch[k])

inline append(log, record_epoch) {
    for (k : log.end + 1 .. chosen) {
        log.first[k] = log.end + 1;
        log.last[k] = chosen;
        log.epoch[k] = record_epoch
    }
    log.end = chosen
}

inline append_to_replica() {
    if
    :: d_step { append(replica, 1) }
    :: d_step { append(replica, 0) }
    fi
}

inline choose_after(position) {
    chosen = position + 1;
    do
    :: chosen < SEQUENCES -> chosen++
    :: break
    od;
    skip
}

inline truncate() {
    CHECK(keeps_committed, through >= committed);
    CHECK(keeps_whole, through == replica.start || replica.last[through] == through);
    replica.end = through
}

inline copy_from_source() {
    CHECK(keeps_whole, source.first[NEXT] == NEXT && source.last[through] == through);
    for (k : NEXT .. through) {
        replica.first[k] = source.first[k];
        replica.last[k] = source.last[k];
        replica.epoch[k] = source.epoch[k]
    }
    matched = through
}

/* CatchUp::try_repair */
inline repair() {
    through = NEXT;
    do
    :: through < replica.end && replica.epoch[through + 1] == 0 -> through++
    :: else -> break
    od;
    through = MIN(through, source.end);
#ifndef NO_SOURCE_FIT
    REACH(source.last[through] > through && source.first[through] > NEXT);
    through = (source.last[through] > through -> source.first[through] - 1 : through);
#endif
    if
    :: through == matched -> truncate()
    :: else -> copy_from_source()
    fi
}

/* CatchUp::adopt_start */
inline adopt_start() {
    if
    :: replica.end >= source.start ->
        REACH(replica.first[source.start] < source.start);
#ifdef NO_WHOLE_TRUNCATION
        through = source.start - 1;
#else
        through = replica.first[source.start] - 1;
#endif
        truncate()
    :: else
    fi;
    replica.start = source.start;
    replica.end = source.start;
    matched = source.start
}

/* LogTrimmer::weigh_split. The catalog's position is `chosen`. */
inline trim() {
    chosen++;
#ifdef NO_WHOLE_TRIM
    through = chosen;
#else
    through = (source.last[chosen] == chosen -> chosen : source.first[chosen] - 1);
#endif
    for (k : NEXT .. replica.end) {
        through = (replica.epoch[k] == 0 -> 0 : through)
    }
    source.start = through;
    CHECK(keeps_whole, source.last[source.start] == source.start)
}

active proctype reconcile() {
    do
    :: committed < SEQUENCES -> choose_after(committed); d_step { append(source, 1); committed = chosen }; append_to_replica()
    :: break
    od;
    do
    :: replica.end < SEQUENCES -> choose_after(replica.end); append_to_replica()
    :: source.end < SEQUENCES -> choose_after(source.end); d_step { append(source, 2) }
    :: chosen = 0; break
    od;
end:
    do
    :: d_step { WHEN(chosen < source.end); trim() }
    :: d_step { WHEN(HAS_MORE && replica.epoch[NEXT] == 0); repair() }
    :: d_step { WHEN(HAS_MORE && replica.epoch[NEXT] > 0 && IS_SAME(NEXT)); matched = replica.last[NEXT] }
    :: d_step { WHEN(HAS_MORE && replica.epoch[NEXT] > 0 && !IS_SAME(NEXT) && !IS_OVERTAKEN); through = matched; truncate() }
    :: d_step { WHEN(IS_OVERTAKEN && !IS_SAME(source.start)); adopt_start() }
    :: d_step {
        WHEN(!HAS_MORE && !IS_OVERTAKEN && matched < source.end);
        through = source.last[NEXT];
        copy_from_source();
        replica.end = matched
    }
    :: timeout -> d_step {
        for (k : replica.start + 1 .. source.end) {
            CHECK(converges, IS_SAME(k) && replica.last[k] == source.last[k])
        }
        CHECK(converges, replica.end == source.end)
    }
    od
}
