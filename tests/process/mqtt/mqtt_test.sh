#!/bin/bash
# mqtt: mqtt_pub and mqtt_sub with a real Mosquitto, and with its own tools, both ways.
set -uo pipefail
. "$(dirname "$(realpath "$0")")/../lib/common.sh"

usage() {
    echo "usage: mqtt_test.sh BIN_FOLDER"
    echo "example: mqtt_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
make_work_dir
. "$repo_root/tests/process/lib/mosquitto.sh"
at_exit 'stop_mosquitto; kill $(jobs -p) 2>/dev/null'
status=0
failure_details() { tail -n 3 "$work/out" "$work/err" 2>/dev/null | sed 's/^/    /'; }
pub() { timeout 30 "$bin/mqtt_pub" -p "$mqtt_port" "$@" >"$work/out" 2>"$work/err" </dev/null; }
# Starts a subscriber in the background; returns when Mosquitto knows of it.
listen() {
    local name=$1 before
    shift
    before=$(grep -c 'Sending SUBACK' "$work/mosquitto.log")
    timeout 60 "$@" >"$work/$name" 2>"$work/$name.err" &
    local i
    for i in $(seq 200); do
        [ "$(grep -c 'Sending SUBACK' "$work/mosquitto.log")" -gt "$before" ] && return 0
        sleep 0.05
    done
    fail "$name did not subscribe"
}
# holds NAME TEXT: what a subscriber printed, within ten seconds.
holds() {
    local i
    for i in $(seq 200); do
        [ "$(cat "$work/$1")" = "$2" ] && return 0
        sleep 0.05
    done
    fail "$1 got: $(head -c 300 "$work/$1")"
}

write_mosquitto_config 'allow_anonymous true' 'log_type all' 'max_inflight_messages 0'
start_mosquitto || exit 3

# Both tools with both tools, QoS 0 and 1, wildcards.
listen ours "$bin/mqtt_sub" -p "$mqtt_port" -t 'a/+/c' -t 'z' -v --count 4
listen theirs mosquitto_sub -p "$mqtt_port" -t 'a/#' -v -C 3 -q 1
pub -t a/b/c -m one -q 0 || fail "QoS 0"
pub -t a/b/c -m two -q 1 || fail "QoS 1"
pub -t a/b -m 'not for all' || fail "another topic"
mosquitto_pub -p "$mqtt_port" -t z -m three -q 1
mosquitto_pub -p "$mqtt_port" -t z -m four -q 0
holds ours "$(printf 'a/b/c one\na/b/c two\nz three\nz four')"
holds theirs "$(printf 'a/b/c one\na/b/c two\na/b not for all')"

# Retained messages, lines, files, copies.
pub -t kept -m still-here -r || fail "retain"
listen retained "$bin/mqtt_sub" -p "$mqtt_port" -t kept --count 1
holds retained still-here
listen lines "$bin/mqtt_sub" -p "$mqtt_port" -t lines --count 1003
seq 1000 | timeout 30 "$bin/mqtt_pub" -p "$mqtt_port" -t lines -l || fail "lines"
printf 'from a file' >"$work/file"
pub -t lines -f "$work/file" || fail "file"
pub -t lines -m again --count 2 || fail "copies"
holds lines "$(seq 1000; echo 'from a file'; echo again; echo again)"

# The will of a client that dies, and not of one that says goodbye.
listen wills mosquitto_sub -p "$mqtt_port" -t will -C 1
listen dying "$bin/mqtt_sub" -p "$mqtt_port" -t nothing --will-topic will --will-message 'it died' -i dying
pkill -9 -P $!
holds wills 'it died'

# The broker restarts: who subscribed is subscribed again, and what was published meanwhile is there.
listen steady "$bin/mqtt_sub" -p "$mqtt_port" -t steady --count 2 -i steady --keep-session
listen anew "$bin/mqtt_sub" -p "$mqtt_port" -t anew --count 1
pub -t steady -m before || fail "before the restart"
holds steady before
stop_mosquitto
start_mosquitto || exit 3
pub -t steady -m after || fail "after the restart"
holds steady "$(printf 'before\nafter')"
# Of a clean session the broker remembers nothing. Retained, for it may come back after the message.
pub -t anew -m resubscribed -r || fail "retained after the restart"
holds anew resubscribed

# A session that was kept: its backlog comes once and in order, also behind a message of 17 MiB.
kept() { timeout 30 "$bin/mqtt_sub" -p "$mqtt_port" -t backlog -i backlog --keep-session "$@" 2>>"$work/kept.err"; }
mosquitto_sub -p "$mqtt_port" -t backlog -i backlog -c -q 1 -E
head -c 17M /dev/zero | mosquitto_pub -p "$mqtt_port" -t backlog -q 1 -s
seq 1000 | timeout 30 "$bin/mqtt_pub" -p "$mqtt_port" -t backlog -l
kept --count 1 | cmp -s - <(head -c 17M /dev/zero; echo) || fail "the large message"
for count in 10 10 10 970; do kept --count $count; done >"$work/backlog"
holds backlog "$(seq 1000)"

# What goes wrong is told in words.
timeout 30 "$bin/mqtt_pub" -p 1 -t a -m x 2>"$work/err"
[ $? -eq 3 ] && grep -q '127.0.0.1:1' "$work/err" || fail "nobody there"
pub -t a -m x -q 2
[ $? -eq 2 ] && grep -q 'QoS 2 is not supported' "$work/err" || fail "QoS 2"
pub -t 'a/+' -m x
[ $? -eq 2 ] && grep -q 'no + and #' "$work/err" || fail "a wildcard in a topic"
pub -t "a$(printf '/%.0s' $(seq 200))" -m x || fail "the most levels that we let through"

# The input has ended and the broker is gone: a signal still ends the wait, and not as a success.
listen first mosquitto_sub -p "$mqtt_port" -t stuck -C 1
mkfifo "$work/input"
timeout -s KILL 30 "$bin/mqtt_pub" -p "$mqtt_port" -t stuck -l --connect-timeout 2 <"$work/input" 2>"$work/err" &
stuck=$!
exec 4>"$work/input"
echo one >&4
holds first one
listen lonely "$bin/mqtt_sub" -p "$mqtt_port" -t nothing --timeout 5 4>&-
lonely=$!
stop_mosquitto
echo two >&4
exec 4>&-
sleep 1  # it cannot be seen from outside when the last line is read
pkill -TERM -P $stuck
wait $stuck
[ $? -eq 3 ] || fail "SIGTERM behind the last line"
wait $lonely
[ $? -eq 3 ] || fail "--timeout without a broker passes for the end of the messages"

# User and password; TLS with an authority of our own.
(
    cd "$work" || exit 1
    openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 2 -subj '/CN=test authority'
    openssl req -newkey rsa:2048 -nodes -keyout broker.key -out broker.csr -subj '/CN=localhost'
    openssl x509 -req -in broker.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -out broker.pem \
        -extfile <(echo 'subjectAltName=DNS:localhost')
    mosquitto_passwd -b -c passwords joe secret
    chmod 644 broker.key passwords
) >"$work/openssl.log" 2>&1 || fail "openssl"
write_mosquitto_config "password_file $work/passwords" "cafile $work/ca.pem" "certfile $work/broker.pem" \
    "keyfile $work/broker.key" 'log_type all'
start_mosquitto || exit 3
echo secret >"$work/secret"
listen private "$bin/mqtt_sub" -h localhost -p "$mqtt_port" --ca-file "$work/ca.pem" -u joe --password-file "$work/secret" -t t --count 1
pub -h localhost --ca-file "$work/ca.pem" -u joe -P secret -t t -m private || fail "TLS with a password"
holds private private
pub -h localhost --ca-file "$work/ca.pem" -u joe -P wrong -t t -m x
[ $? -eq 4 ] && grep -Eq 'not authorized|wrong user name' "$work/err" || fail "a wrong password"
pub -h localhost --tls -u joe -P secret -t t -m x
[ $? -eq 3 ] && grep -q 'certificate of the broker is refused' "$work/err" || fail "an unknown authority"
pub -h 127.0.0.1 --ca-file "$work/ca.pem" -u joe -P secret -t t -m x
[ $? -eq 3 ] && grep -q 'mismatch' "$work/err" || fail "a certificate for another name"
pub -h 127.0.0.1 --insecure -u joe -P secret -t t -m x || fail "--insecure"
timeout 30 "$bin/mqtt_pub" -h localhost -p "$mqtt_port" -u joe -P secret -t t -m x --connect-timeout 2 2>"$work/err"
[ $? -eq 3 ] || fail "without TLS"
exit $status
