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
mkdir tools tests
seq 100 >tools/old.py
seq 200 300 >tools/before.py
commit release
sed "s/^FIRST_RELEASE = .*/FIRST_RELEASE = \"$(git rev-parse HEAD)\"/" "$root/tools/check" >tools/check
git mv tools/before.py tools/moved.py
commit move
echo rewritten >tools/moved.py
printf '#!/bin/sh\n' >tools/script
commit rewrite
touch tests/new.py tests/new.js tests/new_test.cc tools/new.js

diff <(python3 tools/check --list --skip format) - <<'TXT'
shellcheck tools/script
ruff tests/new.py
ruff tools/check
eslint tests/new.js
eslint tools/new.js
mypy tools/check
tsc tools/new.js
clang-tidy tests/new_test.cc
TXT
