#!/usr/bin/env python3
"""Installs the PyPI packages that the full tier uses, at fixed versions, in the user's cache.

The tests have no network, so this program runs before them.
"""

import argparse
import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools/dev"))
from comparison import install
from comparison.commands import Missing, call

CONFLUENT_KAFKA_VERSION = "2.16.2"
SETS = {
    "confluent_kafka": {"confluent-kafka": CONFLUENT_KAFKA_VERSION},
    "gevent": {"gevent": "26.9.0", "gunicorn": "27.0.1"},
    # gunicorn 26 removed its worker for eventlet.
    "eventlet": {"eventlet": "0.41.4", "gunicorn": "25.3.0"},
    "pytest": {"pytest": "9.2.0"},
    "setuptools": {"setuptools": "84.2.1"},
}


def directory_with(versions: dict[str, str]) -> Path:
    """The directory that holds these packages and their dependencies."""
    name = "-".join([*(f"{package}-{version}" for package, version in versions.items()), sys.implementation.cache_tag])
    return install.installed(name, sys.executable, "python3 needs pip and a package index",
                             lambda into: call(sys.executable, "-m", "pip", "install", "--only-binary", ":all:", "--target", into,
                                               *(f"{package}=={version}" for package, version in versions.items())))


def directory_of(name: str) -> Path:
    return directory_with(SETS[name])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("set", nargs="?", choices=SETS, help="default: all of them")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="runs with the set as its PYTHONPATH")
    options = parser.parse_args()
    try:
        directories = [directory_of(name) for name in ([options.set] if options.set else SETS)]
    except Missing as failure:
        sys.exit(str(failure))
    if options.command:
        os.execvpe(options.command[0], options.command, os.environ | {"PYTHONPATH": str(directories[0])})


if __name__ == "__main__":
    main()
