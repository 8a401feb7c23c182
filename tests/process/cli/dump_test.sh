#!/bin/bash
# dump: mortarmq-dump over every file of a real data_dir: sound after a stop, at most a torn end after kill -9, damage and
# newer versions named, and never a crash.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: dump_test.sh BIN_FOLDER"
    echo "example: dump_test.sh build/bin"
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
bin=$(realpath "$1")
make_broker_work_dir
status=0
failure_details() { head -n 5 "$work/out"; }
dump() {
    timeout 60 "$bin/mortarmq-dump" "$@" >"$work/out" 2>&1
    code=$?
}
data_files() {
    find "$work"/data/{topics,metadata,replica,journal} -type f -not -name reserve | LC_ALL=C sort
}
# The byte of file $1 at offset $2 becomes another one.
flip() {
    local byte
    byte=$(od -An -tu1 -j "$2" -N 1 "$1")
    printf "\\x$(printf %x $((byte ^ 255)))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

write_config
start_ready_broker || exit 3
mq topics create orders --partitions 2 >/dev/null
seq 1 3000 | sed 's/.*/key&:value of an apple &/' | mq produce orders --key-sep : 2>/dev/null || fail "produce"
mq consume orders --group billing --count 500 >/dev/null 2>&1 || fail "consume"
mq consume orders --group audit --count 100 --no-ack >/dev/null 2>&1 || fail "consume --no-ack"
mq topics create gone >/dev/null
mq topics delete gone --yes >/dev/null 2>&1 || fail "topics delete"
kill -TERM "$broker_pid"
while kill -0 "$broker_pid" 2>/dev/null; do sleep 0.05; done

[ "$(data_files | wc -l)" -ge 10 ] || fail "only $(data_files | wc -l) files of data"
for file in $(data_files); do
    dump "$file"
    [ $code -eq 0 ] || fail "${file#"$work"/} of a stopped broker: exit $code"
    grep -q DAMAGE "$work/out" && fail "${file#"$work"/} of a stopped broker shows damage"
done
dump "$work/data"
[ $code -eq 0 ] || fail "the directory of a stopped broker: exit $code"
[ "$(grep -c '^record.* kind=client' "$work/out")" -eq 3000 ] || fail "the directory does not show each message once"
segment=$(data_files | grep '\.seg$' | xargs ls -S | head -n 1)
dump "$segment"
grep -q 'value=' "$work/out" && fail "values are printed unasked"
dump --values "$segment"
grep -q 'value_bytes=.* value=value of an apple [0-9]*$' "$work/out" || fail "--values prints no values"

# Damage in a copy, at several places of each file.
cp -r "$work/data" "$work/sound"
for file in $(data_files); do
    size=$(stat -c %s "$file")
    [ "$size" -gt 0 ] || continue
    case "$file" in
        # Each batch begins a block, and what lies between says nothing: a byte of the first record.
        *.mml) offsets="0 4124" ;;
        */topics/65535/*.seg) offsets="0 9 4100 4146" ;;
        *.seg) offsets="0 9 4100 4146 $((size - 1))" ;;
        # Only the header, because a clean stop leaves no rounds.
        *.jnl) offsets="0 9 32" ;;
        # The last 8 bytes of an entry are not used.
        *.idx) offsets="0 9 $((size - 9))" ;;
        *) offsets="0 9 $((size / 2)) $((size - 1))" ;;
    esac
    for offset in $offsets; do
        [ "$offset" -lt "$size" ] || continue
        flip "$file" "$offset"
        dump "$file"
        [ $code -eq 1 ] || [ $code -eq 3 ] || fail "${file#"$work"/} with byte $offset of $size changed: exit $code"
        flip "$file" "$offset"
    done
    cmp -s "$file" "${file/"$work/data"/"$work/sound"}" || fail "the test did not restore ${file#"$work"/}"
done

# A version of tomorrow: the byte behind the magic of 4. The journal's files have it elsewhere; see dump_directory_test.py.
for file in "$segment" $(data_files | grep -v '\.seg$\|\.idx$\|/journal/'); do
    printf '\x63' | dd of="$file" bs=1 seek=4 conv=notrunc status=none
    dump "$file"
    [ $code -eq 3 ] || fail "${file#"$work"/} of version 99: exit $code"
    cp "${file/"$work/data"/"$work/sound"}" "$file"
done

# What is no file of ours.
dump "$work"
[ $code -eq 3 ] || fail "a directory: exit $code"
grep -q "directory" "$work/out" || fail "a directory is not called one"
grep -qF "$work/*" "$work/out" || fail "a directory gets no advice"
dump "$work/no-such-file"
[ $code -eq 3 ] || fail "a missing file: exit $code"
timeout 60 "$bin/mortarmq-dump" "$segment" >/dev/full 2>"$work/out"
code=$?
[ $code -eq 3 ] || fail "dump > /dev/full: exit $code"

start_ready_broker || exit 3
seq 1 20000 >"$work/lines"
mq produce orders "$work/lines" --ack-log "$work/acks" >/dev/null 2>&1 &
producer_pid=$!
disown "$producer_pid"
wait_until 60 test -s "$work/acks" || fail "nothing is acknowledged"
kill_broker
kill -9 "$producer_pid" 2>/dev/null
for file in $(data_files); do
    dump "$file"
    [ $code -eq 0 ] || [ $code -eq 1 ] || fail "${file#"$work"/} after kill -9: exit $code"
done
dump "$work/data"
[ $code -eq 0 ] || fail "the directory after kill -9: exit $code"
[ "$(grep -c '^record.* kind=client' "$work/out")" -ge $((3000 + $(acked_count "$work/acks"))) ] ||
    fail "the directory after kill -9 lacks acknowledged messages"
exit $status
