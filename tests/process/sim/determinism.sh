#!/bin/bash
# determinism: one seed gives one trace hash: twice in a process, in two processes, and in other builds of the same sources.
set -euo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    cat <<'TXT'
usage: determinism.sh [--seeds A..B] [--nodes N] [--jobs N] [--require-all] SOURCE_TREE SIM [OTHER_SIM]...

  Runs the seeds (default 1..3) with SIM twice and compares the trace hashes; then, with each OTHER_SIM that is newer than
  the sources, compares its hashes with those. --require-all makes it an error when an OTHER_SIM is missing or older.
  --nodes N runs N brokers, 1 or 3 (the default). --jobs N splits the seeds among N processes. Exit 1 when hashes differ.

example:
  determinism.sh . build/bin/sim build-debug/bin/sim build-asan/bin/sim
TXT
}

seeds=1..3
jobs=1
require=no
pins=()
while [ $# -gt 0 ]; do
    case "$1" in
        --seeds) seeds=${2:?--seeds needs A..B}; shift ;;
        --nodes) pins=(--set "nodes=${2:?--nodes needs 1 or 3}"); shift ;;
        --jobs) jobs=${2:?--jobs needs a number}; shift ;;
        --require-all) require=yes ;;
        -h | --help) usage; exit 0 ;;
        -*) usage >&2; exit 2 ;;
        *) break ;;
    esac
    shift
done
[[ $# -ge 2 && $seeds =~ ^[0-9]+(\.\.[0-9]+)?$ && $jobs =~ ^[1-9][0-9]*$ ]] || { usage >&2; exit 2; }
source_tree=$1
sim=$2
shift 2
[ -x "$sim" ] || { echo "no program $sim" >&2; exit 2; }
make_work_dir

"$sim" --seed "${seeds%%.*}" --twice "${pins[@]}" >"$work/twice" || { cat "$work/twice"; exit 1; }

# 1 and 3 are verdicts on a run, which a sweep gives; here only the hashes count.
hashes_of() {
    local last=${seeds##*.} first=${seeds%%.*} size part parts=() failed=0
    size=$(((last - first) / jobs + 1))
    for (( ; first <= last; first += size)); do
        "$1" hashes --seeds "$first..$((first + size > last ? last : first + size - 1))" "${pins[@]}" >"$work/part${#parts[@]}" &
        parts+=($!)
    done
    for part in "${!parts[@]}"; do
        wait "${parts[part]}" || [[ $? = [13] ]] || failed=1
        cat "$work/part$part"
    done
    return "$failed"
}

# The runs of two processes share no address: their memory is laid out anew.
hashes_of "$sim" >"$work/first"
[ -s "$work/first" ] || { echo "no hashes"; exit 1; }
bad=0
compare() {
    hashes_of "$2" >"$work/other" || bad=1
    if diff "$work/first" "$work/other" >"$work/diff"; then
        echo "$(wc -l <"$work/first") seeds agree with $1"
    else
        echo "$1 gives other trace hashes:"
        cat "$work/diff"
        bad=1
    fi
}
compare "a second process" "$sim"
for other in "$@"; do
    why=
    if [ ! -x "$other" ]; then
        why="is not built"
    elif [ -n "$(find "$source_tree"/{core,io-sim,nemesis,sim} \( -name '*.cc' -o -name '*.h' \) -newer "$other" -print -quit)" ]; then
        why="is older than the sources"
    fi
    if [ -z "$why" ]; then
        compare "$other" "$other"
    else
        echo "not compared: $other $why"
        [ "$require" = no ] || bad=1
    fi
done
exit "$bad"
