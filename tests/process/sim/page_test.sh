#!/bin/bash
# page: the picture of a run works in a browser: it draws, opens at a violation, follows a message, and asks for nothing else.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: page_test.sh SIM"
    echo "example: page_test.sh build/bin/sim"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
sim=$(realpath "$1")
command -v chromium >/dev/null || { echo "chromium is missing: run tools/deps --test" >&2; exit 1; }
make_work_dir
cd "$work" || exit 1
status=0

flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
    --disable-component-update --disable-sync --user-data-dir="$work/browser" --window-size=1366,768
    --virtual-time-budget=5000 --enable-logging=stderr)
[ "$(id -u)" -ne 0 ] || flags+=(--no-sandbox)
# open PAGE[#ADDRESS]: leaves what stands in the page after its scripts ran in dom, what its scripts complained of in errors
open() {
    timeout 100 chromium "${flags[@]}" --dump-dom "file://$work/$1" >dom 2>log
    grep CONSOLE log >errors
    [ -s errors ] && fail "$1: $(head -n 1 errors)"
    grep -q 'data-ready="yes"' dom || fail "$1 was not drawn"
    grep -q 'data-error' dom && fail "$1: $(grep -o 'data-error="[^"]*"' dom)"
}
# shows WORD: the page has it
shows() { grep -qF -- "$1" dom || fail "the page does not show '$1'"; }

"$sim" --seed 3 --set duration_s=4 --set groups=1 --set latest_groups=0 --trace run.jsonl --html run.html >out \
    || fail "the run ends with $?"
grep -Eq '(src|href|url\()=?"?(https?:)?//' run.html && fail "the page asks for something from a network"
open run.html
shows "No violation."
shows "data-events=\"$(($(wc -l <run.jsonl) - 1))\""
drawn=$(grep -o 'data-drawn="[0-9]*"' dom | tr -dc 0-9)
[ "${drawn:-0}" -ge 50 ] || fail "only ${drawn:-no} messages are drawn"

# The first message that a group has settled is followed all the way.
record=$(grep '"message":"ACK OK"' run.jsonl | head -n 1 |
    sed -E 's/.*"logs":\[\{"log":"([0-9]+\/[0-9]+)","first":([0-9]+).*/\1:\2/')
open "run.html#follow=$record"
for step in PUB APPEND sync FLUSHED commit "PUB OK" MSG ACK "ACK OK"; do
    shows "data-what=\"$step\""
done

# The same run, with a promise broken at the moment of that ACK.
at_us=$(grep '"message":"ACK OK"' run.jsonl | head -n 1 | sed -E 's/.*"sent_us":([0-9]+).*/\1/')
broken="{\"event\":\"violation\",\"at_us\":$at_us,\"what\":\"a planted promise\",\"checker\":6,\"text\":\"planted\","
broken+="\"logs\":[{\"log\":\"${record%:*}\",\"first\":${record#*:},\"last\":${record#*:}}]}"
sed "0,/^<\/script>/s||$(printf '%s' "$broken" | sed 's/[|&\\]/\\&/g')\n</script>|" run.html >broken.html
open broken.html
shows "a planted promise"
shows "One message: $record"

# A violation that names no message: the page opens on its causes, however long ago they were.
late="{\"event\":\"violation\",\"at_us\":$at_us,\"what\":\"a late check\",\"checker\":101,\"text\":\"planted\"}"
sed -e "0,/^<\/script>/s||$late\n</script>|" \
    -e '0,/"because":\[\]/s//"because":[{"at_us":1000000,"text":"an early cause"}]/' run.html >late.html
echo '<script>document.body.dataset.cause = view.from <= 1000000 && view.from + view.span >= violation.at_us</script>' >>late.html
open late.html
shows "an early cause"
shows 'data-cause="true"'

# A long name has room beside its lane.
sed 's/"producer0"/"a-producer-with-a-long-name"/g' run.html >named.html
echo '<script>layOut(); ctx.font = FONT; document.body.dataset.fits = gutter > ctx.measureText(lanes.find((lane) => lane.name.length > 20).name).width</script>' >>named.html
open named.html
shows 'data-fits="true"'

# Everything that can be pressed is pressed, as people do it.
cat >press.txt <<'TXT'
<script>
const press = (key) => dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
addEventListener("load", () => setTimeout(() => {
  Object.defineProperty(KeyboardEvent.prototype, "target", { get: () => document.body });
  for (const key of ["0", "+", "-", "ArrowLeft", "ArrowRight", "v", "Escape"]) press(key);
  for (const button of document.querySelectorAll("#tools button:not([hidden]), #repeat button")) { button.click(); button.click(); }
  for (const box of document.querySelectorAll("#nodes input")) { box.click(); box.click(); }
  const log = document.getElementById("log");
  log.value = "1/0"; log.onchange(); log.value = ""; log.onchange();
  const pub = messages.find((message) => message.message === "PUB OK");
  show(pub.sent_us - 500, 1500); draw();
  const [x1, y1, x2, y2] = ends(pub), at = { clientX: 0, clientY: 0, pointerId: 1, bubbles: true };
  const box = picture.getBoundingClientRect();
  at.clientX = box.left + (x1 + x2) / 2; at.clientY = box.top + (y1 + y2) / 2;
  picture.setPointerCapture = () => {};
  picture.dispatchEvent(new PointerEvent("pointermove", at));
  const tipText = tip.textContent;
  for (const type of ["pointerdown", "pointerup"]) picture.dispatchEvent(new PointerEvent(type, at));
  picture.dispatchEvent(new WheelEvent("wheel", { deltaY: -100, clientX: at.clientX, cancelable: true }));
  for (const li of document.querySelectorAll("#followed li")) li.click();
  document.documentElement.dataset.pressed = tipText;
  search.value = "APPEND"; search.oninput(); findNext(1); findNext(-1);
  document.documentElement.dataset.found = found.length;
}, 100));
</script>
TXT
cat run.html press.txt >pressed.html
open pressed.html
grep -q 'data-pressed="PUB OK ' dom || fail "pointing at a message does not name it"
grep -q 'id="followed"' dom || fail "a click does not follow a message"
grep -q "data-found=\"[1-9]" dom || fail "the search finds nothing"

"$sim" --seed 3 --nodes 1 --set duration_s=1 --trace - >lines || fail "--trace - ends with $?"
head -n 1 lines | grep -q '^{"event":"run","seed":3,' || fail "--trace - does not begin with the run"
grep -vq '^{.*}$' lines && fail "--trace - mixes lines with other text"
"$sim" --seed 3 --nodes 1 --set duration_s=1 --html "$work/none/x.html" >out 2>&1
code=$?
{ [ $code -eq 2 ] && grep -q "cannot write" out; } || fail "a page that cannot be written ends with $code"
exit $status
