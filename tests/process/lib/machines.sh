# machines: computers for the Debian package, as namespaces of this one: each has its own network, name, /etc, /usr, /var, /root and
# processes' journal. Sourced, not run; the caller is root in mount, pid and network namespaces of its own, so nothing outlives it.
#   package   the .deb file       work   an empty folder
# Their systemctl, journalctl and scp do what the pages of docs/ ask of the real ones.

declare -A machine_pid
machine_count=0

make_machines() {
    mount -t tmpfs tmpfs /run
    ip link add br0 type bridge && ip link set br0 up || return
    mkdir -p "$work/programs"
    cat >"$work/programs/systemctl" <<'SH'
#!/bin/bash
# The service of tools/package/mortarmqd.service.
some_thread() { grep -qsE "$1" "/proc/$(cat /run/mortarmqd.pid 2>/dev/null)"/task/*/status; }
# A process holds its ports until its last thread has ended.
running() { some_thread '^State:.[^ZX]'; }
was_killed() { some_thread '^ShdPnd:.*[13579bdf]..$'; }
stop() {
    ! running || kill "$(cat /run/mortarmqd.pid)"
    while running; do sleep 0.02; done
}
start() {
    while running && was_killed; do sleep 0.02; done
    ! running || return 0
    install -d -m 0750 -o mortarmq -g mortarmq /var/lib/mortarmq
    local before=$(grep -c ' ready ' /run/journal)
    cd /
    # No function or list around it: $! must be the broker.
    setsid setpriv --reuid=mortarmq --regid=mortarmq --clear-groups --no-new-privs \
        mortarmqd --config /etc/mortarmq/broker.json >>/run/journal 2>&1 </dev/null &
    echo $! >/run/mortarmqd.pid
    until [ "$(grep -c ' ready ' /run/journal)" -gt "$before" ]; do
        kill -0 $! 2>/dev/null || { echo "mortarmqd does not start" >&2; tail -n 3 /run/journal >&2; return 1; }
        sleep 0.02
    done
}
touch /run/journal
case "$*" in
    daemon-reload) ;;
    "start mortarmqd.service" | "start mortarmqd") start ;;
    "reload mortarmqd")
        before=$(grep -c ' reload' /run/journal)
        kill -HUP "$(cat /run/mortarmqd.pid)" || exit 1
        while running && [ "$(grep -c ' reload' /run/journal)" -eq "$before" ]; do sleep 0.02; done ;;
    "stop mortarmqd") stop ;;
    "restart mortarmqd") stop; start ;;
    *) echo "systemctl: nobody thought of: $*" >&2; exit 1 ;;
esac
SH
    cat >"$work/programs/journalctl" <<'SH'
#!/bin/bash
exec cat /run/journal
SH
    cat >"$work/programs/scp" <<'SH'
#!/bin/bash
# scp -rp [HOST:]PATH... [HOST:]FOLDER
set -eo pipefail
[ $# -ge 3 ] && [ "$1" = -rp ] || { echo "scp: nobody thought of: $*" >&2; exit 1; }
# at [HOST:]PATH COMMAND...: runs it where that path is. A remote path is relative to root's home.
at() {
    if [[ $1 == *:* ]]; then nsenter -t "$(sed -n "s/.* ${1%%:*} # //p" /etc/hosts)" -m env -C /root "${@:2}"; else "${@:2}"; fi
}
to=${!#}
folder=${to#*:}
for from in "${@:2:$#-2}"; do
    at "$from" tar -C "$(dirname "${from#*:}")" -c "$(basename "${from#*:}")" | at "$to" tar -C "${folder:-.}" --no-same-owner -px
done
SH
    cp "$work/programs/systemctl" "$work/programs/deb-systemd-invoke"
    echo '#!/bin/sh' >"$work/programs/deb-systemd-helper"
    chmod a+rx "$work/programs"/*
    touch "$work/hosts"
    # The package's scripts must find these programs. Triggers would only rebuild the index of manual pages.
    printf '%s\n' 'DPkg::Path "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";' 'DPkg::Options:: "--no-triggers";' \
        'DPkg::TriggersPending "false";' 'Dpkg::Use-Pty "false";' >"$work/apt.conf"
}

# machine_up NAME: a new one, with the package file in /root. One of that name that was there before had another address.
machine_up() {
    local name=$1 folder=$work/$1 pid hosts
    machine_count=$((machine_count + 1))
    unshare -mnu sleep infinity &
    pid=$!
    disown
    until [ "$(cat "/proc/$pid/comm")" = sleep ]; do sleep 0.01; done
    machine_pid[$name]=$pid
    # All have this one file, so it is written in place.
    hosts=$(grep -v " $name # " "$work/hosts")
    printf '%s\n10.77.0.%s %s # %s\n' "$hosts" $machine_count "$name" "$pid" >"$work/hosts"
    ip link add "v$machine_count" type veth peer name eth0 netns "$pid" && ip link set "v$machine_count" master br0 up || return
    mkdir -p "$folder"
    on "$name" "
        hostname $name
        ip link set lo up; ip addr add 10.77.0.$machine_count/24 dev eth0; ip link set eth0 up
        mount -t tmpfs tmpfs '$folder'
        mkdir '$folder'/{root,var}
        cp '$package' '$folder/root'
        mount -t tmpfs -o size=400m tmpfs '$folder/var'
        mkdir -p '$folder'/var/{backups,lib/dpkg,lib/apt/lists/partial,cache/apt/archives/partial,log/apt}
        overlay() {
            mkdir -p '$folder'/{upper,scratch}\$1
            mount -t overlay overlay -o lowerdir=\$1,upperdir='$folder'/upper\$1,workdir='$folder'/scratch\$1 \$2
        }
        overlay /etc /etc
        overlay /usr /usr
        overlay /var/lib/dpkg '$folder/var/lib/dpkg'
        cp '$work/apt.conf' /etc/apt/apt.conf.d/99machine
        mount --bind '$work/hosts' /etc/hosts
        mount --bind '$work/programs' /usr/local/bin
        mount -t tmpfs tmpfs /run
        mkdir -p /run/systemd/system
        mount --bind '$folder/root' /root
        mount --rbind '$folder/var' /var"
}
install_package() { on "$1" 'apt-get install ./mortarmq_*.deb'; }
# It is gone, with its disk.
machine_down() {
    on "$1" 'kill -9 "$(cat /run/mortarmqd.pid)"'
    kill -9 "${machine_pid[$1]}"
}

# on NAME SCRIPT: as root there, in its home; ends at the first command that fails.
on() {
    nsenter -t "${machine_pid[$1]}" -m -n -u env HOME=/root PATH="/usr/local/bin:$PATH" bash -eu -c "cd; $2"
}
