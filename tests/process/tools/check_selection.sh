#!/bin/bash
# check_selection: tools/check gives new files to the linters, new source to the type checkers, and leaves old and moved files alone.
set -euo pipefail
# shellcheck source=../lib/common.sh
. "$(dirname "$0")/../lib/common.sh"

root=$repo_root
make_work_dir
cd "$work"
commit() { git add -A && git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -q -m "$1"; }

git init -q .
mkdir -p tools/dev tests
seq 100 >tools/old.py
seq 200 300 >tools/before.py
seq 400 500 >tools/linked.py
cp -r "$root/tools/dev/linting" tools/dev
commit release
sed "s/^FIRST_RELEASE = .*/FIRST_RELEASE = \"$(git rev-parse HEAD)\"/" "$root/tools/check" >tools/dev/check
git mv tools/before.py tools/moved.py
git mv tools/linked.py tools/dev/linked.py
ln -s dev/linked.py tools/linked.py
commit move
echo rewritten >tools/moved.py
printf '#!/bin/sh\n' >tools/script
commit rewrite
touch tests/new.py tests/new.js tests/new_test.cc tools/new.js

diff <(python3 tools/dev/check --list --skip format) - <<'TXT'
shellcheck tools/script
ruff tests/new.py
ruff tools/dev/check
eslint tests/new.js
eslint tools/new.js
mypy tools/dev/check
tsc tools/new.js
clang-tidy tests/new_test.cc
TXT
