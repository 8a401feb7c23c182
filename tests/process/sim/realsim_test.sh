#!/bin/bash
# realsim: real brokers under the simulator's clients and checkers come through a short run; a disk that ignores syncs is seen;
# what cannot be run is refused; nothing stays behind after SIGINT.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: realsim_test.sh BIN_FOLDER"
    echo "example: realsim_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
realsim=$(realpath "$1")/realsim
make_work_dir
mkdir "$work/data"
status=0
failure_details() { tail -n 40 "$work/out"; }
# ends CODE WORD ARGUMENT...
ends() {
    local wanted=$1 word=$2
    shift 2
    timeout 250 "$realsim" --folder "$work/data" "$@" >"$work/out" 2>&1 </dev/null
    local code=$?
    [ $code -eq "$wanted" ] || fail "realsim $* ends with $code, not $wanted"
    grep -qF -- "$word" "$work/out" || fail "realsim $* does not say '$word'"
}

ends 2 "--seed" --seed=-1
ends 2 "--rounds" --rounds 0
ends 2 "1..64" --set partitions=0
ends 2 "simulated brokers only" --set wall_jumps=1
ends 2 "1048576 or more" --set segment_max_bytes=4096
ends 2 "no nemesis 'clock'" --nemesis kill,clock
ends 2 "no nemesis 'partition'" --nemesis partition --set nodes=1
ends 2 "no nemesis" --nemesis foo
ends 2 "no program" --broker "$work/none"
(cd "$work" && "$realsim" --folder none >out 2>&1); [ $? -eq 2 ] && grep -q "no folder" "$work/out" || fail "a folder that is not there is taken"
ends 0 "examples:" --help

short="--set duration_s=2 --set handler_ms_max=2 --set stall_per_mille=0 --set lease_ms=500"
# shellcheck disable=SC2086
ends 0 "PUBs acknowledged" --seed 7 --nemesis kill,pause $short --trace "$work/run.jsonl"
for word in '"message":"PUB OK"' '"message":"FLUSHED"' '"event":"sync"' '"event":"role"' '"event":"fault"'; do
    grep -qF "$word" "$work/run.jsonl" || fail "the trace has no $word"
done
# shellcheck disable=SC2086
ends 0 "proven" --prove $short --html "$work/run.html"
grep -q "answers OK to producer.*, with it on " "$work/out" || fail "it does not explain what went wrong"
grep -qF '"event":"violation"' "$work/run.html" || fail "the page has no violation"
# shellcheck disable=SC2086
ends 3 "no fault struck" --seed 1 --nemesis rolling $short --set duration_s=1
# Any other violation proves nothing.
printf '#!/bin/sh\nkill -SEGV $$\n' >"$work/dies"
chmod +x "$work/dies"
ends 5 "NOT SEEN" --prove --broker "$work/dies"
ls "$work"/data/realsim.*/run.html >/dev/null || fail "what was seen instead is not kept"
rm -rf "$work"/data/*
[ -z "$(ls -A "$work/data")" ] || fail "$(ls "$work/data") stays behind"

"$realsim" --folder "$work/data" >"$work/out" 2>&1 &
pid=$!
until ls "$work"/data/realsim.*/broker3/data/topics >/dev/null 2>&1; do
    kill -0 "$pid" 2>/dev/null || { fail "it ended by itself"; break; }
    sleep 0.1
done
brokers=$(pgrep -P "$pid")
kill -INT "$pid"
wait "$pid"
code=$?
[ $code -eq 130 ] || fail "after SIGINT it ends with $code"
[ -z "$(ls -A "$work/data")" ] || fail "after SIGINT $(ls "$work/data") stays behind"
for broker in $brokers; do
    ! kill -0 "$broker" 2>/dev/null || fail "after SIGINT a broker runs on"
done
exit $status
