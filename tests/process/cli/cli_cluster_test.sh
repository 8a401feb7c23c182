#!/bin/bash
# cli_cluster: on three nodes any admin server answers for groups, also while another leader is elected. What a terminal is shown:
# `produce` tells how far it is, `top` draws in place and leaves the terminal as it was.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: cli_cluster_test.sh BIN_FOLDER"
    echo "example: cli_cluster_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
make_broker_work_dir
nodes=3
status=0

up_cluster || exit 3
first_port=${admin##*:}
admin_of() { echo "127.0.0.1:$((first_port + 10 * ($1 - 1)))"; }
mq topics create orders --partitions 1 >/dev/null || fail "topics create"
seq 5 | mq produce orders 2>/dev/null || fail "produce"
mq consume orders --group billing --count 3 >/dev/null 2>&1 || fail "consume"
# expect_groups NODE...: each tells what only the leader knows.
expect_groups() {
    local n seen
    for n in "$@"; do
        seen=$(admin=$(admin_of "$n") mq groups list 2>&1)
        [ "$seen" = "billing	orders	2	empty" ] || fail "groups list of node $n: $seen"
    done
}
# A stalled machine can cause an election at any time, so only responses from within one epoch are judged.
ask_all_in_one_epoch() {
    local n epoch
    find_leader || exit 3
    epoch=$leader_epoch
    expect_groups 1 2 3
    for n in 1 2 3; do curl -s "http://$(admin_of $n)/stats?group=billing" >"$work/answer$n"; done
    find_leader && [ "$leader_epoch" = "$epoch" ]
}
wait_until 120 ask_all_in_one_epoch || fail "the leader keeps changing"
for n in 1 2 3; do
    if [ "$n" -eq "$leader" ]; then
        grep -q leader_admin "$work/answer$n" && fail "the leader sends others away"
    else
        grep -qF "\"leader_admin\":\"$(admin_of "$leader")\"" "$work/answer$n" || fail "node $n does not name the leader's admin server"
    fi
done

mq topics create lines --partitions 1 >/dev/null
seq 5 >"$work/lines"
script -qec "$bin/mortarmq --addr $addr produce lines $work/lines" /dev/null </dev/null >"$work/screen"
grep -qa "published, .* waiting" "$work/screen" || fail "produce shows no progress on a terminal"
mq produce lines "$work/lines" >"$work/answer" 2>&1 || fail "produce from a file"
grep -q "published, .* waiting" "$work/answer" && fail "produce shows progress where there is no terminal"

# On a terminal of its own, until two tables were drawn.
NO_COLOR=1 TERM=xterm script -qefc "exec $bin/mortarmq --admin $(admin_of $((leader % 3 + 1))) top --interval 1" /dev/null \
    </dev/null >"$work/screen" 2>&1 &
script_pid=$!
until [ "$(grep -ac '^orders  billing .* 2  empty' "$work/screen")" -ge 2 ]; do
    kill -0 $script_pid 2>/dev/null || { fail "top ends by itself"; break; }
    sleep 0.1
done
kill -INT "$(pgrep -P $script_pid)"
wait $script_pid || fail "top ends with $? after Ctrl-C"
grep -qaF $'\e[?1049h' "$work/screen" && [ "$(tail -c 8 "$work/screen")" = $'\e[?1049l' ] || fail "top does not leave the terminal as it was"
grep -qaF $'\e[1m' "$work/screen" && fail "top is bold although NO_COLOR is set"
mq top >"$work/answer" 2>&1 </dev/null
[ $? -eq 2 ] && grep -q -- "--once prints one table" "$work/answer" || fail "top without a terminal does not say what to do"

# A reader without a group gets every message once, across the failover.
by_addr() { "$bin/mortarmq" --addr "$addr" --connect-timeout 60 "$@"; }
has_read() { [ "$(wc -l <"$work/read")" -ge "$1" ]; }
by_addr consume orders --follow --count 10 --timeout 120 >"$work/read" 2>"$work/read.err" &
reader_pid=$!
wait_until 60 has_read 5 || fail "consume --follow prints nothing"

find_leader || exit 3
cluster kill "$leader" >/dev/null
expect_groups $((leader % 3 + 1)) $(((leader + 1) % 3 + 1))

# Either list is enough while one of its nodes is down.
admins=$(admin_of "$leader"),$(admin_of $((leader % 3 + 1)))
[ "$("$bin/mortarmq" --admin "$admins" --connect-timeout 60 groups list)" = "billing	orders	2	empty" ] || fail "--admin with a list"
[ "$(by_addr groups list)" = "billing	orders	2	empty" ] || fail "groups list with --addr alone"
by_addr leader get | grep -qE '^[123-]	' || fail "leader get with --addr alone"
[ "$(admin=$(admin_of "$leader") mq groups list)" = "billing	orders	2	empty" ] || fail "groups list while the --admin node is down"
seq 6 10 | by_addr produce orders 2>/dev/null || fail "produce after the failover"
wait $reader_pid && seq 10 | cmp -s - "$work/read" || fail "consume --follow across a failover: $(cat "$work/read" "$work/read.err")"

# Without a majority, the CLI says in words what it waits for.
cluster kill $((leader % 3 + 1)) >/dev/null
explains_wait() {
    "$bin/mortarmq" --addr "$addr" --connect-timeout 2s topics describe orders >"$work/answer" 2>&1
    [ $? -eq 3 ] && grep -q "no leader is reachable" "$work/answer" && grep -q "timed out without reaching a leader" "$work/answer"
}
wait_until 60 explains_wait || fail "the wait for a leader is not explained: $(cat "$work/answer")"
exit $status
