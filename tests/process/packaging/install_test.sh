#!/bin/bash
# install: `cmake --install` puts programs, manual pages and completions in place; the pages are sound and name every option.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() { echo "usage: install_test.sh BUILD_FOLDER"; }
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
make_work_dir
status=0
cmake --install "$1" --prefix "$work" --component programs >"$work/log" 2>&1 || { cat "$work/log"; exit 1; }

programs=$(ls "$work/bin")
for program in mortarmqd mortarmq mortarmq-hash-token mortarmq-dump mortarmq-bench mortarmq-migrate mqtt_pub mqtt_sub mqtt-bridge sim; do
    grep -qx "$program" <<<"$programs" || fail "$program is not installed"
done
for program in $programs; do
    page=man1/$program.1
    [ "$program" != mortarmqd ] || page=man8/$program.8
    file=$work/share/man/$page
    [ -s "$file" ] || { fail "there is no $page"; continue; }
    complaints=$(groff -man -ww -z "$file" 2>&1)
    [ -z "$complaints" ] || fail "$page: $complaints"
    groff -man -Tascii -P-bcou -rLL=200n "$file" >"$work/text"
    for part in NAME SYNOPSIS OPTIONS EXAMPLES "EXIT STATUS" "SEE ALSO"; do
        grep -q "^$part\$" "$work/text" || [ "$part" = OPTIONS ] || fail "$page has no $part"
    done
    for option in $("$work/bin/$program" --help | grep -oE '^  (-.,)?--[a-z-]+' | sed 's/^ *\(-.,\)\?//'); do
        grep -qE -- "^ +(-.,)?$option\b" "$work/text" || fail "$page does not explain $option"
    done
done
grep -q "mortarmq groups describe \[OPTIONS\] GROUP" <(groff -man -Tascii -P-bcou "$work/share/man/man1/mortarmq.1") ||
    fail "the page of mortarmq does not explain its commands"

(cd "$work" && bin/sim --nodes 1 --nemesis none --handler 'while read -r _; do echo ack; done' --html run.html >log 2>&1) ||
    fail "the installed sim does not run a handler: $(cat "$work/log")"
[ -s "$work/run.html" ] || fail "the installed sim writes no page"

shell_file() {
    cmp -s "$work/share/$2" <("$work/bin/mortarmq" completion "$1") || fail "$2 is not what \`mortarmq completion $1\` prints"
}
shell_file bash bash-completion/completions/mortarmq
shell_file zsh zsh/site-functions/_mortarmq
shell_file fish fish/vendor_completions.d/mortarmq.fish
exit $status
