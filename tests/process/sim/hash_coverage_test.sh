#!/bin/bash
# Each kind of scripted test changes the trace hash, so that the determinism check covers it. usage: hash_coverage_test.sh SIM
set -euo pipefail

kinds=(drill availability acceptance saturation kafka_model regression)

# hash_with KIND NUMBER: of a short run with only that test.
hash_with() {
    local kind pins=()
    for kind in "${kinds[@]}"; do
        pins+=(--set "$kind=$([ "$kind" = "$1" ] && echo "$2" || echo 0)")
    done
    # Exit code 3 means that the run was clean, but short.
    "$sim" hashes --seeds 8..8 --nemesis none --set duration_s=3 "${pins[@]}" || [ $? -eq 3 ]
}

sim=$1
without=$(hash_with none 0)
[ -n "$without" ] || { echo "there is no hash"; exit 1; }
for kind in "${kinds[@]}"; do
    first=$(hash_with "$kind" 1)
    second=$(hash_with "$kind" 2)
    if [ "$first" = "$without" ] || [ "$first" = "$second" ]; then
        echo "the trace hash does not depend on the parameter $kind"
        exit 1
    fi
done
