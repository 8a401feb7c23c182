#!/bin/bash
# sim serve: the Python and JavaScript clients work through the faults, lose nothing that was acknowledged, and no checker objects.
set -uo pipefail
here=$(dirname "$(realpath "$0")")
# shellcheck source=../lib/common.sh
. "$here/../lib/common.sh"

[ $# -eq 4 ] || { echo "usage: serve_test.sh SIM SEED NEMESIS FAULTS_FOR" >&2; exit 2; }
sim=$(realpath "$1")
make_work_dir
# shellcheck disable=SC2016
at_exit 'kill $(jobs -p) 2>/dev/null; wait'
cd "$work" || exit 2
fail_exits=yes
failure_details() { tail -n 40 out err; }

"$sim" serve --seed "$2" --nemesis "$3" --faults-for "$4" --port 0 >out 2>err &
server=$!
wait_until 60 grep -q '^MORTARMQ_TOKEN=' out || fail "no addresses"
MORTARMQ_ADDR=$(sed -n 's/^MORTARMQ_ADDR=//p' out)
MORTARMQ_TOKEN=$(sed -n 's/^MORTARMQ_TOKEN=//p' out)
export MORTARMQ_ADDR MORTARMQ_TOKEN PYTHONPATH=$repo_root/tools/python PYTHONDONTWRITEBYTECODE=1

# Each works until the file `healed` exists, and then verifies what it was told.
python3 "$here/serve_client.py" healed &
python=$!
node "$here/serve_client.mjs" healed &
node=$!
is_running() { kill -0 "$1" 2>/dev/null; }
while is_running "$python" || is_running "$node"; do
    is_running "$server" || fail "sim serve ended early"
    if grep -q 'the faults have ended' err; then touch healed; fi
    sleep 0.2
done
wait "$python" || fail "the Python client"
wait "$node" || fail "the JavaScript client"

"$sim" serve --port "${MORTARMQ_ADDR##*:}" >busy 2>&1
[ $? -eq 2 ] || fail "a port in use: $(cat busy)"
grep -q 'cannot listen on 127.0.0.1' busy || fail "a port in use: $(cat busy)"

kill -TERM "$server"
wait "$server" || fail "the verdict is $?"
cat out
grep -qx clean out || fail "no verdict"
grep -qE '^  faults +[0-9]' out || fail "no fault struck"
grep -qE ' ([2-9]|[1-9][0-9]+) leader terms' out || fail "no failover"
grep -q '"message":"PUB OK"' serve.html || fail "the page does not show the clients"

"$sim" serve --port 0 --nodes 1 --nemesis none --for 100ms >out 2>err
[ $? -eq 3 ] || fail "a run without clients is not vacuous"
