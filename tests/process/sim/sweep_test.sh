#!/bin/bash
# sweep: a time budget ends a sweep in good order, its result stands in files, and shards are judged as one.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: sweep_test.sh SIM"
    echo "example: sweep_test.sh build/bin/sim"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
sim=$(realpath "$1")
make_work_dir
cd "$work" || exit 2
status=0
failure_details() { tail -n 15 out; }
# ends CODE WORD ARGUMENT...
ends() {
    local wanted=$1 word=$2
    shift 2
    timeout 120 "$sim" "$@" >out 2>&1 </dev/null
    local code=$?
    [ $code -eq "$wanted" ] || fail "sim $* ends with $code, not $wanted"
    grep -qF -- "$word" out || fail "sim $* does not say '$word'"
}
short="--nodes 1 --set duration_s=1"

ends 2 "not a time" sweep --for 10
ends 2 "not a time" sweep --for 0s
ends 2 "cannot write" sweep --json no/such/folder.json
ends 2 "no list of 'knots'" list knots
ends 0 "a crash during recovery" list rare
ends 0 "segment_max_bytes" --list

# Long enough for some seeds on a slow machine with sanitizers.
ends 0 "the time is up" sweep --for 20s --jobs 1 --nodes 1 --set duration_s=20 --json a.json --junit a.xml
grep -qE '^seeds [1-9]' out || fail "no seed in twenty seconds"
grep -q '"ended_by": "time"' a.json || fail "the JSON file does not say why it ended"
grep -q '<testsuite name="sim sweep"' a.xml || fail "no JUnit file"
[ -z "$(ls ./*.part 2>/dev/null)" ] || fail "a part of a file was left"

for shard in 1 2; do
    # shellcheck disable=SC2086
    ends 0 "seeds 3 in" sweep --seeds 1..6 --shard $shard/2 --jobs 1 $short --state "state.$shard"
done
grep -q missing out && fail "a short sweep reports rare events that it does not require"
cat state.1 state.2 >state
# shellcheck disable=SC2086
ends 0 "seeds 6 in 0 s, 6 of them before this start" sweep --seeds 1..6 $short --state state
# One seed in two parts leaves nothing for the second.
ends 3 "too gentle: no seed was run" sweep --seeds 1..1 --shard 2/2

ends 2 "1 <= i <= n" crashpoints --shard 3/2
ends 2 "needs --nodes 3" crashpoints --broker 2
# crashed_twice SHARD: two for each operation that the shard takes
crashed_twice() {
    "$sim" crashpoints --every 500 --images 0 --jobs 1 --shard "$1" | sed -n 's/.* \([0-9]*\) of them twice.*/\1/p'
}
whole=$(crashed_twice 1/1) first=$(crashed_twice 1/2) second=$(crashed_twice 2/2)
((first > 0 && second > 0 && first + second == whole)) || fail "shards of $first and $second crashes are not the whole $whole"

# A sweep that was killed while it wrote leaves half a line, and a later one goes on behind it.
head -c -30 state.1 >torn
for known in 2 3; do
    # shellcheck disable=SC2086
    ends 0 "$known of them before this start" sweep --seeds 1..6 --shard 1/2 --jobs 1 $short --state torn
done
ends 2 'of another sweep: it says "sim-state 1 --nemesis swarm --set duration_s=1 --set nodes=1"' sweep --seeds 1..6 --state state.1
sed 1d state.1 >headless
# shellcheck disable=SC2086
ends 2 "put this line before its first: sim-state 1 --nemesis swarm --set duration_s=1 --set nodes=1" sweep --seeds 1..6 $short --state headless
# A full disk: what was done is lost, and that is said.
# shellcheck disable=SC2086
(trap '' XFSZ; ulimit -f 1; "$sim" sweep --seeds 1..20 --jobs 1 $short --state full 2>&1; echo "ends with $?") | cat >out
grep -q "cannot write full: File too large" out || fail "a state file that cannot be written is not told of"
grep -q "ends with 5" out || fail "a state file that cannot be written does not fail the sweep"

# shellcheck disable=SC2086
ends 3 "too gentle: never seen: ledger: moved to its next log" sweep --seeds 1..1 $short --expect-rare

# What failed before a resumed sweep does not stop it again.
sed 's/^1 0 /1 1 /' state.1 >state
# shellcheck disable=SC2086
ends 1 "seeds 6 in" sweep --seeds 1..6 $short --state state --stop-after 1
exit $status
