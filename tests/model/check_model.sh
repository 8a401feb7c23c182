#!/usr/bin/env bash
# Searches every state of a model with spin. Without a guard the search must find a state that breaks the property named;
# with all guards it must find none, and must have used every step of the model and met every REACH (reach.pmh).
# Each -D sets a bound or option of the model. -O is for the compiler: a short search takes less time than optimizing it.
set -euo pipefail

usage="usage: check_model.sh [-OLEVEL] [-DNAME[=VALUE]...] MODEL.pml [NO_GUARD PROPERTY]"
optimization=-O2
if [[ ${1:-} == -O* ]]; then
    optimization=$1
    shift
fi
options=()
while [[ ${1:-} == -D* ]]; do
    options+=("$1")
    shift
done
[ $# -eq 1 ] || [ $# -eq 3 ] || { echo "$usage" >&2; exit 2; }
command -v spin >/dev/null || { echo "SKIPPED: spin is not installed; tools/deps --test installs it"; exit 77; }
model=$(realpath "$1")
guard=${2:-}
property=${3:-}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
spin "${options[@]}" ${guard:+-D"$guard"} -a "$model"
# Only assertions matter: NOREDUCE because every step uses shared state, so there is no order to reduce.
"${CC:-cc}" "$optimization" -w -DSAFETY -DNOREDUCE -DPRINTF -DMEMLIM=4000 -o pan pan.c
./pan -m100000 -w24 >report

fail() {
    echo "FAILED: $1"
    cat report
    exit 1
}

if [ -z "$guard" ]; then
    grep -q 'errors: 0' report || fail "the model breaks a property"
    ! grep -qE 'Search not completed|max search depth too small|out of memory' report || fail "the search did not end"
    # All but the end of each process, which it never comes to.
    [ "$(grep -c '(1 of [0-9]* states)' report)" -eq "$(grep -c '^unreached in ' report)" ] ||
        fail "a step of the model was never taken"
    for line in $(sed -n 's/.*"REACHED %d\\n", *\([0-9]*\).*/\1/p' pan.m); do
        grep -qx "REACHED $line" report || fail "the condition in line $line of the model never held"
    done
    grep -E 'states, stored|elapsed time' report
    exit 0
fi
grep -q 'errors: 1' report || fail "nothing breaks without the guard: it proves nothing"
grep -qE "assertion violated .*$property" report || fail "it broke another property than $property"
grep 'assertion violated' report
