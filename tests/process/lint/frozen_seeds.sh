#!/usr/bin/env bash
# Each file in seeds/ lists its faults and says what shows that it reaches its bug. tools/mutants checks that it does.
# usage: frozen_seeds.sh SOURCE_TREE [FILE]...
set -uo pipefail
cd "${1:?usage: frozen_seeds.sh SOURCE_TREE [FILE]...}" || exit 2
shift
[ $# -gt 0 ] || set -- seeds/*.seed

status=0
fail() {
    echo "$file: $1"
    status=1
}
for file in "$@"; do
    grep -q '^# .' "$file" || fail "no comment describes the bug"
    grep -qx 'nemesis none' "$file" || fail "its faults are not listed; run sim freeze on it"
    grep -qE '^(reaches|mutant) .' "$file" || fail "it names no rare event and no mutant"
    while read -r mutant; do
        [ -f "tests/mutants/$mutant.mutant" ] || fail "there is no mutant $mutant"
    done < <(sed -n 's/^mutant //p' "$file")
done
exit "$status"
