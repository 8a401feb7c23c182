#!/usr/bin/env bash
# A seed's trace hash does not depend on where the allocator puts buffers.
# usage: heap_layout_test.sh SIM ADJACENT_ARRAYS_LIBRARY
set -uo pipefail
sim=$1 library=$2 status=0
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

# Bursts of small messages to one log often fill a write chunk to its last byte.
workload=(--nemesis none --verbose)
for pin in acceptance=0 availability=0 client_outage_s=0 drill=0 kafka=0 kafka_model=0 narrow_message_bytes=0 saturation=0 \
    burst=64 churn=0 duration_s=4 groups=0 long_ids=0 partitions=1 pubs_per_s=200 topics=1 value_bytes_max=60; do
    workload+=(--set "$pin")
done
trace_hash() { awk '$1 == "seed" { print $NF }' <<<"$1"; }

compared=0
for seed in $(seq 300); do
    usual=$("$sim" --seed "$seed" "${workload[@]}") || fail "seed $seed is not clean"
    grep -q "log: a batch continues after a full write chunk" <<<"$usual" || continue
    adjacent=$(LD_PRELOAD=$library "$sim" --seed "$seed" "${workload[@]}") || fail "seed $seed is not clean with adjacent buffers"
    [ -n "$(trace_hash "$usual")" ] || fail "seed $seed prints no trace hash"
    [ "$(trace_hash "$usual")" = "$(trace_hash "$adjacent")" ] || fail "seed $seed has another trace hash with adjacent buffers"
    ((++compared == 2)) && exit "$status"
done
fail "only $compared of 300 seeds filled a write chunk"
exit "$status"
