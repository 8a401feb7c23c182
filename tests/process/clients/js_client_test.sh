#!/bin/bash
# js_client: browsers at a cluster of three: the client library, the page that the broker serves, the example in
# docs/websocket.md; the leader is killed while a page publishes, and all that was acknowledged arrives.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: js_client_test.sh SOURCE_FOLDER BIN_FOLDER [PICTURE_FOLDER]"
    echo "example: js_client_test.sh . build/bin"
    echo "With PICTURE_FOLDER it leaves there what the page looked like."
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 2 ] || [ $# -eq 3 ] || { usage >&2; exit 2; }
root=$(realpath "$1")
export MORTAR_BIN
MORTAR_BIN=$(realpath "$2")
pictures=${3:+$(realpath "$3")}
command -v chromium >/dev/null || { echo "chromium is missing: run tools/deps --test" >&2; exit 1; }
make_work_dir
browser=
cluster() { "$root/tools/cluster" --dir "$work/cluster" "$@"; }
at_exit '[ -z "$browser" ] || kill "$browser" 2>/dev/null; cluster down >/dev/null 2>&1'
status=0
die() {
    echo "FAILED: $1"
    exit 1
}

for try in 1 2 3 4 5; do
    base=$((26000 + (BASHPID * 31 + try * 97) % 300 * 20))
    cluster --base-port $base up >"$work/up" 2>&1 && break
    [ "$try" -lt 5 ] || { cat "$work/up"; die "no cluster comes up"; }
done
addresses="\"ws://127.0.0.1:$((base + 3))\", \"ws://127.0.0.1:$((base + 13))\", \"ws://127.0.0.1:$((base + 23))\""
page=$(grep -o 'http://.*' "$work/up") || die "tools/cluster names no page"

# --- a browser, told what to do over a pipe: one JSON object a command, a zero byte behind it
mkfifo "$work/to" "$work/from"
flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update
    --disable-sync --user-data-dir="$work/browser" --window-size=1280,760 --remote-debugging-pipe)
[ "$(id -u)" -ne 0 ] || flags+=(--no-sandbox)
chromium "${flags[@]}" about:blank 3<"$work/to" 4>"$work/from" 2>"$work/log" &
browser=$!
exec 8>"$work/to" 9<"$work/from"
command_id=0
session=
# tell METHOD PARAMETERS: the answer is in reply; scripts that fail on the way are in exceptions
tell() {
    command_id=$((command_id + 1))
    printf '{"id":%d,%s"method":"%s","params":%s}\0' $command_id "${session:+\"sessionId\":\"$session\",}" "$1" "$2" >&8
    while IFS= read -r -d '' -t 120 reply <&9; do
        [[ $reply != *'"method":"Runtime.exceptionThrown"'* ]] || echo "$reply" >>"$work/exceptions"
        [[ $reply != "{\"id\":$command_id,"* ]] || return 0
    done
    die "the browser does not answer $1"
}
field() { sed -E "s/.*\"$1\":\"([^\"]*)\".*/\1/" <<<"$reply"; }
# run SCRIPT: waits for what its value promises; the value, a text, is in value
run() {
    local script=${1//\\/\\\\}
    script=${script//\"/\\\"}
    tell Runtime.evaluate "{\"awaitPromise\":true,\"returnByValue\":true,\"expression\":\"${script//$'\n'/\\n}\"}"
    value=$(sed -nE 's/.*"type":"string","value":"(([^"\\]|\\.)*)".*/\1/p' <<<"$reply")
    [[ $reply != *exceptionDetails* ]] || value="threw $(sed -nE 's/.*"description":"(([^"\\]|\\.)*)".*/\1/p' <<<"$reply")"
}
# wait_for CONDITION WHAT: until the page says so
wait_for() {
    for _ in $(seq 300); do
        run "String($1)"
        [ "$value" != true ] || return 0
        sleep 0.1
    done
    fail "$2"
}
picture() {
    [ -n "$pictures" ] || return 0
    tell Page.captureScreenshot '{"format":"png"}'
    field data | base64 -d >"$pictures/$1.png"
}
open_tab() {
    session=
    tell Target.createTarget "{\"url\":\"$1\"}"
    tab=$(field targetId)
    tell Target.attachToTarget "{\"targetId\":\"$tab\",\"flatten\":true}"
    session=$(field sessionId)
    tell Runtime.enable '{}'
}
open_tab about:blank

# A busy machine may be without a leader for a moment.
kill_leader() {
    for _ in $(seq 100); do
        cluster kill leader >"$work/killed" 2>&1 && return
        sleep 0.2
    done
    die "no leader to kill: $(cat "$work/killed")"
}

# --- a page from anywhere may not connect
run "new Promise((resolve) => {
  const socket = new WebSocket('ws://127.0.0.1:$((base + 3))');
  socket.onopen = () => resolve('open'); socket.onerror = () => resolve('refused'); })"
[ "$value" = refused ] || fail "a page of no origin: $value"

# --- the page: what is written is text, arrives, and is told with its time
tell Page.navigate "{\"url\":\"$page\"}"
wait_for "document.getElementById('state')?.dataset.is === 'up'" "the page does not connect"
write() { run "document.getElementById('text').value = '$1'; document.getElementById('publish').click(); ''"; }
write '<img src=x onerror=alert(1)>'
wait_for "document.querySelector('#feed li .arrived')?.textContent.startsWith('arrived ')" "the message does not arrive"
run "document.querySelector('#feed li .text').textContent"
[ "$value" = '<img src=x onerror=alert(1)>' ] || fail "the page shows '$value'"
picture first

# --- the leader dies while the page publishes
run "document.querySelector('#stream input').click(); ''"
count() { echo "Number(document.getElementById('$1').textContent.replace(',', ''))"; }
wait_for "$(count arrived) > 30" "the stream does not flow"
run "window.leader = document.getElementById('state').textContent"
kill_leader
[ -z "$pictures" ] || wait_for "$(count waiting) > 5" "nothing waits for a new leader"
picture killed
wait_for "document.getElementById('state').dataset.is === 'up' && document.getElementById('state').textContent !== leader" \
    "the page finds no other leader"
run "String($(count stored))"
wait_for "$(count stored) > $value + 50" "nothing is stored after the leader died"
run "document.querySelector('#stream input').click(); ''"
wait_for "$(count waiting) === 0 && $(count stored) === $(count arrived)" "not all that was stored arrived"
picture after
tell Emulation.setDeviceMetricsOverride '{"width":390,"height":844,"deviceScaleFactor":2,"mobile":true}'
run "String(document.documentElement.scrollWidth)"
[ "$value" = 390 ] || fail "on a phone the page is $value wide"
picture phone
cluster start all >"$work/started" || fail "the dead node does not come back"

# --- a group for each tab: not for the settings that it had, nor for tabs that are closed
page_groups_are() {
    for _ in $(seq 300); do
        groups=$("$MORTAR_BIN/mortarmq" --admin "127.0.0.1:$((base + 2))" groups list | awk '/^page-/ { print $2, $4 }')
        [ "$groups" != "$1" ] || return 0
        sleep 0.1
    done
    fail "groups of the page: '$groups' instead of '$1'"
}
run "document.forms.settings.topic.value = 'other'; document.forms.settings.requestSubmit(); ''"
page_groups_are "other stable"
session=
tell Target.closeTarget "{\"targetId\":\"$tab\"}"
page_groups_are "other empty"
open_tab "$page"
page_groups_are "demo stable"

# --- the library; another leader dies while it publishes as fast as it can
library="import('/mortarmq.js')"
run "$library.then((library) => ($(cat "$root/tests/process/clients/js_client_test.js"))(library, [$addresses]))"
[ "$value" = ok ] || fail "in the browser: $value"
run "$library.then(async ({ connect }) => {
  const client = await connect({ addresses: [$addresses] });
  await client.createTopic('kill', 4);
  const got = new Set(), acked = new Set();
  client.consume('kill', 'all', { handler: (message) => { got.add(message.text); } });
  window.round = { acked, got, goesOn: true, failed: [] };
  const publish = async (name) => {
    for (let i = 0; round.goesOn; ++i) {
      const text = name + '-' + i;
      await client.publish('kill', text, { key: name }).then(() => acked.add(text), (error) => round.failed.push(error.name));
    }
  };
  round.done = Promise.all(Array.from({ length: 64 }, (_, i) => publish('p' + i)));
  return 'started'; })"
[ "$value" = started ] || fail "publishing: $value"
wait_for "round.acked.size > 500" "nothing is acknowledged"
kill_leader
run "round.atKill = round.acked.size; ''"
wait_for "round.acked.size > round.atKill + 1000" "nothing is acknowledged after the leader died"
run "round.goesOn = false; round.done.then(() => '')"
wait_for "[...round.acked].every((text) => round.got.has(text))" "an acknowledged message did not arrive"
run "round.acked.size + ' acknowledged, ' + round.got.size + ' arrived, failed: ' + round.failed.length"
echo "$value"
[[ $value == *"failed: 0" ]] || fail "a message failed: $value"
cluster start all >"$work/started" || fail "the dead node does not come back"

# --- the example of the docs, as it stands there but for the port
example=$(awk '/^```js$/ { open = 1; next } /^```/ { open = 0 } open' "$root/docs/websocket.md" | sed "s/:7191/:$((base + 3))/; s/:7201/:$((base + 13))/; s/:7211/:$((base + 23))/")
[ -n "$example" ] || fail "docs/websocket.md has no example"
tell Page.setBypassCSP '{"enabled":true}'
tell Page.navigate "{\"url\":\"http://127.0.0.1:$((base + 13))/mortarmq.js\"}"
wait_for "document.readyState === 'complete' && location.port === '$((base + 13))'" "the broker does not serve the library"
run "window.said = []; console.log = (...words) => said.push(words.join(' '));
  addEventListener('error', (event) => said.push(event.message)); addEventListener('unhandledrejection', (event) => said.push(event.reason));
  const script = document.createElement('script'); script.type = 'module'; script.textContent = $(printf '`%s`' "${example//\`/\\\`}" | sed 's/\${/\\${/g');
  document.body.append(script); ''"
wait_for "said.includes('customer-7: two apples')" "the example of the docs"
run "said.join('; ')"
echo "the example says: $value"

[ ! -s "$work/exceptions" ] || fail "a script failed: $(head -c 1000 "$work/exceptions")"

# --- Node: with the package ws as the docs show it, and with its own WebSocket
cat >"$work/run.mjs" <<JS
import { createRequire } from "module";
import { connect } from "file://$root/tools/js/mortarmq.js";
const WebSocket = process.argv[2] === "ws" ? createRequire(import.meta.url)("ws") : undefined;
const test = $(cat "$root/tests/process/clients/js_client_test.js");
console.log(await test({ connect: (options) => connect({ WebSocket, ...options }) }, [$addresses]));
JS
said=$(NODE_PATH=/usr/share/nodejs timeout 100 node "$work/run.mjs" ws 2>&1)
[ "$said" = ok ] || fail "in Node with ws: $said"
said=$(timeout 100 node "$work/run.mjs" 2>&1)
[ "$said" = ok ] || fail "in Node: $said"

# --- the types fit the example of the docs
cp "$root/tools/js/mortarmq.d.ts" "$work/"
awk '/^```js$/ { open = 1; next } /^```/ { open = 0 } open' "$root/docs/websocket.md" >"$work/example.ts"
said=$(cd "$work" && tsc --noEmit --strict --target es2022 --module es2022 example.ts 2>&1) || fail "TypeScript: $said"
exit $status
