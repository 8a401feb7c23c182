#!/bin/bash
# Follows docs/tutorial-kafka.md: writes its programs, runs its commands, and checks what the page claims of each.
# python3 must find confluent_kafka.
set -uo pipefail
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

[ $# -eq 1 ] || { echo "usage: tutorial_kafka_test.sh SIM" >&2; exit 2; }
PATH=$(dirname "$(realpath "$1")"):$PATH
page=$repo_root/docs/tutorial-kafka.md
make_work_dir
cd "$work" || exit 2
fail_exits=yes
failure_details() { tail -n 20 serve.out ./*.log; }

# A program's block begins with the name of its file.
awk '/^```(python|sh)$/ { getline; file = $2; next } /^```/ { file = "" } file { print >file }' "$page"
mapfile -t commands < <(sed -n 's/^\$ //p' "$page")
[ "${#commands[@]}" -eq 4 ] || fail "the page has ${#commands[@]} commands"

# follow INDEX EXIT_CODE PATTERN
follow() {
    local command=${commands[$1]} pattern
    bash -c "$command" >out 2>&1
    local code=$?
    printf '$ %s\n%s\n' "$command" "$(cat out)"
    [ "$code" -eq "$2" ] || fail "exit code $code, not $2: $command"
    for pattern in 'all payments were delivered' "$3" 'the brokers kept their guarantees'; do
        grep -qE -- "$pattern" out || fail "no '$pattern' in the output of: $command"
    done
}
follow 0 0 '^3000 records, 0 payments'
follow 1 1 ' [1-9][0-9]* payments stored more than once'
[ "$(sort -u stored | wc -l)" -eq 3000 ] || fail "payments are lost"
grep -q '"message":"Kafka Produce"' serve.html || fail "the timeline does not show the client"
listed=$(grep -oE '[0-9]+ stored again' serve.html | awk '{ sum += $1 } END { print sum + 0 }')
[ "$listed" -eq $(($(wc -l <stored) - 3000)) ] || fail "the timeline lists $listed duplicates"
bash -c "${commands[2]}" || fail "the fix"
follow 3 0 '^3000 records, 0 payments'
! grep -q '"what":"unacknowledged"' serve.html || fail "the timeline lists records of an idempotent producer"
