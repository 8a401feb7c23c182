#!/bin/bash
# wireshark: tools/wireshark/mortarmq.lua takes apart the golden frames, and all that clients and nodes of a real cluster say while
# messages flow, a leader dies, another one hands over and a node loses its disk.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    cat <<'TXT'
usage: wireshark_test.sh SOURCE_FOLDER BIN_FOLDER

  Exit 77, saying so, where tshark is missing or capturing is not allowed.

example: wireshark_test.sh . build/bin
TXT
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 2 ] || { usage >&2; exit 2; }
command -v tshark >/dev/null || skip "tshark is missing: run tools/deps --test"

# In a network of its own whoever may have one may capture, nothing else is heard, and the usual ports are free.
if [ -z "${WIRESHARK_INSIDE:-}" ]; then
    unshare -rn ip link set lo up 2>/dev/null || skip "network namespaces are not allowed here"
    WIRESHARK_INSIDE=1 exec unshare -rnp --fork --kill-child --mount-proc "$0" "$@"
fi
ip link set lo up
root=$(realpath "$1") bin=$(realpath "$2") nodes=3
make_broker_work_dir
fail_exits=yes fail_fd=2
failure_details() { [ ! -s "$work/out" ] || head -n 5 "$work/out"; }
# dissect FILE ARGUMENT...: what tshark says, in out.
dissect() {
    local file=$1
    shift
    tshark -r "$file" -X "lua_script:$root/tools/wireshark/mortarmq.lua" -d tcp.port==7198,mortarmq -d tcp.port==7208,mortarmq \
        -d tcp.port==7199,mortarmq_peer -d tcp.port==7209,mortarmq_peer "$@" >"$work/out" 2>"$work/err" || fail "tshark: $(cat "$work/err")"
    ! grep -i 'lua' "$work/err" || fail "the script"
}
all_whole() {
    dissect "$1" -Y '_ws.malformed || _ws.lua.error || mortarmq.malformed || mortarmq.tail || mortarmq_peer.malformed || mortarmq_peer.tail'
    [ ! -s "$work/out" ] || fail "$1: not every frame is taken apart"
    # What TCP sends a second time is read once.
    dissect "$1" -Y 'tcp.len > 0 && !mortarmq && !mortarmq_peer && !tcp.segment_data &&
        !tcp.analysis.retransmission && !tcp.analysis.spurious_retransmission && !tcp.analysis.zero_window_probe'
    [ ! -s "$work/out" ] || fail "$1: not every segment is known"
}

# --- the fields stand there as in docs/protocol.md, and fit the golden frames
while IFS= read -r fields; do
    grep -qF "\"$fields\"" "$root/tools/wireshark/mortarmq.lua" || fail "mortarmq.lua does not have: $fields"
done < <(grep '^|' "$root/docs/protocol.md" | tr '|' '\n' | sed -nE '/and the properties/d; s/^ ([a-z_]+ u[0-9]+, .*) $/\1/p')
python3 - "$root" "$work" <<'PY' || fail "golden frames"
import re, sys
root, work = sys.argv[1:]
golden = "".join(open(f"{root}/tests/golden/{name}_golden_test.cc").read() for name in ("wire", "wire_version2"))
clients = re.findall(r'_FRAME = R"\((.*?)\)"', golden, re.S)
ops = dict(re.findall(r"^    ([A-Z_]+) = (\d+),", open(root + "/core/peer/peer_messages.h").read(), re.M))
op_of = dict(re.findall(r"OP_OF<(\w+)> = Op::(\w+);", open(root + "/core/peer/peer_codec.h").read()))
peers = []
for name, payload in re.findall(r'expect_bytes\((\w+)\{[^;]*?\},\s*"([0-9A-F ]+)"\);', open(root + "/tests/unit/peer/peer_codec_test.cc").read()):
    payload = bytes.fromhex(payload)
    op = int(ops[op_of[name]])
    peers.append(((5 + len(payload)).to_bytes(4, "big") + bytes([op, 0, 0, 0, 0]) + payload).hex())
for name, frames in ("clients", clients), ("peers", peers):
    with open(f"{work}/{name}.txt", "w") as file:
        for frame in frames:
            print("000000", bytes.fromhex(re.sub(";.*", "", frame)).hex(" "), file=file)
PY
text2pcap -q -T 40000,7188 "$work/clients.txt" "$work/clients.pcap" 2>"$work/out" &&
    text2pcap -q -T 40000,7189 "$work/peers.txt" "$work/peers.pcap" 2>"$work/out" || fail "text2pcap"
all_whole "$work/clients.pcap"
all_whole "$work/peers.pcap"
dissect "$work/peers.pcap" -Y 'mortarmq_peer.op == 39' -T fields -e _ws.col.Info
[ "$(cat "$work/out")" = "SNAPSHOT through 3 from byte 16"$'\n'"SNAPSHOT through 3 from byte 16, start of log 1/2" ] ||
    fail "the info column of peers"
dissect "$work/clients.pcap" -T fields -e mortarmq.op
[ "$(sort -u "$work/out" | wc -l)" -eq 22 ] || fail "not all 22 ops"
dissect "$work/clients.pcap" -Y 'mortarmq.op == 3 && mortarmq.producer_seq == 42' -T fields -e _ws.col.Info
[ "$(cat "$work/out")" = "PUB topic 1/2 seq 42, 5 bytes" ] || fail "the info column"

# --- version 2. expect_golden FILTER FIELDS VALUES
expect_golden() {
    # shellcheck disable=SC2046,SC2086
    dissect "$work/clients.pcap" -Y "$1" -T fields -E separator=';' $(printf -- '-e %s ' $2)
    [ "$(cat "$work/out")" = "$3" ] || fail "$1: expected $3"
}
expect_golden 'mortarmq.op == 3 && mortarmq.headers_len' "mortarmq.header_name mortarmq.header_value_len" "id,e;2,0"
expect_golden 'mortarmq.op == 10 && mortarmq.headers_len' "mortarmq.timestamp_unix_ms mortarmq.header_value" "1099511627777;00ff"
expect_golden 'mortarmq.op == 18' _ws.col.Info "LOCATE topic 1/65535 TIME 1099511627777"
expect_golden 'mortarmq.op == 20' "mortarmq.group mortarmq.partition mortarmq.sequence" "g;2;7"
expect_golden 'mortarmq.request_op == 16' "mortarmq.name mortarmq.topic" "g;t"
expect_golden 'mortarmq.request_op == 17' _ws.col.Info $'OK DESCRIBE topic 1, 1 partitions\nOK DESCRIBE group 5 of t'
expect_golden 'mortarmq.request_op == 19' "mortarmq.sequence mortarmq.header_name" "7,8;id"
expect_golden 'mortarmq.request_op == 20' _ws.col.Info "OK SEEK group 6 CREATED"
expect_golden 'mortarmq.op == 21' _ws.col.Info "TOKEN CREATE n"
expect_golden 'mortarmq.op == 22' _ws.col.Info "BACKUP RECORDS log 1/3 from 7"

# --- optional fields. expect_fields PORT HEX FIELDS VALUES: the frame is taken apart, and these fields have these values.
expect_fields() {
    echo "000000 $(tr -d ' ' <<<"$2" | sed 's/../& /g')" >"$work/one.txt"
    text2pcap -q -T "40000,$1" "$work/one.txt" "$work/one.pcap" >"$work/out" 2>&1 || fail "text2pcap"
    # shellcheck disable=SC2046,SC2086
    dissect "$work/one.pcap" -Y '!(_ws.lua.error || mortarmq.tail || mortarmq_peer.tail)' -T fields -E separator=';' $(printf -- '-e %s ' $3)
    [ "$(cat "$work/out")" = "$4" ] || fail "expected $4"
}
policy="0000000000000005 0000000100000000 00 01"
expect_fields 7188 "0000001c 02 0001 74 0000 000a 01 0f $policy" "_ws.col.Info mortarmq.max_bytes" "DECLARE t, ALTER;4294967296"
expect_fields 7188 "0000002f 09 02 00000029 0001 0004 01 0002 $policy 0000000000000007 0000000000000008" \
    "mortarmq.format mortarmq.removed_count mortarmq.kept_count" "2;7;8"
expect_fields 7188 "00000021 0b 0001 0000000000000001 00000001 00000001 0000 0001 00000400 0000 00000000" mortarmq.max_bytes 1024
expect_fields 7189 "00000023 11 00000000 0000000000000001 0000000000000002 0000000000000001 01 00 00000009" _ws.col.Info \
    "HEARTBEAT_OK epoch 1, disk full 1, failing 0, sync 9 ms"
expect_fields 7189 "00000025 27 00000000 00000001 0000000000000001 0000000000000000 0000000000000000 0003 0002" _ws.col.Info \
    "SNAPSHOT through 0 from byte 0, start of log 3/2"

# A header that is longer than headers_len, and a list that is longer than its frame.
expect_fields 7188 "0000002e 03 0001 0000 $(printf '0%.0s' {1..32}) 0002 0000 00000000 0000000000000000 00000004 01 6e 0001 76" _ws.col.Info "PUB malformed"
expect_fields 7188 "00000008 09 13 00000002 ffff" _ws.col.Info "OK malformed"

# --- optional tails. These print hex: sized HEX puts the length before it, and ok REQUEST_OP RESULT is a whole frame.
u64() { printf '%016x' "$@"; }
sized() {
    local hex=${1// /}
    printf '%08x%s' $((${#hex} / 2)) "$hex"
}
ok() { sized "09 $1 $(sized "$2")"; }
# expect_peer OP PAYLOAD, expect_request OP PAYLOAD and expect_result OP RESULT, each followed by FIELD "INFO;VALUE".
expect_peer() { expect_fields 7189 "$(sized "$1 00000000 $2")" "_ws.col.Info mortarmq_peer.$3" "$4"; }
expect_request() { expect_fields 7188 "$(sized "$1 $2")" "_ws.col.Info mortarmq.$3" "$4"; }
expect_result() { expect_fields 7188 "$(ok "$1" "$2")" "_ws.col.Info mortarmq.$3" "$4"; }

identity="0002 $(u64 1 0 0) 0005 0001 61 0001 62"
expect_peer 05 "$identity" is_unwritten "IDENTITY node 2;"
expect_peer 05 "$identity 01" is_unwritten "IDENTITY node 2, unwritten 1;1"
expect_peer 04 "$(u64 0 0 0 0) $identity 00" is_unwritten "WELCOME node 2, unwritten 0;0"
expect_peer 11 "$(u64 1 2 1) 00 00 00000009 01" needs_repair "HEARTBEAT_OK epoch 1, disk full 0, failing 0, sync 9 ms, needs repair 1;1"
expect_peer 26 "00000001 00 $(u64 9 2 7)" commit_seq "EPOCH_END_REPLY OK 9, committed 7;7"

expect_request 01 "02 0001 0000 00000000 05 636166c3a9" client_name "CONNECT version 2, name café;café"
expect_request 02 "0001 74 0000 000a 02 80 $policy 0002 $(u64 7 8)" through "DECLARE t, PURGE, 2 bounds;7,8"
expect_request 02 "0001 74 0000 000a 02 80 $policy 0002 $(u64 7)" through "DECLARE malformed;7"
expect_request 02 "0001 74 0000 000a 04 00 $policy 0008" partition_total "DECLARE t, ADD_PARTITIONS, 8 partitions;8"
expect_request 02 "0001 74 0000 000a 05 00 $policy 0002 $(u64 0)" partition "DECLARE t, ASSESS_LOSS, partition 2 through 0;2"
expect_request 02 "0001 74 0000 000a 06 00 $policy 0002 $(u64 7)" lost_through "DECLARE t, GIVE_UP, partition 2 through 7;7"
settings="0008 0001 0001 61 0001 62"
expect_request 02 "0001 74 0004 0042 01 $policy 01 $(u64 9) $settings" local_max_bytes "DECLARE t, with options;9"
expect_request 02 "0001 74 0000 0032 02" partitioner "DECLARE t, proposes librdkafka;2"
expect_request 02 "0001 74 0000 000a 0f 01 $policy 02 $settings" compaction "DECLARE t, RECONFIGURE;2"
positions="0002 0000 $(u64 7) 0001 $(u64 8)"
expect_request 11 "01 0001 67 0001 $positions" sequence "DESCRIBE GROUP g, 2 positions;7,8"
expect_request 12 "0001 0002 02 $(u64 7) 0001" flags "LOCATE topic 1/2 SEQUENCE 7, peek;0x0001"
expect_request 13 "0001 0000 00000000 0000 $positions 0001 00000040" peek_bytes "READ topic 1, 2 partitions, wait 0 ms, peek 64 bytes;64"
expect_request 14 "0001 67 0001 $positions 0001 0005" group_id "SEEK group g topic 1, 2 partitions, expects group 5;5"

expect_result 02 "0001 0004 01 0002 $policy $(u64 7 8) 01 0001 67" hold "OK DECLARE topic 1, 4 partitions, hold UNSETTLED g;1"
expect_result 02 "0001 0004 01 0002 $policy $(u64 7 8) 01 0001 67 $(u64 3)" unsettled_count \
    "OK DECLARE topic 1, 4 partitions, hold UNSETTLED g, 3 unsettled;3"
expect_result 02 "0001 0004 01 01" has_options "OK DECLARE topic 1, 4 partitions;1"
expect_result 02 "0001 0004 01 01 0002" initial_count "OK DECLARE topic 1, 4 partitions, java;2"
expect_result 11 "0001 $policy 0001 $(u64 1 9 500) 01 04 0000" hold "OK DESCRIBE topic 1, 1 partitions, hold BACKUP;4"
# This max_age_ms begins like the topic_len of a group.
expect_result 11 "0001 $(u64 $((1 << 48)) 0) 00 00 0001 $(u64 1 9 500) 01 02 0001 67" group "OK DESCRIBE topic 1, 1 partitions, hold PARKED g;g"
expect_result 11 "0005 0001 74 0000 0001 $(u64 7 9 2 0 0) 01 00 01" is_settled "OK DESCRIBE group 5 of t;1,0,1"
message="0000 $(u64 7 0 0) 0000 0001 6b 00000002 6162 $(u64 1) 00000005 01 6e 0001 76"
expect_result 13 "0002 $message 00000400 $message 00000002" whole_value_len "OK READ 2 messages, peek;1024,2"
expect_result 13 "0002 $message $message" whole_value_len "OK READ 2 messages;"
expect_result 13 "0001 $message 00000400 0001 0000 0000010000000000" positions_len "OK READ 1 messages, peek;1"

# --- long topic ids, and the ids 65535 of a group and of the ledger
long="ffff 00010001"
expect_request 03 "$long 0002 $(u64 7 1) 0000 0000 00000001 61" topic_id "PUB topic 65537/2 seq 1, 1 bytes;65537"
expect_request 02 "0001 74 ffff 000a 00010001 01 0f $policy" topic_id "DECLARE t, ALTER;65537"
expect_request 02 "0001 67 ffff 0005 00010001" topic_id "DECLARE g;65537"
expect_request 10 "00 $long 0000" after_id "LIST TOPIC after 65537;65537"
expect_request 16 "02 $(u64 1) 0000 $long 0003 $(u64 7 9) 0000" topic_id "BACKUP RECORDS log 65537/3 from 7;65537"
expect_result 02 "$long 0004 01" topic_id "OK DECLARE topic 65537, 4 partitions;65537"
expect_result 10 "00 0002 0001 0001 73 0001 0000 $long 0001 74 0001 0000" id "OK LIST 2 entries;1,65537"
expect_result 10 "00 0001 ffff 0001 67 0000 0001 74" id "OK LIST 1 entries;65535"
expect_result 11 "$long $policy 0001 $(u64 1 9 500) 01" topic_id "OK DESCRIBE topic 65537, 1 partitions;65537"
expect_result 11 "ffff 0001 74 0000 0001 $(u64 7 9 2 0 0)" group_id "OK DESCRIBE group 65535 of t;65535"
expect_peer 21 "$(u64 1) 00000002 ffff 0001 $(u64 5) 0000 $long 0002 $(u64 6)" topic_id "FLUSHED epoch 1, 2 logs;65535,65537"

# --- a real cluster
dumpcap -q -i lo -B 64 -w "$work/real.pcap" -f 'udp or tcp port 7188 or 7189 or 7198 or 7199 or 7208 or 7209' 2>"$work/dumpcap" &
capture=$!
while ! grep -q '^File:' "$work/dumpcap"; do
    kill -0 $capture 2>/dev/null || skip "capturing is not allowed here: $(tail -n 1 "$work/dumpcap")"
    sleep 0.05
done
cluster --base-port 7188 up >"$work/out" || fail "no cluster"
addr=127.0.0.1:7188,127.0.0.1:7198,127.0.0.1:7208 admin=127.0.0.1:7190
mq topics create orders --partitions 4 >/dev/null || fail "topics create"
publish() { { seq -f "line %g" 500; head -c 3000000 /dev/zero | tr '\0' x; } | mq produce orders 2>"$work/out" || fail "produce"; }
publish
mq consume orders --group billing --count 1 --reject >"$work/out" || fail "reject"
find_leader && cluster kill "$leader" >/dev/null || fail "kill the leader"
publish
cluster start all >/dev/null || fail "start"
find_leader && cluster stop "$leader" >/dev/null || fail "stop the leader"
find "$work/cluster/node$leader/data" -mindepth 1 -maxdepth 1 ! -name auth -exec rm -r {} +
publish
cluster start all >/dev/null || fail "start of a blank node"
mq consume orders --group billing --count 1502 --timeout 60 >"$work/consumed" || fail "consume"
cluster down

# What is behind the last frame is there when this is.
until grep -qa 'the capture ends here' "$work/real.pcap"; do
    echo 'the capture ends here' >/dev/udp/127.0.0.1/9
    sleep 0.2
done
kill -INT $capture
wait $capture
grep -q 'received/dropped.* [0-9]*/0 ' "$work/dumpcap" || fail "the capture has gaps: $(tail -n 1 "$work/dumpcap")"
all_whole "$work/real.pcap"
dissect "$work/real.pcap" -Y 'mortarmq.op == 10 && mortarmq.value_len == 3000000' -T fields -e _ws.col.Info
[ "$(wc -l <"$work/out")" -ge 3 ] || fail "the large messages"
dissect "$work/real.pcap" -Y mortarmq_peer -T fields -e _ws.col.Info
tr ';' '\n' <"$work/out" | awk '{ ++count[$1] } END { for (op in count) print op, count[op] }' | sort >"$work/ops"
for op in HELLO WELCOME HEARTBEAT PROMISE INSTALL RELEASE APPEND FLUSHED FETCHED; do
    grep -q "^$op " "$work/ops" || fail "no $op among $(tr '\n' ' ' <"$work/ops")"
done
echo "$(capinfos -Mrc "$work/real.pcap" | awk 'END { print $NF }') packets; nodes said: $(tr '\n' ' ' <"$work/ops")"
