#!/bin/bash
# operations: every command that docs/operations.md and docs/runbook.md show, typed on the machines that they name, in the
# situation that they are for; and what the pages promise of the outcome.
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    cat <<'TXT'
usage: operations_test.sh BUILD_FOLDER

  Builds the Debian package and installs it on each machine.
  Exit 77, saying so, without dpkg-dev, root and the right to make namespaces and mounts.

example: operations_test.sh build
TXT
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }

# In namespaces of its own everything is gone when it ends, however it ends.
if [ -z "${OPERATIONS_INSIDE:-}" ]; then
    probe='d=$(mktemp -d) && mount -t tmpfs tmpfs $d && mkdir $d/u $d/w && mount -t overlay -o lowerdir=/etc,upperdir=$d/u,workdir=$d/w overlay /etc &&
        ip link add type veth && ip link add br0 type bridge; status=$?; umount -l $d; rmdir $d; exit $status'
    if [ "$(id -u)" -ne 0 ] || ! unshare -nm bash -c "$probe" 2>/dev/null >&2; then
        skip "this needs root, and namespaces and mounts are not allowed here"
    fi
    command -v dpkg-shlibdeps >/dev/null && [ -L /lib ] || skip "this needs Debian with a merged /usr, and dpkg-dev"
    OPERATIONS_INSIDE=1 exec unshare -nmp --fork --kill-child --mount-proc "$0" "$@"
fi

build=$(realpath "$1") work=$(mktemp -d)
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/shown_commands.sh"
. "$here/../lib/machines.sh"
trap 'rm -rf --one-file-system "$work"' EXIT
fail_exits=yes fail_fd=2
failure_details() {
    tail -n 15 "$work/output"
    for name in "${!machine_pid[@]}"; do echo "--- $name"; on "$name" 'tail -n 5 /run/journal'; done
}
declare -A followed

# follow PAGE HEADING [NAME]: types what stands there. `# on A, B` names the machines of the lines below it, unless NAME is given.
follow() {
    local line names= script=
    echo "$SECONDS s: $2"
    followed[$1 $2]=$(shown_commands "$here/../../../docs/$1" "$2" | wc -l)
    while IFS= read -r line; do
        if [[ $line == '# on '* ]]; then
            type_in "$names" "$script"
            names=${3:-${line#\# on }} script=
        else
            script+=$line$'\n'
        fi
    done < <(shown_commands "$here/../../../docs/$1" "$2")
    [ -n "$names" ] || fail "$1 shows no command below '$2'"
    type_in "$names" "$script"
}
type_in() {
    local name
    for name in ${1//,/}; do
        on "$name" "$2" >"$work/output" 2>&1 || fail "on $name: $2"
    done
}
mq() { on mq1 "mortarmq --addr mq1:7188,mq2:7188,mq3:7188 --ca-file /root/ca.pem --token-file ${token:-/root/token} $*"; }
all_healthy() { [ "$(on mq1 'curl -s --cacert /etc/mortarmq/ca.pem https://mq{1,2,3}:7190/healthz' | grep -o '"healthy"' | wc -l)" -eq 3 ]; }
until_healthy() { wait_until 60 all_healthy || fail "not healthy after: $1"; }
# publish WORD COUNT: numbered lines to orders; they must be there from now on.
publish() {
    seq -f "$1 %.0f" "$2" >"$work/lines"
    mq produce orders <"$work/lines" >"$work/output" 2>&1 || fail "cannot publish: $1"
    cat "$work/lines" >>"$work/expected"
}
# Exactly what was published is there: a new group gets it all, once, and then nothing more.
group_count=0
expect_all() {
    group_count=$((group_count + 1))
    mq consume orders --group check$group_count --count "$(wc -l <"$work/expected")" --timeout 20 >"$work/got" 2>"$work/output" &&
        mq consume orders --group check$group_count --timeout 1 >>"$work/got" 2>"$work/output" || fail "cannot consume after: $1"
    diff <(sort "$work/expected") <(sort "$work/got") >"$work/output" || fail "not the messages that were published, after: $1"
}
# refused CODE COMMAND...: the broker answers with it.
refused() {
    ! mq "${@:2}" >"$work/output" 2>&1 && grep -q "$1" "$work/output" || fail "not refused with $1: ${*:2}"
}

# keep_publishing TOPIC: until finish_publishing, which fails when a line did: clients notice nothing but a pause.
keep_publishing() {
    mq topics create "$1" >"$work/output" 2>&1 || fail "no topic $1"
    touch "$work/go"
    (i=0; while [ -e "$work/go" ]; do echo "line $((++i))"; sleep 0.02; done) | mq produce "$1" >"$work/produced" 2>&1 &
    producer_pid=$!
    # Until it is connected and knows it: it looks five times a second, and these lines take longer.
    mq consume "$1" --group "$1-first" --count 1 --timeout 20 >"$work/output" 2>&1 &&
        mq consume "$1" --group "$1-next" --from latest --count 20 --timeout 20 >"$work/output" 2>&1 || fail "nothing is published to $1"
}
finish_publishing() {
    rm "$work/go"
    wait $producer_pid || fail "a producer gave up: $(tail -n 3 "$work/produced")"
    grep -q "was lost" "$work/produced" || fail "the producer never lost its broker: nothing was tried"
}

# setup_refused NAME DIRECTORY TEXT: mortarmq-setup-node says so, and leaves the machine as it is.
setup_refused() {
    local state='cat /etc/mortarmq/* /run/mortarmqd.pid; kill -0 "$(cat /run/mortarmqd.pid)"; ls /var/lib' before
    before=$(on "$1" "$state")
    on "$1" "mortarmq-setup-node $2" >"$work/output" 2>&1
    [ $? -eq 2 ] && grep -q "$3" "$work/output" || fail "mortarmq-setup-node $2 on $1 is not refused with: $3"
    [ "$(on "$1" "$state")" = "$before" ] || fail "a refused mortarmq-setup-node changed $1"
}
served_serial() { on ops "openssl s_client -connect $1:7188 </dev/null 2>/dev/null | openssl x509 -noout -serial"; }

(cd "$work" && cpack --config "$build/CPackConfig.cmake" -B "$work/package") >"$work/output" 2>&1 || fail "cpack"
package=$(ls "$work"/package/mortarmq_*.deb)
make_machines || fail "no machines"
for name in mq1 mq2 mq3 ops old; do machine_up $name >"$work/output" 2>&1 || fail "no machine $name"; done
for name in ops old; do install_package $name >"$work/output" 2>&1 || fail "no package on $name"; done
# A data directory that is a mount point cannot be renamed.
on mq2 'mkdir /var/lib/mortarmq /var/disk; mount --bind /var/disk /var/lib/mortarmq'
follow operations.md "Set up three machines"
for name in mq1 mq2 mq3; do
    # The commands that run on it or copy to it.
    count=$(shown_commands "$here/../../../docs/operations.md" "Set up three machines" |
        awk -v name=$name '/^# on / { is_here = index($0, name); next } is_here || index($0, name ":") { n++ } END { print n }')
    [ "$count" -le 3 ] || fail "$name needs $count commands"
    [ "$(on $name 'cd /etc/mortarmq; stat -c "%a %U:%G" node.key peer.key client.sha256 | uniq')" = "640 root:mortarmq" ] ||
        fail "the secrets on $name have other modes or owners"
    [ -z "$(on $name 'find /root /etc/mortarmq /var/lib/mortarmq* -name ca.key; find /var/lib/mortarmq/ -name "*.key"')" ] ||
        fail "$name has the CA key, or a key in its data directory"
done
setup_refused mq1 node1 "already a node of a cluster"
follow operations.md "Test the cluster"
grep -q 'it works' "$work/output" || fail "the first message does not come back"
echo 'it works' >"$work/expected"
until_healthy "set up"
follow operations.md "Operating a cluster"
on mq1 'mortarmq --addr mq1,mq2,mq3 --token-file token topics create plain' >"$work/output" 2>&1
grep -q 'requires TLS' "$work/output" || fail "a client without TLS is not refused"

declare -A old_serial
for name in mq1 mq2 mq3; do old_serial[$name]=$(served_serial $name); done
follow operations.md "Renew the certificates"
serves_renewed() { [ "$(served_serial "$1")" = "$(on ops "openssl x509 -noout -serial -in mortarmq-cluster/node${1#mq}/node.pem")" ]; }
for name in mq1 mq2 mq3; do
    wait_until 30 serves_renewed $name && [ "$(served_serial $name)" != "${old_serial[$name]}" ] || fail "$name serves its old certificate"
done

publish first 2000
machine_down mq3
machine_up mq3 >"$work/output" 2>&1 || fail "no new machine"
publish meanwhile 100
follow operations.md "Replace a dead node"
until_healthy "replace"
# The new one holds it all: another may go.
on mq1 'systemctl stop mortarmqd'
expect_all "replace"
on mq1 'systemctl start mortarmqd'
until_healthy "start again"
follow operations.md "Rebuild a node's data"
until_healthy "rebuild"

keep_publishing rolling
follow operations.md "Rolling restart"
finish_publishing
follow operations.md "Back up"
cp "$work/expected" "$work/saved"
publish lost 100
# A fire: only the operator's machine is left.
for name in mq1 mq2 mq3; do
    machine_down $name
    machine_up $name >"$work/output" 2>&1 || fail "no new machine"
done
for name in mq1 mq2 mq3; do
    on ops "scp -rp mortarmq-cluster/node${name#mq} $name:"
    install_package $name >"$work/output" 2>&1 && on $name 'mortarmq-setup-node ~/node[123]' >"$work/output" 2>&1 || fail "cannot set up $name"
done
on ops 'scp -rp mortarmq-cluster/client/* mq1:'
follow operations.md "Restore"
cp "$work/saved" "$work/expected"
until_healthy "restore"
expect_all "restore"
publish restored 100
# For lines that get no OK, and may be there all the same.
mq topics create unsure >"$work/output" 2>&1 || fail "no topic"

for name in mq1 mq2 mq3; do on $name 'fallocate -l 200M /var/other-files'; done
for _ in $(seq 300); do
    # Only a leader that refuses messages logs this. It may have handed over to a node that was not full yet.
    for name in mq1 mq2 mq3; do on $name 'journalctl -u mortarmqd' | grep -E 'error disk_full|leader_steps_down' | tail -n 1; done |
        grep 'error disk_full' >/dev/null && break
    sleep 0.1
done
refused STORAGE_HIGH_WATERMARK produce unsure --timeout 2 <<<"a line"
follow operations.md "Full disk"
expect_all "full disk"
for name in mq1 mq2 mq3; do on $name 'rm /var/other-files'; done
publish "has room" 100

on mq1 'cp ~/token ~/token.old'
follow operations.md "Add the new token"
publish "old token" 100
token=/root/token.new mq topics create orders >"$work/output" 2>&1 || fail "the new token is refused"
follow operations.md "Remove the old token"
is_old_token_refused() { token=/root/token.old mq topics create orders 2>&1 | grep AUTH_FAILED >/dev/null; [ "${PIPESTATUS[1]}" -eq 0 ]; }
wait_until 30 is_old_token_refused || fail "the old token is still accepted"
follow operations.md "Remove the old token"
mq topics create orders >"$work/output" 2>&1 || fail "typed twice, it shuts out the good token too"
publish "new token" 100

for name in mq1 mq2; do on $name 'kill -9 "$(cat /run/mortarmqd.pid)"'; done
refused TIMED_OUT produce unsure --timeout 2 <<<"a line"
follow runbook.md "RB-1: degraded cluster"
until_healthy "RB-1"
publish "before the cut" 500
for name in mq1 mq2 mq3; do on $name 'kill -9 "$(cat /run/mortarmqd.pid)"'; done
for name in mq2 mq3; do on $name 'systemctl start mortarmqd'; done
follow runbook.md "RB-3: after kill -9 or a power cut"
until_healthy "RB-3"
expect_all "RB-3"

# damage_metadata NAME FILE_OFFSET: of the newest log file.
damage_metadata() {
    on "$1" "systemctl stop mortarmqd
        printf damaged | dd of=\$(ls -t /var/lib/mortarmq/metadata/log-*.mml | head -n 1) bs=1 seek=$2 conv=notrunc status=none
        systemctl start mortarmqd"
}
damage_metadata mq3 0
follow runbook.md "In a cluster"
until_healthy "RB-2"
publish "metadata is back" 100

# A node that was set up alone: moved to the three, saved, damaged, put back.
on old 'mortarmq topics create orders --partitions 2 >&2
    for i in $(seq 100); do echo "ada:ada $i"; echo "bob:bob $i"; echo "nobody $i"; done | mortarmq produce orders --key-sep :' 2>"$work/output" ||
    fail "a node alone takes nothing"
on ops 'scp -rp mortarmq-cluster/node1 old:'
setup_refused old node1 "has topics"
setup_refused old . "has no broker.json"
on old 'echo short >node1/peer.key'
setup_refused old node1 "are not valid"
on old 'mortarmq consume orders --group halfway --count 150' >"$work/halves" 2>"$work/output" || fail "a node alone delivers nothing"
follow operations.md "Migrate from one node to three"
follow operations.md "Restore"
until_healthy "move"
for word in ada bob nobody; do seq -f "$word %.0f" 100; done >"$work/moved"
cp "$work/moved" "$work/expected"
expect_all "move"
mq consume orders --group halfway --count 150 --timeout 20 >>"$work/halves" 2>"$work/output"
diff <(sort "$work/moved") <(sort "$work/halves") >"$work/output" || fail "a group's position was not moved"
mq consume orders --group keys --timeout 2 --format "'%k:%v\n'" >"$work/got" 2>"$work/output"
diff <(seq -f 'ada:ada %.0f' 100) <(grep ^ada "$work/got") >"$work/output" || fail "keys or their order were lost"

on old '(echo "naïve"; echo "hex:6869") | mortarmq produce orders' 2>"$work/output" || fail "a node alone takes nothing after its backup"
# In the third record, after the creation of the topic and with sound ones behind it: no crash does that.
damage_metadata old $((3 * 4096 + 6))
! on old 'mortarmq topics create orders' >"$work/output" 2>&1 && grep -q METADATA_QUARANTINED "$work/output" || fail "no quarantine"
follow runbook.md "On a single node"
on old 'mortarmq consume orders --group check --count 300 --timeout 20' 2>"$work/output" | sort | diff - <(sort "$work/moved") >"$work/output" ||
    fail "a node alone has not what was saved"
on old 'scp -rp mq1:/root/token mq1:/root/ca.pem ~'
follow operations.md "Extract messages from a data directory"
(cat "$work/moved" && echo "naïve" && echo "hex:6869") >>"$work/expected"
expect_all "messages out of a folder"

# Two disks are lost: the three are set up anew, and get what the third one had.
for name in mq2 mq3; do machine_down $name; done
for name in mq2 mq3; do machine_up $name >"$work/output" 2>&1 || fail "no new machine"; done
follow operations.md "Recover from the loss of two nodes"
follow operations.md "Set up three machines"
follow operations.md "Test the cluster"
until_healthy "set up anew"
follow operations.md "Extract messages from a data directory" mq1
echo 'it works' >>"$work/expected"
expect_all "two nodes lost"

shown_count=0
for count in "${followed[@]}"; do shown_count=$((shown_count + count)); done
all_count=$(for page in operations runbook; do shown_commands "$here/../../../docs/$page.md"; done | wc -l)
[ "$shown_count" -eq "$all_count" ] || fail "$shown_count of the $all_count lines that the pages show were typed"
echo "ok: $shown_count lines, $SECONDS s"
