/* Which nodes' votes and confirmations count: with five voters, and while one set of voters replaces another.
 *
 * Shape:    one process takes any enabled step of any node. The log has room for one record. Each epoch has its voters, which a
 *           node saves when it is installed: the old set, the new set, or both in a joint epoch, which serves nobody. Nodes
 *           outside those sets are learners. Leases are in replication.pml.
 * Options:  OLD_SET, NEW_SET and CANDIDATES have a bit for each node. Without NEW_SET the voters never change.
 *           WIPED is a node that may lose its disk once.
 * Checks:   no two leaders in an epoch, every leader holds the committed record, and a majority of the new set holds it when
 *           the change is reported as done.
 * Guards:   compiled with -DNO_<guard> one rule is missing, and the search must find what it is for:
 *           NO_VOTE_CONFIRMATION   a vote still counts although its node lost its disk before the last vote was given
 *           NO_LATER_ELECTION      a blank node follows a leader whose election began before that node returned
 *           NO_JOINT_EPOCH         the old set installs the new one directly
 *           NO_HIGHEST_EPOCH       a candidate goes by its own voters, not by those of the highest installed epoch it hears of
 *           NO_VOTES_OF_BOTH       after a joint epoch, a majority of the old set is enough to elect a leader
 *           NO_INSTALLED_IN_BOTH   a joint epoch is established by a majority of the new set alone
 *           NO_LATEST_JOINT_EPOCH  a leader leaves its joint epoch although a voter is installed in a later one
 *           NO_INSTALLED_FIRST     the change is reported as done before a majority of the new set is installed
 */
#include "reach.pmh"

#define BIT(n) (1 << (n))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1) + ((m) >> 4 & 1))
#define IS_MAJORITY(mask, set) (2 * COUNT((mask) & (set)) > COUNT(set))

#define OLD 0
#define JOINT 1
#define NEW 2

#ifdef NEW_SET
#define SET_OF(voters) ((voters) == OLD -> OLD_SET : ((voters) == NEW -> NEW_SET : OLD_SET | NEW_SET))
#define IS_QUORUM(mask, voters) \
    (((voters) == NEW || IS_MAJORITY(mask, OLD_SET)) && ((voters) == OLD || IS_MAJORITY(mask, NEW_SET)))
#else
#define SET_OF(voters) OLD_SET
#define IS_QUORUM(mask, voters) IS_MAJORITY(mask, OLD_SET)
#endif

#define FOLLOWER 0
#define CANDIDATE 1
#define INSTALLING 2
#define SERVING 3

/* On disk. A blank node has promised nothing. The record is the epoch in which it was appended, or 0. */
byte promised[NODES] = 1;
byte installed[NODES] = 1;
byte voters[NODES];
byte record[NODES];

/* Until a restart. A candidate's or a leader's epoch is the one that it has promised. */
byte role[NODES];
byte heard[NODES];   /* the nodes that have kept their disks since its election began */
byte answers[NODES]; /* who has voted, then who is installed, and then who has the record */
byte best_installed[NODES];
byte best_voters[NODES];
byte best_record[NODES];
byte joint_epoch[NODES]; /* the last one that it has established */

/* Of the world. */
bool has_wiped;
byte leader_of[EPOCHS + 1]; /* 1 + node */
byte committed;
byte committed_in = EPOCHS; /* the first epoch that has committed it */
byte empty_in;              /* the last epoch whose leader began to serve without it */

#define FORGET_VOTES(i) best_installed[i] = 0; best_voters[i] = 0; best_record[i] = 0
#define STEP_DOWN(i) role[i] = FOLLOWER; heard[i] = 0; answers[i] = 0; FORGET_VOTES(i)
#define OFFER_COPY(j, i) best_installed[i] = installed[j]; best_voters[i] = voters[j]; best_record[i] = record[j]
#define IS_BETTER(j, i) \
    (installed[j] > best_installed[i] || (installed[j] == best_installed[i] && record[j] > best_record[i]))

#ifdef NO_HIGHEST_EPOCH
#define LAST_VOTERS(i) voters[i]
#else
#define LAST_VOTERS(i) best_voters[i]
#endif

#ifdef NO_VOTES_OF_BOTH
#define IS_ELECTED(i) IS_QUORUM(answers[i], (LAST_VOTERS(i) == JOINT -> OLD : LAST_VOTERS(i)))
#else
#define IS_ELECTED(i) IS_QUORUM(answers[i], LAST_VOTERS(i))
#endif

#ifdef NO_INSTALLED_IN_BOTH
#define IS_ESTABLISHED(i) IS_QUORUM(answers[i], (voters[i] == JOINT -> NEW : voters[i]))
#else
#define IS_ESTABLISHED(i) IS_QUORUM(answers[i], voters[i])
#endif

#if defined(NO_JOINT_EPOCH)
#define MAY_LEAVE(i) (LAST_VOTERS(i) == OLD)
#elif defined(NO_LATEST_JOINT_EPOCH)
#define MAY_LEAVE(i) (joint_epoch[i] != 0)
#else
#define MAY_LEAVE(i) (joint_epoch[i] == best_installed[i])
#endif

#ifdef NO_LATER_ELECTION
#define MAY_FOLLOW(j, i) true
#else
#define MAY_FOLLOW(j, i) (promised[j] != 0 || heard[i] & BIT(j))
#endif

#define HOLDS(n) (n < NODES && record[n % NODES] == committed -> BIT(n) : 0)
#define SURVIVES_REMOVAL \
    (committed == 0 || IS_MAJORITY(HOLDS(0) | HOLDS(1) | HOLDS(2) | HOLDS(3) | HOLDS(4), NEW_SET))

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
    STEP_DOWN(i);
    promised[i]++;
    role[i] = CANDIDATE;
    heard[i] = BIT(NODES) - 1;
    answers[i] = BIT(i);
    OFFER_COPY(i, i)
}

inline vote() {
    STEP_DOWN(j);
    promised[j] = promised[i];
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
    record[i] = best_record[i];
    installed[i] = promised[i];
    voters[i] = next;
    role[i] = INSTALLING;
    answers[i] = BIT(i);
    FORGET_VOTES(i);
#ifdef NO_INSTALLED_FIRST
    assert(next != NEW || SURVIVES_REMOVAL)
#endif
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
    if
#ifdef NEW_SET
    :: voters[i] == JOINT -> joint_epoch[i] = promised[i]
#endif
    :: voters[i] != JOINT ->
        role[i] = SERVING;
        commit();
        answers[i] = (record[i] == 0 -> 0 : answers[i]);
#ifdef NEW_SET
        REACH(voters[i] == NEW && committed != 0);
        REACH(voters[i] == OLD && joint_epoch[i] != 0);
        assert(voters[i] != NEW || SURVIVES_REMOVAL)
#endif
    fi
}

#ifdef WIPED
inline wipe() {
    has_wiped = true;
    promised[WIPED] = 0;
    installed[WIPED] = 0;
    voters[WIPED] = OLD;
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
    do
    :: atomic {
        PICK(i);
        if
        :: CANDIDATES & BIT(i) && promised[i] != 0 && promised[i] < EPOCHS -> d_step { stand() }
        :: role[i] == CANDIDATE && IS_ELECTED(i) ->
            if
            :: next = LAST_VOTERS(i)
#ifdef NEW_SET
            :: LAST_VOTERS(i) == OLD -> next = JOINT
            :: MAY_LEAVE(i) -> next = NEW
            :: MAY_LEAVE(i) -> next = OLD /* the change is cancelled */
#endif
            fi;
            if
            :: SET_OF(next) & BIT(i) -> d_step { choose() }
#ifdef NEW_SET
            :: else
#endif
            fi
        :: role[i] == INSTALLING && IS_ESTABLISHED(i) -> d_step { establish() }
        :: role[i] == SERVING && record[i] == 0 -> record[i] = promised[i]; answers[i] = BIT(i)
        :: role[i] == SERVING && record[i] != 0 && IS_QUORUM(answers[i], voters[i]) -> d_step { commit() }
        :: role[i] != FOLLOWER ->
            PICK(j);
            if
            :: role[i] == CANDIDATE && promised[j] != 0 && promised[j] < promised[i] -> d_step { vote() }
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
