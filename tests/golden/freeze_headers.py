#!/usr/bin/env python3
"""Writes tests/golden/data/format-2/headers.tar.xz: a single node's data directory with headers, a dead letter and a moved group.

usage: freeze_headers.py BIN_DIRECTORY

tests/process/tools/frozen_headers_test.py describes the contents. An existing archive is never overwritten.
"""

import contextlib
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests/process/lib"), str(ROOT / "tests/process/broker"), str(ROOT / "tests/process/tools")]
from frozen_headers_test import ARCHIVE, HEADERS, LETTERS, ORDERS
from held_cluster import wait_until
from local_broker import LocalBroker
from wire_version2 import Connection


def fill(broker, connection):
    broker.cli("topics", "create", "orders", "--partitions", "1")
    for number in range(1, 5):
        connection.publish(ORDERS, b"order %d" % number, HEADERS if number == 1 else [])
    broker.cli("consume", "orders", "--group", "billing", "--count", "1", "--reject")
    wait_until(lambda: connection.read(LETTERS), "the dead letter is stored")
    (letter,) = connection.read(LETTERS)
    connection.publish(ORDERS, letter.value, letter.headers, replayed_from=letter.timestamp)
    broker.cli("consume", "orders", "--group", "billing", "--count", "4")
    connection.seek(b"billing", ORDERS, 2)
    broker.cli("consume", "orders", "--group", "billing", "--count", "1")


def freeze(broker):
    broker.start()
    with contextlib.closing(Connection(broker.address)) as connection:
        fill(broker, connection)
    broker.stop()
    subprocess.run(["tar", "-C", broker.data, "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0",
                    "--exclude=auth", "--exclude=LOCK", "--exclude=reserve", "-cJf", ARCHIVE, "."], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if ARCHIVE.exists():
        sys.exit(f"{ARCHIVE} exists, and frozen data does not change")
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        freeze(local)
