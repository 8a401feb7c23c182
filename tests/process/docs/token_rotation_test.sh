#!/bin/bash
# token_rotation: a client token is replaced on three nodes by rolling restarts, while clients publish: none of them fails.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: token_rotation_test.sh BIN_FOLDER"
    echo "example: token_rotation_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
make_broker_work_dir
nodes=3
fail_exits=yes
failure_details() { tail -n 5 "$work"/*.err 2>/dev/null; }

for token in old new; do
    "$bin/mortarmq-hash-token" --new >"$work/made" || fail "no token"
    awk '$1 == "token" { print $2 }' "$work/made" >"$work/$token"
    awk '$1 == "digest" { print $2 }' "$work/made" >"$work/$token.digest"
done
# Says on every node which tokens are good; then restarts one after the other, each when the one before is healthy.
let_in() {
    local n
    for n in 1 2 3; do cat "${@/#/$work/}" >"$work/cluster/node$n/data/auth/client.sha256" || fail "no folder of node $n"; done
}
restart_all() {
    local n
    for n in 1 2 3; do
        cluster stop $n >/dev/null && cluster --wait 60 start $n >/dev/null || fail "node $n does not come back"
    done
}
# begin TOKEN: publishes lines to the topic of that name, until `end`.
begin() {
    : >"$work/go"
    local i=0
    while [ -e "$work/go" ]; do
        echo "$1 $((++i))"
        sleep 0.01
    done | mq --token-file "$work/$1" --json produce "$1" --ack-log "$work/$1.acks" >"$work/$1.json" 2>"$work/$1.err" &
    producer_pid=$!
    until [ "$(acked_count "$work/$1.acks")" -gt 0 ]; do
        kill -0 "$producer_pid" 2>/dev/null || fail "the client with the $1 token ended"
        sleep 0.01
    done
}
# Every line was stored, and the client saw each restart.
end() {
    rm "$work/go"
    wait "$producer_pid" || fail "the client with the $1 token ended with $?"
    producer_pid=
    grep -q '"failed":0,' "$work/$1.json" || fail "lines of the client with the $1 token failed"
    grep -q "was lost" "$work/$1.err" || fail "the client with the $1 token never lost its broker: nothing was tried"
}

up_cluster || exit 3
let_in old.digest
restart_all
mq --token-file "$work/old" topics create old --partitions 1 >/dev/null || fail "the old token is refused"
mq --token-file "$work/new" topics create new --partitions 1 >/dev/null 2>"$work/new.err"
[ $? -eq 4 ] && grep -q "AUTH_FAILED" "$work/new.err" || fail "the new token is good before its time"

begin old
let_in old.digest new.digest
restart_all
end old
mq --token-file "$work/new" topics create new --partitions 1 >/dev/null || fail "the new token is refused"

begin new
let_in new.digest
restart_all
end new
mq --token-file "$work/old" topics create old --partitions 1 >/dev/null 2>"$work/old.err"
[ $? -eq 4 ] && grep -q "AUTH_FAILED.*--token-file" "$work/old.err" || fail "the old token is still good"
for topic in old new; do
    lines=$(wc -l <"$work/$topic.acks")
    got=$(mq --token-file "$work/new" consume "$topic" --group "check-$topic" --count "$lines" --timeout 30 2>"$work/check.err" | sort -u | wc -l)
    [ "$got" -eq "$lines" ] || fail "$got of $lines lines of $topic came back"
done
