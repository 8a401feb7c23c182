/* Which nodes' votes and confirmations count: with five voters, and while voters are added and removed.
 *
 * Shape:    one process takes any enabled step of any node. The log has room for one record. Each epoch has its voters, which a
 *           node saves when it is installed. The other nodes are learners, or have been removed. Leases are in replication.pml.
 * Options:  FIRST_VOTERS and CANDIDATES have a bit for each node. With CHANGES, a leader may add or remove any node but itself.
 *           WIPED is a node that may lose its disk once.
 * Checks:   no two leaders in an epoch, every leader holds the committed record, half of an election's voters hold it, and a
 *           majority of them does once their leader serves.
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_VOTE_CONFIRMATION   a vote still counts although its node lost its disk before the last vote was given
 *           NO_LATER_ELECTION      a blank node follows a leader whose election began before that node returned
 *           NO_SINGLE_STEP         one step may add or remove two voters
 *           NO_HIGHEST_EPOCH       a candidate goes by its own voters, not by those of the highest installed epoch it hears of
 *           NO_SERVING_FIRST       any candidate may change the voters, not only the leader that has served with them
 *           NO_HALF                an election relies on a majority of an even number of voters to hold the record
 */
#include "reach.pmh"

#define BIT(n) (1 << (n))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define IS_MAJORITY(mask, set) (2 * COUNT((mask) & (set)) > COUNT(set))

#define FOLLOWER 0
#define CANDIDATE 1
#define INSTALLING 2
#define SERVING 3

/* On disk. A blank node has promised nothing. The record is the epoch in which it was appended, or 0. */
byte promised[NODES] = 1;
byte installed[NODES] = 1;
byte voters[NODES] = FIRST_VOTERS;
byte record[NODES];

/* Until a restart. A candidate's or a leader's epoch is the one that it has promised. */
byte role[NODES];
byte heard[NODES];   /* the nodes that have kept their disks since its election began */
byte answers[NODES]; /* whose vote counts, then who is installed, and then who has the record */
byte best_installed[NODES]; /* among the votes that count */
byte best_record[NODES];
byte last_installed[NODES]; /* among all votes */
byte last_voters[NODES];
bool has_served[NODES]; /* in the epoch in which the candidate is installed */

/* Of the world. */
bool has_wiped;
byte leader_of[EPOCHS + 1]; /* 1 + node */
byte committed;
byte committed_in = EPOCHS; /* the first epoch that has committed it */
byte empty_in;              /* the last epoch whose leader began to serve without it */

#define FORGET_VOTES(i) \
    best_installed[i] = 0; best_record[i] = 0; last_installed[i] = 0; last_voters[i] = 0; has_served[i] = false
#define STEP_DOWN(i) role[i] = FOLLOWER; heard[i] = 0; answers[i] = 0; FORGET_VOTES(i)
#define OFFER_COPY(j, i) best_installed[i] = installed[j]; best_record[i] = record[j]
#define OFFER_VOTERS(j, i) last_installed[i] = installed[j]; last_voters[i] = voters[j]
#define IS_BETTER(j, i) \
    (installed[j] > best_installed[i] || (installed[j] == best_installed[i] && record[j] > best_record[i]))

#ifdef NO_HIGHEST_EPOCH
#define ELECTORATE(i) voters[i]
#else
#define ELECTORATE(i) last_voters[i]
#endif

#ifdef NO_SERVING_FIRST
#define MAY_STEP(i) true
#else
#define MAY_STEP(i) (has_served[i] && last_installed[i] == installed[i])
#endif

#ifdef NO_LATER_ELECTION
#define MAY_FOLLOW(j, i) true
#else
#define MAY_FOLLOW(j, i) (promised[j] != 0 || heard[i] & BIT(j))
#endif

#define HOLDS(n) (n < NODES && record[n % NODES] == committed -> BIT(n) : 0)
#define HOLDERS (HOLDS(0) | HOLDS(1) | HOLDS(2) | HOLDS(3) | HOLDS(4))
#ifdef NO_HALF
#define ENOUGH_HOLD_IT(set) IS_MAJORITY(HOLDERS, set)
#else
#define ENOUGH_HOLD_IT(set) (2 * COUNT(HOLDERS & (set)) >= COUNT(set))
#endif

byte i;
byte j;
byte next;

/* Answers can be late, so an older leader may get here after a newer one. */
inline commit() {
    if
    :: record[i] == 0 -> empty_in = (promised[i] > empty_in -> promised[i] : empty_in)
    :: else ->
        assert(committed == 0 || committed == record[i]);
        committed = record[i];
        committed_in = (promised[i] < committed_in -> promised[i] : committed_in)
    fi;
    assert(empty_in <= committed_in)
}

inline stand() {
    j = role[i];
    STEP_DOWN(i);
#ifdef CHANGES
    has_served[i] = (j == SERVING);
#endif
    promised[i]++;
    role[i] = CANDIDATE;
    heard[i] = BIT(NODES) - 1;
    answers[i] = BIT(i);
    OFFER_COPY(i, i);
    OFFER_VOTERS(i, i)
}

inline promise() {
    STEP_DOWN(j);
    promised[j] = promised[i];
    if
    :: installed[j] > last_installed[i] -> OFFER_VOTERS(j, i)
    :: else
    fi
}

inline vote() {
    promise();
    answers[i] = answers[i] | BIT(j);
    if
    :: IS_BETTER(j, i) -> OFFER_COPY(j, i)
    :: else
    fi
}

/* The candidate fetches the best replica, and installs itself with the next voters. */
inline choose() {
    assert(leader_of[promised[i]] == 0);
    leader_of[promised[i]] = i + 1;
#ifdef CHANGES
    assert(committed == 0 || committed_in > last_installed[i] || has_wiped || ENOUGH_HOLD_IT(ELECTORATE(i)));
#endif
    record[i] = best_record[i];
    installed[i] = promised[i];
    voters[i] = next;
    role[i] = INSTALLING;
    answers[i] = BIT(i);
    FORGET_VOTES(i)
}

inline install() {
    STEP_DOWN(j);
    promised[j] = promised[i];
    installed[j] = promised[i];
    voters[j] = voters[i];
    record[j] = record[i];
    if
    :: role[i] == INSTALLING || record[i] != 0 -> answers[i] = answers[i] | BIT(j)
    :: else
    fi
}

inline establish() {
    role[i] = SERVING;
    commit();
    answers[i] = (record[i] == 0 -> 0 : answers[i]);
#ifdef CHANGES
    REACH(record[i] != 0 && COUNT(voters[i] ^ FIRST_VOTERS) == 2);
    assert(record[i] == 0 || has_wiped || IS_MAJORITY(HOLDERS, voters[i]))
#endif
}

#ifdef WIPED
inline wipe() {
    has_wiped = true;
    promised[WIPED] = 0;
    installed[WIPED] = 0;
    voters[WIPED] = FIRST_VOTERS;
    record[WIPED] = 0;
    for (j : 0 .. NODES - 1) {
        heard[j] = heard[j] & ~BIT(WIPED);
#ifndef NO_VOTE_CONFIRMATION
        answers[j] = (role[j] == CANDIDATE -> answers[j] & ~BIT(WIPED) : answers[j])
#endif
    };
    j = 0
}
#endif

#define PICK(x) if :: x = 0 :: x = 1 :: x = 2 :: x = 3 % NODES :: x = 4 % NODES fi

active proctype cluster() {
#ifdef CHANGES
    role[0] = SERVING; /* so that no epoch is spent on the first election */
#endif
    do
    :: atomic {
        PICK(i);
        if
        :: CANDIDATES & voters[i] & BIT(i) && promised[i] != 0 && promised[i] < EPOCHS -> d_step { stand() }
#ifdef CHANGES
        /* Other leaders may have come and gone before this one takes its step. */
        :: role[i] == SERVING && i == 0 && promised[i] == 1 -> d_step { stand(); promised[i] = EPOCHS - 1 }
#endif
        :: role[i] == CANDIDATE && ELECTORATE(i) & BIT(i) && IS_MAJORITY(answers[i], ELECTORATE(i)) ->
            if
            :: next = ELECTORATE(i)
#ifdef CHANGES
            :: MAY_STEP(i) ->
                PICK(j);
                next = voters[i] ^ BIT(j);
#ifdef NO_SINGLE_STEP
                PICK(j);
                next = next ^ BIT(j)
#endif
#endif
            fi;
            if
            :: next & BIT(i) -> d_step { choose() }
#ifdef CHANGES
            :: else
#endif
            fi
        :: role[i] == INSTALLING && IS_MAJORITY(answers[i], voters[i]) -> d_step { establish() }
        :: role[i] == SERVING && record[i] == 0 -> record[i] = promised[i]; answers[i] = BIT(i)
        :: role[i] == SERVING && record[i] != 0 && IS_MAJORITY(answers[i], voters[i]) -> d_step { commit() }
        :: role[i] != FOLLOWER ->
            PICK(j);
            if
            :: role[i] == CANDIDATE && promised[j] != 0 && promised[j] < promised[i] -> d_step { vote() }
#ifdef CHANGES
            /* A node that turns out to be no voter tells of its voters, but its replica is not considered. */
            :: role[i] == CANDIDATE && promised[j] < promised[i] && installed[j] > last_installed[i] ->
                d_step { promise() }
#endif
            :: role[i] != CANDIDATE && j != i && promised[j] <= promised[i] && MAY_FOLLOW(j, i) -> d_step { install() }
            :: else
            fi
#ifdef WIPED
        :: !has_wiped -> d_step { wipe() }
#endif
        :: true
        fi;
        i = 0;
        j = 0;
        next = 0
    }
    od
}
