#!/bin/bash
# tools_layout: each development script has its link in tools/, and tools/clients leads to the client packages.
set -uo pipefail

[ $# -eq 1 ] || { echo "usage: tools_layout.sh SOURCE_ROOT" >&2; exit 2; }
cd "$1/tools" || exit 2

status=0
# expect_link LINK TARGET
expect_link() {
    [ -L "$1" ] && [ "$1" -ef "$2" ] && return
    echo "tools/$1 is not a link to tools/$2"
    status=1
}
for script in dev/*; do
    [ -d "$script" ] || expect_link "${script#dev/}" "$script"
done
for client in cpp js python; do
    expect_link "clients/$client" "$client"
done
exit $status
