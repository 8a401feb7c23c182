/* One transactional id, whose transactions each write a batch to two partitions.
 *
 * Shape:    three logs: the partitions and the coordinator's. replication.pml checks how a log commits, so here each has just an
 *           end and a commit position, and they advance independently. A request that was sent can arrive at any later time,
 *           any number of times. A producer that is replaced goes on as a zombie.
 * Rules:    a batch is appended in the step that checks its epoch and its partition's join. Batches, the decision, markers and the
 *           next join commit in that order. With KIP-890 a partition joins with its first batch, and the decision raises the epoch.
 *           With -DOLDER the join comes first, the epoch stays, and a producer that gives up a batch raises the epoch itself.
 * Faults:   any number of failovers and timeouts. A failover drops any uncommitted suffix of each log.
 * Bounds:   TRANSACTIONS transactions, and RECORDS records in the coordinator's log.
 * Checks:   each holds for the committed records after every step, and so for every backup.
 *           is_whole     a transaction is committed in both partitions or in none
 *           is_wanted    and only if its producer has asked for that
 *           is_readable  an acknowledged commit has both markers
 *           has_ended    when the leader has nothing left to do, no partition has an open transaction
 *           -DONLY=<check> checks that one alone.
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_EPOCH_CHECK        a batch of an earlier epoch is appended
 *           NO_JOIN_FIRST         a request is acknowledged before its partition's join commits
 *           NO_DATA_FIRST         a commit is decided before its batches commit
 *           NO_DECISION_FIRST     markers are appended before the decision commits
 *           NO_MARKERS_FIRST      a transaction is complete once its markers are appended
 *           NO_MARKER_EPOCH       a new leader repeats a decision on the batch of a later epoch
 *           NO_ADOPTION           it aborts a batch of the current epoch whose join was lost
 *           NO_SWEEP              it leaves such batches alone
 *           NO_NEWEST_CONNECTION  an EndTxn is served although a newer connection has used the id
 *           NO_CONNECTION_AGE     or by a later leader, although its connection is older than that leader's term
 */
#include "reach.pmh"

#ifndef TRANSACTIONS
#define TRANSACTIONS 2
#endif
#ifndef RECORDS
#define RECORDS (3 * TRANSACTIONS + 1)
#endif

/* A record of a partition is a marker, or the number of the transaction whose batch it is. These count from 1. */
#define NONE 0
#define COMMIT 10
#define ABORT 11
#define IS_BATCH(record) ((record) != NONE && (record) < COMMIT)

/* A record of the coordinator is the id's whole state: ONGOING, or the last decision. `joined` has a bit for each partition. */
#define ONGOING 1
#define STATE(phase, joined, writer, epoch) ((((epoch) * 16 + (writer)) * 4 + (joined)) * 16 + (phase))
#define PHASE_OF(state) ((state) % 16)
#define JOINED_OF(state) ((state) / 16 % 4)
#define WRITER_OF(state) ((state) / 64 % 16) /* the epoch of the transaction's batches */
#define EPOCH_OF(state) ((state) / 1024)
#define HAS_JOINED(state, p) ((JOINED_OF(state) >> (p)) & 1)

/* Sequences begin at 1. */
typedef Log {
    short at[RECORDS + 1];
    byte end;
    byte committed
}
#define STATES 2
Log logs[3];
#define LAST(l) logs[l].at[logs[l].end]
#define IS_DURABLE(l) (logs[l].committed == logs[l].end)
#define NOW LAST(STATES)
#define DURABLE logs[STATES].at[logs[STATES].committed]

/* What only the leader's memory has. */
bool is_ending;
bool is_initializing;
byte newest; /* the last transaction whose connection has used the id */

#define BOTH 3
#define UNAWAITED 12 /* a commit that is sent once, before its batches are acknowledged */
typedef Transaction {
    byte epoch;
    byte sent;         /* a bit for each partition */
    byte acknowledged; /* likewise */
    byte wish;
    byte stored_at[2];
    bool is_done
}
Transaction transaction[TRANSACTIONS + 1];
byte current = 1;

hidden byte judged, p, k, marker, count;
hidden byte is_whole, is_wanted, is_readable, has_ended;
#ifdef ONLY
#define CHECK(property, condition) ONLY = true; property = (condition); assert(ONLY)
#else
#define CHECK(property, condition) property = (condition); assert(property)
#endif

#ifdef OLDER
#define BUMP 0
#else
#define BUMP 1
#endif
/* Each is 1 if it is given. */
#ifndef NO_EPOCH_CHECK
#define NO_EPOCH_CHECK 0
#endif
#ifndef NO_JOIN_FIRST
#define NO_JOIN_FIRST 0
#endif
#ifndef NO_DATA_FIRST
#define NO_DATA_FIRST 0
#endif
#ifndef NO_DECISION_FIRST
#define NO_DECISION_FIRST 0
#endif
#ifndef NO_MARKERS_FIRST
#define NO_MARKERS_FIRST 0
#endif
#ifndef NO_MARKER_EPOCH
#define NO_MARKER_EPOCH 0
#endif
#ifndef NO_ADOPTION
#define NO_ADOPTION 0
#endif
#ifndef NO_SWEEP
#define NO_SWEEP 0
#endif
#ifndef NO_NEWEST_CONNECTION
#define NO_NEWEST_CONNECTION 0
#endif

/* --- the leader */

#define HAS_ROOM (logs[STATES].end < RECORDS)
#define IS_ONGOING (PHASE_OF(NOW) == ONGOING)
#define IS_IN(p) (IS_ONGOING && HAS_JOINED(NOW, p))
#define IS_OPEN_IN(p, producer_epoch) (IS_BATCH(LAST(p)) && transaction[LAST(p)].epoch == (producer_epoch))
#define LACKS_MARKER(p) (HAS_JOINED(NOW, p) && (IS_OPEN_IN(p, WRITER_OF(NOW)) || NO_MARKER_EPOCH && IS_BATCH(LAST(p))))
#define IS_MARKED(p) (!HAS_JOINED(NOW, p) || !LACKS_MARKER(p) && (IS_DURABLE(p) || NO_MARKERS_FIRST))
#define MAY_SWEEP(p) (!NO_SWEEP && !is_ending && IS_DURABLE(STATES) && IS_BATCH(LAST(p)) && !(IS_IN(p) && IS_OPEN_IN(p, EPOCH_OF(NOW))))
#define MAY_ADOPT(p) (BUMP && !NO_ADOPTION && IS_OPEN_IN(p, EPOCH_OF(NOW)))

inline append(l, record) {
    logs[l].at[logs[l].end + 1] = record;
    logs[l].end++
}

inline join(partition) {
    append(STATES, STATE(ONGOING, IS_ONGOING * JOINED_OF(NOW) | 1 << partition, EPOCH_OF(NOW), EPOCH_OF(NOW)))
}

inline decide(outcome, bump) {
    append(STATES, STATE(outcome, IS_ONGOING * JOINED_OF(NOW), EPOCH_OF(NOW), EPOCH_OF(NOW) + bump));
    is_ending = true
}

inline start_term() {
    is_ending = PHASE_OF(NOW) >= COMMIT;
#ifdef NO_CONNECTION_AGE
    newest = 0;
#endif
    is_initializing = false
}

/* --- the checks */

inline check_transaction() {
    count = 0;
    for (p : 0 .. 1) {
        k = transaction[judged].stored_at[p];
        do
        :: k != 0 && k < logs[p].committed && IS_BATCH(logs[p].at[k]) -> k++
        :: else -> break
        od;
        marker = (k <= logs[p].committed -> logs[p].at[k] : NONE);
        CHECK(is_readable, marker == COMMIT || !transaction[judged].is_done || transaction[judged].wish != COMMIT);
        /* The first leader after a restore would write that marker. */
        if
        :: IS_BATCH(marker) && HAS_JOINED(DURABLE, p) && transaction[marker].epoch == WRITER_OF(DURABLE) ->
            marker = PHASE_OF(DURABLE);
            REACH(marker == COMMIT)
        :: else
        fi;
        count = count + (marker == COMMIT)
    }
    CHECK(is_whole, count != 1);
    CHECK(is_wanted, count == 0 || transaction[judged].wish == COMMIT || transaction[judged].wish == UNAWAITED);
    REACH(judged == TRANSACTIONS && count == 2)
}

inline check_all() {
    for (judged : 1 .. TRANSACTIONS) {
        check_transaction()
    }
    for (p : 0 .. 1) {
        CHECK(has_ended, !IS_BATCH(LAST(p)) || IS_ONGOING || is_ending || !IS_DURABLE(STATES) || MAY_SWEEP(p))
    }
    skip /* a loop must not end a d_step */
}

/* --- one process for each log */

#define me _pid

active [3] proctype storage() {
end:
    do
    :: d_step { WHEN(!IS_DURABLE(me)); logs[me].committed++ }
    :: d_step {
        WHEN(!IS_DURABLE(me));
        if
        :: me != STATES && IS_BATCH(LAST(me)) -> transaction[LAST(me)].stored_at[me] = 0
        :: else
        fi;
        LAST(me) = NONE;
        logs[me].end--;
        start_term()
    }
    :: d_step {
        WHEN(me != STATES && is_ending && (IS_DURABLE(STATES) || NO_DECISION_FIRST) && LACKS_MARKER(me));
        append(me, PHASE_OF(NOW))
    }
#if BUMP
    :: d_step { WHEN(me != STATES && MAY_SWEEP(me) && MAY_ADOPT(me) && HAS_ROOM); join(me) }
    :: d_step { WHEN(me != STATES && MAY_SWEEP(me) && !MAY_ADOPT(me)); append(me, ABORT) }
#endif
    od
}

/* --- one process for each batch. Those of partition 0 also end their transactions. */

#define NUMBER ((_pid - 3) / 2 + 1)
#define PARTITION ((_pid - 3) % 2)
#define MINE transaction[NUMBER]
#define HAS_BEGUN (NUMBER <= current)
#define HAS_EPOCH (HAS_BEGUN && MINE.epoch == EPOCH_OF(NOW))
#define IS_JOIN_DURABLE (IS_IN(PARTITION) && (IS_DURABLE(STATES) || NO_JOIN_FIRST))
#define IS_COMMITTED(p) (MINE.stored_at[p] != 0 && MINE.stored_at[p] <= logs[p].committed)
#define MAY_COMMIT(p) (IS_IN(p) && (IS_COMMITTED(p) || NO_DATA_FIRST && MINE.stored_at[p] != 0))
#define IS_SENT (BUMP && HAS_BEGUN || (MINE.sent >> PARTITION) & 1)
#define MAY_WISH (PARTITION == 0 && HAS_BEGUN && MINE.wish == NONE)
#define SENDS_END (PARTITION == 0 && (MINE.wish == COMMIT || MINE.wish == ABORT) && !is_ending)

inline begin_next() {
    current++;
    transaction[current].epoch = EPOCH_OF(NOW)
}

active [2 * TRANSACTIONS] proctype producer() {
end:
    do
    /* With KIP-890 the batch itself asks for this. */
    :: d_step {
        WHEN(HAS_EPOCH && (BUMP || MINE.wish == NONE) && !is_ending && !IS_IN(PARTITION) && HAS_ROOM);
        newest = (BUMP -> 0 : NUMBER);
        join(PARTITION)
    }
#ifdef OLDER
    :: d_step { WHEN(HAS_EPOCH && MINE.wish == NONE && IS_JOIN_DURABLE); MINE.sent = MINE.sent | 1 << PARTITION }
#endif
    :: d_step {
        WHEN(IS_SENT && (HAS_EPOCH || NO_EPOCH_CHECK) && IS_IN(PARTITION) && MINE.stored_at[PARTITION] == 0);
        if
        :: !NO_EPOCH_CHECK && IS_BATCH(LAST(PARTITION)) && !IS_OPEN_IN(PARTITION, MINE.epoch) -> append(PARTITION, ABORT)
        :: else
        fi;
        append(PARTITION, NUMBER);
        MINE.stored_at[PARTITION] = logs[PARTITION].end
    }
    :: d_step {
        WHEN(HAS_EPOCH && MINE.wish == NONE && IS_JOIN_DURABLE && IS_COMMITTED(PARTITION));
        MINE.acknowledged = MINE.acknowledged | 1 << PARTITION
    }

    :: d_step { WHEN(MAY_WISH && MINE.acknowledged == BOTH); REACH(NUMBER < current); MINE.wish = COMMIT }
    :: d_step { WHEN(MAY_WISH && (BUMP || MINE.sent != 0)); MINE.wish = ABORT }
    :: d_step { WHEN(MAY_WISH && HAS_EPOCH && MAY_COMMIT(0) && MAY_COMMIT(1) && HAS_ROOM); MINE.wish = UNAWAITED; decide(COMMIT, BUMP) }
    :: d_step {
        WHEN(SENDS_END && HAS_EPOCH && (IS_ONGOING || BUMP && MINE.wish == ABORT) && (NUMBER >= newest || NO_NEWEST_CONNECTION) && HAS_ROOM);
        decide(MINE.wish, BUMP)
    }
    :: d_step {
        WHEN(SENDS_END && !MINE.is_done && PHASE_OF(NOW) == MINE.wish && WRITER_OF(NOW) == MINE.epoch && EPOCH_OF(NOW) == MINE.epoch + BUMP && !is_initializing);
        MINE.is_done = true;
        if
        :: NUMBER == current && current < TRANSACTIONS && (BUMP || MINE.sent == MINE.acknowledged) -> begin_next()
        :: else
        fi
    }
    od
}

active proctype coordinator() {
end:
    do
    :: d_step { check_all() }
    :: d_step { WHEN(is_ending && IS_DURABLE(STATES) && IS_MARKED(0) && IS_MARKED(1)); is_ending = false }
    :: d_step { WHEN(IS_ONGOING && HAS_ROOM); decide(ABORT, 1) } /* the timeout */
    :: d_step { WHEN(!is_ending && !is_initializing && current < TRANSACTIONS && HAS_ROOM); decide(ABORT, 1); is_initializing = true }
    :: d_step { WHEN(!is_ending && is_initializing); is_initializing = false; begin_next() }
    :: d_step { start_term() }
    od
}
