#!/bin/bash
# one_version: the client packages carry the version of CMakeLists.txt, from which the programs and the Debian package take theirs.
set -uo pipefail

[ $# -eq 1 ] || { echo "usage: one_version.sh SOURCE_ROOT" >&2; exit 2; }
cd "$1" || exit 2

version=$(sed -nE 's/^project\(mortarmq VERSION ([0-9.]+) .*/\1/p' CMakeLists.txt)
[ -n "$version" ] || { echo "CMakeLists.txt names no version"; exit 1; }
status=0
for file in package.json tools/js/package.json tools/python/src/mortarmq/__init__.py tools/python/mortarmq.py; do
    found=$(sed -nE 's/^(  "version":|__version__ =) "([^"]*)".*/\2/p' "$file")
    [ "$found" = "$version" ] || { echo "$file has the version '$found', not $version"; status=1; }
done
exit $status
