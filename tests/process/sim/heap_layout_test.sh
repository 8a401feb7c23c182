#!/usr/bin/env bash
# A seed's trace hash does not depend on where the allocator puts buffers.
# usage: heap_layout_test.sh SIM ADJACENT_ARRAYS_LIBRARY
set -uo pipefail
sim=$1 library=$2 status=0
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

# These runs fill a write chunk to its last byte.
trace_hash() { "$sim" replay "$seed" | awk 'NR == 1 { print $2 }'; }
for seed in "$(dirname "$0")"/../../../seeds/neighbouring-*.seed; do
    usual=$(trace_hash) || fail "$seed is not clean"
    adjacent=$(LD_PRELOAD=$library trace_hash) || fail "$seed is not clean with adjacent buffers"
    [ "$usual" = "$adjacent" ] || fail "$seed gives $usual, but $adjacent with adjacent buffers"
done
exit "$status"
