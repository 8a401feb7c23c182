#!/usr/bin/env python3
"""No two files define a type of the same qualified name. The linker would silently give one the other's inline functions.

usage: type_names.py ROOT
It relies on tools/format, which indents everything but the members of a namespace.
"""

import collections
import re
import sys
from pathlib import Path

DIRECTORIES = ("core", "sim", "io-real", "io-sim", "nemesis", "tools", "tests/unit")
DEFINITION = re.compile(r"(?:class|struct|union|enum class|enum) (?:\[\[\w+\]\] )?([\w:]+)(?: final)?(?: :[^;{]*)?(?: \{|$)")


def types_in(text):
    namespaces = []
    for line in text.splitlines():
        if opened := re.fullmatch(r"namespace ([\w: ]*?) ?\{", line):
            namespaces.append(opened[1])
        elif namespaces and re.match(r"\} +// namespace", line):
            namespaces.pop()
        elif all(namespaces) and (defined := DEFINITION.match(line)):
            yield "::".join([*namespaces, defined[1]])


def main():
    root = Path(sys.argv[1])
    files = collections.defaultdict(set)
    for directory in DIRECTORIES:
        for path in (root / directory).rglob("*"):
            if path.suffix in (".h", ".cc") and not path.is_symlink():
                for name in types_in(path.read_text(encoding="utf-8")):
                    files[name].add(str(path.relative_to(root)))
    assert "mortar::Broker" in files, "the scan finds no types"
    clashes = [f"{name} is defined in {' and '.join(sorted(paths))}" for name, paths in files.items() if len(paths) > 1]
    sys.exit("\n".join(clashes) or 0)


if __name__ == "__main__":
    main()
