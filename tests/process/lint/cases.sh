#!/bin/bash
# cases: tests/cases.md explains every id like TIM-10 that the sources name, and every row of it has a test or says why not.
set -uo pipefail

usage() {
    echo "usage: cases.sh SOURCE_ROOT"
    echo "Compares tests/cases.md with the ids in the sources; exit 1 when one is missing on either side."
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
cd "$1" || exit 2

id='\b(CLK|COR|CRD|DED|DLQ|DSK|DUP|DUR|MEM|MQT|NET|OPS|REB|SIZ|SPL|TIM)-[0-9]{2}\b'
folders=(core io-real io-sim nemesis sim tests tools)
status=0
fail() {
    echo "tests/cases.md: $1"
    status=1
}
rows=$(grep -oE "^\| $id" tests/cases.md | cut -c3- | LC_ALL=C sort)
[ -n "$rows" ] || fail "no table"
while read -r twice; do
    [ -z "$twice" ] || fail "$twice stands there twice"
done < <(uniq -d <<<"$rows")
named=$(grep -rhoE --include='*.cc' --include='*.h' --include='*.sh' "$id" "${folders[@]}" | LC_ALL=C sort -u)
while read -r missing; do
    [ -z "$missing" ] || fail "$missing is not explained, and a source names it"
done < <(LC_ALL=C comm -13 <(uniq <<<"$rows") - <<<"$named")
covered=$(grep -rhoE --include='*.cc' --include='*.h' --include='*.sh' "covers $id(, $id)*" "${folders[@]}" |
    grep -oE "$id" | LC_ALL=C sort -u)
while read -r bare; do
    [ -z "$bare" ] || grep -qE "^\| $bare .*no test: " tests/cases.md || fail "$bare: no test covers it, and no word says why"
done < <(LC_ALL=C comm -23 <(uniq <<<"$rows") - <<<"$covered")
exit $status
