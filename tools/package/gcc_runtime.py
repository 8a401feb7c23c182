#!/usr/bin/env python3
"""Makes the programs in PREFIX/bin carry the run-time libraries of their compiler, which are newer than Debian's."""

import argparse
import re
import shutil
import subprocess
import sys
from pathlib import Path

LIBRARIES = "lib/mortarmq"
DOCUMENTS = "share/doc/mortarmq"
GCC_LIBRARIES = {"libstdc++.so.6", "libgcc_s.so.1", "libatomic.so.1"}


class Failed(Exception):
    pass


def call(*command: str | Path) -> str:
    if not shutil.which(command[0]):
        raise Failed(f"{command[0]} is missing: run tools/deps")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"{command[0]} ended with {done.returncode}: {done.stderr.strip()}")
    return done.stdout


def needed_libraries(programs: list[Path]) -> set[Path]:
    listing = call("ldd", *programs)
    if missing := re.search(r"(\S+) => not found", listing):
        raise Failed(f"{missing[1]} is not installed: run tools/deps")
    return {Path(path) for path in re.findall(r" => (.+) \(0x", listing)}


def add_gcc_runtime(prefix: Path) -> set[Path]:
    """Returns the other libraries that the programs need."""
    programs = sorted((prefix / "bin").iterdir())
    needed = needed_libraries(programs)
    runtime = {library for library in needed if library.name in GCC_LIBRARIES}
    for directory in LIBRARIES, DOCUMENTS:
        (prefix / directory).mkdir(parents=True, exist_ok=True)
    for library in runtime:
        # Their debugging information is most of their size, and names the directories in which GCC was built.
        call("strip", "-o", prefix / LIBRARIES / library.name, library)
        (prefix / LIBRARIES / library.name).chmod(0o644)
    shutil.copyfile(Path(__file__).with_name("gcc-runtime.copyright"), prefix / DOCUMENTS / "gcc-runtime.copyright")
    for program in programs:
        # Unlike RUNPATH, RPATH also applies to what the libraries load, so they stay unmodified.
        call("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/../{LIBRARIES}", program)
    return needed - runtime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prefix", metavar="PREFIX", type=Path)
    try:
        add_gcc_runtime(parser.parse_args().prefix)
    except (Failed, OSError) as failure:
        sys.exit(f"tools/package/gcc_runtime.py: {failure}")


if __name__ == "__main__":
    main()
