#!/usr/bin/env bash
# A seed's trace hash does not depend on where the allocator puts buffers.
# usage: heap_layout_test.sh SIM ADJACENT_ARRAYS_LIBRARY
set -uo pipefail
sim=$1 library=$2 status=0
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

# The run of seeds/neighbouring-write-buffers.seed, which fills a write chunk to its last byte.
trace_hash() { "$sim" --seed 2026122808560 --set scenario_version=2 | grep -o 'trace [0-9a-f]*'; }
usual=$(trace_hash) || fail "the run is not clean"
adjacent=$(LD_PRELOAD=$library trace_hash) || fail "the run with adjacent buffers is not clean"
[ "$usual" = "$adjacent" ] || fail "$usual, but $adjacent with adjacent buffers"
exit "$status"
