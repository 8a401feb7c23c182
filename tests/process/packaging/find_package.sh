#!/bin/bash
# find_package: installs the library to an empty prefix, builds the program of docs/cpp.md against it, and runs that program
# without a broker (it says so) and with one (it publishes).
set -uo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() { echo "usage: find_package.sh BUILD_FOLDER"; }
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] || { usage >&2; exit 2; }
build=$(cd "$1" && pwd) || exit 2
bin=$build/bin
root=$(cd "$(dirname "$0")/../../.." && pwd)
make_broker_work_dir

fail_exits=yes fail_fd=2

cmake --install "$build" --prefix "$work/prefix" --component library >"$work/install.log" 2>&1 ||
    { cat "$work/install.log"; fail "the library cannot be installed"; }

# block LANGUAGE [N]: the first or N-th block of docs/cpp.md in it.
block() {
    awk -v fence="\`\`\`$1" -v left="${2:-1}" '$0 == fence && --left == 0 { inside = 1; next } /^```/ { if (inside) exit } inside' "$root/docs/cpp.md"
}

# What that page tells an application to write, with the warnings that applications use.
mkdir "$work/app"
{
    block cmake
    # Projects that were written against earlier releases may ask for their version.
    echo 'find_package(mortarmq 0.1 REQUIRED)'
    echo 'target_compile_options(app PRIVATE -Wall -Wextra -Werror)'
} >"$work/app/CMakeLists.txt"
block cpp >"$work/app/main.cc"
printf '#include <fstream>\nbool connect_to_cluster() {\n%s\nreturn client.ok();\n}\n' "$(block cpp 2)" >>"$work/app/main.cc"
grep -q find_package "$work/app/CMakeLists.txt" || fail "docs/cpp.md shows no find_package"
write_config
sed -i "s/127\.0\.0\.1:7188/$addr/" "$work/app/main.cc"
grep -qF "$addr" "$work/app/main.cc" || fail "docs/cpp.md shows no program that connects to a broker"
{ cmake -S "$work/app" -B "$work/app/build" -DCMAKE_PREFIX_PATH="$work/prefix" && cmake --build "$work/app/build"; } >"$work/app.log" 2>&1 ||
    { cat "$work/app.log"; fail "an application cannot be built against the installed package"; }

# Nothing of the sources may be needed, or have leaked.
grep -rqF "$(cd "$(dirname "$0")/../../.." && pwd)" "$work/prefix/lib/cmake" "$work/prefix/lib/"*/cmake 2>/dev/null &&
    fail "the installed package points into the source tree"
grep -qE '^#include "|boost' "$work/prefix/include/mortarmq/client.h" && fail "the installed header needs more than the standard library"
for standard in 17 20; do
    "${CXX:-c++}" -std=c++$standard -Wall -Wextra -Wpedantic -Werror -fsyntax-only -I"$work/prefix/include" -x c++ - <<<'#include <mortarmq/client.h>' ||
        fail "the installed header does not compile as C++$standard"
done

app=$work/app/build/app
output=$(timeout 60 "$app")
status=$?
[ "$status" -eq 1 ] || fail "without a broker the application ended with $status: $output"
[[ $output == *"$addr"* ]] || fail "without a broker the application said: $output"

start_broker || fail "no broker"
output=$("$app") || fail "with a broker the application said: $output"
[[ $output =~ ^partition\ [0-3],\ sequence\ 1 && $output == *"customer-7: two apples" ]] || fail "with a broker the application said: $output"
echo "ok: $output"
