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
says "Node $leader is the leader"
becomes "$(cell nodes "'Node $leader'" Role) === 'leader'" "the table of nodes has no leader"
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

# A suggested command works as it is shown, even if the name looks like an option.
mortarmq topics create --partitions 1 -- --help >/dev/null && echo poison | mortarmq produce -- --help 2>/dev/null &&
    mortarmq consume --group dashes --count 1 --reject -- --help >/dev/null || exit 1
becomes "document.getElementById('letters').innerText.includes('--help')" "no word of the dead letter of --help"
call Runtime.evaluate "{\"expression\":\"[...document.querySelectorAll('#letters code')].findLast((code) => code.innerText.includes('--help')).innerText\"}"
eval "$(field value)" >/dev/null 2>&1 || fail "the suggested command fails: $answer"
mortarmq dlq replay orders >/dev/null 2>&1
becomes "document.getElementById('letters').innerText.includes('None waiting')" "the suggested command does not replay"

# Names that differ only in an invisible character can be told apart.
mortarmq topics create $'orders\xe2\x80\x8b' --partitions 1 >/dev/null || exit 1
becomes "$(cell topics "'orders<U+200B>'" Messages) === '0'" "an invisible character is not marked"

# The lag of a group is that of all its partitions, and the largest comes first, whatever its name.
long=$(printf 'x%.0s' {1..251})
mortarmq topics create "$long" --partitions 4 >/dev/null || exit 1
for index in {10..22}; do mortarmq groups seek "idle$index" --topic orders --to latest --yes >/dev/null 2>&1 || exit 1; done
mortarmq groups seek slow --topic "$long" --to earliest --yes >/dev/null 2>&1 || exit 1
seq -f '%.0f:value' 200 | mortarmq produce "$long" --key-sep : 2>/dev/null || exit 1
becomes "$(cell groups "'slow'" Lag) === '200'" "the lag is not the total of the partitions"
is "document.querySelector('#groups tbody th').innerText === 'slow'" || fail "the largest backlog is not first"
is "document.activeElement.ariaExpanded === 'true'" || fail "a row that moved lost the focus"
for width in 380 1000 1400; do
    call Emulation.setDeviceMetricsOverride "{\"width\":$width,\"height\":800,\"deviceScaleFactor\":1,\"mobile\":false}"
    is "[document.documentElement, ...document.querySelectorAll('.word, .name')].every((one) => one.scrollWidth <= one.clientWidth)" ||
        fail "a long name overflows at $width px"
done

# growth EXPRESSION ACKNOWLEDGED: of a group with that lag in round i, which acknowledges so many messages a round
growth() { echo "growthOf(Array.from({length: TREND_POINTS}, (_, i) => ({lag: $1, acknowledged: i * $2})))"; }
is "$(growth 'i * 100' 100) > 0 && $(growth 'i * 2' 0) > 0 && $(growth 'i * 50 + i % 2 * 500' 100) > 0" || fail "a growing backlog is not noticed"
for lag in 5000 '5000 - i * 100' 'i < 3 ? 0 : 5000' 'i < 8 ? 0 : 5000' 'i % 4 * 1000' '200 + i * 5'; do
    is "$(growth "$lag" 1000) === 0" || fail "a lag of $lag passes for growing"
done
# The warning comes while publishing outruns the group, and goes when the group has caught up. The rounds are not waited for.
for _ in {1..40}; do
    seq 20 | mortarmq produce "$long" 2>/dev/null
    call Runtime.evaluate '{"expression":"round()","awaitPromise":true}'
    ! is "document.title.includes('falling behind')" || break
done
says "Group slow is falling behind"
mortarmq consume "$long" --group slow --timeout 2 >/dev/null
says "All is well"

# It goes on without the node that it came from.
cluster kill "$own" >/dev/null
says "Node $own is down; writes continue"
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
says "1 partition is temporarily closed"
is "!document.body.innerText.includes('corrupt')" || fail "what is only closed passes for corrupt"
ln -s "$work/log" "$work/link" && mv -T "$work/link" "$log" # at once: without a folder it would pass for empty
says "All is well"
exit $status
