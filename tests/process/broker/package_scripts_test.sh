#!/bin/bash
# The package's scripts start and stop the service through deb-systemd-invoke, which obeys policy-rc.d, and a service that
# does not start does not fail the installation. Every program that they call is a stand-in.
set -euo pipefail
scripts=$(realpath "$(dirname "$0")/../../../tools/package")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

stand_in() {
    printf '#!/bin/sh\n%s\n' "$2" >"$work/$1"
    chmod +x "$work/$1"
}
stand_in adduser true
stand_in install true
for program in systemctl deb-systemd-helper deb-systemd-invoke; do stand_in "$program" "echo $program \"\$1\"; exit 1"; done

# expect CALLS SCRIPT ARGUMENT...
expect() {
    local calls
    sed "s|/run/systemd/system|$work|; s|/var/lib/mortarmq|$work/absent|" "$scripts/$2" >"$work/script"
    calls=$(PATH=$work /bin/sh "$work/script" "${@:3}" | paste -sd,)
    [ "$calls" = "$1" ] || { echo "${*:2} called: $calls" >&2; exit 1; }
}
expect "deb-systemd-helper enable,systemctl daemon-reload,deb-systemd-invoke start" postinst configure
expect "deb-systemd-helper update-state,systemctl daemon-reload,deb-systemd-invoke restart" postinst configure 0.1.0
expect "deb-systemd-invoke stop" prerm remove
expect "systemctl daemon-reload" postrm remove
