#!/bin/bash
# mqtt_core_is_small: the MQTT client core, compiled alone as for a small device, needs nothing but functions that copy and
# compare memory, and its code and one client fit into 16 KiB.
set -euo pipefail
. "$(dirname "$(realpath "$0")")/../lib/common.sh"

usage() {
    echo "usage: mqtt_core_is_small.sh SOURCE_TREE COMPILER"
    echo "example: mqtt_core_is_small.sh . g++"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 2 ] || { usage >&2; exit 2; }
cd "$1"
bytes_max=16384
allowed='mem(cpy|move|set|cmp)|_GLOBAL_OFFSET_TABLE_'  # the linker makes the table

make_work_dir
compile() { "$compiler" -std=c++23 -Os -I. -c -x c++ "$1" -o "$work/$2.o"; }
compiler=$2
compile core/mqtt/packet.cc packet
compile core/mqtt/client.cc client
printf '#include "core/mqtt/client.h"\nMqttClient client;\n' | compile - object
ld -r "$work/packet.o" "$work/client.o" -o "$work/core.o"

# text, data and bss
bytes_of() { size "$work/$1.o" | awk 'NR == 2 { print $4 }'; }
code=$(bytes_of core)
client=$(bytes_of object)
echo "code $code bytes, a client $client bytes: $((code + client)) of $bytes_max"
needed=$(nm -u "$work/core.o" | awk '{ print $NF }')
bad=$(grep -vxE "$allowed" <<<"$needed" || true)
[ -z "$bad" ] || { printf 'the MQTT core may not need:\n%s\n' "$bad"; exit 1; }
[ $((code + client)) -le $bytes_max ] || { echo "that is too much"; exit 1; }
