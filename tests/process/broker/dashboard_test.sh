#!/bin/bash
# dashboard: the page of the admin server in a browser, before a real cluster: it shows what is there, tells what is wrong while
# nodes die, its own included, and takes every name for text.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: dashboard_test.sh BIN_FOLDER"
    echo "example: dashboard_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
command -v chromium >/dev/null || { echo "chromium is missing: run tools/deps --test" >&2; exit 1; }
work=$(mktemp -d)
browser_pid=
cleanup() {
    [ -z "$browser_pid" ] || { kill "$browser_pid"; wait "$browser_pid"; } 2>/dev/null
    stop_all
    rm -rf "$work"
}
trap cleanup EXIT
# shellcheck source=tools/round.sh
. "$repo_root/tools/round.sh"
status=0

# --- the browser, spoken to as its developer tools do: JSON, each message ended by a zero byte
mkfifo "$work/to" "$work/from"
flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update
    --disable-sync --user-data-dir="$work/browser" --remote-debugging-pipe --host-resolver-rules="MAP broker.example 127.0.0.1")
[ "$(id -u)" -ne 0 ] || flags+=(--no-sandbox)
asked=0
session=
# call METHOD PARAMETERS: leaves the answer in answer
call() {
    asked=$((asked + 1))
    printf '{"id":%d,"method":"%s","params":%s%s}\0' $asked "$1" "$2" "${session:+,\"sessionId\":\"$session\"}" >&5
    while IFS= read -r -d '' -t 60 answer <&6; do
        [[ $answer != "{\"id\":$asked,"* ]] || return 0
    done
    echo "FAILED: the browser does not answer $1" >&2
    exit 1
}
field() { sed -E "s/.*\"$1\":\"([^\"]*)\".*/\1/" <<<"$answer"; }
# is EXPRESSION: true in the page, now
is() {
    call Runtime.evaluate "{\"expression\":\"Boolean($(sed 's/[\\"]/\\&/g' <<<"$1"))\"}"
    [[ $answer == *'"value":true'* ]]
}
# becomes EXPRESSION WHAT: true within 30 s
becomes() {
    local end=$((SECONDS + 30))
    until is "$1"; do
        [ $SECONDS -lt $end ] || {
            call Runtime.evaluate '{"expression":"document.body.innerText"}'
            fail "$2; the page says: $answer"
            return
        }
        sleep 0.2
    done
}
says() { becomes "document.getElementById('verdict').innerText.includes('$1')" "it does not say '$1'"; }
# cell TABLE ROW COLUMN: the text there, as an expression
cell() {
    echo "[...document.querySelectorAll('#$1 tbody tr')].find((row) => row.cells[0].innerText === $2)?.querySelector('[data-label=\"$3\"]').innerText"
}

up_cluster || exit 1
find_leader || exit 1
mortarmq() { "$bin/mortarmq" --addr "$addr" "$@"; }
evil='<img/src=x/onerror=document.title=1//'
mortarmq topics create orders --partitions 1 >/dev/null || exit 1
mortarmq topics create "$evil" --partitions 1 >/dev/null || exit 1
seq 12 | mortarmq produce orders 2>/dev/null || exit 1
mortarmq consume orders --group "$evil" --count 5 >/dev/null || exit 1
mortarmq consume orders --group "$evil" --count 1 --reject >/dev/null || exit 1

# The page of a node that does not lead shows what only the leader knows.
own=$((leader % 3 + 1))
third=$((6 - leader - own))
port() { echo $((${admin##*:} + 10 * ($1 - 1))); }
chromium "${flags[@]}" about:blank 3<"$work/to" 4>"$work/from" >/dev/null 2>&1 &
browser_pid=$!
exec 5>"$work/to" 6<"$work/from"
# open URL: from here on that page is meant
open() {
    session=
    call Target.createTarget "{\"url\":\"$1\"}"
    call Target.attachToTarget "{\"targetId\":\"$(field targetId)\",\"flatten\":true}"
    session=$(field sessionId)
}
# A name that the nodes do not know could be anybody's: the leader does not answer that page, which says where to go.
open "http://broker.example:$(port $own)/"
says "Open http://127.0.0.1:$(port "$leader")/ instead"
open "http://127.0.0.1:$(port $own)/"
says "All is well"
says "Node $leader leads"
becomes "$(cell nodes "'Node $leader'" Role) === 'leads'" "the table of nodes has no leader"
becomes "$(cell topics "'orders'" Messages) === '12'" "orders has not 12 messages"
becomes "$(cell groups "'$evil'" Lag) === '6'" "the group has no lag of 6"
becomes "document.getElementById('letters').innerText.includes('mortarmq dlq replay orders')" "no word of the dead letter"
is "$(cell topics "'$evil'" Messages) === '0'" || fail "a name is not shown as it is"
is "document.images.length === 0 && document.title === 'MortarMQ'" || fail "a name became a part of the page"
call Emulation.setDeviceMetricsOverride '{"width":380,"height":800,"deviceScaleFactor":1,"mobile":true}'
is "document.documentElement.scrollWidth <= 380" || fail "it is wider than a phone"

# Opened by the keyboard: the partitions.
is "document.querySelector('#groups .name button').focus() ?? document.activeElement.ariaExpanded === 'false'" || fail "a group takes no focus"
for type in keyDown keyUp; do call Input.dispatchKeyEvent "{\"type\":\"$type\",\"key\":\"Enter\",\"code\":\"Enter\",\"text\":\"\\r\",\"windowsVirtualKeyCode\":13}"; done
becomes "document.querySelector('#groups .detail')?.innerText.includes('5 acknowledged, 1 dead letter')" "Enter does not open a group"

# It goes on without the node that it came from.
cluster kill "$own" >/dev/null
says "Node $own is away; writes go on"
says "Start node $own again"
cluster kill "$third" >/dev/null
says "No quorum: nothing is accepted"
cluster start all >/dev/null || fail "the nodes do not start again"
says "All is well"
is "document.documentElement.dataset.error === undefined" || fail "a script of the page failed"

# A partition that the disk does not let open is not damaged.
cluster down >/dev/null
{ write_config && start_broker; } || exit 1
mortarmq topics create orders --partitions 1 >/dev/null && echo apple | mortarmq produce orders 2>/dev/null || exit 1
kill "$broker_pid" # a clean stop writes the segment
while kill -0 "$broker_pid" 2>/dev/null; do sleep 0.01; done
log=$work/data/topics/1/0
{ mv "$log" "$work/log" && ln -s "$work/broker.json" "$log" && start_broker; } || exit 1
open "http://$admin/"
says "1 partition is closed for the moment"
is "!document.body.innerText.includes('damaged')" || fail "what is only closed passes for damaged"
ln -s "$work/log" "$work/link" && mv -T "$work/link" "$log" # at once: without a folder it would pass for empty
says "All is well"
exit $status
