#!/bin/bash
# mutants_apply: every mutant of tests/mutants still fits the tree, says what it plants and names a catcher.
set -euo pipefail

usage() {
    echo "usage: mutants_apply.sh SOURCE_TREE"
    echo "Prints each file of tests/mutants that is no mutant any more; exit 1 when there is one."
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] && [ -d "$1/tests/mutants" ] || { usage >&2; exit 2; }
exec "$1/tools/mutants" --check
