#!/bin/bash
# mqtt_rules: a real bridge when things are not as they should be: no cluster yet, a message too large, a topic deleted, a wrong token.
set -uo pipefail
. "$(dirname "$(realpath "$0")")/../lib/common.sh"

usage() { echo "usage: mqtt_rules_test.sh BIN_FOLDER"; }
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
make_broker_work_dir
. "$repo_root/tests/process/lib/mosquitto.sh"
at_exit 'kill $(jobs -p) 2>/dev/null; stop_mosquitto'
fail_exits=yes
failure_details() { tail -n 5 "$work/bridge.log"; }
soon() { wait_until 40 "$@" >/dev/null 2>&1 || fail "$*"; }

write_mosquitto_config 'allow_anonymous true' 'log_type all' 'max_packet_size 10000'
start_mosquitto || exit 3
write_config
health=127.0.0.1:$(free_port)
cat >"$work/bridge.json" <<TXT
{"mqtt": {"addresses": ["127.0.0.1:$mqtt_port"], "client_id": "bridge", "packet_bytes_max": 10000},
 "mortarmq": {"addresses": ["$addr"]},
 "in": [{"filter": "in", "topic": "in"}],
 "out": [{"topic": "out", "group": "a", "mqtt_topic": "to/out"}, {"topic": "in.dlq", "group": "b", "mqtt_topic": "to/dead"}],
 "listen_admin": "$health"}
TXT
mosquitto_sub -p "$mqtt_port" -i device -t 'to/#' -v >"$work/heard" &
"$bin/mqtt-bridge" --config "$work/bridge.json" 2>"$work/bridge.log" &
bridge=$!
for client in device bridge; do soon grep "SUBACK to $client" "$work/mosquitto.log"; done

# Published before there is a cluster: QoS 1 waits, and 1,024 of QoS 0. A dead letter goes out.
mosquitto_pub -p "$mqtt_port" -q 1 -t in -m early
seq 1029 | "$bin/mqtt_pub" -p "$mqtt_port" -q 0 -t in -l
soon sh -c "curl -s $health/metrics | grep -x 'mqtt_bridge_in_dropped_total 5'"
start_broker || exit 3
for topic in in out; do mq topics create $topic >/dev/null; done
[ "$(mq consume in --group check --count 1 --reject --timeout 40)" = early ] || fail "the early message"
soon grep -a '^to/dead ' "$work/heard"

printf 'k:%020000d\nk:small\n' 0 | mq produce out --key-sep : 2>/dev/null
soon grep -a 'to/out small' "$work/heard"
mq consume out.dlq --group letters --count 1 --timeout 40 | grep -ac 0000 >/dev/null || fail "what is too large is no dead letter"

# It makes the topic anew, and is healthy again without a message.
mq topics delete out --yes >/dev/null 2>&1
soon grep 'bridge_refused.*consume out' "$work/bridge.log"
soon curl -sf "$health/healthz"
mq produce out <<<again 2>/dev/null
soon grep -a 'to/out again' "$work/heard"
kill $bridge
wait $bridge || fail "SIGTERM"

(umask 077 && echo wrong >"$work/wrong")
sed -i "s|\"mortarmq\": {|&\"token_file\": \"$work/wrong\", |" "$work/bridge.json"
timeout 30 "$bin/mqtt-bridge" --config "$work/bridge.json" 2>"$work/bridge.log"
[ $? -eq 4 ] || fail "a wrong token does not end it with 4"

# For consume, too, a broker that is gone is not the end of the messages.
mq consume out --group last --timeout 5 >"$work/last" 2>/dev/null &
consumer=$!
soon grep again "$work/last"
stop_all
wait $consumer
[ $? -eq 3 ] || fail "consume --timeout without a broker"
