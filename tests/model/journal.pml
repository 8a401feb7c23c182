/* The storage of one node: two logs, each with its own segment and checkpoint, and the journal and manifest that they share.
 *
 * Shape:    one process for each log, and one for the journal and the faults. The cluster is the environment: it may append,
 *           truncate or install at any time, and it hears of a record as soon as the record is durable. A write and its sync
 *           are separate steps, and so are the steps of a truncation and of recovery. Each round is in a file of its own,
 *           which allows every point at which a file could be freed.
 * Faults:   any number of kills, power losses and failed syncs, also during recovery. A power loss keeps, drops or tears each
 *           unsynced write. CORRUPTIONS times a round, a stored record or a checkpoint is corrupted while the node is down.
 *           A corrupt round may also be zeroed or cut off, which the END mark of storage format 3 shows.
 *           A corrupt record above the checkpoint always passes for a torn tail, even if a later batch would expose it.
 * Assumes:  what a log does without a journal: marks are durable before the files change, recovery makes a segment's last
 *           batch durable, and a truncation is durable when it returns. The extent of a corrupt batch is known exactly, and
 *           that of a torn one is never overestimated. Format 3 reads that extent from the END mark; where that is
 *           torn too it marks the log uncertain, which is safe but more than uncertain_has_cause allows.
 * Bounds:   log 0 holds RECORDS records of EPOCHS epochs, at most two, and is truncated CUTS times. Log 1 holds OTHER_RECORDS
 *           records of one epoch. The journal holds ROUNDS rounds at a time.
 * Checks:   keeps_confirmed     a recovered log holds all that it confirmed, or is marked
 *           keeps_base          a log that lost part of what it was installed with is faulty
 *           never_returns       a record that was truncated, or that a recovery went without, does not come back
 *           has_no_gap          a record is replayed at its own sequence
 *           faulty_has_cause    only corruption makes a log faulty
 *           uncertain_has_cause only corruption, or a power loss during a write of unconfirmed records, makes it uncertain
 *           A round counts as such a write until it is synced or fenced off. With -DSTRICT_CAUSE it stops counting once direct
 *           writes have confirmed its records, and the check fails: recovery cannot read what a torn round held.
 *           -DONLY=<check> checks that one alone.
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_WRITE_BACK_FIRST  the manifest skips a journal file whose records are not all in their segments
 *           NO_MANIFEST_FIRST    a journal file is freed while the manifest still names it
 *           NO_INSTALL_MANIFEST  a node is installed without saving the manifest
 *           NO_SECTION_CLAIMS    a section that is not replayed says nothing about the log's end
 *           NO_FLUSH_FIRST       a truncation begins while records are only in the journal
 *           NO_CHECKPOINT_FIRST  a truncation writes its checkpoint last
 *           NO_CUT_ID            recovery replays sections of any cut_id
 *           NO_CUT_ID_LAST       the manifest gets the new cut_id while the log still has its old end
 *           NO_STALE_SECTION     the sync of a round confirms a section of a log that was truncated meanwhile
 *           NO_PREVIOUS          recovery replays a section that begins after the log's end
 *           NO_OVERLAP           recovery does not replay a section that the log's end lies within
 *           NO_BLIND_CLAIMS      claims do not count if the checkpoint is corrupt
 *           NO_FRESH_CUT_ID      a log whose checkpoint was corrupt starts again from the first cut_id
 *           NO_REPAIR_CUT_ID     a faulty log is refilled under the cut_id that it had
 *           NO_DIRECTORY_SYNC    recovery trusts a checkpoint whose rename is only in the page cache
 *           NO_ROUND_MARK        an unreadable round marks no log
 *           NO_END_MARK          a last round that was zeroed or cut off looks like the end of the journal
 *           NO_MARK_FIRST        recovery fences off an unreadable last round before it saves the marks
 *           NO_EXTENT            any replayed section excuses a torn segment tail
 *           NO_EXCUSE            no section excuses a torn segment tail
 *           NO_COPY              recovery trusts a last round that is only in the page cache
 *           NO_COPY_FIRST        such a round excuses a torn segment tail, which is discarded before the copy is synced
 *           NO_ATOMIC_COPY       the new journal file has its name before the copy in it is synced
 *           NO_SUPERSEDE         recovery still reads the original of a round that was copied
 *           NO_FENCE             a log is reopened before a failed round is fenced off
 *           NO_REOPEN_WAIT       a log is reopened, from the synced rounds, while another round is being synced
 */
#include "reach.pmh"

#define LOGS 2
#ifndef RECORDS
#define RECORDS 2
#endif
#ifndef OTHER_RECORDS
#define OTHER_RECORDS 1
#endif
#ifndef EPOCHS
#define EPOCHS 2
#endif
#ifndef CUTS
#define CUTS 1
#endif
#ifndef ROUNDS
#define ROUNDS 2
#endif
#ifndef CORRUPTIONS
#define CORRUPTIONS 1
#endif

#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* Marks in replica/state. */
#define INTACT 0
#define UNCERTAIN 1
#define FAULTY 2

/* A record is the epoch in which it was appended; 0 is none. Sequences begin at 1. */
typedef Log {
    /* The log as it last was in memory. Recovery reads it up to `written`; the rest is for never_returns. */
    byte at[RECORDS + 1];
    byte end;
    bool is_open = true;
    bool is_cutting;

    /* The segment. */
    byte stored;  /* synced */
    byte written; /* in the page cache */
    byte extent;  /* the last sequence that an invalid tail has room for; 0 without one */

    /* The checkpoint. */
    byte cut_id;
    byte covered;
    bool is_checkpoint_corrupt;

    /* The entry in the manifest. */
    byte entry_cut_id;
    byte entry_stored;
    byte entry_durable;

    byte mark;

    /* What the cluster was told, and what the faults did. Recovery decides nothing by these. */
    byte durable;
    byte base;
    bool is_excused /* it may become uncertain */
}

typedef Section {
    byte cut_id;
    byte previous;
    byte last;           /* 0: the round has no section of this log */
    byte at[RECORDS + 1] /* from previous to last */
}

#define NONE 0
#define WRITTEN 1 /* in the page cache */
#define FAILED 2  /* the same, and its sync has failed */
#define SYNCED 3
#define UNREADABLE 4

typedef Round {
    byte state;
    Section section[LOGS]
}

#define UP 0
#define DOWN 1
#define MARKED 2 /* recovery has read the journal and saved the marks */

Log logs[LOGS];
Round journal[ROUNDS]; /* from the first file that the manifest names */
byte rounds;
byte phase = UP;
byte corruptions;

/* States that only a missing guard leads to. */
bool is_mark_unsaved, is_copy_unsynced, is_original_unsynced, is_rename_unsynced, has_torn_file;
byte cut_to;

/* Scratch variables of a single step. */
hidden byte n, r, k, replayed, claimed, highest_cut_id, found;
hidden byte keeps_confirmed, keeps_base, never_returns, has_no_gap, faulty_has_cause, uncertain_has_cause;

#ifdef ONLY
#define CHECK(property, condition) ONLY = true; property = (condition); assert(ONLY)
#else
#define CHECK(property, condition) property = (condition); assert(property)
#endif

#define me _pid
#define MY logs[me]
#define SECTION(round, log) journal[round].section[log]
#define LAST_STATE (rounds == 0 -> NONE : journal[rounds - 1].state)
#define IS_ROUND_UNSYNCED (LAST_STATE == WRITTEN || LAST_STATE == FAILED)
#define ARE_OPEN (logs[0].is_open && logs[1].is_open)

inline clear_round(round) {
    journal[round].state = NONE;
    for (n : 0 .. LOGS - 1) {
        SECTION(round, n).cut_id = 0;
        SECTION(round, n).previous = 0;
        SECTION(round, n).last = 0;
        for (k : 1 .. RECORDS) {
            SECTION(round, n).at[k] = 0
        }
    }
    skip /* a loop must not end a d_step */
}

inline drop_last_round() {
    rounds--;
    clear_round(rounds)
}

inline spoil_round(round) {
    clear_round(round);
    journal[round].state = UNREADABLE
}

inline end_at(last) {
    MY.end = last;
    for (k : last + 1 .. RECORDS) {
        MY.at[k] = 0
    }
    MY.durable = MIN(MY.durable, MY.end);
    MY.base = MIN(MY.base, MY.end)
}

/* --- rounds and the manifest */

/* In memory, the cut_id changes together with the log's end. */
#if defined(NO_CUT_ID_LAST) || defined(NO_CHECKPOINT_FIRST)
#define CUT_ID(log) logs[log].cut_id
#else
#define CUT_ID(log) (logs[log].cut_id - logs[log].is_cutting)
#endif

#define HAS_NEWS(log) (logs[log].is_open && !logs[log].is_cutting && logs[log].durable < logs[log].end)

/* chosen: a bit for each log that has a section. */
inline write_round(chosen) {
    for (n : 0 .. LOGS - 1) {
        if
        :: chosen & (1 << n) ->
            SECTION(rounds, n).cut_id = CUT_ID(n);
            SECTION(rounds, n).previous = logs[n].durable;
            SECTION(rounds, n).last = logs[n].end;
            for (k : logs[n].durable .. logs[n].end) {
                SECTION(rounds, n).at[k] = logs[n].at[k]
            }
        :: else
        fi
    }
    journal[rounds].state = WRITTEN;
    rounds++
}

#ifdef NO_STALE_SECTION
#define IS_CURRENT(round, log) true
#else
#define IS_CURRENT(round, log) (SECTION(round, log).cut_id == CUT_ID(log))
#endif

inline sync_round() {
    r = rounds - 1;
    for (n : 0 .. LOGS - 1) {
        if
        :: IS_CURRENT(r, n) -> logs[n].durable = MAX(logs[n].durable, SECTION(r, n).last)
        :: else
        fi
    }
    journal[r].state = SYNCED
}

inline save_manifest() {
    for (n : 0 .. LOGS - 1) {
        logs[n].entry_cut_id = CUT_ID(n);
        logs[n].entry_stored = logs[n].stored;
        logs[n].entry_durable = logs[n].durable
    }
    skip
}

#ifdef NO_WRITE_BACK_FIRST
#define IS_WRITTEN_BACK(log) true
#else
#define IS_WRITTEN_BACK(log) (SECTION(0, log).cut_id != CUT_ID(log) || SECTION(0, log).last <= logs[log].stored)
#endif
#define MAY_FREE (ARE_OPEN && journal[0].state >= SYNCED && IS_WRITTEN_BACK(0) && IS_WRITTEN_BACK(1))

/* Recovery does not read a file that the manifest has skipped, so removing it afterwards is no step of its own. */
inline skip_first_file() {
    save_manifest();
    for (r : 1 .. ROUNDS - 1) {
        journal[r - 1].state = journal[r].state;
        for (n : 0 .. LOGS - 1) {
            SECTION(r - 1, n).cut_id = SECTION(r, n).cut_id;
            SECTION(r - 1, n).previous = SECTION(r, n).previous;
            SECTION(r - 1, n).last = SECTION(r, n).last;
            for (k : 1 .. RECORDS) {
                SECTION(r - 1, n).at[k] = SECTION(r, n).at[k]
            }
        }
    }
    drop_last_round()
}

#define IS_SETTLED(log) (!logs[log].is_cutting && logs[log].durable == logs[log].end)

inline install() {
#ifndef NO_INSTALL_MANIFEST
    save_manifest();
#endif
    for (n : 0 .. LOGS - 1) {
        logs[n].base = logs[n].end;
        logs[n].mark = INTACT
    }
    skip
}

/* --- truncation */

#ifdef NO_FLUSH_FIRST
#define IS_FLUSHED (MY.stored == MY.written)
#else
#define IS_FLUSHED (MY.stored == MY.end)
#endif
#define IS_WRITABLE (MY.is_open && !MY.is_cutting)

/* The checkpoint covers what is kept: until the next manifest nothing else vouches for the installed base. */
inline write_checkpoint() {
    MY.cut_id++;
    MY.covered = MIN(cut_to, MY.stored);
    MY.base = MIN(MY.base, cut_to)
}

inline truncate() {
    end_at(cut_to);
    MY.stored = MIN(MY.stored, cut_to);
    MY.written = MY.stored
}

/* --- recovery */

inline set_mark(log, state) {
    CHECK(faulty_has_cause, state != FAULTY || corruptions > 0);
    CHECK(uncertain_has_cause, state != UNCERTAIN || logs[log].is_excused);
    logs[log].mark = MAX(logs[log].mark, state)
}

inline mark_all() {
    for (n : 0 .. LOGS - 1) {
        set_mark(n, UNCERTAIN)
    }
    skip
}

inline read_journal() {
    found = has_torn_file;
    for (r : 0 .. ROUNDS - 1) {
        found = found || journal[r].state == UNREADABLE
    }
    if
#if defined(NO_MARK_FIRST)
    :: found -> is_mark_unsaved = true
#elif !defined(NO_ROUND_MARK)
    :: found -> mark_all()
#endif
    :: else
    fi;
    phase = MARKED
}

/* The new file takes its name when it is synced, and the file before it ends where the new one begins. */
inline start_journal_file() {
    if
    :: LAST_STATE == UNREADABLE -> drop_last_round()
#ifndef NO_COPY
    :: IS_ROUND_UNSYNCED ->
#ifdef NO_SUPERSEDE
        is_original_unsynced = true;
#endif
        journal[rounds - 1].state = SYNCED
#endif
    :: else
    fi;
    is_copy_unsynced = false;
    phase = UP
}

#define MINE SECTION(r, me)

#if defined(NO_CUT_ID)
#define COUNTS(id) true
#elif defined(NO_BLIND_CLAIMS)
#define COUNTS(id) (!MY.is_checkpoint_corrupt && id == MY.cut_id)
#else
#define COUNTS(id) (MY.is_checkpoint_corrupt || id == MY.cut_id)
#endif

#if defined(NO_PREVIOUS)
#define CONTINUES true
#elif defined(NO_OVERLAP)
#define CONTINUES (MINE.previous == replayed && MINE.at[replayed] == MY.at[replayed])
#else
#define CONTINUES (MINE.previous <= replayed && MINE.at[replayed] == MY.at[replayed])
#endif

#ifdef NO_REOPEN_WAIT
#define IS_READ(round) (journal[round].state == SYNCED)
#else
#define IS_READ(round) true
#endif

/* Sets replayed: the log's end after the replay, and claimed: how far the log is known to have reached. */
inline replay() {
    replayed = MY.written;
    claimed = (COUNTS(MY.entry_cut_id) -> MY.entry_durable : 0);
    highest_cut_id = MY.entry_cut_id;
    for (r : 0 .. ROUNDS - 1) {
        highest_cut_id = MAX(highest_cut_id, MINE.cut_id);
        if
        :: IS_READ(r) && COUNTS(MINE.cut_id) && MINE.last > replayed ->
#ifndef NO_SECTION_CLAIMS
            claimed = MAX(claimed, MINE.last);
#endif
            if
            :: !MY.is_checkpoint_corrupt && CONTINUES ->
#if RECORDS > 1
                REACH(MINE.previous < replayed);
#endif
                CHECK(has_no_gap, MINE.previous <= replayed);
                for (k : replayed + 1 .. MINE.last) {
                    CHECK(never_returns, MINE.at[k] == MY.at[k])
                }
                replayed = MINE.last
            :: else
            fi
        :: else
        fi
    }
    skip
}

#if defined(NO_EXTENT)
#define IS_TAIL_EXCUSED (replayed > MY.written)
#elif defined(NO_EXCUSE)
#define IS_TAIL_EXCUSED false
#else
#define IS_TAIL_EXCUSED (replayed >= MY.extent)
#endif

#define IS_SHORT \
    (replayed < claimed || MY.written < MY.covered || (COUNTS(MY.entry_cut_id) && MY.written < MY.entry_stored))

inline recover_log() {
    replay();
    found = (IS_SHORT -> FAULTY : (MY.extent > 0 && !IS_TAIL_EXCUSED -> UNCERTAIN : INTACT));
    set_mark(me, found);
    CHECK(keeps_confirmed, replayed >= MY.durable || MY.mark != INTACT);
    CHECK(keeps_base, replayed >= MY.base || MY.mark == FAULTY);
    REACH(MY.mark == INTACT && MY.extent > 0 && MY.written < MY.durable);
    REACH(MY.mark == INTACT && MY.cut_id > 0 && MY.written < MY.base);
    REACH(MY.mark == UNCERTAIN && corruptions == 0);
#if CORRUPTIONS > 0
    REACH(MY.mark == UNCERTAIN && replayed < MY.durable);
    REACH(replayed < MY.base);
#endif
    end_at(replayed);
    MY.durable = replayed;
    if
#if CORRUPTIONS > 0
    /* Both cases are a truncation at the log's end, so that no section that was left out is replayed later. */
    :: found == FAULTY || MY.is_checkpoint_corrupt ->
#if defined(NO_FRESH_CUT_ID)
        MY.cut_id = (MY.is_checkpoint_corrupt -> 0 : MY.cut_id + 1);
#elif defined(NO_REPAIR_CUT_ID)
        MY.cut_id = (MY.is_checkpoint_corrupt -> highest_cut_id + 1 : MY.cut_id);
#else
        MY.cut_id = MAX(MY.cut_id, highest_cut_id) + 1;
#endif
        MY.is_checkpoint_corrupt = false;
        MY.written = replayed;
        MY.covered = replayed
#endif
    :: else
    fi;
    MY.stored = MY.written;
    MY.extent = 0;
    MY.is_excused = corruptions > 0;
    MY.is_open = true
}

#if defined(NO_FENCE)
#define MAY_OPEN (LAST_STATE != WRITTEN)
#elif defined(NO_REOPEN_WAIT)
#define MAY_OPEN (LAST_STATE != FAILED)
#elif defined(NO_COPY)
#define MAY_OPEN (LAST_STATE != FAILED)
#else
#define MAY_OPEN (!IS_ROUND_UNSYNCED)
#endif

#define HAS_ROOM (IS_WRITABLE && MY.end < (me == 0 -> RECORDS : OTHER_RECORDS))

active [LOGS] proctype writer() {
end:
    do
    /* After a record was dropped, the cluster may send the same one again, or another. */
    :: d_step { WHEN(HAS_ROOM && MY.at[MY.end] <= 1); MY.end++; MY.at[MY.end] = 1 }
#if EPOCHS > 1
    :: d_step { WHEN(HAS_ROOM && me == 0); MY.end++; MY.at[MY.end] = 2 }
#endif
    /* A write-back, and a direct write. */
    :: d_step { WHEN(IS_WRITABLE && MY.written == MY.stored && MY.stored < MY.durable); MY.written = MY.durable }
    :: d_step { WHEN(IS_WRITABLE && MY.written == MY.stored && MY.durable < MY.end); MY.written = MY.end }
    :: d_step { WHEN(IS_WRITABLE && MY.stored < MY.written); MY.stored = MY.written; MY.durable = MAX(MY.durable, MY.stored) }
    /* The sync fails and the log closes. The kernel may then drop what it did not write. */
    :: d_step { WHEN(IS_WRITABLE && MY.stored < MY.written); MY.is_open = false }
    :: d_step { WHEN(!MY.is_open && MY.stored < MY.written); MY.written-- }
    :: atomic {
        IS_WRITABLE && me == 0 && MY.cut_id < CUTS && MY.end > 0 && IS_FLUSHED ->
        do
        :: cut_to + 1 < MY.end -> cut_to++
        :: break
        od;
        MY.is_cutting = true;
#ifdef NO_CHECKPOINT_FIRST
        d_step { truncate() }
    }
    :: d_step { WHEN(MY.is_cutting); write_checkpoint(); MY.is_cutting = false; cut_to = 0 }
#else
        d_step { write_checkpoint() }
    }
    :: d_step { WHEN(MY.is_cutting); truncate(); MY.is_cutting = false; cut_to = 0 }
#endif
    :: d_step { WHEN(!MY.is_open && phase == UP && !is_mark_unsaved && MAY_OPEN); recover_log() }
#ifdef NO_COPY_FIRST
    :: d_step { WHEN(phase == MARKED && MY.extent > 0); replay(); MY.extent = (IS_TAIL_EXCUSED -> 0 : MY.extent) }
#endif
    od
}

/* --- faults */

inline kill() {
    for (n : 0 .. LOGS - 1) {
        logs[n].is_open = false;
        logs[n].is_cutting = false
    }
    cut_to = 0;
    is_mark_unsaved = false;
    phase = DOWN
}

#ifdef STRICT_CAUSE
#define IS_UNCONFIRMED(log) (SECTION(rounds - 1, log).last > logs[log].durable)
#define IS_ROUND_IN_FLIGHT (IS_ROUND_UNSYNCED && (IS_UNCONFIRMED(0) || IS_UNCONFIRMED(1)))
#else
#define IS_ROUND_IN_FLIGHT IS_ROUND_UNSYNCED
#endif

/* Some records of the batch stay valid, and remains of some more may follow them. */
inline tear_batch(log) {
    do
    :: logs[log].written > logs[log].stored -> logs[log].written--
    :: logs[log].written > logs[log].stored ->
        logs[log].extent = MAX(logs[log].extent, logs[log].written);
        logs[log].written--
    :: break
    od;
    logs[log].stored = logs[log].written
}

inline lose_power() {
    d_step {
        for (n : 0 .. LOGS - 1) {
            logs[n].is_excused =
                logs[n].is_excused || IS_ROUND_IN_FLIGHT || logs[n].written > MAX(logs[n].stored, logs[n].durable)
        }
        kill()
    }
    if
    :: d_step { WHEN(IS_ROUND_UNSYNCED); journal[rounds - 1].state = SYNCED }
    :: d_step { WHEN(IS_ROUND_UNSYNCED); drop_last_round() }
    :: d_step { WHEN(IS_ROUND_UNSYNCED); spoil_round(rounds - 1) }
    :: !IS_ROUND_UNSYNCED
    fi;
    has_torn_file = has_torn_file || is_copy_unsynced || is_original_unsynced;
    logs[0].cut_id = logs[0].cut_id - is_rename_unsynced;
    is_rename_unsynced = false;
#if OTHER_RECORDS > 0
    tear_batch(1);
#endif
    tear_batch(0)
}

/* With an unsynced batch behind it, a corrupt record is either exposed by that batch or comes to the same as without it. */
inline corrupt_record(log) {
    logs[log].extent = MAX(logs[log].extent, logs[log].stored);
    do
    :: logs[log].stored > 1 -> logs[log].stored--
    :: break
    od;
    logs[log].stored--;
    logs[log].written = logs[log].stored
}
#define HAS_SYNCED_TAIL(log) (logs[log].stored > 0 && logs[log].stored == logs[log].written)
#define MAY_CORRUPT (phase == DOWN && corruptions < CORRUPTIONS)
#define MAY_WRITE_ROUND (rounds < ROUNDS && !IS_ROUND_UNSYNCED)

active proctype node() {
    byte chosen;
end:
    do
    :: atomic {
        MAY_WRITE_ROUND && (HAS_NEWS(0) || HAS_NEWS(1)) ->
        if
        :: HAS_NEWS(0) -> chosen = 1
#if OTHER_RECORDS > 0
        :: HAS_NEWS(1) -> chosen = 2
        :: HAS_NEWS(0) && HAS_NEWS(1) -> chosen = 3
#endif
        fi;
        d_step { write_round(chosen); chosen = 0 }
    }
    :: d_step { WHEN(phase == UP && LAST_STATE == WRITTEN); sync_round() }
    :: d_step { WHEN(phase == UP && LAST_STATE == WRITTEN); journal[rounds - 1].state = FAILED }
    /* The fence: a new file that begins with the failed round's number. */
    :: d_step { WHEN(phase == UP && LAST_STATE == FAILED); drop_last_round() }
    :: d_step { WHEN(MAY_FREE); skip_first_file() }
#ifdef NO_MANIFEST_FIRST
    :: d_step { WHEN(MAY_FREE); spoil_round(0) }
#endif
    :: d_step { WHEN(ARE_OPEN && IS_SETTLED(0) && IS_SETTLED(1)); install() }

    :: d_step { WHEN(phase == DOWN); read_journal() }
    :: d_step { WHEN(phase == MARKED); start_journal_file() }
#ifdef NO_MARK_FIRST
    :: d_step { WHEN(phase == UP && is_mark_unsaved); is_mark_unsaved = false; mark_all() }
#endif
#ifdef NO_ATOMIC_COPY
    :: d_step { WHEN(phase == MARKED && rounds > 0); is_copy_unsynced = true }
#endif

    :: d_step { WHEN(phase != DOWN); kill() }
#ifdef NO_DIRECTORY_SYNC
    :: d_step { WHEN(logs[0].is_cutting); is_rename_unsynced = true; kill() }
#endif
    :: atomic { lose_power() }
#if CORRUPTIONS > 0
    :: atomic {
        MAY_CORRUPT ->
        corruptions++;
        logs[0].is_excused = true;
        logs[1].is_excused = true;
        if
        :: HAS_SYNCED_TAIL(0) -> corrupt_record(0)
#if OTHER_RECORDS > 0
        :: HAS_SYNCED_TAIL(1) -> corrupt_record(1)
#endif
        :: d_step { logs[0].is_checkpoint_corrupt = true; logs[0].cut_id = 0; logs[0].covered = 0 }
        :: journal[0].state == SYNCED ->
            do
            :: chosen + 1 < rounds && journal[chosen + 1].state == SYNCED -> chosen++
            :: break
            od;
            if
#ifdef NO_END_MARK
            :: chosen + 1 == rounds -> d_step { drop_last_round() }
#endif
            :: spoil_round(chosen)
            fi;
            chosen = 0
        fi
    }
#endif
    od
}
