#!/bin/bash
# The npm package installs without a network from `npm pack` and from a git URL, has types, and its example survives a leader kill.
# usage: javascript_package_test.sh BIN_DIRECTORY
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"
fail_exits=yes
MORTAR_BIN=$(realpath "$1")
export MORTAR_BIN
command -v npm >/dev/null || skip "npm is not installed"
make_work_dir
export npm_config_cache=$work/cache npm_config_offline=true npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false
failure_details() { tail -n 20 "$work/log"; }
cd "$work" || exit 3

npm pack "$repo_root/tools/js" >log 2>&1 || fail "npm pack"
# A repository of the working tree's files, so that uncommitted changes are tested.
mkdir -p repository/tools
cp "$repo_root"/{package.json,LICENSE,README.md,CMakeLists.txt} repository
cp -r "$repo_root/tools/js" repository/tools
(cd repository && git init -q && git add . && git -c user.name=test -c user.email=test@localhost commit -qm test) >log 2>&1 || fail "git"

install_into() {
    mkdir "$1"
    echo '{"type": "module"}' >"$1/package.json"
    (cd "$1" && npm install "$2") >log 2>&1 || fail "npm install $2"
    [ -z "$(find "$1/node_modules" -name CMakeLists.txt -o -name src)" ] || fail "$2 installs more than the client"
    sed 's|"./mortarmq.js"|"mortarmq"|' "$(find "$1/node_modules" -name example.js)" >"$1/example.js"
    awk '/^```js$/ { open = 1; next } /^```/ && open { exit } open' "$repo_root/docs/javascript.md" >"$1/manual.ts"
    cp "$1/manual.ts" "$1/manual.js"
}
install_into packed "$work"/mortarmq-*.tgz
install_into cloned "git+file://$work/repository"
tsc --noEmit --strict --skipDefaultLibCheck --target es2022 --module node16 {packed,cloned}/manual.ts >log 2>&1 || fail "the types do not fit the manual"

cluster() { "$repo_root/tools/cluster" --dir "$work/cluster" "$@" >"$work/log" 2>&1; }
examples=()
at_exit "kill \"\${examples[@]}\" 2>/dev/null; cluster down"
start_cluster() {
    rm -rf cluster
    base=$((20000 + RANDOM % 150 * 30))
    cluster --base-port $base up || { cluster down; return 1; }
}
wait_until 60 start_cluster || fail "no cluster starts"
addresses=127.0.0.1:$base,127.0.0.1:$((base + 10)),127.0.0.1:$((base + 20))

sed -i "s/:7188/:$base/; s/:7198/:$((base + 10))/; s/:7208/:$((base + 20))/" packed/manual.js
timeout 120 node packed/manual.js >log 2>&1 || fail "the manual's example"
grep -qx "customer-7: two apples" log || fail "the manual's example receives nothing"

for project in packed cloned; do
    cluster up || fail "the cluster is not healthy"
    node $project/example.js "$addresses" 20 >output 2>&1 &
    examples=($!)
    wait_until 120 grep -q "^billed" output || fail "$project: nothing arrives: $(cat output)"
    # Stopped, so that the example cannot finish before the kill on a busy machine.
    kill -STOP "${examples[0]}"
    wait_until 60 cluster kill leader
    killed=$?
    kill -CONT "${examples[0]}"
    [ $killed -eq 0 ] || fail "no leader to kill"
    wait "${examples[0]}" || fail "$project: $(cat output)"
    examples=()
    grep -qx "all 20 orders arrived" output || fail "$project: $(cat output)"
done
