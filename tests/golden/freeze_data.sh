#!/bin/bash
# freeze_data: the data folders of a released version, kept for ever: later versions must read them (contract 8, F1 and F2).
# Each holds what a broker writes in use: topics, deleted ones, closed segments, a metadata snapshot, a group with settled,
# unsettled and dead messages. process.upgrade_from_VERSION starts today's broker on them.
set -uo pipefail

usage() {
    cat <<'TXT'
usage: freeze_data.sh BIN_FOLDER [OUT_FOLDER]
Writes OUT_FOLDER/VERSION/one.tar.gz and three.tar.gz (one node, stopped; three nodes, killed) with what they were told.
Once for each release, with its own programs; what is there is never written again.
example: tests/golden/freeze_data.sh build/bin
TXT
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -ge 1 ] && [ $# -le 2 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
out=${2:-$here/data}/$("$bin/mortarmqd" --version | awk '{ print $NF }') || exit 3
[ ! -e "$out" ] || { echo "freeze_data: $out exists: a released version's data does not change" >&2; exit 2; }
. "$here/../../tools/round.sh"
root=$(mktemp -d)
trap 'stop_all; rm -rf "$root"' EXIT
fail() {
    echo "freeze_data: $1" >&2
    exit 3
}

# Small bounds, so that little data has all kinds of files.
set_bounds() { sed -i 's/"data_dir"/"segment_max_bytes": 1048576, "metadata_snapshot_records": 64, "data_dir"/' "$@"; }

# Leaves in $work/told what must be found again, each line `key:value`.
use_it() {
    local i told=$work/told big
    mkdir "$told"
    mq topics create orders --partitions 2 >/dev/null || fail "topics create"
    mq topics create events --partitions 1 >/dev/null || fail "topics create"
    for i in $(seq 1 35); do
        mq topics create "passing.$i" --partitions 1 >/dev/null && mq topics delete "passing.$i" --yes >/dev/null 2>&1 ||
            fail "a topic that passes"
    done
    seq 1 60 | sed 's/.*/key&:order &/' >"$told/orders"
    big=$(head -c 100000 /dev/zero | tr '\0' x)
    seq 1 25 | sed "s/.*/key&:event & $big/" >"$told/events"
    for i in orders events; do mq produce $i --key-sep : "$told/$i" 2>/dev/null || fail "produce $i"; done
    local consume="consume orders --group billing --format %k:%v\n"
    # shellcheck disable=SC2086
    mq $consume --count 20 >"$told/acknowledged" && mq $consume --count 3 --reject >"$told/rejected" &&
        mq $consume --count 5 --no-ack >"$told/unsettled" || fail "consume"
}

# pack NAME FOLDER...: of $work. Keys and locks are no data.
pack() {
    local name=$1
    shift
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 --exclude=auth --exclude=LOCK --exclude=reserve -c told "$@" |
        gzip -9n >"$root/$name.tar.gz" || fail "tar"
}

work=$root/one nodes=1
mkdir "$work"
write_config
set_bounds "$work/broker.json"
start_broker || exit 3
use_it
kill -TERM "$broker_pid"
while kill -0 "$broker_pid" 2>/dev/null; do sleep 0.05; done
pack one data

work=$root/three nodes=3
mkdir "$work"
up_cluster && cluster stop all >/dev/null || exit 3
set_bounds "$work"/cluster/node?/broker.json
cluster start all >/dev/null || exit 3
use_it
cluster kill all >/dev/null
for i in 1 2 3; do mv "$work/cluster/node$i/data" "$work/node$i"; done
pack three node1 node2 node3

mkdir -p "$out" && mv "$root"/*.tar.gz "$out" || fail "cannot write $out"
ls -l "$out"
