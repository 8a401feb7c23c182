#!/bin/bash
# Follows docs/tutorial-double-charge.md: writes its programs, runs its commands, and checks what the page claims of each.
set -uo pipefail
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

[ $# -eq 1 ] || [ $# -eq 2 ] || { echo "usage: tutorial_test.sh SIM [SEEDS_OF_THE_LAST_SWEEP]" >&2; exit 2; }
# The sweeps start Python thousands of times, so this bypasses a version manager's wrapper.
PATH=$(dirname "$(realpath "$1")"):$(python3 -c 'import os, sys; print(os.path.dirname(sys.executable))'):$PATH
seeds=${2:-1000}
page=$repo_root/docs/tutorial-double-charge.md
make_work_dir
cd "$work" || exit 2
fail_exits=yes
failure_details() { tail -n 30 out; }

# A Python block begins with the name of its file.
awk '/^```python/ { getline; file = $2; next } /^```/ { file = "" } file { print >file }' "$page"
mapfile -t commands < <(sed -n "s/--seeds 1\.\.1000 /--seeds 1..$seeds /; s/^\\$ //p" "$page")
[ "${#commands[@]}" -eq 6 ] || fail "the page has ${#commands[@]} commands"

# follow INDEX EXIT_CODE PATTERN...
follow() {
    local command=${commands[$1]} wanted=$2 pattern
    shift 2
    bash -c "$command" >out 2>&1
    local code=$?
    printf '$ %s\n%s\n' "$command" "$(cat out)"
    [ "$code" -eq "$wanted" ] || fail "exit code $code, not $wanted: $command"
    for pattern; do grep -qE -- "$pattern" out || fail "no '$pattern' in the output of: $command"; done
}
follow 0 1 'order [0-9]+ was charged [2-5] times'
follow 1 1 'faults -> 0' '3 brokers -> 1'
follow 2 1 ' 1 PUBs acknowledged' 'step charged' 'is (killed|frozen)' 'gets message ./1, attempt 2'
grep -v '^  time ' out >first
follow 2 1
grep -v '^  time ' out | diff first - || fail "the second replay differs"
follow 3 0
follow 4 0 '^ +clean$'
follow 5 0 "^seeds $seeds in" '^clean$'
