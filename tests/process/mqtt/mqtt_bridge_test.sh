#!/bin/bash
# mqtt_bridge: what Mosquitto acknowledged arrives in a cluster of three, and the other way round, though leaders are killed and
# Mosquitto is restarted meanwhile.
set -uo pipefail
. "$(dirname "$(realpath "$0")")/../lib/common.sh"

usage() {
    echo "usage: mqtt_bridge_test.sh BIN_FOLDER [MESSAGES]"
    echo "example: mqtt_bridge_test.sh build/bin 100000"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -ge 1 ] && [ $# -le 2 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
count=${2:-20000}
tools=$repo_root/tools
make_work_dir
. "$repo_root/tests/process/lib/mosquitto.sh"
port=$((31000 + RANDOM % 1500))
cluster() { "$tools/cluster" --dir "$work/cluster" --base-port "$port" --bin "$bin" "$@" >>"$work/cluster.log" 2>&1; }
addr=127.0.0.1:$port,127.0.0.1:$((port + 10)),127.0.0.1:$((port + 20))
mq() { "$bin/mortarmq" --addr "$addr" --admin "127.0.0.1:$((port + 2))" "$@"; }
at_exit 'kill $(jobs -p) 2>/dev/null; cluster down --purge; stop_mosquitto'
fail_exits=yes
failure_details() { tail -n 3 "$work/bridge.log" "$work/cluster.log" | cut -c 1-300; }
counter() { curl -s "127.0.0.1:$((port + 30))/metrics" | sed -n "s/^mqtt_bridge_$1_total //p"; }
# passes COUNTER NUMBER: it gets larger than that within a minute.
passes() {
    local end=$((SECONDS + 60))
    until [ "$(counter "$1")" -gt "$2" ]; do [ $SECONDS -lt $end ] && sleep 0.01 || return 1; done
}

write_mosquitto_config
start_mosquitto || exit 3
mosquitto_sub -p "$mqtt_port" -i bridge -c -q 1 -t former -E  # a subscription of a rule that is gone
cluster up || fail "the cluster does not start"
cat >"$work/bridge.json" <<TXT
{"mqtt": {"addresses": ["127.0.0.1:$mqtt_port"], "client_id": "bridge", "keepalive_s": 10},
 "mortarmq": {"addresses": ["$addr"]},
 "in": [{"filter": "in/#", "topic": "in"}],
 "out": [{"topic": "out", "group": "bridge", "mqtt_topic": "out/{partition}"}],
 "listen_admin": "127.0.0.1:$((port + 30))"}
TXT
"$bin/mqtt-bridge" --config "$work/bridge.json" 2>"$work/bridge.log" &
bridge=$!
"$bin/mqtt_sub" -p "$mqtt_port" -t 'out/#' -i device --keep-session >"$work/got_out" 2>"$work/sub.err" &
for i in $(seq 600); do
    grep -q 'topic=in\|mqtt_connected' "$work/bridge.log" && mq topics list 2>/dev/null | grep -q '^out' && break
    sleep 0.1
done
mosquitto_sub -p "$mqtt_port" -t nothing -W 1 >/dev/null 2>&1  # by now the bridge has subscribed

# What no rule can store goes to the fallback topic, and stops nothing behind it.
head -c 20M /dev/zero | mosquitto_pub -p "$mqtt_port" -q 1 -t in/a -s
mosquitto_pub -p "$mqtt_port" -q 1 -t former -m x
passes in_too_large 0 || fail "a message of 20 MiB is not counted"
passes in_unmatched 0 || fail "a message without a rule is not counted"
passes in_fallback_stored 1 || fail "the fallback topic does not get both"

seq "$count" | sed 's/^/in /' >"$work/in"
seq "$count" | sed 's/^/out /' >"$work/out"
# A tenth before each kill and a tenth behind it: no fault meets a bridge that has nothing to do.
feed() {
    for part in $(seq 10); do
        until [ -e "$work/go.$part" ]; do [ -d "$work" ] && sleep 0.01 || return; done
        split -n "l/$part/10" "$1"
    done
}
"$bin/mqtt_pub" -p "$mqtt_port" -t in/a -l < <(feed "$work/in") 2>"$work/pub.err" &
publishing=$!
mq produce out < <(feed "$work/out") 2>"$work/produce.err" &
producing=$!
for round in 1 2 3 4 5; do
    before=$(counter in_stored)
    touch "$work/go.$((2 * round - 1))"
    passes in_stored "$before" || fail "nothing flows in round $round"
    cluster kill leader || fail "no leader to kill in round $round"
    touch "$work/go.$((2 * round))"
    [ $((round % 2)) -eq 1 ] || { stop_mosquitto; start_mosquitto || exit 3; }
    cluster start all || fail "the killed node does not come back"
done
wait $publishing || fail "mqtt_pub: $(cat "$work/pub.err")"
wait $producing || fail "produce: $(cat "$work/produce.err")"

# same NAME: nothing is missing and nothing was altered; some may have come twice.
same() { LC_ALL=C sort -u "$work/got_$1" | cmp -s - <(LC_ALL=C sort "$work/$1"); }
mq consume in --group check --timeout 10 >"$work/got_in" 2>"$work/consume.err"
same in || fail "in: $(sort -u "$work/got_in" | wc -l) of $count arrived"
for i in $(seq 600); do
    same out && break
    sleep 0.1
done
same out || fail "out: $(sort -u "$work/got_out" | wc -l) of $count arrived"
curl -sf "127.0.0.1:$((port + 30))/healthz" | grep -q healthy || fail "the bridge is not healthy in the end"
stored=$(counter in_stored)
[ "${stored:-0}" -ge "$count" ] || fail "the bridge counts ${stored:-nothing} stored of $count"
kill "$bridge"
wait "$bridge" || fail "the bridge ends with $?"
echo "in: $count sent, $(wc -l <"$work/got_in") arrived; out: $count sent, $(wc -l <"$work/got_out") arrived; none missing"
