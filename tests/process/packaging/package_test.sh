#!/bin/bash
# package: the Debian package is built, installed in a fresh system, used as an unprivileged user, and removed again.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: package_test.sh BUILD_FOLDER"
    echo "Exit 77 (skipped) without root or debootstrap."
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
build=$(realpath "$1")
source=$repo_root
PATH=$PATH:/usr/sbin:/sbin
work=$(mktemp -d)
root=$work/root
cleanup() {
    [ -z "${broker:-}" ] || kill "$broker" 2>/dev/null
    mountpoint -q "$root/proc" && umount "$root/proc"
    rm -rf "$work"
}
trap cleanup EXIT
fail_exits=yes
failure_details() { tail -n 15 "$work/log" 2>/dev/null; }

# The unit, with the program where this build has it.
sed "s|/usr/bin/mortarmqd|$build/bin/mortarmqd|; /^Documentation/d" "$source/tools/package/mortarmqd.service" >"$work/mortarmqd.service"
systemd-analyze verify "$work/mortarmqd.service" >"$work/log" 2>&1 || fail "systemd-analyze verify"
[ ! -s "$work/log" ] || fail "systemd-analyze has remarks"

# Whoever starts it hears when it is ready, and when it stops.
python3 - "$work/notify" >"$work/told" <<'PY' &
import socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.bind(sys.argv[1])
listener.settimeout(60)
for _ in range(2):
    print(listener.recv(4096).decode(), flush=True)
PY
listening=$!
while [ ! -S "$work/notify" ]; do sleep 0.05; done
bin=$build/bin
. "$source/tools/round.sh"
write_config
NOTIFY_SOCKET=$work/notify "$bin/mortarmqd" --config "$work/broker.json" >"$work/log" 2>&1 &
broker=$!
for _ in $(seq 300); do grep -q READY=1 "$work/told" && break; sleep 0.1; done
(exec 3<>"/dev/tcp/127.0.0.1/${addr##*:}") 2>/dev/null || fail "not there when it said READY=1"
kill "$broker"
wait "$broker" || fail "the broker ends with $?"
broker=
wait "$listening" || fail "it was not told that the broker stops"
[ "$(cat "$work/told")" = "$(printf 'READY=1\nSTOPPING=1')" ] || fail "told: $(cat "$work/told")"

(cd "$work" && cpack --config "$build/CPackConfig.cmake" -B "$work") >"$work/log" 2>&1 || fail "cpack"
package=$(ls "$work"/mortarmq_*.deb) || fail "no package"
dpkg-deb --contents "$package" >"$work/log" || fail "dpkg-deb"
for program in $(sed -n 's|.* \./usr/s\?bin/||p' "$work/log"); do
    grep -Eq "/man[18]/$program\.[18](\.gz)?\$" "$work/log" || fail "the package has no manual page of $program"
done
for program in mqtt_pub mqtt_sub mqtt-bridge sim; do
    grep -q "/usr/bin/$program\$" "$work/log" || fail "the package has no $program"
done
dpkg-deb --extract "$package" "$work/files" || fail "dpkg-deb"
for program in "$work"/files/usr/bin/*; do
    [ "$(patchelf --print-rpath "$program")" = '$ORIGIN/../lib/mortarmq' ] || fail "${program##*/} looks for libraries outside the package"
done
compiler=$(dirname "$(realpath "$("${CXX:-c++}" -print-libgcc-file-name)")")
grep -rlF -e "$source/" -e "$build/" -e "${compiler%%/lib/gcc/*}/lib/gcc/" "$work/files" >"$work/log" && fail "the package names directories of this machine"
[ "$(id -u)" -eq 0 ] && command -v debootstrap >/dev/null || skip "package built; no root or debootstrap: not installed"

. /etc/os-release
debootstrap --variant=minbase "$VERSION_CODENAME" "$root" >"$work/log" 2>&1 || fail "debootstrap"
mount -t proc proc "$root/proc" || skip "package built; no right to mount: not installed"
cp "$package" "$root/tmp/mortarmq.deb"
inside() { chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"; }
inside apt-get install -y --no-install-recommends /tmp/mortarmq.deb >"$work/log" 2>&1 || fail "apt-get install"

# Ports of its own: the network is that of this machine.
write_config
sed -i "s|127.0.0.1:7188|$addr|; s|127.0.0.1:7190|$admin|; s|127.0.0.1:7189|127.0.0.1:$(free_port)|" "$root/etc/mortarmq/broker.json"
# Without the function: $! is the broker then, not a shell around it.
chroot "$root" /usr/bin/setpriv --reuid=mortarmq --regid=mortarmq --clear-groups --no-new-privs /usr/bin/mortarmqd --config /etc/mortarmq/broker.json >"$work/log" 2>&1 &
broker=$!
for _ in $(seq 300); do grep -q ' ready ' "$work/log" && break; sleep 0.1; done
mq_inside() { inside mortarmq --addr "$addr" --admin "$admin" "$@"; }
mq_inside topics create fruit >"$work/out" 2>&1 || fail "topics create: $(cat "$work/out")"
echo apple | mq_inside produce fruit 2>"$work/out" || fail "produce: $(cat "$work/out")"
[ "$(mq_inside consume fruit --group g --count 1)" = apple ] || fail "consume"
[ "$(stat -c %U "$root/var/lib/mortarmq")" != root ] || fail "the data belongs to root"
kill "$broker"
wait "$broker" || fail "the broker ends with $?"
broker=

inside sim --handler 'while read -r _; do echo ack; done' >"$work/log" 2>&1 || fail "sim --handler"

inside apt-get purge -y mortarmq >"$work/log" 2>&1 || fail "apt-get purge"
[ ! -e "$root/usr/bin/mortarmqd" ] && [ ! -e "$root/etc/mortarmq" ] || fail "purge leaves something behind"
[ -n "$(ls -A "$root/var/lib/mortarmq")" ] || fail "purge deleted messages"
echo "installed, used and removed"
